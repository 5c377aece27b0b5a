//! Chooses the user who owns the new state of a server, for all commands that write state.
//!
//! That must be the user who runs op-conductor, because the databases have mode 0600. Root can
//! read the files of any user, and `docker cp` or a volume driver often leaves directories that
//! belong to root. Evidence for another user therefore outweighs evidence for root.
//!
//! If root runs a command without `--owner`, the new files of a server get the first owner in this
//! list that is not root:
//!
//! 1. The owner of the server's existing databases or directory.
//! 2. If the server has no log, the owner of the other servers in the state directory. Servers that
//!    cannot be read are skipped.
//! 3. For `restore`, or if the server has no log, the owner of an existing state directory.
//! 4. For `restore`, the owner that the backup recorded.

use std::fs::Metadata;
use std::io::ErrorKind::{NotADirectory, NotFound};
use std::path::Path;

use crate::durable::{IoError, Owner, Root};
use crate::state::dir::StateDir;
use crate::state::server_dirs::possible_servers;

/// Returns the owner of the existing state in `dir`, or `None` if nothing there shows one.
pub(super) fn server_owner(dir: &StateDir) -> Result<Option<Owner>, IoError> {
    // op-conductor owns the databases that it writes, but the system may have made the directory.
    let log = read_owner(&dir.log_path())?;
    let stable = read_owner(&dir.stable_path())?;
    Ok(first_service_user([log, stable, read_owner(dir.path())?]).or(log))
}

/// Returns the owner of cluster.json and of a server without state: that of the servers `dirs`, or
/// else that of the other servers in `root`.
pub(super) fn cluster_owner(root: &Path, dirs: &[StateDir]) -> Result<Option<Owner>, IoError> {
    let owners: Vec<_> = dirs.iter().map(server_owner).collect::<Result<_, _>>()?;
    Ok(first_service_user(owners).or_else(|| sibling_owner(root)))
}

/// Returns the owner of the servers in `root`. A directory that cannot be inspected is skipped,
/// because another program's directory or another server's failed disk must not block the command.
fn sibling_owner(root: &Path) -> Option<Owner> {
    let mut siblings: Vec<_> = possible_servers(root).collect();
    siblings.sort();
    first_service_user(
        siblings
            .iter()
            .filter_map(|path| read_owner(&StateDir::new(path).log_path()).ok()),
    )
}

/// Returns the owner of a server that is restored to `dir`, or `None` if there is no evidence
/// against the default. The backup may come from a host with other user ids, so the destination
/// takes precedence over the `recorded` owner.
pub(super) fn restored_owner(
    root: &Root,
    dir: &StateDir,
    recorded: Owner,
) -> Result<Option<Owner>, IoError> {
    let of_root = if root.is_new() {
        None
    } else {
        read_owner(root.path())?
    };
    let existing = server_owner(dir)?.or_else(|| sibling_owner(root.path()));
    Ok(first_service_user([existing, of_root, Some(recorded)]).or(existing))
}

fn first_service_user(owners: impl IntoIterator<Item = Option<Owner>>) -> Option<Owner> {
    owners
        .into_iter()
        .flatten()
        .find(|owner| !owner.is_superuser())
}

fn read_owner(path: &Path) -> Result<Option<Owner>, IoError> {
    Ok(read_metadata(path)?.as_ref().map(Owner::from_metadata))
}

/// Returns the metadata of `path`, or `None` if it is known to be absent.
pub(crate) fn read_metadata(path: &Path) -> Result<Option<Metadata>, IoError> {
    match path.metadata() {
        Ok(metadata) => Ok(Some(metadata)),
        Err(error) if matches!(error.kind(), NotFound | NotADirectory) => Ok(None),
        Err(error) => Err(IoError::new("inspecting", path, error)),
    }
}
