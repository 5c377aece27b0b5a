//! The members of a cluster by a file that somebody keeps, for every flag that takes one.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Error, anyhow};

use crate::cli::failure::Failure;
use crate::cluster::{MembersError, MembersFile};
use crate::durable::read_given;
use crate::raft::{Server, Suffrage};
use crate::report::decode_text;

/// A list of members of more bytes isn't read: one of 10,000 servers with the longest names is shorter.
const MAX_LEN: u64 = 16 << 20;

/// The text of `file`, which `flag` names.
pub(crate) fn read_text(flag: &str, file: &Path, max_len: u64) -> Result<String, Failure> {
    let bytes = read_given(file, max_len)
        .with_context(|| flag.to_owned())
        .map_err(Failure::unable)?;
    let text = decode_text(&bytes)
        .with_context(|| place(flag, file))
        .map_err(Failure::unable)?;
    Ok(text.into_owned())
}

/// The members that `file` names.
pub(crate) fn read(flag: &str, file: &Path) -> Result<MembersFile, Failure> {
    MembersFile::parse(&read_text(flag, file, MAX_LEN)?).map_err(|error| failure(flag, file, error))
}

/// Why `file` doesn't say who is in the cluster.
pub(crate) fn failure(flag: &str, file: &Path, error: MembersError) -> Failure {
    let hint = matches!(
        error,
        MembersError::SeveralNetworks { .. } | MembersError::UnknownNetwork { .. }
    );
    Failure::unable(Error::new(error).context(place(flag, file)))
        .with_hint(hint.then_some("select a network with --network NAME"))
}

/// Takes the votes of those that --nonvoters names.
pub(crate) fn make_nonvoters<'a>(
    servers: &mut [Arc<Server>],
    ids: impl Iterator<Item = &'a str>,
) -> Result<(), Failure> {
    for id in ids {
        let unknown = || Failure::unable(anyhow!("--nonvoters: {id:?} is not one of the members"));
        Arc::make_mut(
            servers
                .iter_mut()
                .find(|server| server.id == id)
                .ok_or_else(unknown)?,
        )
        .suffrage = Suffrage::Nonvoter;
    }
    Ok(())
}

fn place(flag: &str, file: &Path) -> String {
    format!("{flag}: {}", file.display())
}
