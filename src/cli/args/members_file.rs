//! Reads the members of a cluster from the file that `--members` or `--expect` names.

use std::path::Path;
use std::sync::Arc;

use anyhow::anyhow;

use super::input_file::{error_context, read_text};
use crate::cli::failure::Failure;
use crate::cluster::{MembersError, MembersFile};
use crate::raft::{Server, Suffrage};

/// The maximum size of a members file. It is enough for 10,000 servers with the longest names.
const MAX_FILE_LEN: u64 = 16 << 20;

/// Reads and parses the members file that `flag` names.
pub(crate) fn read(flag: &str, path: &Path) -> Result<MembersFile, Failure> {
    let text = read_text(flag, path, MAX_FILE_LEN)?;
    MembersFile::parse(&text).map_err(|error| to_failure(flag, path, error))
}

/// Converts an error in the members file that `flag` names to a failure.
pub(crate) fn to_failure(flag: &str, path: &Path, error: MembersError) -> Failure {
    let hint = match error {
        MembersError::SeveralNetworks { .. } | MembersError::UnknownNetwork { .. } => {
            Some("select a network with --network NAME")
        }
        _ => None,
    };
    Failure::new(error)
        .context(error_context(flag, path))
        .optional_hint(hint)
}

/// Makes the servers that `--nonvoters` names nonvoters, and all others voters.
pub(crate) fn make_nonvoters<'a>(
    servers: &mut [Arc<Server>],
    ids: impl Iterator<Item = &'a str>,
) -> Result<(), Failure> {
    for server in servers.iter_mut() {
        Arc::make_mut(server).suffrage = Suffrage::Voter;
    }
    for id in ids {
        let Some(server) = servers.iter_mut().find(|server| server.id == id) else {
            return Err(Failure::new(anyhow!(
                "--nonvoters: {id:?} is not one of the members"
            )));
        };
        Arc::make_mut(server).suffrage = Suffrage::Nonvoter;
    }
    Ok(())
}
