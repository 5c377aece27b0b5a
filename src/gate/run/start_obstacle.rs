//! Finds the reasons why a release cannot start in the user's deployment, which no test server would
//! show.

use super::interface;
use crate::gate::cluster::conductor_image::ConductorImage;
use crate::gate::settings::Settings;
use crate::gate::{Job, Target};

/// Describes why the first of the job's `programs` that cannot start with the `settings` fails.
pub(super) fn find_start_obstacle(
    settings: &Settings,
    job: &Job,
    programs: &[ConductorImage],
) -> Option<String> {
    let interfaces = Vec::from_iter(programs.iter().map(interface));
    for (index, (program, target)) in programs.iter().zip(job.targets()).enumerate() {
        if program.is_raft_only() {
            continue;
        }
        match settings.find_rejected_flags(index, &interfaces)[..] {
            [] => {}
            [flag] => return Some(format!("{target} has no flag {flag} and would exit on it")),
            ref flags => {
                let flags = flags.join(", ");
                return Some(format!("{target} would exit on each of the flags {flags}"));
            }
        }
        // The user and the entry point of an image that the gate has built say nothing about the
        // deployment.
        if !matches!(target, Target::Image(_)) {
            continue;
        }
        let user = &program.image.user;
        if settings.forbids_user(user) {
            return Some(format!(
                "{target} runs as {}, but runAsNonRoot requires a numeric user other than 0. Set \
                 runAsUser",
                user.describe(program.uid)
            ));
        }
        // An upgrade may change the command together with the image.
        if index + 1 == programs.len()
            && let Some(mismatch) = settings.find_command_mismatch(&program.image.entry_point)
        {
            return Some(format!("{target}: {mismatch}"));
        }
    }
    None
}
