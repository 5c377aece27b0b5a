//! The private copy of the state that the gate boots, with addresses that work on a container
//! network.

pub(super) mod address_map;
pub(super) mod host_backups;
mod reseed;
pub(crate) mod sample_block;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::boot_or_upgrade::Job;
use super::cluster::node_spec::RaftAddress;
use super::{BackupUse, Error, POLL_INTERVAL, SampleBlock};
use crate::backup::{DirectoryUse, compare_with_manifest};
use crate::durable::{TempDir, temp_dir};
use crate::payload::{Head, Version};
use crate::raft::Configuration;
use crate::report::{Finding, FindingId, Severity};
use crate::restore::rewrite_members::{NewNames as _, rewrite_members};
use crate::state::copy::copy_state;
use crate::state::{Node, ServerDirs, StateDir, StateLock, lock_shared};
use crate::verify::{self, verify};
use address_map::{MovedServer, plan_address_changes};

/// How long to wait for the lock on a server's state. A command that writes the state releases the
/// lock within this time.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);

/// A temporary copy of a cluster's state that is ready to be booted.
#[derive(Debug)]
pub struct StateCopy {
    /// The directory that holds the copy, with one subdirectory per server.
    pub(super) root: TempDir,
    /// The members, with the addresses that they have in the copy.
    pub members: Configuration,
    /// The network that the original state records.
    pub(crate) network: Option<String>,
    /// The ids of the members that have a directory. Only these are started.
    pub nodes: Vec<String>,
    /// The servers whose address was changed in the copy.
    pub moved: Vec<MovedServer>,
    /// The ids of the servers that can win the first election.
    pub candidates: Vec<String>,
    /// The highest unsafe head, with its encoded envelope.
    pub head: Option<(Head, Vec<u8>)>,
    /// Whether any server has written to the state since it was generated.
    pub(super) has_been_used: bool,
    /// The errors that `verify` finds before anything is started.
    pub errors: Vec<String>,
    /// The latest configuration of each server that has been used, with the addresses of the copy.
    /// One that differs from `members` is outdated or may be uncommitted.
    pub(super) stored_configurations: Vec<Configuration>,
    /// The warnings that `verify` finds before anything is started.
    pub(crate) warnings: Vec<Finding>,
    /// The reason why the unsafe head cannot be decoded. If it is set, `head` is `None` although
    /// the state may have one.
    pub(crate) head_error: Option<String>,
    /// How the copy was built, if the latest backup holds no quorum.
    pub(crate) backup_use: Option<BackupUse>,
    /// A second copy of the cluster with [`SampleBlock::OLDER`] as its head, for releases that
    /// cannot decode [`SampleBlock::CURRENT`]. It exists only if `gate` tests its sample cluster,
    /// and the user has given no head.
    pub(crate) older_sample: Option<Box<StateCopy>>,
}

impl StateCopy {
    /// Copies the state in `path`, which is one server's directory or contains a directory for each
    /// server.
    ///
    /// The original is locked while it is read, and is never changed.
    pub fn copy(path: &Path) -> Result<StateCopy, Error> {
        let servers = ServerDirs::find(path)?;
        let root = temp_dir("gate").map_err(Error::Copy)?;
        let locks = servers
            .dirs()
            .iter()
            .map(wait_for_shared_lock)
            .collect::<Result<Vec<_>, _>>()?;
        for dir in servers.dirs() {
            copy_state(dir, &root.path().join(dir.id())).map_err(Error::Copy)?;
        }

        // The original is verified, because the copy contains only the files that Raft reads.
        let mut report = verify(path, None, &())?;
        compare_with_manifest(path, DirectoryUse::Unknown, &mut report, &())?;
        let state = StateCopy::prepare(root, &report, path);
        drop(locks);
        state
    }

    /// Makes the copy in `root` ready to boot, given the report on its servers. The errors name
    /// `original_path`.
    pub(super) fn prepare(
        root: TempDir,
        report: &verify::Report,
        original_path: &Path,
    ) -> Result<StateCopy, Error> {
        let members = report.members().ok_or_else(|| Error::NoMembers {
            path: original_path.to_owned(),
        })?;
        let state = StateCopy::from_report(root, report, members.configuration.as_ref());
        state.ensure_quorum_is_present(original_path)?;
        state.rewrite_addresses()?;
        Ok(state)
    }

    /// Describes the copy in `root`, given the report on the original. The addresses in the copied
    /// files are not rewritten yet.
    fn from_report(root: TempDir, report: &verify::Report, members: &Configuration) -> StateCopy {
        let moved = plan_address_changes(members, |server| has_directory(report, &server.id));
        let nodes = members
            .servers
            .iter()
            .filter(|server| has_directory(report, &server.id))
            .map(|server| server.id.clone())
            .collect();
        let candidates = possible_winners(report);
        let (head, head_error) = match read_unsafe_head(report, &candidates) {
            Ok(head) => (head, None),
            Err(reason) => (None, Some(reason)),
        };
        let stored_configurations = report
            .nodes
            .iter()
            .filter(|node| !node.is_freshly_generated())
            .filter_map(Node::latest_configuration)
            .map(|latest| with_new_addresses(&latest.configuration, &moved))
            .collect();

        StateCopy {
            root,
            stored_configurations,
            network: report.network.clone(),
            members: with_new_addresses(members, &moved),
            nodes,
            moved,
            candidates,
            head,
            has_been_used: !report.nodes.iter().all(Node::is_freshly_generated),
            errors: findings_with_severity(report, Severity::Error)
                .map(describe_finding)
                .collect(),
            warnings: findings_with_severity(report, Severity::Warning)
                .cloned()
                .collect(),
            head_error,
            backup_use: None,
            older_sample: None,
        }
    }

    /// Fails unless a quorum of the voters has a directory. The errors name `original_path`.
    fn ensure_quorum_is_present(&self, original_path: &Path) -> Result<(), Error> {
        if self.nodes.is_empty() {
            return Err(Error::no_member_directory(original_path, &self.members));
        }

        let present_voter_count = self.present_voter_count();
        if present_voter_count < self.members.quorum() {
            return Err(Error::quorum_missing(
                original_path,
                &self.members,
                present_voter_count,
            ));
        }
        Ok(())
    }

    /// Writes the new addresses of the moved servers into the copied files.
    fn rewrite_addresses(&self) -> Result<(), Error> {
        if self.moved.is_empty() {
            return Ok(());
        }
        for id in &self.nodes {
            rewrite_members(&StateDir::new(self.directory(id)), self.moved.as_slice())?;
        }
        Ok(())
    }

    /// Returns the number of voters that have a directory and are therefore started.
    pub(super) fn present_voter_count(&self) -> usize {
        self.members
            .voters()
            .filter(|voter| self.nodes.contains(&voter.id))
            .count()
    }

    /// Checks that a job can run on this state at all, whichever release it tests.
    ///
    /// # Errors
    /// Returns [`Error::NoWinner`] if no server can win an election.
    pub fn check_for(&self, _job: &Job) -> Result<(), Error> {
        if self.candidates.is_empty() {
            return Err(Error::NoWinner);
        }
        Ok(())
    }

    /// Returns the op-conductor flags that the first start on this state requires. Without an
    /// unsafe head, op-conductor must stay paused until the first block is committed.
    pub(super) fn required_flags(&self) -> &'static [&'static str] {
        if self.head.is_none() {
            &["--paused"]
        } else {
            &[]
        }
    }

    /// Returns the older sample if there is one and `sample` requires it, and otherwise this state.
    pub(crate) fn for_sample(&self, sample: SampleBlock) -> &StateCopy {
        match &self.older_sample {
            Some(older) if sample == SampleBlock::OLDER => older,
            _ => self,
        }
    }

    /// Returns the encoded envelope of the unsafe head. If the state has none, returns `sample`,
    /// because a stub always needs a chain.
    pub(super) fn head_payload(&self, sample: SampleBlock) -> &[u8] {
        match &self.head {
            Some((_, payload)) => payload,
            None => sample.envelope,
        }
    }

    /// Returns the version of the blocks that a job commits, unless the unsafe head is undecodable.
    pub(super) fn block_version(&self, sample: SampleBlock) -> Option<Version> {
        match (&self.for_sample(sample).head, &self.head_error) {
            (Some((head, _)), _) => Some(head.version),
            (None, Some(_)) => None,
            (None, None) => Some(sample.layout.version()),
        }
    }

    /// Returns the directory of a server in the copy.
    pub fn directory(&self, id: &str) -> PathBuf {
        self.root.path().join(id)
    }

    /// Returns the address that a member has in the copy.
    pub(super) fn address(&self, id: &str) -> Result<RaftAddress<'_>, Error> {
        self.members
            .server(id)
            .and_then(|server| RaftAddress::parse(&server.address))
            .ok_or_else(|| Error::NoAddress {
                node: id.to_owned(),
            })
    }
}

/// Takes a shared lock on a server's state.
///
/// A command that writes the state holds its lock only briefly, but a running server never releases
/// it.
fn wait_for_shared_lock(dir: &StateDir) -> Result<StateLock, Error> {
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        if let Some(lock) = lock_shared(dir)? {
            return Ok(lock);
        }
        if Instant::now() > deadline {
            return Err(Error::InUse {
                path: dir.path().to_owned(),
            });
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Formats a finding as one line: its id, its location if it has one, and its message.
pub(super) fn describe_finding(finding: &Finding) -> String {
    let location = finding.place.to_string();
    if location.is_empty() {
        format!("{}: {}", finding.id, finding.message)
    } else {
        format!("{} ({location}): {}", finding.id, finding.message)
    }
}

fn has_directory(report: &verify::Report, id: &str) -> bool {
    report.nodes.iter().any(|node| node.id == id)
}

/// Returns the ids of the servers that can win the first election. If `verify` cannot tell, every
/// server that will campaign counts.
fn possible_winners(report: &verify::Report) -> Vec<String> {
    if let Some(winners) = &report.winners {
        return winners.clone();
    }
    report
        .nodes
        .iter()
        .filter(|node| node.candidacy().starts_elections())
        .map(|node| node.id.clone())
        .collect()
}

fn with_new_addresses(configuration: &Configuration, moved: &[MovedServer]) -> Configuration {
    configuration
        .servers
        .iter()
        .map(|server| moved.server(server))
        .collect()
}

fn findings_with_severity(
    report: &verify::Report,
    severity: Severity,
) -> impl Iterator<Item = &Finding> {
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
        .max_by_key(|(_, stored)| stored.head.number);

    // An undecodable command after the last known block may be a block of a newer fork.
    let head_index = highest.map_or(0, |(_, stored)| stored.index);
    if let Some(finding) = report
        .findings
        .iter()
        .find(|finding| reports_undecodable_command(finding, &servers, head_index))
    {
        return Err(describe_finding(finding));
    }

    let Some((node, stored)) = highest else {
        return Ok(None);
    };
    match node.read_head_envelope() {
        Some(payload) => Ok(Some((stored.head, payload))),
        None => Err(format!(
            "entry {} of {} cannot be read",
            stored.index, node.id
        )),
    }
}

/// Returns whether `finding` reports a command that this tool cannot decode, on one of `servers`,
/// at `min_index` or later.
///
/// A finding without an index or without a server matches any.
fn reports_undecodable_command(finding: &Finding, servers: &[&Node], min_index: u64) -> bool {
    let location = &finding.place;
    let is_in_range = location
        .last_index
        .or(location.first_index)
        .is_none_or(|index| index >= min_index);
    let is_on_server = location
        .node
        .as_ref()
        .is_none_or(|id| servers.iter().any(|node| node.id == *id));
    finding.is_any(&[FindingId::CommandNotAPayload, FindingId::NewerPayloadFormat])
        && is_in_range
        && is_on_server
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::cluster::{ClusterSpec, SpecText};
    use crate::gate::state_copy::sample_block::SAMPLE_HEAD;
    use crate::generate::{self, WriteOptions};
    use crate::plan::Plan;
    use crate::raft::{META_FILE, STATE_FILE};
    use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR};

    /// Generates the state of the servers `a`, `b` and `c` at these addresses, with `b` as the
    /// initial leader.
    fn generate_cluster(addresses: &str) -> tempfile::TempDir {
        let spec = ClusterSpec::parse(&SpecText::new(addresses, "a,b,c", "b")).unwrap();
        let directory = tempfile::tempdir().unwrap();
        let root = crate::durable::Root::open(directory.path(), None, Duration::ZERO).unwrap();
        let plan = Plan::new(&spec).with_payload(SAMPLE_HEAD);
        generate::write(&plan, root, &WriteOptions::default()).unwrap();
        directory
    }

    #[test]
    fn addresses_change_in_the_copy_but_not_in_the_original() {
        let original = generate_cluster("10.0.0.1:50050,10.0.0.2:50051,c.example:50052");
        let log_path = original.path().join("b").join(LOG_FILE);
        let log_before = fs::read(&log_path).unwrap();

        let state = StateCopy::copy(original.path()).unwrap();

        assert_eq!(fs::read(&log_path).unwrap(), log_before);
        assert_eq!(state.candidates, ["b"]);
        assert_eq!(state.errors, Vec::<String>::new());
        assert_eq!(state.head.as_ref().unwrap().1, SAMPLE_HEAD);
        assert_eq!(
            state.address("b").unwrap(),
            RaftAddress {
                host: "server-2.gate.test",
                port: 50051
            }
        );

        let report = verify(state.root.path(), None, &()).unwrap();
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
    fn addresses_change_in_copied_snapshots() {
        let original = generate_cluster("10.0.0.1:50050,10.0.0.2:50050,10.0.0.3:50050");
        let snapshot = original.path().join("a").join(SNAPSHOTS_DIR).join("1-2-3");
        fs::create_dir_all(&snapshot).unwrap();
        let meta = r#"{"Version":1,"ID":"1-2-3","Index":2,"Term":1,"Peers":"","Configuration":{"Servers":[{"Suffrage":0,"ID":"a","Address":"10.0.0.1:50050"}]},"ConfigurationIndex":1,"Size":1,"CRC":"AAAAAAAAAAA="}"#;
        fs::write(snapshot.join(META_FILE), meta).unwrap();
        fs::write(snapshot.join(STATE_FILE), "x").unwrap();

        let state = StateCopy::copy(original.path()).unwrap();

        let copied =
            crate::state::snapshots::list(&state.directory("a").join(SNAPSHOTS_DIR)).unwrap();
        assert_eq!(
            copied.listed[0].configuration.servers[0].address,
            "server-1.gate.test:50050"
        );
        assert_eq!(fs::read_to_string(snapshot.join(META_FILE)).unwrap(), meta);
    }

    #[test]
    fn copy_tolerates_a_shared_lock_but_not_an_exclusive_one() {
        let original = generate_cluster("a:1,b:1,c:1");
        let dir = StateDir::new(original.path().join("c"));

        let shared_lock = lock_shared(&dir).unwrap();
        assert!(StateCopy::copy(original.path()).is_ok());
        drop(shared_lock);

        let exclusive_lock = crate::state::lock(&[dir], Duration::ZERO).unwrap();
        let error = StateCopy::copy(original.path()).unwrap_err();
        assert!(matches!(error, Error::InUse { .. }), "{error}");
        assert!(!error.is_refusal(), "{error}");
        drop(exclusive_lock);
    }
}
