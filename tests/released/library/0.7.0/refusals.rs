//! Restores, plans and salvages with the functions of 0.7.0 that return a refusal as an error.

use std::error::Error;
use std::fs;
use std::path::Path;
use std::time::Duration;

use op_conductor_init::backup::{self, BackupFormat};
use op_conductor_init::cluster::{ClusterSpec, SpecText};
use op_conductor_init::durable::{Committed, Root};
use op_conductor_init::generate::{WriteOptions, write};
use op_conductor_init::plan::Plan;
use op_conductor_init::recover::{self, HeadChoice, MemberChanges, Members, PlanFile, PlanOptions};
use op_conductor_init::restore::{self, RestoreOptions, Restored};
use op_conductor_init::salvage::{self, Destination, WhichLog, salvage};
use op_conductor_init::verify::{Advice, verify};

const HEAD: &[u8] = include_bytes!("../../../vectors/payload/v3.ssz");
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);

pub fn main() -> Result<(), Box<dyn Error>> {
    let directory = tempfile::tempdir()?;
    let state_dir = directory.path().join("state");
    generate(&state_dir, "a.example:50050,b.example:50050,c.example:50050")?;
    assert!(!matches!(verify(&state_dir, None, &())?.advice(), Advice::Other));

    restore_backup(&state_dir, directory.path())?;
    plan_recovery(&state_dir)?;
    salvage_server(&state_dir.join("b"), directory.path())
}

fn generate(state_dir: &Path, addresses: &str) -> Result<(), Box<dyn Error>> {
    let spec = ClusterSpec::parse(&SpecText::new(addresses, "a,b,c", "a"))?;
    write(&Plan::new(&spec).with_payload(HEAD), Root::open(state_dir, None, LOCK_TIMEOUT)?, &WriteOptions::default())?;
    Ok(())
}

fn restore_backup(state_dir: &Path, scratch_dir: &Path) -> Result<(), Box<dyn Error>> {
    let created = backup::backup(state_dir, &scratch_dir.join("backups"), BackupFormat::Archive, LOCK_TIMEOUT, &())?;
    let restored_dir = scratch_dir.join("restored");
    let Restored { plan, committed, .. } = restore::prepare(&RestoreOptions::new(&created.path, &restored_dir), &())?.apply()?;
    let _: Committed = committed;
    assert!(plan.refused_by.is_empty() && restored_dir.join("a/raft-log.db").is_file());

    let other_dir = scratch_dir.join("other");
    generate(&other_dir, "x.example:50050,y.example:50050,z.example:50050")?;
    match restore::prepare(&RestoreOptions::new(&created.path, &other_dir), &())?.apply() {
        Err(restore::Error::Refused { refused_by, findings }) if !refused_by.is_empty() && !findings.is_empty() => Ok(()),
        other => Err(format!("restoring over another cluster: {other:?}").into()),
    }
}

fn plan_recovery(state_dir: &Path) -> Result<(), Box<dyn Error>> {
    let members = Members::Changed(MemberChanges::default());
    let head = HeadChoice::Base(None);
    let mut options = PlanOptions::new(&members, &head);
    let minority = [state_dir.join("a")];
    let refused = recover::plan(recover::read_inputs(&minority)?.list, &options)?;
    let Err(recover::Error::Refused { refused_by, findings }) = refused.accepted_file() else {
        return Err("a plan from a minority was accepted".into());
    };
    assert!(!findings.is_empty());

    let allow: Vec<String> = refused_by.into_iter().map(str::to_owned).collect();
    options.allow = &allow;
    let accepted = recover::plan(recover::read_inputs(&minority)?.list, &options)?;
    PlanFile::decode(&accepted.accepted_file()?.encode())?;
    Ok(())
}

fn salvage_server(server_dir: &Path, scratch_dir: &Path) -> Result<(), Box<dyn Error>> {
    let intact_dir = scratch_dir.join("intact");
    salvage(server_dir, WhichLog::Newest, Destination::Directory(&intact_dir), LOCK_TIMEOUT, &())?.into_lossless()?;

    // Only the two meta pages remain.
    fs::File::options().write(true).open(server_dir.join("raft-stable.db"))?.set_len(2 * 4096)?;
    let lossy_dir = scratch_dir.join("lossy");
    match salvage(server_dir, WhichLog::Newest, Destination::Directory(&lossy_dir), LOCK_TIMEOUT, &())?.into_lossless() {
        Err(salvage::Error::PossibleLoss { id, findings }) if id == "b" && !findings.is_empty() => Ok(()),
        other => Err(format!("salvaging a truncated store: {other:?}").into()),
    }
}
