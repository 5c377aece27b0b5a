//! Decides from the command line how a command uses the standard streams.

use clap::Arg;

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

/// Returns whether the path `arg` of `subcommand` can be a standard stream. An argument that is not
/// listed here cannot, so that a new flag never creates a file named `-`.
pub(super) fn stream_support(subcommand: &str, arg: &Arg) -> StreamSupport {
    match (subcommand, arg.get_id().as_str()) {
        (_, "members" | "expect" | "unsafe_head")
        | ("gate", "rollup_config" | "conductor_settings" | "old_conductor_settings")
        | ("recover plan", "inputs" | "op_nodes")
        | ("recover apply", "plan")
        | ("log import", "file")
        | ("backup", "backup_dir") => StreamSupport::Supported,
        ("restore", "backup_dir") | ("backups verify", "backup") => StreamSupport::BackupNeedsFile,
        _ => StreamSupport::Unsupported,
    }
}

/// Returns what the command writes to stdout. The command line need not be valid.
pub(crate) fn stdout_content(argv: &Argv<'_>) -> StdoutContent {
    let formats = argv.values_of("--format");
    let has_data_format = formats
        .iter()
        .any(|format| format == "prometheus" || format == "toml");
    let has_stream_destination = argv.values_of("--backup-dir").contains(&STREAM_PATH.into());
    match argv.full_subcommand_name().as_str() {
        "backup" if has_stream_destination && !argv.requests_help => StdoutContent::Archive,
        // `log search` is not listed, because a quiet search only tests for a match, like `grep -q`.
        "log" | "log export" | "completions" => StdoutContent::Data,
        _ if has_data_format => StdoutContent::Data,
        _ => StdoutContent::Report,
    }
}
