//! Flags that several subcommands share.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use serde::Serialize;

use super::values::{self, Format};
use crate::cli::failure::Failure;
use crate::cli::render::output::{print, print_json};
use crate::durable::Owner;

/// The `--state-dir` flag of subcommands that read one server or several.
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

/// The `--format` flag of subcommands that print text or JSON.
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

    /// Renders a result with the function for the selected format, and prints it.
    pub(crate) fn print<T: Serialize>(
        &self,
        render_text: impl FnOnce() -> String,
        to_json: impl FnOnce() -> T,
    ) -> Result<(), Failure> {
        match self.format {
            Format::Text => print(&render_text()),
            Format::Json => print_json(&to_json()),
        }
    }
}

/// The `--lock-timeout` flag of subcommands that lock state.
#[derive(Debug, Args)]
pub(crate) struct LockTimeoutOption {
    /// Maximum time to wait if a running server or another command has locked the state
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = values::parse_duration)]
    lock_timeout: Duration,
}

impl LockTimeoutOption {
    pub(crate) fn get(&self) -> Duration {
        self.lock_timeout
    }
}

/// The `--owner` flag of subcommands that write files.
#[derive(Debug, Args)]
pub(crate) struct OwnerOption {
    /// Numeric user and group id that will own the written files
    #[arg(long, value_name = "UID:GID", value_parser = values::parse_owner)]
    owner: Option<Owner>,
}

impl OwnerOption {
    pub(crate) fn get(&self) -> Option<Owner> {
        self.owner
    }
}
