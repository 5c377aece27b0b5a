//! A private copy of the state that is booted, with addresses that work on a network of containers.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tempfile::TempDir;

use super::address_map::{MovedServer, moves, split};
use super::cleanup::temp_dir;
use super::target::Job;
use super::{Error, POLL, SAMPLE_HEAD};
use crate::payload::{Head, StoredHead};
use crate::raft::{Configuration, Index, STATE_FILE};
use crate::report::{Finding, FindingId, Severity};
use crate::restore::new_names::{NewNames as _, rename};
use crate::state::copy::copy_state;
use crate::state::dir::SNAPSHOTS_DIR;
use crate::state::entries::Entries;
use crate::state::{Node, Servers, StateDir, StateLock, lock_shared};
use crate::verify::{self, verify};

/// Who writes a server's state has done it within this time.
const PATIENCE: Duration = Duration::from_secs(5);

/// The copy, ready to be booted.
#[derive(Debug)]
pub struct StateCopy {
    pub(super) copy: TempDir,
    /// The members, with the addresses of the copy.
    pub members: Configuration,
    /// Members that have a directory: those that are started.
    pub nodes: Vec<String>,
    /// Servers with another address in the copy.
    pub moved: Vec<MovedServer>,
    /// Ids of the servers that may lead first.
    pub candidates: Vec<String>,
    /// The highest unsafe head, and its bytes.
    pub head: Option<(Head, Vec<u8>)>,
    /// Whether any server has written to it since it was generated.
    pub(super) has_run: bool,
    /// The outlook that `verify` has for a start.
    pub outlook: verify::Outlook,
    /// Errors that `verify` finds before anything is started.
    pub errors: Vec<String>,
    /// The latest configuration of each server that has been used, with the addresses of the copy.
    /// One that differs from `members` is outdated or may be uncommitted.
    pub(super) stored_configurations: Vec<Configuration>,
    /// Warnings that `verify` finds before anything is started.
    pub(crate) warnings: Vec<Finding>,
    /// The reason why the unsafe head cannot be decoded. If it is set, `head` is `None` although
    /// the state may have one.
    pub(crate) head_error: Option<String>,
}

impl StateCopy {
    /// Copies the state in `path`, a directory with a directory for each server, or one server's.
    /// The original is locked meanwhile and not changed.
    pub fn copy(path: &Path) -> Result<StateCopy, Error> {
        let servers = Servers::find(path)?;
        let copy = temp_dir().map_err(Error::Copy)?;
        let locks = servers
            .dirs()
            .iter()
            .map(lock)
            .collect::<Result<Vec<_>, _>>()?;
        for dir in servers.dirs() {
            copy_state(dir, &copy.path().join(dir.id())).map_err(Error::Copy)?;
        }
        // Of the original, because the copy has only what raft reads.
        let report = verify(path, None, &())?;
        let members = report.members().ok_or_else(|| Error::NoMembers {
            path: path.to_owned(),
        })?;
        let members = members.configuration.as_ref();
        let moved = moves(members, |server| {
            report.nodes.iter().any(|node| node.id == server.id)
        });
        let staged = StateCopy::new(copy, &report, members, moved);
        drop(locks);
        if staged.nodes.is_empty() {
            let members = staged
                .members
                .servers
                .iter()
                .map(|server| server.id.as_str())
                .collect::<Vec<_>>()
                .join(", ");
            return Err(Error::NoNode {
                path: path.to_owned(),
                members,
            });
        }
        let voters = || staged.members.voters();
        let here = voters()
            .filter(|voter| staged.nodes.contains(&voter.id))
            .count();
        let (count, quorum) = (voters().count(), staged.members.quorum());
        if here < quorum {
            return Err(Error::TooFew {
                path: path.to_owned(),
                here,
                voters: count,
                quorum,
            });
        }
        for id in staged.nodes.iter().filter(|_| !staged.moved.is_empty()) {
            rename(
                &StateDir::new(staged.directory(id)),
                staged.moved.as_slice(),
            )?;
        }
        Ok(staged)
    }

    fn new(
        copy: TempDir,
        report: &verify::Report,
        members: &Configuration,
        moved: Vec<MovedServer>,
    ) -> StateCopy {
        let nodes = members
            .servers
            .iter()
            .filter(|server| report.nodes.iter().any(|node| node.id == server.id))
            .map(|server| server.id.clone())
            .collect();
        let candidates = report.winners.clone().unwrap_or_else(|| {
            report
                .nodes
                .iter()
                .filter(|node| node.candidacy().will)
                .map(|node| node.id.clone())
                .collect()
        });
        let (head, head_error) = match read_unsafe_head(report, &candidates) {
            Ok(head) => (head, None),
            Err(reason) => (None, Some(reason)),
        };
        let stored_configurations = report
            .nodes
            .iter()
            .filter(|node| !node.is_untouched())
            .filter_map(Node::latest_configuration)
            .map(|latest| with_new_addresses(&latest.configuration, &moved))
            .collect();
        StateCopy {
            copy,
            stored_configurations,
            members: with_new_addresses(members, &moved),
            nodes,
            moved,
            candidates,
            head,
            has_run: !report.nodes.iter().all(Node::is_untouched),
            outlook: report.outlook.clone(),
            errors: findings_with(report, Severity::Error)
                .map(describe_finding)
                .collect(),
            warnings: findings_with(report, Severity::Warning).cloned().collect(),
            head_error,
        }
    }

    /// Whether any release could run this job's checks on it.
    ///
    /// # Errors
    /// Fails if no release could do the job with it.
    pub fn check_for(&self, _: &Job) -> Result<(), Error> {
        if self.candidates.is_empty() {
            Err(Error::NoWinner)
        } else {
            Ok(())
        }
    }

    /// Flags of op-conductor that the state is made for: without a head it waits for `handover`.
    pub(super) fn flags(&self) -> &'static [&'static str] {
        if self.head.is_none() {
            &["--paused"]
        } else {
            &[]
        }
    }

    /// The envelope of the head. Without one there is nothing to sequence on, but a stub needs a
    /// chain.
    pub(super) fn payload(&self) -> &[u8] {
        self.head.as_ref().map_or(SAMPLE_HEAD, |(_, bytes)| bytes)
    }

    /// The directory of a node in the copy.
    pub fn directory(&self, id: &str) -> PathBuf {
        self.copy.path().join(id)
    }

    /// Host and port of a member.
    pub(super) fn address(&self, id: &str) -> Result<(&str, u16), Error> {
        let address = self
            .members
            .server(id)
            .and_then(|server| split(&server.address));
        address.ok_or_else(|| Error::NoAddress {
            node: id.to_owned(),
        })
    }
}

/// A lock that other readers have too; who writes keeps it for a moment, and a server while it
/// runs.
fn lock(dir: &StateDir) -> Result<StateLock, Error> {
    let end = Instant::now() + PATIENCE;
    loop {
        match lock_shared(dir)? {
            Some(lock) => return Ok(lock),
            None if Instant::now() > end => {
                return Err(Error::InUse {
                    path: dir.path().to_owned(),
                });
            }
            None => std::thread::sleep(POLL),
        }
    }
}

/// Returns a finding as one line.
pub(super) fn describe_finding(finding: &Finding) -> String {
    let place = finding.place.to_string();
    let place = if place.is_empty() {
        place
    } else {
        format!(" ({place})")
    };
    format!("{}{place}: {}", finding.id, finding.message)
}

fn with_new_addresses(configuration: &Configuration, moved: &[MovedServer]) -> Configuration {
    configuration
        .servers
        .iter()
        .map(|server| moved.server(server))
        .collect()
}

fn findings_with(report: &verify::Report, severity: Severity) -> impl Iterator<Item = &Finding> {
    report
        .findings
        .iter()
        .filter(move |finding| finding.severity == severity)
}

/// Returns the highest unsafe head of the servers that can win the election, or the reason why it
/// cannot be decoded.
///
/// The election discards entries that only other servers have.
fn read_unsafe_head(
    report: &verify::Report,
    candidates: &[String],
) -> Result<Option<(Head, Vec<u8>)>, String> {
    let servers: Vec<&Node> = report
        .nodes
        .iter()
        .filter(|node| candidates.is_empty() || candidates.contains(&node.id))
        .collect();
    let highest = servers
        .iter()
        .filter_map(|node| Some((*node, node.head?)))
        .max_by_key(|(_, head)| head.head.number);

    // An undecodable command after the last known block may be a block of a newer fork.
    let head_index = highest.map_or(0, |(_, head)| head.index);
    let undecodable = report.findings.iter().find(|finding| {
        let place = &finding.place;
        finding.is(FindingId::CommandNotAPayload)
            && place
                .last_index
                .or(place.first_index)
                .is_none_or(|index| index >= head_index)
            && place
                .node
                .as_ref()
                .is_none_or(|id| servers.iter().any(|node| node.id == *id))
    });
    if let Some(finding) = undecodable {
        return Err(describe_finding(finding));
    }

    let Some((node, stored)) = highest else {
        return Ok(None);
    };
    match read_envelope(node, stored) {
        Some(bytes) => Ok(Some((stored.head, bytes))),
        None => Err(format!(
            "entry {} of {} cannot be read",
            stored.index, node.id
        )),
    }
}

fn read_envelope(node: &Node, stored: StoredHead) -> Option<Vec<u8>> {
    if stored.in_snapshot {
        fs::read(
            node.path
                .join(SNAPSHOTS_DIR)
                .join(&node.snapshots.listed.first()?.id)
                .join(STATE_FILE),
        )
        .ok()
    } else {
        Some(
            Entries::open(&node.path, Index(stored.index))
                .ok()?
                .one()
                .next_log()
                .ok()??
                .data?
                .into_owned(),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::{ClusterSpec, SpecText};
    use crate::generate::{self, WriteOptions};
    use crate::plan::Plan;
    use crate::raft::META_FILE;
    use crate::state::dir::LOG_FILE;

    fn generated(nodes: &str) -> TempDir {
        let spec = ClusterSpec::parse(&SpecText::new(nodes, "a,b,c", "b")).unwrap();
        let directory = tempfile::tempdir().unwrap();
        let root = crate::durable::Root::open(directory.path(), None, Duration::ZERO).unwrap();
        generate::write(
            &Plan::new(&spec).with_payload(crate::gate::SAMPLE_HEAD),
            root,
            &WriteOptions::default(),
        )
        .unwrap();
        directory
    }

    #[test]
    fn a_moved_copy_is_the_same_cluster_and_the_original_is_as_it_was() {
        let directory = generated("10.0.0.1:50050,10.0.0.2:50051,c.example:50052");
        let before = fs::read(directory.path().join("b").join(LOG_FILE)).unwrap();
        let staged = StateCopy::copy(directory.path()).unwrap();
        assert_eq!(
            fs::read(directory.path().join("b").join(LOG_FILE)).unwrap(),
            before
        );
        assert_eq!(
            (staged.candidates.clone(), staged.errors.clone()),
            (vec!["b".to_owned()], vec![])
        );
        assert_eq!(staged.head.as_ref().unwrap().1, crate::gate::SAMPLE_HEAD);
        assert_eq!(staged.address("b").unwrap(), ("server-2.gate.test", 50051));
        let report = verify(staged.copy.path(), None, &()).unwrap();
        for node in &report.nodes {
            let latest = node.latest_configuration().unwrap().configuration;
            let addresses: Vec<&str> = latest
                .servers
                .iter()
                .map(|server| server.address.as_str())
                .collect();
            assert_eq!(
                addresses,
                [
                    "server-1.gate.test:50050",
                    "server-2.gate.test:50051",
                    "c.example:50052"
                ]
            );
            assert_eq!(node.stable.vote().unwrap().1, "server-2.gate.test:50051");
        }
        assert_eq!(report.winners, Some(vec!["b".to_owned()]));
    }

    #[test]
    fn snapshots_are_moved_too() {
        let directory = generated("10.0.0.1:50050,10.0.0.2:50050,10.0.0.3:50050");
        let snapshot = directory.path().join("a").join(SNAPSHOTS_DIR).join("1-2-3");
        fs::create_dir_all(&snapshot).unwrap();
        let meta = r#"{"Version":1,"ID":"1-2-3","Index":2,"Term":1,"Peers":"","Configuration":{"Servers":[{"Suffrage":0,"ID":"a","Address":"10.0.0.1:50050"}]},"ConfigurationIndex":1,"Size":1,"CRC":"AAAAAAAAAAA="}"#;
        fs::write(snapshot.join(META_FILE), meta).unwrap();
        fs::write(snapshot.join(STATE_FILE), "x").unwrap();
        let staged = StateCopy::copy(directory.path()).unwrap();
        let copied =
            crate::state::snapshots::list(&staged.directory("a").join(SNAPSHOTS_DIR)).unwrap();
        assert_eq!(
            copied.listed[0].configuration.servers[0].address,
            "server-1.gate.test:50050"
        );
        assert_eq!(fs::read_to_string(snapshot.join(META_FILE)).unwrap(), meta);
    }

    #[test]
    fn a_state_that_is_read_is_copied_and_one_that_is_used_is_not() {
        let directory = generated("a:1,b:1,c:1");
        let dir = StateDir::new(directory.path().join("c"));
        let read = lock_shared(&dir).unwrap();
        assert!(StateCopy::copy(directory.path()).is_ok());
        drop(read);
        let held = crate::state::lock(&[dir], Duration::ZERO).unwrap();
        let error = StateCopy::copy(directory.path()).unwrap_err();
        assert!(
            matches!(error, Error::InUse { .. }) && !error.is_refusal(),
            "{error}"
        );
        drop(held);
    }
}
