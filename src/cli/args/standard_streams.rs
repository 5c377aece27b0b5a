//! Decides from the command line how a command uses the standard streams.

use clap::{Arg, Command};

use super::argv::Argv;
use crate::cli::render::output::StdoutContent;

/// The path that stands for stdin or stdout. It never names a file.
pub(crate) const STREAM_PATH: &str = "-";

/// The meaning of [`STREAM_PATH`] for an argument that takes a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StreamSupport {
    /// The subcommand uses stdin or stdout.
    Supported,
    /// The argument is a backup, which cannot be read from a pipe.
    BackupNeedsFile,
    Unsupported,
}

/// Returns whether the path `arg` of `command` can be a standard stream. An argument that is not
/// listed here cannot, so that a new flag never creates a file named `-`.
pub(super) fn stream_support(command: &Command, arg: &Arg) -> StreamSupport {
    match (command.get_name(), arg.get_id().as_str()) {
        (_, "members" | "expect" | "unsafe_head")
        | ("gate", "rollup_config" | "conductor_settings")
        | ("plan", "inputs" | "op_nodes")
        | ("apply", "plan")
        | ("import", "file")
        | ("backup", "backup_dir") => StreamSupport::Supported,
        ("restore", "backup_dir") | ("verify", "backup") => StreamSupport::BackupNeedsFile,
        _ => StreamSupport::Unsupported,
    }
}

/// Returns what the command writes to stdout. The command line need not be valid.
pub(crate) fn stdout_content(argv: &Argv<'_>) -> StdoutContent {
    let prints_metrics = argv.values_of("--format").contains(&"prometheus".into());
    let has_stream_destination = argv.values_of("--backup-dir").contains(&STREAM_PATH.into());
    match argv.invoked_command().get_name() {
        "backup" if has_stream_destination && !argv.requests_help => StdoutContent::Archive,
        "log" | "export" | "completions" => StdoutContent::Data,
        _ if prints_metrics => StdoutContent::Data,
        _ => StdoutContent::Report,
    }
}
