//! A program that uses every name of the stable library: the names in the table of the crate's front
//! page, in the rustdoc examples and in `examples/`. A change that breaks it needs an upgrade note.

use std::error::Error;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use op_conductor_init::backup::{self, BackupFormat};
use op_conductor_init::bolt::{self, BulkWriter, Db, Reader};
use op_conductor_init::cluster::{ClusterSpec, SpecText};
use op_conductor_init::durable::{self, Root};
use op_conductor_init::generate::{self, HeadOptions, WriteOptions};
use op_conductor_init::handover::nodes::OpNode;
use op_conductor_init::handover::{self, Nodes, Step, Timeouts, Watcher};
use op_conductor_init::head::{self, Endpoint, Source};
use op_conductor_init::payload::Envelope;
use op_conductor_init::plan::Plan;
use op_conductor_init::raft::{
    CONF_BUCKET, CURRENT_TERM, Configuration, Index, LOGS_BUCKET, Log, LogType, Server, Suffrage,
    Term, codec,
};
use op_conductor_init::recover::{
    self, ApplyOptions, HeadChoice, MemberChanges, Members, PlanOptions,
};
use op_conductor_init::report::explain;
use op_conductor_init::restore::{self, RestoreOptions};
use op_conductor_init::salvage::{self, WhichLog};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::state::entries::Entries;
use op_conductor_init::state::{CheckLevel, Node, StateDir};
use op_conductor_init::verify;

use crate::common::temp_dir;

type TestResult<T = ()> = Result<T, Box<dyn Error>>;

const LOCK_TIMEOUT: Duration = Duration::from_secs(10);
const HEAD_FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload/v3.ssz");

/// Generates the servers n1, n2 and n3 in `dir`, and returns the path of their state.
fn generate_cluster(dir: &Path) -> TestResult<PathBuf> {
    let text = SpecText::new("n1:50050,n2:50050,n3:50050", "n1,n2,n3", "n2");
    let spec = ClusterSpec::parse(&text)?;
    let head = head::load(&Source::File(HEAD_FILE.into()), true)?;
    let head = generate::check_unsafe_head(&spec, head, &HeadOptions::new(&[]))?.unsafe_head;
    let state = dir.join("state");
    let root = Root::open(&state, None, LOCK_TIMEOUT)?;
    let plan = Plan::new(&spec).with_payload(&head.bytes);
    generate::write(&plan, root, &WriteOptions::default())?;
    Ok(state)
}

#[test]
fn generated_state_is_read_and_verified() -> TestResult {
    let dir = temp_dir();
    let state = generate_cluster(dir.path())?;

    let server = StateDir::new(state.join("n1"));
    let node = Node::read(server, CheckLevel::Content, &mut |_| ())?;
    assert_eq!(node.id, "n1");
    let mut entries = Entries::open(&state.join("n1"), Index(2))?;
    let entry = entries.next_log()?.unwrap();
    assert_eq!(Envelope::decode(&entry.data.unwrap())?.head().number, 100);

    let servers = ["n1", "n2", "n3"].map(|id| state.join(id));
    let report = verify::verify_all(&servers, None, &())?;
    assert_eq!(report.counts().errors, 0);
    assert_eq!(report.winners, Some(vec!["n2".to_owned()]));

    fs::write(state.join("n3").join(LOG_FILE), "not a database")?;
    let report = verify::verify(&state, None, &())?;
    let finding = &report.findings[0];
    assert_eq!(finding.place.node.as_deref(), Some("n3"));
    assert!(explain::find(finding.id).unwrap().allows("error"));
    Ok(())
}

#[test]
fn state_is_backed_up_restored_and_salvaged() -> TestResult {
    let dir = temp_dir();
    let state = generate_cluster(dir.path())?;

    let backups = dir.path().join("backups");
    let archive = backup::backup(&state, &backups, BackupFormat::Archive, LOCK_TIMEOUT, &())?.path;
    assert_eq!(backup::list(&backups)?.len(), 1);
    assert_eq!(
        backup::verify(&archive, None, &())?.report.counts().errors,
        0
    );
    assert_eq!(backup::prune(&backups, 1, false)?.kept.len(), 1);

    let restored_dir = dir.path().join("restored");
    let options = RestoreOptions::new(&archive, &restored_dir);
    let restored = restore::prepare(&options, &())?.apply()?;
    assert_eq!(restored.plan.nodes.len(), 3);

    let output_dir = dir.path().join("salvaged");
    let destination = salvage::Destination::Directory(&output_dir);
    let server = state.join("n1");
    let salvaged = salvage::salvage(&server, WhichLog::Newest, destination, LOCK_TIMEOUT, &())?;
    let salvaged = salvaged.into_lossless()?;
    assert_eq!(salvaged.directory, Some(output_dir.join("n1")));
    assert!(output_dir.join("n1").join(STABLE_FILE).is_file());
    Ok(())
}

#[test]
fn cluster_is_recovered_without_a_member() -> TestResult {
    let dir = temp_dir();
    let state = generate_cluster(dir.path())?;
    let collected = dir.path().join("n1.json");
    fs::write(&collected, recover::collect(&state.join("n1"))?.encode())?;

    let mut changes = MemberChanges::default();
    changes.remove.push("n3".to_owned());
    let members = Members::Changed(changes);
    let mut options = PlanOptions::new(&members, &HeadChoice::Base(None));
    let allow = ["RECOVER-001".to_owned()];
    options.allow = &allow;
    let inputs = recover::read_inputs(&[collected, state.join("n2"), state.join("n3")])?;
    let planned = recover::plan(inputs.list, &options)?;

    let destination = recover::Destination::InPlace(&state);
    let file = planned.accepted_file()?;
    let applied = recover::apply(file, destination, &ApplyOptions::default())?;
    assert_eq!(applied.servers.len(), 2);
    Ok(())
}

#[test]
fn bolt_files_and_raft_entries_are_written_and_read() -> TestResult {
    let server = Server {
        suffrage: Suffrage::Voter,
        id: "n1".to_owned(),
        address: "n1:50050".to_owned(),
    };
    let mut members = Vec::new();
    codec::encode_configuration(&Configuration::from_iter([server]), &mut members);
    let log = Log::new(
        Index(1),
        Term(1),
        LogType::Configuration,
        Some(members.as_slice().into()),
    );
    let mut entry = Vec::new();
    codec::encode_log(&log, &mut entry);

    let dir = temp_dir();
    let log_path = dir.path().join(LOG_FILE);
    let key = 1_u64.to_be_bytes();
    let mut writer = BulkWriter::new(File::create_new(&log_path)?, 4096)?;
    let mut bucket = writer.bucket(LOGS_BUCKET, 0)?;
    bucket.push(&key, &entry)?;
    bucket.finish()?;
    writer.finish()?;
    let bytes = fs::read(log_path)?;
    let reader = Reader::open(&bytes)?;
    let stored = reader.bucket(LOGS_BUCKET)?.unwrap().get(&key)?.unwrap();
    assert_eq!(codec::decode_log(&stored)?, log);

    let mut db = Db::create(Vec::new(), 4096)?;
    let mut tx = db.begin()?;
    tx.create_bucket_if_not_exists(CONF_BUCKET)?;
    tx.put(CONF_BUCKET, CURRENT_TERM.as_bytes(), &key)?;
    tx.commit()?;
    let bytes = db.into_storage();
    assert!(bolt::check(&bytes)?.problems.is_empty());
    let reader = Reader::open(&bytes)?;
    let bucket = reader.bucket(CONF_BUCKET)?.unwrap();
    assert_eq!(
        bucket.cursor().first()?.unwrap().key,
        CURRENT_TERM.as_bytes()
    );
    Ok(())
}

#[test]
fn files_are_replaced_together() -> TestResult {
    let dir = temp_dir();
    let mut staging = Root::open(dir.path(), None, LOCK_TIMEOUT)?.stage()?;
    staging.write_file("first", b"1", 0o600)?;
    staging.commit::<durable::Error>(&mut |_| Ok(()))?;
    assert_eq!(fs::read(dir.path().join("first"))?, b"1");
    Ok(())
}

struct NoSteps;

impl Watcher for NoSteps {
    fn step(&self, step: &Step) {
        panic!("{}: {}: {}", step.url, step.what, step.result);
    }

    fn is_interrupted(&self) -> bool {
        false
    }
}

/// The refusal comes before the first request.
#[test]
fn handover_to_the_same_op_node_is_refused() -> TestResult {
    let timeout = Duration::from_secs(5);
    let url = "http://127.0.0.1:9545";
    let nodes = Nodes {
        from: OpNode::new(Endpoint::new(url, [])?, timeout),
        to: OpNode::new(Endpoint::new(url, [])?, timeout),
        conductors: Vec::new(),
    };
    let timeouts = Timeouts {
        takeover: timeout,
        health: timeout,
    };
    let result = handover::hand_over(&nodes, timeouts, &NoSteps);
    let block_number = result.map(|outcome| outcome.block.number);
    assert!(matches!(
        block_number,
        Err(handover::Error::SameOpNode { .. })
    ));
    Ok(())
}

/// The state is checked before any container starts, so this test needs no Docker.
#[cfg(feature = "gate")]
#[tokio::test]
async fn gate_does_not_pass_corrupt_state() -> TestResult {
    #[allow(unused_imports, reason = "tests/oracle uses these on real containers")]
    use op_conductor_init::gate::testing::{
        Campaign, ChainHead, Cluster, ConductorCluster, ConductorImage, Genesis, Network,
        NodeEvent, NodeEventKind, OpNodeCall, RaftState, SequencerStart, StackConfig,
    };
    use op_conductor_init::gate::{self, GateOptions, Job, StateCopy, Status};

    let dir = temp_dir();
    let state = generate_cluster(dir.path())?;
    fs::write(state.join("n3").join(LOG_FILE), "not a database")?;

    let job = Job::Upgrade("v0.9.3..v0.9.4".parse()?);
    let report = gate::run(
        &StateCopy::copy(&state)?,
        &job,
        GateOptions::default(),
        &|_| (),
    )
    .await;
    assert_eq!(report.outcome, Status::Failed);
    assert!(report.failure_reason().unwrap().contains("BOLT-002"));
    Ok(())
}
