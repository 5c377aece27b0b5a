//! Reads a server's state directory with a timeout.
//!
//! A thread that is blocked on a failed disk can keep its process from exiting, so the executable
//! runs itself with a hidden subcommand, as `host` does for single files.

use std::error::Error;
use std::ffi::{OsStr, OsString};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::raft_log::{LogExtent, observe_log};
use crate::durable::{is_volume_failure, parent};
use crate::host::{Processes, SubprocessError, UserAccount, run_self_with_timeout};
use crate::raft::codec::decode_configuration;
use crate::raft::{Configuration, Index, LogType, Server};
use crate::report::{Finding, FindingId, Severity};
use crate::state::entries::Entries;
use crate::state::entries::log_tail::{ReplacementSearch, find_replaced_blocks};
use crate::state::snapshots::{self, Ignored, Snapshots};
use crate::state::{CheckLevel, Node, StateDir, has_state, raft_chain, read_stable_state};
use crate::status::observation::{BlockRef, LogObservation, StateCondition};
use crate::verify::{User, verify};

/// The name of the hidden subcommand. Its arguments are a [`ProbeRequest`] in JSON and a directory.
const SUBCOMMAND: &str = "__probe-state";

/// The reason why a [`ProbeRequest`] has no response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum ProbeError {
    /// The volume did not respond within the timeout.
    TimedOut,
    /// The volume returned an error such as EIO.
    VolumeFailed,
    /// The state cannot be read for another reason, such as missing permission.
    Unreadable,
}

impl<E: Error + 'static> From<E> for ProbeError {
    fn from(error: E) -> ProbeError {
        if is_volume_failure(&error) {
            ProbeError::VolumeFailed
        } else {
            ProbeError::Unreadable
        }
    }
}

/// A read-only operation on a server directory.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum ProbeRequest {
    /// Reads the membership of the newest snapshot, or else that of the first entry. This reads
    /// only a few pages of the log.
    EarlierMembers,
    /// Reads the entire log for the latest membership.
    Members,
    /// Reads the initial leader and the membership, if the state has not seen its first election.
    FirstElection,
    /// Reads the blocks of the log, and compares them with `head`.
    Log {
        head: Option<BlockRef>,
        extent: LogExtent,
        /// The directory of the saved blocks, if it is not the default.
        saved_dir: Option<PathBuf>,
    },
    /// Searches the end of the log for blocks that were replaced since this Unix time.
    ReplacedBlocks { since: i64 },
    /// Checks whether op-conductor can start on the state, as `user` if that is given.
    Verify { user: Option<String> },
    /// Checks only that the term, both ends of the log and the start of the history can be read.
    Presence,
    /// Checks whether the log starts at index 1 or a snapshot covers the entries before it.
    History,
    /// Finds the open databases of the op-conductor `pid` that are no longer in its directory. Fails
    /// if their volume has evicted this host.
    MovedDatabases { pid: u32 },
}

/// The result of a [`ProbeRequest`]. Only the fields for that request are set.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct ProbeResponse {
    pub(super) members: Vec<Server>,
    pub(super) initial_leader: Option<String>,
    pub(super) log: Option<LogObservation>,
    pub(super) has_unknown_head: bool,
    pub(super) replacement_search: Option<ReplacementSearch>,
    pub(super) condition: Option<StateCondition>,
    pub(super) has_complete_history: Option<bool>,
    pub(super) moved_fds: Vec<u32>,
}

impl ProbeRequest {
    /// Runs the request in a subprocess or, if none can be started, on the calling thread.
    pub(super) fn run_with_timeout(
        &self,
        dir: &Path,
        timeout: Duration,
    ) -> Result<ProbeResponse, ProbeError> {
        let request = serde_json::to_string(self).unwrap_or_default();
        match run_self_with_timeout(
            &[
                OsStr::new(SUBCOMMAND),
                OsStr::new(&request),
                dir.as_os_str(),
            ],
            timeout,
        ) {
            Ok(response) => serde_json::from_str(&response)?,
            Err(SubprocessError::TimedOut) => Err(ProbeError::TimedOut),
            Err(SubprocessError::Failed) => self.run(dir),
        }
    }

    /// Runs the request on the calling thread. A volume counts as failed only after a second
    /// attempt, because NFS returns ESTALE for a snapshot that the server has just removed.
    fn run(&self, dir: &Path) -> Result<ProbeResponse, ProbeError> {
        match self.run_once(dir) {
            Err(ProbeError::VolumeFailed) => self.run_once(dir),
            result => result,
        }
    }

    fn run_once(&self, dir: &Path) -> Result<ProbeResponse, ProbeError> {
        let mut response = ProbeResponse::default();
        match self {
            ProbeRequest::EarlierMembers => response.members = read_earlier_members(dir)?,
            ProbeRequest::Members => response.members = read_members(dir)?,
            ProbeRequest::FirstElection => {
                response.initial_leader = read_initial_leader(dir)?;
                if response.initial_leader.is_some() {
                    response.members = read_members(dir)?;
                }
            }
            ProbeRequest::Log {
                head,
                extent,
                saved_dir,
            } => {
                response.log = read_log(dir, *head, *extent, saved_dir.as_deref())?;
                response.has_unknown_head = response.log.is_none();
            }
            ProbeRequest::ReplacedBlocks { since } => {
                response.replacement_search = Some(find_replaced_blocks(dir, *since)?);
            }
            ProbeRequest::Verify { user } => {
                response.condition = Some(check_state(dir, user.as_deref())?);
            }
            ProbeRequest::Presence => {
                response.condition = is_state_present(dir)?.then_some(StateCondition::Present);
            }
            ProbeRequest::History => {
                response.has_complete_history = Some(has_complete_history(dir)?);
            }
            ProbeRequest::MovedDatabases { pid } => {
                let processes = Processes::local();
                if processes.has_evicted_store(*pid) {
                    return Err(ProbeError::VolumeFailed);
                }
                let moved = processes.moved_stores(*pid);
                response.moved_fds = moved.iter().map(|store| store.fd).collect();
            }
        }
        Ok(response)
    }
}

/// Runs the hidden subcommand and returns its exit status, if the arguments of the process invoke
/// it.
pub(crate) fn run_state_probe(args: &[OsString]) -> Option<ExitCode> {
    let [_, subcommand, request, dir] = args else {
        return None;
    };
    if subcommand != SUBCOMMAND {
        return None;
    }
    let request: ProbeRequest = serde_json::from_str(request.to_str()?).ok()?;
    let is_written = serde_json::to_vec(&request.run(Path::new(dir)))
        .is_ok_and(|response| io::stdout().write_all(&response).is_ok());
    Some(if is_written {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Returns `None` if the log ends in entries of an unknown format.
fn read_log(
    dir: &Path,
    head: Option<BlockRef>,
    extent: LogExtent,
    saved_dir: Option<&Path>,
) -> Result<Option<LogObservation>, ProbeError> {
    let log = match observe_log(dir, head, extent, saved_dir) {
        // The saved blocks may be on another volume, which op-conductor does not need.
        Err(raft_chain::Error::Io(error)) if !error.path.starts_with(dir) => {
            return Err(ProbeError::Unreadable);
        }
        Err(raft_chain::Error::UnknownHead) => None,
        result => Some(result?),
    };
    list_snapshots(dir)?;
    Ok(log)
}

/// Lists the snapshots of the server in `dir`. Unlike Raft, this does not ignore a snapshot that the
/// volume fails to return.
fn list_snapshots(dir: &Path) -> Result<Snapshots, ProbeError> {
    let snapshots = snapshots::list(&StateDir::new(dir).snapshots_path())?;
    for (_, reason) in &snapshots.ignored {
        if matches!(reason, Ignored::Unreadable(error) if is_volume_failure(&error.source)) {
            return Err(ProbeError::VolumeFailed);
        }
    }
    Ok(snapshots)
}

fn read_members(dir: &Path) -> Result<Vec<Server>, ProbeError> {
    let node = Node::read(StateDir::new(dir), CheckLevel::Content, &mut |_| {})?;
    let members = node.members();
    Ok(members.map_or_else(Vec::new, |members| to_servers(&members.configuration)))
}

fn read_earlier_members(dir: &Path) -> Result<Vec<Server>, ProbeError> {
    // The log is read even if there is a snapshot, because it may be on a volume of its own.
    let mut entries = Entries::open(dir, Index(0))?.with_single_entry_first_chunk();
    let first_entry = entries.next_log()?;
    if let Some(newest) = list_snapshots(dir)?.listed.first() {
        return Ok(to_servers(&newest.configuration));
    }
    let entry = first_entry.filter(|entry| entry.kind == LogType::Configuration);
    match entry.and_then(|entry| entry.data) {
        Some(data) => Ok(to_servers(&decode_configuration(&data)?)),
        None => Ok(Vec::new()),
    }
}

fn to_servers(configuration: &Configuration) -> Vec<Server> {
    let servers = configuration.servers.iter();
    servers.map(|server| Server::clone(server)).collect()
}

fn read_initial_leader(dir: &Path) -> Result<Option<String>, ProbeError> {
    let report = verify(dir, None, &())?;
    Ok(report.forecast.required_first_leader)
}

/// Returns the condition of the state in `dir`.
fn check_state(dir: &Path, user: Option<&str>) -> Result<StateCondition, ProbeError> {
    if !has_state(dir)? {
        return Ok(match find_misplaced_state(dir)? {
            Some(message) => StateCondition::Corrupt { message },
            None => StateCondition::Missing,
        });
    }
    match has_empty_databases(dir) {
        Ok(true) => return Ok(StateCondition::Missing),
        // `verify` describes a corrupt database.
        Ok(false) | Err(ProbeError::Unreadable) => {}
        Err(error) => return Err(error),
    }

    let mut report = verify(dir, None, &())?;
    report.check_start(user.and_then(find_user), |_| true);
    let id = StateDir::new(dir).id().to_owned();
    let error = report
        .findings
        .iter()
        .find(|finding| prevents_start(finding, &id));
    Ok(match error {
        Some(finding) => StateCondition::Corrupt {
            message: finding.message.clone(),
        },
        None => StateCondition::Valid,
    })
}

fn prevents_start(finding: &Finding, id: &str) -> bool {
    let is_about_server = finding.place.node.as_ref().is_none_or(|node| node == id);
    is_about_server
        && (finding.severity == Severity::Error || finding.is(FindingId::NestedDirectory))
}

/// Describes state that lies one level above or below the empty directory `dir`. Such a server
/// needs its files moved, and must not be treated as if it had lost them.
fn find_misplaced_state(dir: &Path) -> Result<Option<String>, ProbeError> {
    if has_state(parent(dir))? {
        return Ok(Some(
            "the databases are in the storage directory, not in the subdirectory that is named \
             after the server id"
                .to_owned(),
        ));
    }
    if let Some(name) = dir.file_name()
        && has_state(&dir.join(name))?
    {
        return Ok(Some(
            "the databases are nested one directory too deep".to_owned(),
        ));
    }
    Ok(None)
}

/// Returns whether `dir` has neither entries nor snapshots, as after a start on an empty directory.
fn has_empty_databases(dir: &Path) -> Result<bool, ProbeError> {
    let bounds = Entries::open(dir, Index(0))?.bounds()?;
    let snapshots = list_snapshots(dir)?;
    Ok(bounds.is_none() && snapshots.listed.is_empty() && snapshots.ignored.is_empty())
}

fn is_state_present(dir: &Path) -> Result<bool, ProbeError> {
    let has_term = read_stable_state(dir)?.current_term.is_some();
    Ok(has_term && has_complete_history(dir)?)
}

fn has_complete_history(dir: &Path) -> Result<bool, ProbeError> {
    let bounds = Entries::open(dir, Index(0))?.bounds()?;
    let first_index = bounds.map(|(first, _)| first);
    if first_index == Some(Index(1)) {
        return Ok(true);
    }
    // If an older copy has replaced the directory, its snapshots can end long before the log starts.
    let required_index = first_index.map_or(0, |first| first.0.saturating_sub(1));
    let snapshots = list_snapshots(dir)?;
    let newest = snapshots.listed.first();
    Ok(newest.is_some_and(|newest| newest.index.0 >= required_index))
}

/// Looks up the `User=` of a systemd service.
fn find_user(name: &str) -> Option<User> {
    let account = UserAccount::find(name).ok()??;
    Some(User {
        uid: account.uid,
        gids: account.group_ids().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::raft::LOG_FILE;
    use crate::state::raft_chain::tests::{block, encode, write_commands};

    #[test]
    fn log_that_ends_in_an_unknown_format_is_not_compared() {
        let dir = tempfile::tempdir().unwrap();
        let unknown = (2..200).map(|index| (index, Some(vec![0xff; 1000])));
        write_commands(
            dir.path(),
            [(1, Some(encode(&block(5))))].into_iter().chain(unknown),
        );
        for extent in [LogExtent::Tail, LogExtent::Complete] {
            let request = ProbeRequest::Log {
                head: None,
                extent,
                saved_dir: None,
            };
            let response = request.run(dir.path()).unwrap();
            assert!(
                response.has_unknown_head && response.log.is_none(),
                "{extent:?}"
            );
        }
    }

    #[test]
    fn missing_state_differs_from_misplaced_and_corrupt_state() {
        let storage = tempfile::tempdir().unwrap();
        let dir = storage.path().join("n1");
        assert_eq!(check_state(&dir, None), Ok(StateCondition::Missing));
        fs::create_dir(&dir).unwrap();
        assert_eq!(check_state(&dir, None), Ok(StateCondition::Missing));

        let misplaced = storage.path().join(LOG_FILE);
        fs::write(&misplaced, [7; 1 << 15]).unwrap();
        assert!(matches!(
            check_state(&dir, None),
            Ok(StateCondition::Corrupt { .. })
        ));

        fs::rename(misplaced, dir.join(LOG_FILE)).unwrap();
        assert!(matches!(
            check_state(&dir, None),
            Ok(StateCondition::Corrupt { .. })
        ));
        assert_ne!(is_state_present(&dir), Ok(true));
        assert_eq!(
            read_log(&dir, None, LogExtent::Tail, None),
            Err(ProbeError::Unreadable)
        );
    }
}
