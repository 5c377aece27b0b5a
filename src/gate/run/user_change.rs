//! Detects an upgrade that changes the user of op-conductor. No check can fail for this reason, because
//! each server gets a copy of the state that its user owns.

use crate::gate::Job;
use crate::gate::cluster::conductor_image::ConductorImage;
use crate::gate::interface::{Change, ChangeKind, ChangeStatus};
use crate::gate::settings::Settings;

/// The user that one release runs as.
struct RunningUser {
    /// The user's number, or the name that the settings have.
    id: String,
    description: String,
    /// Whether the user is that of an image which the gate has built, and so says nothing about the
    /// deployment.
    is_assumed: bool,
}

/// Returns the change if the two `programs` of an upgrade run as different users with their `settings`.
pub(super) fn find_user_change(
    job: &Job,
    programs: &[ConductorImage],
    settings: &[&Settings],
) -> Option<Change> {
    let mut users = Vec::new();
    for ((target, program), settings) in job.targets().into_iter().zip(programs).zip(settings) {
        let user = &program.image.user;
        users.push(if settings.sets_user() {
            RunningUser {
                id: user.name().to_owned(),
                description: user.0.clone(),
                is_assumed: false,
            }
        } else {
            RunningUser {
                id: program.uid.to_string(),
                description: user.describe(program.uid),
                is_assumed: target.has_own_image(),
            }
        });
    }
    let [old, new] = &users[..] else {
        return None;
    };
    if old.id == new.id {
        return None;
    }
    let description = format!(
        "the old release runs as {} and the new release as {}, so one may be unable to open the \
         other's files, unless your deployment sets the user (--user) or changes the owner of the \
         state",
        old.description, new.description
    );
    let change = Change::new(ChangeKind::User, "", description);
    if old.is_assumed || new.is_assumed {
        return Some(change.with_status(ChangeStatus::Warning));
    }
    Some(change)
}
