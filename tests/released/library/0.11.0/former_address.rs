//! Prunes the backups of a server that has moved, and recognizes an empty archive, which 0.11.0 made possible.

use std::error::Error;
use std::fs;
use std::time::Duration;

use op_conductor_init::backup::{self, Backup, BackupFormat, NoBackup};
use op_conductor_init::cluster::{ClusterSpec, SpecText};
use op_conductor_init::durable::Root;
use op_conductor_init::generate::{WriteOptions, write};
use op_conductor_init::plan::Plan;

const HEAD: &[u8] = include_bytes!("../../../vectors/payload/v3.ssz");
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);

pub fn main() -> Result<(), Box<dyn Error>> {
    let directory = tempfile::tempdir()?;
    let state_dir = directory.path().join("state");
    let backup_dir = directory.path().join("backups");
    for host in ["old", "new"] {
        let addresses = format!("{host}.example:50050,b.example:50050,c.example:50050");
        let spec = ClusterSpec::parse(&SpecText::new(&addresses, "a,b,c", "a"))?;
        write(&Plan::new(&spec).with_payload(HEAD), Root::open(&state_dir, None, LOCK_TIMEOUT)?, &WriteOptions::default())?;
        backup::backup(&state_dir, &backup_dir, BackupFormat::Directory, LOCK_TIMEOUT, &())?;
        fs::remove_dir_all(&state_dir)?;
    }
    let pruned = backup::prune(&backup_dir, 1, false)?;
    assert!(pruned.removed.is_empty() && pruned.kept.len() == 2, "{pruned:?}");
    assert_eq!(pruned.former_address, pruned.kept[..1]);

    let archive = directory.path().join("empty.tar.zst");
    fs::write(&archive, "")?;
    assert!(matches!(Backup::open(&archive), Err(backup::Error::NoBackup { reason: NoBackup::EmptyFile, .. })));
    Ok(())
}
