//! Recognizes the positional arguments of `restore` that can only name the backup.

use anyhow::anyhow;
use clap::Arg;

use crate::cli::args::argv::Argv;
use crate::cli::failure::Failure;
use crate::durable::{Presence, parent, presence};
use crate::restore::is_replaced;

/// The argument that selects the latest backup in `OP_CONDUCTOR_INIT_BACKUP_DIR`.
const LATEST: &str = "latest";

/// Handles a `.replaced-<time>` directory or `latest` among the positional arguments of `restore`.
///
/// A `.replaced-<time>` directory becomes `--backup-dir`, and its parent is the default for
/// `--state-dir`. `latest` is removed, so that the environment supplies `--backup-dir`.
/// `is_set_in_environment` returns whether the environment has a value for a flag.
pub(crate) fn assign_backup_argument(
    line: &mut Argv<'_>,
    is_set_in_environment: impl Fn(&Arg) -> bool,
) -> Result<(), Failure> {
    let (Some(backup_flag), Some(state_flag)) =
        (line.flag("--backup-dir"), line.flag("--state-dir"))
    else {
        return Ok(());
    };
    if line.invoked_command().get_name() != "restore" || line.has(backup_flag) {
        return Ok(());
    }

    if let Some(replaced) = line.take_directory(is_replaced) {
        if !line.has(state_flag) {
            let state_dir = line
                .take_directory(|_| true)
                .unwrap_or_else(|| parent(replaced.as_ref()).into());
            // A shell pattern has matched several directories. The library refuses the second as a
            // destination and lists them all, which helps more than a usage error about the third.
            if is_replaced(state_dir.as_ref()) {
                while line.take_directory(is_replaced).is_some() {}
            }
            line.add(state_flag, state_dir, None);
        }
        line.add(backup_flag, replaced, None);
        return Ok(());
    }

    let latest = line
        .take_directory(|path| path == LATEST && matches!(presence(path), Ok(Presence::Absent)));
    if latest.is_some() && !is_set_in_environment(backup_flag) {
        let error = anyhow!(
            "`{LATEST}` requires the environment variable OP_CONDUCTOR_INIT_BACKUP_DIR, which is \
             not set"
        );
        return Err(Failure::new(error)
            .hint("set the variable, or pass the directory that contains the backups"));
    }
    Ok(())
}
