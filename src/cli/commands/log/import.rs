//! `log import`, which creates a server directory from the output of `log export`.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};

use crate::cli::args::shared::FormatOption;
use crate::cli::args::standard_streams::STREAM_PATH;
use crate::cli::args::values;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json::log::ImportOutput;
use crate::cli::render::output::notice;
use crate::cli::render::progress::ProgressBar;
use crate::cli::render::replacement_notices::report_interrupted_replacement;
use crate::cli::render::text::{ResultWord, fields, paragraph, pluralize, result_line};
use crate::durable::open_input;
use crate::report::Progress;
use crate::state::export_import::{Error, Imported, LineError};
use crate::state::{ImportedServer, ServerImport, ServerImportError, dir};

/// Create a server directory from the output of `log export`. The lines can be in any order
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  op-conductor-init log import ./new/sequencer-1 log.ndjson
  zcat log.ndjson.gz | op-conductor-init log import ./new/sequencer-1

The new server has the term of the last entry and no vote. Do not use the
directory in a cluster that has already run, because the server could vote twice
in one term.

Exit status:
  0  the entries were imported
  1  refused, because the directory already exists
  2  a line is invalid, an entry is missing or duplicated, a term decreases, or
     an I/O error occurred; nothing was created")]
pub(crate) struct Options {
    /// Directory of the server to create (<storage dir>/<server id>)
    #[arg(long, value_name = "DIR")]
    state_dir: PathBuf,

    /// File with the output of `log export`, or with a JSON array of those entries as `jq -s`
    /// writes it [default: - for standard input]
    #[arg(value_name = "FILE", default_value = STREAM_PATH, hide_default_value = true)]
    file: PathBuf,

    /// Directory with the payload files that `log export --payloads` wrote
    #[arg(long, value_name = "DIR")]
    payloads: Option<PathBuf>,

    /// Page size of the new databases in bytes (a power of two from 1024 to 65536)
    #[arg(long, value_name = "BYTES", default_value = "4096", value_parser = values::parse_page_size)]
    page_size: usize,

    #[command(flatten)]
    format: FormatOption,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let directory = self.state_dir.as_path();
        let (root, name) = dir::parent_and_name(directory).map_err(Failure::new)?;
        let Some(name) = name.to_str().filter(|name| !name.is_empty()) else {
            let error = anyhow!(
                "{} does not end with a valid directory name",
                directory.display()
            );
            return Err(Failure::new(error));
        };

        let import = ServerImport {
            root: &root,
            name,
            payload_dir: self.payloads.as_deref(),
            page_size: self.page_size,
        };
        if directory.symlink_metadata().is_ok() {
            let interrupted = import
                .finish_interrupted()
                .map_err(|error| self.import_failure(error, directory))?;
            for recovery in &interrupted {
                report_interrupted_replacement(recovery);
            }
            return Err(already_exists(directory));
        }

        if self.file.as_os_str() == STREAM_PATH && io::stdin().is_terminal() {
            notice("note: no file was given, so the entries are read from the terminal");
        }
        let lines = open_input(&self.file)
            .with_context(|| self.input_name())
            .map_err(Failure::new)?;
        let ImportedServer {
            log: imported,
            interrupted,
        } = import
            .run(lines, || self.start_progress_bar())
            .map_err(|error| self.import_failure(error, directory))?;
        for recovery in &interrupted {
            report_interrupted_replacement(recovery);
        }

        self.format
            .print(
                || render_result(directory, imported),
                || ImportOutput::new(directory, imported),
            )
            .map_err(|failure| failure.after_success("the log was imported"))?;
        Ok(Verdict::Passed)
    }

    fn start_progress_bar(&self) -> ProgressBar {
        let bar = ProgressBar::bytes("import");
        // The length is only an estimate, because a compressed file yields more bytes.
        bar.expect(self.file.metadata().map_or(0, |metadata| metadata.len()));
        bar
    }

    /// Returns the name of the input for error messages.
    fn input_name(&self) -> String {
        if self.file.as_os_str() == STREAM_PATH {
            "standard input".to_owned()
        } else {
            self.file.display().to_string()
        }
    }

    fn import_failure(&self, error: ServerImportError, directory: &Path) -> Failure {
        match error {
            ServerImportError::AlreadyExists => already_exists(directory),
            ServerImportError::Log(error) => self.input_failure(error),
            ServerImportError::StableStore(error) => Failure::new(error),
            ServerImportError::Directory(error) => error.into(),
            ServerImportError::Durable(error) => error.into(),
        }
    }

    /// Converts an error from importing the lines into a failure that names the input.
    fn input_failure(&self, error: Error) -> Failure {
        let needs_payloads = matches!(
            error,
            Error::Line {
                source: LineError::NoPayloads,
                ..
            }
        );
        let hint =
            needs_payloads.then_some("pass the directory of the payload files with --payloads");
        Failure::new(error)
            .context(self.input_name())
            .optional_hint(hint)
    }
}

fn already_exists(directory: &Path) -> Failure {
    let error = anyhow!("{} already exists", directory.display());
    Failure::refused(error)
        .hint("pass a directory that does not exist yet, because `log import` creates it")
}

/// Renders the imported range, and a reminder if the log needs a snapshot before its first entry.
fn render_result(directory: &Path, imported: Imported) -> String {
    let Imported {
        first_index,
        last_index,
        last_term,
        reordered,
    } = imported;
    let entries = pluralize(last_index.0 - first_index.0 + 1, "entry", "entries");
    let mut details = vec![
        ("Log", format!("index {first_index} to {last_index}")),
        ("Term", last_term.to_string()),
    ];
    if reordered > 0 {
        details.push((
            "Sorted",
            format!(
                "{} out of order",
                pluralize(reordered, "line was", "lines were")
            ),
        ));
    }
    let mut text = result_line(
        ResultWord::Ok,
        &format!("imported {entries} into {}", directory.display()),
    );
    text.push('\n');
    text += &fields(&details);
    if first_index.0 > 1 {
        text.push('\n');
        text += &paragraph(&format!(
            "The log starts at index {first_index}. Before you start the server, add a snapshot \
             that covers the entries up to index {}.",
            first_index.0 - 1
        ));
    }
    text
}
