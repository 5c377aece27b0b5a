//! Decides from the command line how a command uses the standard streams.

use super::argv::Argv;
use crate::cli::render::output::StdoutContent;

/// Returns what the command writes to stdout. The command line need not be valid.
pub(crate) fn stdout_content(argv: &Argv<'_>) -> StdoutContent {
    let prints_metrics = argv.values_of("--format").contains(&"prometheus".into());
    match argv.invoked_command().get_name() {
        "log" | "export" | "completions" => StdoutContent::Data,
        _ if prints_metrics => StdoutContent::Data,
        _ => StdoutContent::Report,
    }
}
