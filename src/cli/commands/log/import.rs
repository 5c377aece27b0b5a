//! `log import`: a new server's directory from lines.

use std::fs::File;
use std::io::BufRead;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};

use super::StateDirOption;
use crate::cli::args::shared::FormatOption;
use crate::cli::args::values;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json;
use crate::cli::render::progress::Bar;
use crate::cli::render::replacement_notices::report_recovery;
use crate::cli::render::text::{ResultWord, count, fields, paragraph, result_line};
use crate::durable::{LOCK_TIMEOUT, interrupted, open_given};
use crate::report::{Progress, utf8_of};
use crate::state::dir::{
    FILE_MODE, LOG_FILE, STABLE_FILE, {self},
};
use crate::state::transfer::{Error, Imported, LineError, import, stable};
use crate::state::{Places, Replacement, Stage};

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
    #[command(flatten)]
    directory: StateDirOption,

    /// File with the output of `log export` [default: - for standard input]
    #[arg(value_name = "FILE", default_value = "-", hide_default_value = true)]
    file: PathBuf,

    /// Directory with the payload files that `log export --payloads` wrote
    #[arg(long, value_name = "DIR")]
    payloads: Option<PathBuf>,

    /// Page size of the new databases in bytes (a power of two from 1024 to 65536)
    #[arg(long, value_name = "BYTES", default_value = "4096", value_parser = values::page_size)]
    page_size: usize,

    #[command(flatten)]
    format: FormatOption,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let directory = self.directory.path()?;
        let (root, name) = dir::parent_and_name(directory).map_err(Failure::unable)?;
        let Some(name) = name.to_str().filter(|name| !name.is_empty()) else {
            return Err(Failure::unable(anyhow!(
                "--state-dir: {} does not end with a valid directory name",
                directory.display()
            )));
        };
        let begin = || -> Result<Replacement, dir::Error> {
            let places = Places {
                root: root.clone(),
                is_within: false,
                names: vec![name.to_owned()],
            };
            let mut replacement = Replacement::begin(places, None, LOCK_TIMEOUT)?;
            replacement.lock(LOCK_TIMEOUT).map(|()| replacement)
        };
        if directory.symlink_metadata().is_ok() {
            // No other call would finish an import that was killed when the directory had its name already.
            if interrupted([root.as_path()])?.is_some() {
                begin()?.leave()?.recovered.iter().for_each(report_recovery);
            }
            return Err(exists(directory));
        }
        let lines = open_given(&self.file)
            .and_then(utf8_of)
            .with_context(|| self.place())
            .map_err(Failure::unable)?;
        let replacement = begin()?;
        // Another import may have made it while this one waited.
        if replacement.root().has(name)? {
            return Err(exists(directory));
        }
        let imported = self.make(replacement.stage()?, name, lines)?;
        let printed = self.format.print(
            || text(directory, imported),
            || json::import(directory, imported),
        );
        printed.map_err(|failure| failure.after("the log was imported"))?;
        Ok(Verdict::Fine)
    }

    /// Stages both stores of the server `name`, and puts them in place at once.
    fn make(&self, mut stage: Stage, name: &str, lines: impl BufRead) -> Result<Imported, Failure> {
        stage.create_directory(name)?;
        let mut create = |file: &str| -> Result<File, Failure> {
            let path = stage.path(name, file);
            let file = stage.files.create_file(&path)?;
            Ok(stage.files.set_mode(path, FILE_MODE).map(|()| file)?)
        };
        let bar = Bar::bytes("import");
        // A compressed file gives more bytes than its length.
        bar.expect(self.file.metadata().map_or(0, |metadata| metadata.len()));
        let imported = import(
            lines,
            self.payloads.as_deref(),
            create(LOG_FILE)?,
            self.page_size,
            &bar,
        );
        drop(bar);
        let imported = imported.map_err(|error| self.failure(error))?;
        stable(imported.last_term, create(STABLE_FILE)?, self.page_size)
            .map_err(Failure::unable)?;
        stage.commit()?.recovered.iter().for_each(report_recovery);
        Ok(imported)
    }

    fn place(&self) -> String {
        if self.file.as_os_str() == "-" {
            "standard input".to_owned()
        } else {
            self.file.display().to_string()
        }
    }

    fn failure(&self, error: Error) -> Failure {
        let no_payloads = matches!(
            error,
            Error::Line {
                source: LineError::NoPayloads,
                ..
            }
        );
        let hint = no_payloads.then_some("pass the directory of the payload files with --payloads");
        Failure::unable(error).at(self.place()).with_hint(hint)
    }
}

fn exists(directory: &Path) -> Failure {
    Failure::refused(anyhow!(
        "--state-dir: {} already exists",
        directory.display()
    ))
    .hint("pass a directory that does not exist yet, because `log import` creates it")
}

fn text(directory: &Path, imported: Imported) -> String {
    let Imported {
        first_index,
        last_index,
        last_term,
        reordered,
    } = imported;
    let entries = count(last_index.0 - first_index.0 + 1, "entry", "entries");
    let mut details = vec![
        ("Log", format!("index {first_index} to {last_index}")),
        ("Term", last_term.to_string()),
    ];
    if reordered > 0 {
        details.push((
            "Sorted",
            format!(
                "{} out of order",
                count(reordered, "line was", "lines were")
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
            "The log starts at index {first_index}. Before you start the server, add a snapshot that covers the entries up to index {}.",
            first_index.0 - 1
        ));
    }
    text
}
