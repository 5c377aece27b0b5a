//! The content of stdout, which decides what happens to the results that a command prints.

use std::sync::OnceLock;

static CONTENT: OnceLock<StdoutContent> = OnceLock::new();

/// The kind of output that a command writes to stdout.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum StdoutContent {
    /// A report on what the command found or did, in any format. `--quiet` withholds it.
    #[default]
    Report,
    /// The data that the command exists to produce, such as log entries. `--quiet` keeps it.
    Data,
    /// An archive, which the command writes itself. The report goes to stderr instead.
    Archive,
}

/// Sets the content for the rest of the process. Only the first call has an effect.
pub(crate) fn set_stdout_content(content: StdoutContent) {
    CONTENT.get_or_init(|| content);
}

pub(super) fn stdout_content() -> StdoutContent {
    CONTENT.get().copied().unwrap_or_default()
}
