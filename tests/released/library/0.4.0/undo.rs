//! Restores a backup over a cluster, and undoes that by restoring the directory in which the old state was kept.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::time::Duration;

use op_conductor_init::backup::{Form, backup};
use op_conductor_init::cluster::{ClusterSpec, SpecText};
use op_conductor_init::durable::Root;
use op_conductor_init::generate::{WriteOptions, write};
use op_conductor_init::plan::Plan;
use op_conductor_init::restore::{RestoreOptions, prepare};

const LOCK_TIMEOUT: Duration = Duration::from_secs(1);

fn generate(state_dir: &Path, initial_leader: &str) -> Result<(), Box<dyn Error>> {
    let text = SpecText::new("a.example:50050,b.example:50050,c.example:50050", "a,b,c", initial_leader);
    let spec = ClusterSpec::parse(&text)?;
    write(&Plan::new(&spec), Root::open(state_dir, None, LOCK_TIMEOUT)?, &WriteOptions::default())?;
    Ok(())
}

/// Restores `source` and returns the directory that holds the replaced state.
fn restore(source: &Path, state_dir: &Path, allow: &[String]) -> Result<PathBuf, Box<dyn Error>> {
    let mut options = RestoreOptions::new(source, state_dir);
    options.allow = allow;
    let (plan, committed) = prepare(&options, &())?.commit();
    let committed = committed?.ok_or_else(|| format!("refused by {:?}", plan.refused_by))?;
    Ok(committed.replaced.ok_or("no state was replaced")?)
}

pub fn main() -> Result<(), Box<dyn Error>> {
    let directory = tempfile::tempdir()?;
    let state_dir = directory.path().join("state");
    let other_state_dir = directory.path().join("other");
    generate(&state_dir, "a")?;
    generate(&other_state_dir, "b")?;
    let other_backup = backup(&other_state_dir, &directory.path().join("backups"), Form::Directory, LOCK_TIMEOUT, &())?;

    let log_path = state_dir.join("a/raft-log.db");
    let original_log = std::fs::read(&log_path)?;
    let all_guards: Vec<String> = (1..=13).map(|number| format!("GUARD-{number:03}")).collect();
    let replaced = restore(&other_backup.path, &state_dir, &all_guards)?;
    assert_ne!(std::fs::read(&log_path)?, original_log);

    // The servers have not run on the restored state, so the undo needs no override.
    restore(&replaced, &state_dir, &[])?;
    assert_eq!(std::fs::read(&log_path)?, original_log);
    Ok(())
}
