//! The Docker labels that record which run owns a network, so that a later run can tell whether it
//! was abandoned.

use std::collections::HashMap;

use rustix::io::Errno;
use rustix::process::{Pid, getpid, test_kill_process};

/// The label of every container and network that the gate creates. Its value is the network's name.
pub const LABEL: &str = "op-conductor-init.cluster";

/// The label that holds the [`host_identity`] of the process that created the network.
const HOST_LABEL: &str = "op-conductor-init.home";
/// The label that records whether the user asked to keep the network.
const KEPT_LABEL: &str = "op-conductor-init.kept";
/// The label that holds the network's creation time as a Unix timestamp.
const CREATED_LABEL: &str = "op-conductor-init.since";

/// No run takes longer than this, so an older network is abandoned, whichever host created it.
const MAX_RUN_SECS: i64 = 12 * 60 * 60;

/// The labels of a Docker object, by key.
pub(super) type Labels = HashMap<String, String>;

/// Whether a later run may remove a network after the process that created it has exited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retention {
    /// Any later run removes the network.
    Temporary,
    /// The user asked to keep the network, so only an explicit clean-up removes it.
    Keep,
}

/// Returns the labels for a network that this process is about to create.
pub(super) fn network_labels(name: &str, retention: Retention) -> Labels {
    let created = jiff::Timestamp::now().as_second();
    let is_kept = retention == Retention::Keep;
    HashMap::from([
        (LABEL.to_owned(), name.to_owned()),
        (HOST_LABEL.to_owned(), host_identity()),
        (CREATED_LABEL.to_owned(), created.to_string()),
        (KEPT_LABEL.to_owned(), is_kept.to_string()),
    ])
}

/// Returns whether the user asked to keep the network that has these labels.
pub(super) fn is_kept(labels: &Labels) -> bool {
    labels.get(KEPT_LABEL).is_some_and(|kept| kept == "true")
}

/// Returns whether the run that created the network with these labels has ended.
///
/// `local_host` is the caller's [`host_identity`]. The processes of other hosts are not visible, so
/// for their networks only the age counts.
pub(super) fn has_run_ended(labels: &Labels, local_host: &str) -> bool {
    if let Some(created) = labels.get(CREATED_LABEL)
        && let Ok(created) = created.parse::<i64>()
        && jiff::Timestamp::now().as_second().saturating_sub(created) > MAX_RUN_SECS
    {
        return true;
    }
    let is_local = labels
        .get(HOST_LABEL)
        .is_some_and(|host| host == local_host);
    is_local && labels.get(LABEL).is_some_and(|name| !is_owner_alive(name))
}

/// Returns whether the process in a name of the form `oci<pid>-...` is running. A name of any other
/// form counts as alive.
fn is_owner_alive(name: &str) -> bool {
    parse_owner_pid(name).is_none_or(|pid| test_kill_process(pid) != Err(Errno::SRCH))
}

/// Returns whether this process created the network with these labels.
pub(super) fn is_own(labels: &Labels) -> bool {
    let owner = labels.get(LABEL).and_then(|name| parse_owner_pid(name));
    owner == Some(getpid()) && labels.get(HOST_LABEL) == Some(&host_identity())
}

fn parse_owner_pid(name: &str) -> Option<Pid> {
    let digits = name.strip_prefix("oci")?.split('-').next()?;
    Pid::from_raw(digits.parse().ok()?)
}

/// Returns a string that identifies this host, its current boot and this process's PID namespace.
///
/// Several hosts or containers can share one daemon, and a process id is only meaningful within one
/// such identity.
pub(super) fn host_identity() -> String {
    let boot_id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    let pid_namespace = std::fs::read_link("/proc/self/ns/pid").unwrap_or_default();
    let uname = rustix::system::uname();
    format!(
        "{} {} {}",
        uname.nodename().to_string_lossy(),
        boot_id.trim(),
        pid_namespace.display()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a network name whose owner has exited.
    fn name_of_exited_run() -> String {
        let mut child = std::process::Command::new("true").spawn().unwrap();
        child.wait().unwrap();
        format!("oci{}-0a1b2c3d", child.id())
    }

    #[test]
    fn owner_is_alive_unless_its_process_has_exited() {
        assert!(is_owner_alive(&format!(
            "oci{}-0a1b2c3d",
            std::process::id()
        )));
        assert!(is_owner_alive("of somebody else"));
        assert!(!is_owner_alive(&name_of_exited_run()));
    }

    #[test]
    fn exited_process_ends_a_run_only_on_its_own_host() {
        let labels = network_labels(&name_of_exited_run(), Retention::Temporary);
        assert!(has_run_ended(&labels, &host_identity()));
        assert!(
            !has_run_ended(&labels, "another machine"),
            "the processes of another host are not visible"
        );
    }

    #[test]
    fn old_run_has_ended_on_any_host() {
        let mut labels = network_labels("of somebody else", Retention::Temporary);
        labels.insert(CREATED_LABEL.to_owned(), "1700000000".to_owned());
        assert!(has_run_ended(&labels, "another machine"));
    }
}
