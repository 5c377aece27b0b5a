//! Unit tests of recovery, and the synthetic clusters on which they run.

mod applied_state;
mod apply_plan;
mod backup_inputs;
mod catch_up;
mod collected_inputs;
mod head_choice;
mod member_changes;
mod plan_file;
mod promise;
mod quorum;
mod reading_inputs;
mod rollback_detection;
mod safety_checks;
mod source_selection;

use std::fs;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use super::apply::applied_state::{AppliedState, applied_state};
use super::classification::Classification;
use super::classification::quorum_coverage::Coverage;
use super::classification::trust::Exclusion;
use super::inputs::facts::{Corruption, History, ServerFacts};
use super::*;
use crate::bolt::Db;
use crate::payload::{Envelope, Head};
use crate::plan::{NodePlan, Role};
use crate::raft::{
    AppendedAt, CONF_BUCKET, CURRENT_TERM, Configuration, Index, LAST_VOTE_CAND, LAST_VOTE_TERM,
    LOGS_BUCKET, Log, LogId, LogType, Server, Suffrage, Term, codec,
};
use crate::report::{Finding, Severity};
use crate::state::dir::{LOG_FILE, STABLE_FILE, StateDir};
use crate::state::{CheckLevel, Node};
use crate::verify::{Report, verify};

const BLOCK_100: &[u8] = include_bytes!("../../../tests/vectors/payload/v3.ssz");
const BLOCK_101: &[u8] = include_bytes!("../../../tests/vectors/payload/v4.ssz");
/// The offset of the block hash in an encoded envelope.
const BLOCK_HASH_OFFSET: usize = 32 + 472;
/// The offset of the state root in an encoded envelope.
const STATE_ROOT_OFFSET: usize = 32 + 52;
const PAGE_SIZE: usize = 4096;

const ABC: &[&str] = &["a", "b", "c"];
const NO_IDS: [&str; 0] = [];

static SOURCE_HEAD: HeadChoice = HeadChoice::Base(None);
static UNCHANGED_MEMBERS: Members = Members::Changed(MemberChanges {
    set: Vec::new(),
    add: Vec::new(),
    remove: Vec::new(),
    nonvoters: None,
});

fn voter(id: &str) -> Server {
    Server {
        suffrage: Suffrage::Voter,
        id: id.to_owned(),
        address: format!("{id}.example:50050"),
    }
}

fn voters(ids: &[&str]) -> Configuration {
    ids.iter().copied().map(voter).collect()
}

/// Returns an entry with a timestamp, as a leader appends it.
fn entry(index: u64, term: u64, kind: LogType, data: Option<&[u8]>) -> Log<'static> {
    let data = data.map(|data| data.to_vec().into());
    Log {
        appended_at: AppendedAt::from_unix(1_700_000_000, 0),
        ..Log::new(Index(index), Term(term), kind, data)
    }
}

fn configuration_entry(index: u64, term: u64, members: &Configuration) -> Log<'static> {
    let mut data = Vec::new();
    codec::encode_configuration(members, &mut data);
    entry(index, term, LogType::Configuration, Some(&data))
}

/// Returns the first entry of a cluster with these voters.
fn bootstrap(ids: &[&str]) -> Log<'static> {
    configuration_entry(1, 1, &voters(ids))
}

/// Returns the first entry of a cluster with these voters and one nonvoter, which is listed first.
fn bootstrap_with_nonvoter(voter_ids: &[&str], nonvoter_id: &str) -> Log<'static> {
    let mut members = voters(voter_ids);
    let nonvoter = Server {
        suffrage: Suffrage::Nonvoter,
        ..voter(nonvoter_id)
    };
    members.servers.insert(0, nonvoter.into());
    configuration_entry(1, 1, &members)
}

fn block(index: u64, term: u64, ssz: &[u8]) -> Log<'static> {
    entry(index, term, LogType::Command, Some(ssz))
}

fn noop(index: u64, term: u64) -> Log<'static> {
    entry(index, term, LogType::Noop, None)
}

/// Returns the encoded block with one bit of its hash flipped.
fn with_wrong_hash(block: &[u8]) -> Vec<u8> {
    let mut block = block.to_vec();
    block[BLOCK_HASH_OFFSET] ^= 1;
    block
}

/// Returns the encoded block with one bit of its state root flipped.
fn with_wrong_state_root(block: &[u8]) -> Vec<u8> {
    let mut block = block.to_vec();
    block[STATE_ROOT_OFFSET] ^= 1;
    block
}

/// Returns the encoded block that follows `parent`.
fn child_of(parent: &[u8]) -> Vec<u8> {
    Envelope::decode(parent).unwrap().child().unwrap().encode()
}

fn block_hash(block: &[u8]) -> String {
    Head::peek(block).unwrap().hash.to_string()
}

/// A temporary directory with one subdirectory per server.
struct TestCluster {
    root: TempDir,
}

impl TestCluster {
    fn empty() -> TestCluster {
        TestCluster {
            root: tempfile::tempdir().unwrap(),
        }
    }

    /// Creates three voters. Servers a and b have block 100 at index 3. Server c lacks that entry,
    /// and has voted for b in term 6.
    fn with_three_voters() -> TestCluster {
        let cluster = TestCluster::empty();
        let log = [bootstrap(ABC), noop(2, 5), block(3, 5, BLOCK_100)];
        cluster.write_server("a", &log, 5, Some("a"));
        cluster.write_server("b", &log, 5, Some("a"));
        cluster.write_server("c", &log[..2], 6, Some("b"));
        cluster
    }

    /// Creates three voters, and returns them with a plan that has all three as inputs.
    fn with_plan() -> (TestCluster, PlanFile) {
        let cluster = TestCluster::with_three_voters();
        let file = cluster.plan(ABC).file;
        (cluster, file)
    }

    /// Creates three voters and recovers them. Returns them with the applied plan.
    fn recovered() -> (TestCluster, PlanFile) {
        let (cluster, file) = TestCluster::with_plan();
        cluster.apply(&file).unwrap();
        (cluster, file)
    }

    fn path(&self) -> &Path {
        self.root.path()
    }

    fn dir(&self, id: &str) -> PathBuf {
        self.path().join(id)
    }

    /// Writes a server's databases with these entries, this current term and, optionally, a vote in
    /// that term.
    fn write_server(&self, id: &str, entries: &[Log<'static>], term: u64, voted_for: Option<&str>) {
        let term = term.to_be_bytes().to_vec();
        let mut stable = vec![(CURRENT_TERM, term.clone())];
        if let Some(candidate) = voted_for {
            stable.push((LAST_VOTE_TERM, term));
            stable.push((LAST_VOTE_CAND, voter(candidate).address.into_bytes()));
        }
        let server = voter(id);
        self.write_databases(
            id,
            &NodePlan {
                server: &server,
                role: Role::Leader,
                entries: entries.to_vec(),
                stable,
            },
        );
    }

    fn write_databases(&self, id: &str, node: &NodePlan<'_>) {
        let files = node.files(PAGE_SIZE).unwrap();
        let dir = self.dir(id);
        fs::create_dir_all(&dir).unwrap();
        fs::write(dir.join(LOG_FILE), files.log).unwrap();
        fs::write(dir.join(STABLE_FILE), files.stable).unwrap();
    }

    /// Adds or overwrites one entry in a server's log.
    fn put_entry(&self, id: &str, entry: &Log<'_>) {
        let mut value = Vec::new();
        codec::encode_log(entry, &mut value);
        put_value(
            &self.dir(id).join(LOG_FILE),
            LOGS_BUCKET,
            &entry.index.to_key(),
            &value,
        );
    }

    /// Overwrites an entry with bytes that cannot be decoded.
    fn corrupt_entry(&self, id: &str, index: u64) {
        put_value(
            &self.dir(id).join(LOG_FILE),
            LOGS_BUCKET,
            &Index(index).to_key(),
            b"x",
        );
    }

    fn set_current_term(&self, id: &str, term: u64) {
        put_value(
            &self.dir(id).join(STABLE_FILE),
            CONF_BUCKET,
            CURRENT_TERM.as_bytes(),
            &term.to_be_bytes(),
        );
    }

    /// Gives a recovered server the term and the first entry of the first election's winner.
    fn simulate_first_election(&self, id: &str, file: &PlanFile) {
        let term = first_election_term(file);
        // Two planned entries follow the snapshot.
        self.put_entry(id, &noop(file.index.0 + 3, term));
        self.set_current_term(id, term);
    }

    fn input(&self, id: &str) -> Input {
        Input::read(&StateDir::new(self.dir(id))).unwrap()
    }

    /// Reads each of these servers by itself, without comparing them.
    fn inputs(&self, ids: &[&str]) -> Vec<Input> {
        ids.iter().map(|id| self.input(id)).collect()
    }

    /// Reads all servers and compares them, as `recover plan` does.
    fn compared_inputs(&self) -> Vec<Input> {
        read_inputs(&[self.path()]).unwrap().list
    }

    fn node(&self, id: &str) -> Node {
        Node::load(&StateDir::new(self.dir(id)), CheckLevel::Pages).unwrap()
    }

    /// Plans a recovery from these servers, with the default options.
    fn plan(&self, ids: &[&str]) -> PlanOutcome {
        default_plan(self.inputs(ids))
    }

    fn apply(&self, file: &PlanFile) -> Result<ApplyOutcome, Error> {
        apply(
            file,
            Destination::InPlace(self.path()),
            &ApplyOptions::default(),
        )
    }

    fn apply_only(&self, file: &PlanFile, id: &str) -> Result<ApplyOutcome, Error> {
        apply(file, Destination::InPlace(self.path()), &only_server(id))
    }

    fn verify(&self) -> Report {
        verify(self.path(), None, &()).unwrap()
    }
}

fn put_value(database: &Path, bucket: &[u8], key: &[u8], value: &[u8]) {
    let mut db = Db::open(fs::read(database).unwrap()).unwrap();
    let mut transaction = db.begin().unwrap();
    transaction.put(bucket, key, value).unwrap();
    transaction.commit().unwrap();
    fs::write(database, db.into_storage()).unwrap();
}

/// Returns the term of the first election after a plan for three voters. The planned entries use
/// the three terms after the snapshot's term.
fn first_election_term(file: &PlanFile) -> u64 {
    file.term.0 + 4
}

fn default_options() -> PlanOptions<'static> {
    PlanOptions::new(&UNCHANGED_MEMBERS, &SOURCE_HEAD)
}

fn options_with_head(head: &HeadChoice) -> PlanOptions<'_> {
    PlanOptions::new(&UNCHANGED_MEMBERS, head)
}

fn given_head(block: &[u8]) -> HeadChoice {
    HeadChoice::Given {
        bytes: block.to_vec(),
        source: "a file".to_owned(),
    }
}

fn only_server(id: &str) -> ApplyOptions<'_> {
    ApplyOptions {
        only: Some(id),
        ..ApplyOptions::default()
    }
}

fn default_plan(inputs: Vec<Input>) -> PlanOutcome {
    plan(inputs, &default_options()).unwrap()
}

/// Makes an input of [`TestCluster::with_three_voters`] appear to end before the block at index 3,
/// so that it cannot be the source server.
fn mark_lagging(input: &mut Input) {
    input.facts.last = Some(LogId {
        term: Term(5),
        index: Index(2),
    });
}

fn mark_corrupt(input: &mut Input) {
    input.facts.corruption = vec![Corruption {
        id: "BOLT-002".to_owned(),
        message: "test corruption".to_owned(),
    }];
}

/// Returns why the input at `position` does not count toward the quorum.
fn exclusion_at(inputs: &[Input], position: usize) -> Option<Exclusion> {
    let classification = Classification::new(inputs, None).unwrap();
    classification.inputs[position].trust.exclusion().cloned()
}

fn uncounted_ids(coverage: &Coverage) -> Vec<&str> {
    coverage
        .uncounted
        .iter()
        .map(|voter| voter.id.as_str())
        .collect()
}

fn rolled_back_ids(inputs: &[Input]) -> Vec<&str> {
    inputs
        .iter()
        .filter(|input| input.facts.rollback_evidence.is_some())
        .map(|input| input.facts.id.as_str())
        .collect()
}

fn first_finding<'a>(findings: &'a [Finding], id: &str) -> Option<&'a Finding> {
    findings.iter().find(|finding| finding.id == id)
}

/// Returns the ids of the servers for which `verify` reports the finding `id`.
fn servers_with_finding(report: &Report, id: &str) -> Vec<String> {
    report
        .findings
        .iter()
        .filter(|finding| finding.id == id)
        .filter_map(|finding| finding.place.node.clone())
        .collect()
}
