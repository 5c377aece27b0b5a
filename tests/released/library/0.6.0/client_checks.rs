//! Recovers and restores a cluster with the checks against execution clients that 0.6.0 introduced.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use op_conductor_init::backup::{self, BackupFormat};
use op_conductor_init::cluster::{ClusterSpec, SpecText};
use op_conductor_init::durable::Root;
use op_conductor_init::generate::{WriteOptions, write};
use op_conductor_init::head::Endpoint;
use op_conductor_init::plan::Plan;
use op_conductor_init::recover::{
    self, ApplyDetails, ApplyOptions, ClientAddress, Destination, HeadChoice, MemberChanges, Members, PlanFile, PlanOptions,
    ServerOutcome,
};
use op_conductor_init::restore::{self, RestoreOptions};

use crate::fixtures::execution_client::{BLOCK_100, BLOCK_101, OTHER_101, start_client_at, start_execution_client};

const HEAD_100: &[u8] = include_bytes!("../../../vectors/payload/v3.ssz");
const HEAD_101: &[u8] = include_bytes!("../../../vectors/payload/v4.ssz");
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);

pub fn main() -> Result<(), Box<dyn Error>> {
    recover_with_client(tempfile::tempdir()?.path())?;
    restore_with_client(tempfile::tempdir()?.path())
}

fn generate(state_dir: &Path, head: &[u8]) -> Result<(), Box<dyn Error>> {
    let spec = ClusterSpec::parse(&SpecText::new("a.example:50050,b.example:50050,c.example:50050", "a,b,c", "a"))?;
    write(&Plan::new(&spec).with_payload(head), Root::open(state_dir, None, LOCK_TIMEOUT)?, &WriteOptions::default())?;
    Ok(())
}

fn plan_recovery(state_dir: &Path, clients: &[ClientAddress]) -> Result<PlanFile, Box<dyn Error>> {
    let members = Members::Changed(MemberChanges::default());
    let head = HeadChoice::Base(None);
    let dirs: [PathBuf; 1] = [state_dir.to_owned()];
    // No leader has ever committed an entry in this cluster.
    let allow = ["RECOVER-001".to_owned(), "RECOVER-002".to_owned()];
    let mut options = PlanOptions::new(&members, &head);
    options.allow = &allow;
    options.clients = clients;
    options.check_leader_of = &dirs;
    let planned = recover::plan(recover::read_inputs(&dirs)?.list, &options)?;
    assert!(planned.refused_by.is_empty(), "{:?}", planned.findings);
    Ok(planned.file)
}

fn recover_with_client(scratch_dir: &Path) -> Result<(), Box<dyn Error>> {
    let state_dir = scratch_dir.join("state");
    generate(&state_dir, HEAD_100)?;
    let log_path = state_dir.join("a/raft-log.db");
    let original_log = fs::read(&log_path)?;

    // The client is one block ahead of the log, and only a plan that queries it keeps that block.
    let url = start_execution_client(vec![serde_json::from_str(BLOCK_101)?, serde_json::from_str(BLOCK_100)?]);
    let clients = [ClientAddress::execution_client("a", Endpoint::new(&url, [])?)];
    assert_eq!(plan_recovery(&state_dir, &clients)?.head.number, 101);
    let plan = plan_recovery(&state_dir, &[])?;
    assert_eq!(plan.head.number, 100);

    let destination = Destination::InPlace(&state_dir);
    let mut options = ApplyOptions::default();
    options.clients = &clients;
    options.check_leader = true;
    options.check_local_clients = true;
    match recover::apply_with_details(&plan, destination, &options) {
        Err(recover::Error::Refused { refused_by, findings }) => {
            assert_eq!(refused_by, ["RECOVER-016"]);
            assert!(findings.iter().any(|finding| finding.id == "RECOVER-016"));
        }
        other => panic!("{other:?}"),
    }

    let allow = ["RECOVER-016".to_owned()];
    options.allow = &allow;
    options.dry_run = true;
    let preview: ApplyDetails = recover::apply_with_details(&plan, destination, &options)?;
    assert_eq!(preview.outcome.servers.len(), 3);
    assert!(preview.outcome.servers.iter().all(|(_, outcome)| *outcome == ServerOutcome::Written));
    assert_eq!(fs::read(&log_path)?, original_log);

    options.dry_run = false;
    let applied = recover::apply_with_details(&plan, destination, &options)?;
    assert!(applied.findings.iter().any(|finding| finding.id == "RECOVER-016"));
    let replaced_dirs: Vec<PathBuf> = applied.replaced_dirs;
    assert_eq!(replaced_dirs.len(), 1);
    assert_eq!(fs::read(replaced_dirs[0].join("a/raft-log.db"))?, original_log);
    assert_ne!(fs::read(&log_path)?, original_log);
    Ok(())
}

fn restore_with_client(scratch_dir: &Path) -> Result<(), Box<dyn Error>> {
    let state_dir = scratch_dir.join("state");
    generate(&state_dir, HEAD_101)?;
    let created = backup::backup(&state_dir, &scratch_dir.join("backups"), BackupFormat::Directory, LOCK_TIMEOUT, &())?;

    let restored_dir = scratch_dir.join("restored");
    let client_on_other_branch = Endpoint::new(&start_client_at(OTHER_101), [])?;
    let mut options = RestoreOptions::new(&created.path, &restored_dir);
    options.check_leader = true;
    options.execution_client = Some(&client_on_other_branch);
    let prepared = restore::prepare(&options, &())?;
    let mismatch: String = prepared.client_mismatch.clone().ok_or("the client was accepted")?;
    assert!(matches!(prepared.commit().1, Err(restore::Error::ClientMismatch { reason }) if reason == mismatch));
    assert!(!restored_dir.join("a").exists());

    let client_at_parent = Endpoint::new(&start_client_at(BLOCK_100), [])?;
    options.execution_client = Some(&client_at_parent);
    let prepared = restore::prepare(&options, &())?;
    assert_eq!(prepared.client_mismatch, None);
    let (plan, committed) = prepared.commit();
    committed?.ok_or_else(|| format!("refused by {:?}", plan.refused_by))?;
    assert_eq!(fs::read(restored_dir.join("a/raft-log.db"))?, fs::read(state_dir.join("a/raft-log.db"))?);
    Ok(())
}
