//! The `pages` subcommand, which inspects a bolt database page by page.

mod text;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use serde::Serialize;

use crate::bolt::{self, PageId};
use crate::cli::args::shared::FormatOption;
use crate::cli::args::values::Format;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json::pages::{
    MapOutput, MetaOutput, PageListOutput, PageOutput, ShowFlags, TreeOutput,
};
use crate::cli::render::output::{print, print_json};
use crate::state::{Database, read_committed};

const HELP: &str = "\
Examples:
  Show which pages of a database are used and which are free:
    op-conductor-init pages ./raft-state/sequencer-1/raft-log.db map

  Print a hex dump of page 12 for a bug report, with stored values hidden:
    op-conductor-init pages --redact raft-log.db show 12 --hex

You can inspect the files of a running server, because the command takes no lock
and changes no files.

Exit status:
  0  success
  2  the file is not a bolt database, the page does not exist, or an I/O error
     occurred";

/// Inspect the pages of a bolt database file
#[derive(Debug, Args)]
#[command(after_help = HELP, mut_arg("format", |arg| arg.global(true)))]
pub(crate) struct Options {
    /// Database to inspect (raft-log.db, raft-stable.db, or any other bbolt file)
    file: PathBuf,

    /// Hide all stored values, so that the output can be shared
    #[arg(long, global = true)]
    redact: bool,

    #[command(flatten)]
    format: FormatOption,

    #[command(subcommand)]
    command: Option<PagesCommand>,
}

#[derive(Debug, Subcommand)]
enum PagesCommand {
    /// List the pages with their type and fill level (default)
    List,
    /// Show the header and the elements of one page
    Show {
        /// Id of the page to show
        id: u64,
        /// Also print a hex dump of the page
        #[arg(long)]
        hex: bool,
    },
    /// Show the B+ tree of buckets, branch pages and leaf pages
    Tree,
    /// Show both meta pages, and explain which one bbolt uses
    Meta,
    /// Draw a map of the used, free and unreachable pages
    Map,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        match self.command {
            None | Some(PagesCommand::List) => {
                self.read_and_print(text::list::render, PageListOutput::read)?;
            }
            Some(PagesCommand::Show { id, hex }) => {
                let flags = ShowFlags {
                    hex,
                    redact: self.redact,
                };
                self.read_and_print(
                    |database| text::show::render(database, PageId(id), flags),
                    |database| PageOutput::read(database, PageId(id), flags),
                )?;
            }
            Some(PagesCommand::Tree) => {
                self.read_and_print(text::tree::render, TreeOutput::read)?;
            }
            Some(PagesCommand::Meta) => self.read_and_print(
                |database| Ok(text::meta::render(database.metas(), database.file_len())),
                |database| Ok(MetaOutput::new(database.metas(), database.file_len())),
            )?,
            Some(PagesCommand::Map) => self.read_and_print(
                |database| Ok(text::map::render(&database.page_map()?)),
                |database| Ok(MapOutput::new(&database.page_map()?)),
            )?,
        }
        Ok(Verdict::Passed)
    }

    /// Reads one committed transaction of the database with the function that `--format` selects,
    /// and prints the result.
    fn read_and_print<Output: Serialize>(
        &self,
        to_text: impl Fn(&Database) -> Result<String, bolt::Error>,
        to_json: impl Fn(&Database) -> Result<Output, bolt::Error>,
    ) -> Result<(), Failure> {
        match self.format.get() {
            Format::Text => print(&read_committed(&self.file, to_text).map_err(Failure::new)?),
            Format::Json => print_json(&read_committed(&self.file, to_json).map_err(Failure::new)?),
        }
    }
}
