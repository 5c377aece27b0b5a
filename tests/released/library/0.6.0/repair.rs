//! Reads the advice to salvage, prunes backups and imports a JSON array, with the variants and fields that 0.6.0 introduced.

use std::error::Error;
use std::fs;
use std::path::Path;
use std::time::Duration;

use op_conductor_init::backup::{self, BackupFormat};
use op_conductor_init::cluster::{ClusterSpec, SpecText};
use op_conductor_init::durable::Root;
use op_conductor_init::generate::{WriteOptions, write};
use op_conductor_init::plan::Plan;
use op_conductor_init::raft::Index;
use op_conductor_init::state::export_import::{self, LineError, import};
use op_conductor_init::verify::{Advice, verify};

const HEAD_100: &[u8] = include_bytes!("../../../vectors/payload/v3.ssz");
const HEAD_101: &[u8] = include_bytes!("../../../vectors/payload/v4.ssz");
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);
const PAGE_SIZE: usize = 4096;

pub fn main() -> Result<(), Box<dyn Error>> {
    advise_salvage(&tempfile::tempdir()?.path().join("state"))?;
    keep_most_advanced_backup(tempfile::tempdir()?.path())?;
    import_array()?;
    #[cfg(feature = "gate")]
    {
        use op_conductor_init::gate::Target;
        assert!(matches!("op-conductor:dev".parse()?, Target::Image(name) if name == "op-conductor:dev"));
    }
    Ok(())
}

fn generate(state_dir: &Path, head: &[u8]) -> Result<(), Box<dyn Error>> {
    let spec = ClusterSpec::parse(&SpecText::new("a.example:50050,b.example:50050,c.example:50050", "a,b,c", "a"))?;
    write(&Plan::new(&spec).with_payload(head), Root::open(state_dir, None, LOCK_TIMEOUT)?, &WriteOptions::default())?;
    Ok(())
}

/// Zeroes each page of one log in turn. The freelist holds no data, so a salvage repairs its loss.
fn advise_salvage(state_dir: &Path) -> Result<(), Box<dyn Error>> {
    generate(state_dir, HEAD_100)?;
    let log_path = state_dir.join("b/raft-log.db");
    let intact = fs::read(&log_path)?;
    for offset in (0..intact.len()).step_by(PAGE_SIZE) {
        let mut corrupt = intact.clone();
        corrupt[offset..offset + PAGE_SIZE].fill(0);
        fs::write(&log_path, corrupt)?;
        if let Advice::Salvage { servers, .. } = verify(state_dir, None, &())?.advice() {
            assert_eq!(servers, ["b"]);
            return Ok(());
        }
    }
    Err("a salvage was never advised".into())
}

fn keep_most_advanced_backup(scratch_dir: &Path) -> Result<(), Box<dyn Error>> {
    let backup_dir = scratch_dir.join("backups");
    let state_dir = scratch_dir.join("state");
    for head in [HEAD_101, HEAD_100] {
        generate(&state_dir, head)?;
        backup::backup(&state_dir, &backup_dir, BackupFormat::Directory, LOCK_TIMEOUT, &())?;
        fs::remove_dir_all(&state_dir)?;
    }
    let pruned = backup::prune(&backup_dir, 1, false)?;
    assert!(pruned.removed.is_empty() && pruned.kept.len() == 2, "{pruned:?}");
    assert_eq!(pruned.most_advanced, pruned.kept[..1]);
    Ok(())
}

fn import_array() -> Result<(), Box<dyn Error>> {
    let first = r#"{"index":1,"term":1,"type":1,"appended_at":"2026-01-31T23:59:59Z"}"#;
    let second = r#"{"index":2,"term":1,"type":1,"appended_at":"2026-01-31T23:59:59Z"}"#;

    let array = format!("[{first},\n{second}]");
    let imported = import(array.as_bytes(), None, tempfile::tempfile()?, PAGE_SIZE, &())?;
    assert_eq!((imported.first_index, imported.last_index), (Index(1), Index(2)));

    let truncated = format!("[{first},\n{second}");
    let result = import(truncated.as_bytes(), None, tempfile::tempfile()?, PAGE_SIZE, &());
    assert!(matches!(result, Err(export_import::Error::Line { source: LineError::UnclosedArray, .. })), "{result:?}");

    let without_comma = format!("[{first}\n{second}]");
    let result = import(without_comma.as_bytes(), None, tempfile::tempfile()?, PAGE_SIZE, &());
    assert!(matches!(result, Err(export_import::Error::Line { source: LineError::MissingComma, .. })), "{result:?}");
    Ok(())
}

/// Reads the new fields of a report of `gate`. Only a run with Docker creates one, so this is only compiled.
#[cfg(feature = "gate")]
#[expect(dead_code, reason = "the test has no Docker")]
fn describe_image(image: op_conductor_init::gate::BootedImage) -> (String, Vec<String>, Option<String>, bool, Vec<String>) {
    (image.id, image.digests, image.user, image.read_only, image.command)
}
