//! Refuses the first start of a server that would use a loopback address for Raft.
//!
//! A later start is never refused for that reason, because the server would then be missing from a
//! running cluster, and could not help to end an outage.

use std::path::Path;

use super::error::Error;
use crate::host::Processes;
use crate::raft::Configuration;
use crate::report::FindingId;

/// Checks that the server `id` in `root` can start for the first time on this host. It can if its
/// addresses are unknown.
pub(crate) fn check_first_start(
    id: &str,
    members: &Configuration,
    root: &Path,
) -> Result<(), Error> {
    let Some(fault) = Processes::local().find_loopback_fault_before_start(id, root, members) else {
        return Ok(());
    };
    let code = FindingId::LoopbackRaftAddress.code();
    Err(Error::refusal(
        &format!("server {id} must not start, because it {fault} ({code})"),
        fault.hint(),
    ))
}
