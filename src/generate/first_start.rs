//! Refuses the first start of a server that would advertise a loopback address.
//!
//! A later start is never refused for that reason, because the server would then be missing from a
//! running cluster, and could not help to end an outage.

use std::path::Path;

use super::error::Error;
use crate::cluster::LOOPBACK_ADDRESS_HINT;
use crate::host::Processes;
use crate::raft::Configuration;
use crate::report::FindingId;

/// Checks that the server `id` in `root` can start for the first time on this host. It can if its
/// advertised address is unknown.
pub(crate) fn check_first_start(
    id: &str,
    members: &Configuration,
    root: &Path,
) -> Result<(), Error> {
    let Some(address) = Processes::local().find_loopback_address_before_start(id, root, members)
    else {
        return Ok(());
    };
    let code = FindingId::LoopbackAdvertised.code();
    Err(Error::refusal(
        &format!("server {id} must not start, because it {address} ({code})"),
        LOOPBACK_ADDRESS_HINT,
    ))
}
