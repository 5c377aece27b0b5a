//! The state directory that `status` inherits from a setting for other commands.
//!
//! Operators set that variable for `info` and `backup`. Unlike a directory on the command line, it
//! must not turn `status` into a check of the files alone.

use std::path::PathBuf;

use crate::cli::args::argv::Argv;
use crate::cli::args::rpc_targets::as_urls;
use crate::cli::args::special_flags::{FINDING_FILTER_FLAGS, STATE_FILE_FLAGS};

/// The variables that set `--state-dir` of `status`, but not only of that command.
pub(super) const SHARED_ENV_VARS: [&str; 2] = [
    "OP_CONDUCTOR_INIT_STATE_DIR",
    "OP_CONDUCTOR_INIT_VERIFY_STATE_DIR",
];
const FLAG: &str = "--state-dir";

impl Argv<'_> {
    /// Returns whether this is `status` with inherited directories, and without a flag for files.
    pub(super) fn inherits_state_dirs(&self) -> bool {
        let asks_for_files = self.has_state_file_flag()
            || FINDING_FILTER_FLAGS
                .into_iter()
                .any(|flag| self.is_typed(flag));
        self.subcommand_name() == Some("status")
            && self.shared_state_dir_origin.is_some()
            && !asks_for_files
            && matches!(as_urls(&self.state_dirs()), Ok(None))
    }

    pub(super) fn has_state_file_flag(&self) -> bool {
        let mut args = STATE_FILE_FLAGS
            .into_iter()
            .filter_map(|flag| self.flag(flag));
        args.any(|arg| self.is_enabled(arg))
    }

    /// Moves inherited directories to [`Argv::inherited_state_dirs`], where they do not conflict with
    /// the flags that name a cluster.
    pub(crate) fn set_inherited_state_dirs_aside(&mut self) {
        if self.inherits_state_dirs() {
            self.inherited_state_dirs = self.state_dirs();
            self.tokens.retain(|token| !token.is_flag(FLAG));
        }
    }

    fn state_dirs(&self) -> Vec<PathBuf> {
        self.values_of(FLAG)
            .into_iter()
            .map(PathBuf::from)
            .collect()
    }
}
