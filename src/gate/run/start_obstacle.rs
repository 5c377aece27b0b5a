//! Finds the reasons why a release cannot start in the user's deployment, which no test server would
//! show, and explains every failure of a start.

use super::interface;
use crate::gate::Job;
use crate::gate::cluster::conductor_image::ConductorImage;
use crate::gate::settings::{ROLLUP_CONFIG_FLAG, Settings};
use crate::payload::Flag;

/// The reason why one release of a job does not start.
pub(super) struct StartFailure {
    /// The position of the release among the job's targets.
    pub index: usize,
    pub reason: String,
}

impl StartFailure {
    /// Returns the detail of the check `boot`. In an upgrade, it names the release. `settings` has
    /// those of each release.
    pub(super) fn explain(&self, job: &Job, settings: &[&Settings]) -> String {
        let reason = &self.reason;
        let (Job::Upgrade(upgrade), [old, new]) = (job, settings) else {
            return reason.clone();
        };
        if self.index > 0 {
            return format!(
                "the new release, {}, fails at its start: {reason}",
                upgrade.to
            );
        }
        let mut detail = format!(
            "the old release, {}, fails at its start: {reason}",
            upgrade.from
        );
        if old.source.is_some() && old.source == new.source {
            detail += ". It got the same settings as the new release, as in a rollback of only the \
                       image. Keep the settings that it needs until you no longer need the rollback, \
                       or pass its own file with --old-conductor-settings";
        }
        detail
    }
}

/// Returns the first of the job's `programs` that cannot start with its `settings`.
pub(super) fn find_start_obstacle(
    settings: &[&Settings],
    job: &Job,
    programs: &[ConductorImage],
) -> Option<StartFailure> {
    let interfaces = Vec::from_iter(programs.iter().map(interface));
    for (index, (program, target)) in programs.iter().zip(job.targets()).enumerate() {
        if program.is_raft_only() {
            continue;
        }
        let reason = match settings[index].find_rejected_flags(index, &interfaces)[..] {
            [] if target.has_own_image() => continue,
            [] => match find_container_obstacle(settings[index], program) {
                Some(reason) => reason,
                None => continue,
            },
            [flag] => format!("the release has no flag {flag} and would exit on it"),
            ref flags => format!(
                "the release would exit on each of the flags {}",
                flags.join(", ")
            ),
        };
        return Some(StartFailure { index, reason });
    }
    None
}

/// Describes why the container in `settings` cannot run in the image of `program`.
fn find_container_obstacle(settings: &Settings, program: &ConductorImage) -> Option<String> {
    let user = &program.image.user;
    if settings.forbids_user(user) {
        return Some(format!(
            "the image runs as {}, but runAsNonRoot requires a numeric user other than 0. Set \
             runAsUser",
            user.describe(program.uid)
        ));
    }
    let directory = settings.find_read_only_storage(&program.image.volumes)?;
    Some(format!(
        "op-conductor cannot write to {directory}, because the root file system is read-only and no \
         volume is mounted there. Add the volume. If something outside the file adds it, pass \
         --no-read-only"
    ))
}

/// Returns the likely cause of a failed start, if `program` got no rollup configuration although its
/// help lists that flag.
pub(super) fn describe_missing_rollup_config(program: &ConductorImage) -> Option<String> {
    if !program.settings.lacks_rollup_config || !program.listed_flags().contains(ROLLUP_CONFIG_FLAG)
    {
        return None;
    }
    let flag = Flag::find(ROLLUP_CONFIG_FLAG)?;
    Some(format!(
        "Its settings have neither --{} nor --{}, one of which releases {} require",
        flag.name, flag.alternative?, flag.required_by?
    ))
}
