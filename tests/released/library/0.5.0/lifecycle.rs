//! Generates, reads, verifies, backs up, restores and recovers a cluster, with the names that 0.5.0 introduced.

use std::error::Error;
use std::path::Path;
use std::time::Duration;

use op_conductor_init::backup::{self, BackupFormat, BackupInfo, PruneReport};
use op_conductor_init::cluster::{ClusterSpec, SpecText};
use op_conductor_init::durable::Root;
use op_conductor_init::generate::{WriteOptions, write};
use op_conductor_init::plan::Plan;
use op_conductor_init::recover::{
    self, ApplyOptions, ApplyOutcome, Destination, HeadChoice, MemberChanges, Members, PlanFile, PlanOptions, PlanOutcome,
    ServerOutcome,
};
use op_conductor_init::restore::{self, PreparedRestore, RestoreOptions};
use op_conductor_init::state::{CheckLevel, Node, ServerDirs};
use op_conductor_init::verify::{FaultTolerance, StartupForecast, verify};

const HEAD: &[u8] = include_bytes!("../../../vectors/payload/v3.ssz");
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);

pub fn main() -> Result<(), Box<dyn Error>> {
    let directory = tempfile::tempdir()?;
    let state_dir = directory.path().join("state");
    let spec = ClusterSpec::parse(&SpecText::new("a.example:50050,b.example:50050,c.example:50050", "a,b,c", "a"))?;
    let root = Root::open(&state_dir, None, LOCK_TIMEOUT)?;
    write(&Plan::new(&spec).with_payload(HEAD), root, &WriteOptions::default())?;

    inspect(&state_dir)?;
    back_up_and_restore(&state_dir, directory.path())?;
    recover_from_two_servers(&state_dir, &directory.path().join("recovered"))
}

fn inspect(state_dir: &Path) -> Result<(), Box<dyn Error>> {
    let servers = ServerDirs::find(state_dir)?;
    assert!(!servers.is_single_server());
    assert_eq!(servers.dirs().len(), 3);
    for dir in servers.dirs() {
        let node = Node::load(dir, CheckLevel::Structure)?;
        assert!(node.is_freshly_generated() && !node.has_been_used());
        assert!(node.read_failure("raft-log.db").is_none());
    }

    let forecast: StartupForecast = verify(state_dir, None, &())?.outlook;
    let tolerance: &FaultTolerance = &forecast.one_lost;
    assert_eq!((tolerance.spare, tolerance.first.as_deref()), (1, Some("a")));
    Ok(())
}

fn back_up_and_restore(state_dir: &Path, scratch_dir: &Path) -> Result<(), Box<dyn Error>> {
    let backup_dir = scratch_dir.join("backups");
    let created = backup::backup(state_dir, &backup_dir, BackupFormat::Archive, LOCK_TIMEOUT, &())?;
    let listed: Vec<BackupInfo> = backup::list(&backup_dir)?;
    assert!(listed.len() == 1 && listed[0].archive && !listed[0].by_go_tool);
    let pruned: PruneReport = backup::prune(&backup_dir, 1, false)?;
    assert!(pruned.removed.is_empty() && pruned.kept == [listed[0].name.clone()]);

    let restored_dir = scratch_dir.join("restored");
    let prepared: PreparedRestore = restore::prepare(&RestoreOptions::new(&created.path, &restored_dir), &())?;
    let (plan, committed) = prepared.commit();
    committed?.ok_or_else(|| format!("refused by {:?}", plan.refused_by))?;
    inspect(&restored_dir)
}

fn recover_from_two_servers(state_dir: &Path, new_dir: &Path) -> Result<(), Box<dyn Error>> {
    let inputs = recover::read_inputs(&[state_dir.join("a"), state_dir.join("b")])?;
    let members = Members::Changed(MemberChanges::default());
    let head = HeadChoice::Base(None);
    let mut options = PlanOptions::new(&members, &head);
    // No leader has ever committed an entry in this cluster.
    let allow = ["RECOVER-001".to_owned(), "RECOVER-002".to_owned()];
    options.allow = &allow;
    let planned: PlanOutcome = recover::plan(inputs.list, &options)?;
    assert!(planned.refused_by.is_empty(), "{:?}", planned.findings);

    let file = PlanFile::decode(&planned.file.encode())?;
    let applied: ApplyOutcome = recover::apply(&file, Destination::New(new_dir), &ApplyOptions::default())?;
    assert_eq!(applied.servers.len(), 3);
    assert!(applied.servers.iter().all(|(_, outcome)| *outcome == ServerOutcome::Written));
    Ok(())
}
