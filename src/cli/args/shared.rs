//! Flags that several verbs share. Their variables are in `variables`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use serde::Serialize;

use super::values::{
    Format, {self},
};
use crate::cli::failure::Failure;
use crate::cli::render::output::{print, print_json};
use crate::durable::Owner;

/// `--state-dir` of verbs that take one server or several.
#[derive(Debug, Args)]
pub(crate) struct StateDirOption {
    /// State directory of one server, or the parent directory of several. A server's directory is
    /// <raft.storage.dir>/<server id>
    #[arg(long, value_name = "DIR")]
    state_dir: PathBuf,
}

impl StateDirOption {
    pub(crate) fn path(&self) -> &Path {
        &self.state_dir
    }
}

/// `--format`.
#[derive(Debug, Args)]
pub(crate) struct FormatOption {
    /// Output format
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t = Format::Text)]
    format: Format,
}

impl FormatOption {
    pub(crate) fn get(&self) -> Format {
        self.format
    }

    /// Prints an answer: `text` for people, or `json` for programs.
    pub(crate) fn print<A: Serialize>(
        &self,
        text: impl FnOnce() -> String,
        json: impl FnOnce() -> A,
    ) -> Result<(), Failure> {
        match self.format {
            Format::Text => print(&text()),
            Format::Json => print_json(&json()),
        }
    }
}

/// `--lock-timeout` of verbs that replace state.
#[derive(Debug, Args)]
pub(crate) struct LockTimeoutOption {
    /// Maximum time to wait if a running server or another command has locked the state
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = values::duration)]
    lock_timeout: Duration,
}

impl LockTimeoutOption {
    pub(crate) fn get(&self) -> Duration {
        self.lock_timeout
    }
}

/// `--owner` of verbs that write files.
#[derive(Debug, Args)]
pub(crate) struct OwnerOption {
    /// Numeric user and group id that will own the written files
    #[arg(long, value_name = "UID:GID", value_parser = values::owner)]
    owner: Option<Owner>,
}

impl OwnerOption {
    pub(crate) fn get(&self) -> Option<Owner> {
        self.owner
    }
}
