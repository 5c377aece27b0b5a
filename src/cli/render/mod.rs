//! Turns results into text, JSON, HTML, JUnit XML, GitHub annotations, Prometheus metrics and shell
//! commands.

pub(crate) mod actions;
pub(crate) mod clients;
pub(crate) mod cluster_status;
pub(crate) mod color;
pub(crate) mod copied_state;
pub(crate) mod findings;
mod fold;
pub(crate) mod github;
pub(crate) mod html;
pub(crate) mod interruption;
pub(crate) mod json;
pub(crate) mod junit;
pub(crate) mod logged_warnings;
pub(crate) mod next_steps;
pub(crate) mod output;
pub(crate) mod output_file;
pub(crate) mod progress;
pub(crate) mod prometheus;
pub(crate) mod prompt;
pub(crate) mod replacement_notices;
pub(crate) mod server_lists;
pub(crate) mod shell;
pub(crate) mod skipped_backups;
pub(crate) mod stray_files;
pub(crate) mod text;
pub(crate) mod verbosity;
pub(crate) mod watcher;
