//! `pages`: a bolt file, page by page.

mod map;
mod show;

use std::fmt::Write;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use serde::Serialize;

use crate::bolt::{
    Metas, PageId, PageUse, Survey, TreeItem, {self},
};
use crate::cli::args::shared::FormatOption;
use crate::cli::args::values::Format;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json as answer;
use crate::cli::render::output::{print, print_json};
use crate::cli::render::text::{bytes, count, fields, filled, paragraph, table};
use crate::state::{
    Database, {self},
};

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
    verb: Option<Verb>,
}

#[derive(Debug, Subcommand)]
enum Verb {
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
        match &self.verb {
            None | Some(Verb::List) => self.print(list, answer::pages)?,
            Some(Verb::Show { id, hex }) => self.print(
                |file| show::page(file, PageId(*id), *hex, self.redact),
                |file| answer::page(file, PageId(*id), *hex, self.redact),
            )?,
            Some(Verb::Tree) => self.print(tree, answer::tree)?,
            Some(Verb::Meta) => self.print(
                |file| Ok(metas(file.metas(), file.file_len())),
                |file| Ok(answer::metas(file.metas(), file.file_len())),
            )?,
            Some(Verb::Map) => {
                self.print(
                    |file| Ok(map::map(&file.survey()?)),
                    |file| Ok(answer::map(&file.survey()?)),
                )?;
            }
        }
        Ok(Verdict::Fine)
    }

    fn print<A: Serialize>(
        &self,
        text: impl Fn(&Database) -> Result<String, bolt::Error>,
        json: impl Fn(&Database) -> Result<A, bolt::Error>,
    ) -> Result<(), Failure> {
        match self.format.get() {
            Format::Text => {
                print(&state::read_committed(&self.file, text).map_err(Failure::unable)?)
            }
            Format::Json => {
                print_json(&state::read_committed(&self.file, json).map_err(Failure::unable)?)
            }
        }
    }
}

/// Returns the name of a page type. Types that indicate a problem are in capitals.
fn word(kind: PageUse) -> String {
    match kind {
        PageUse::Lost => "UNREACHABLE".to_owned(),
        PageUse::Damaged => "CORRUPT".to_owned(),
        _ => answer::use_word(kind).to_owned(),
    }
}

fn list(reader: &Database) -> Result<String, bolt::Error> {
    let (survey, pages) = (reader.survey()?, answer::fill(reader)?);
    let row = |(kind, first, length): (PageUse, PageId, u64)| {
        let last = first.0 + length - 1;
        let id = if length == 1 {
            first.to_string()
        } else {
            format!("{first}..{last}")
        };
        let (elements, full) = match pages.get(&first) {
            Some((count, used, len)) => (
                count.to_string(),
                format!("{}%", used * 100 / (*len).max(1)),
            ),
            None => (String::new(), String::new()),
        };
        vec![id, word(kind), length.to_string(), elements, full]
    };
    let mut text = table(
        &["PAGE", "TYPE", "PAGES", "ELEMENTS", "FILL"],
        survey.runs().map(row),
    );
    damaged(&survey, &mut text);
    Ok(text)
}

/// Why pages are damaged.
fn damaged(survey: &Survey, text: &mut String) {
    for (page, error) in &survey.damaged {
        *text += &filled("", 2, &format!("Page {page} is corrupt: {error}"));
    }
}

fn tree(reader: &Database) -> Result<String, bolt::Error> {
    let mut text = String::new();
    let mut line =
        |depth: usize, line: &str| _ = writeln!(text, "{:indent$}{line}", "", indent = 2 * depth);
    reader.walk_tree(&mut |item| {
        match item {
            TreeItem::Page(page) => {
                let keys = page
                    .keys
                    .as_ref()
                    .map_or_else(String::new, |(first, last)| {
                        format!(", keys {} to {}", show::key(first), show::key(last))
                    });
                let overflow = match page.overflow {
                    0 => String::new(),
                    pages => format!(
                        " (with {})",
                        count(u64::from(pages), "overflow page", "overflow pages")
                    ),
                };
                let bucket = page
                    .bucket
                    .as_ref()
                    .map_or_else(String::new, |(name, header)| match name.as_slice() {
                        [] => "root bucket: ".to_owned(),
                        name => format!(
                            "bucket {} (sequence {}): ",
                            show::key(name),
                            header.sequence
                        ),
                    });
                let elements = count(page.count as u64, "element", "elements");
                let (kind, id) = (page.kind.name(), page.id);
                line(
                    page.depth,
                    &format!("{bucket}{kind} page {id}{overflow}: {elements}{keys}"),
                );
            }
            TreeItem::Inline(depth, name, header) => {
                let name = show::key(name);
                line(
                    depth,
                    &format!(
                        "bucket {name} (sequence {}): stored inline in its parent page",
                        header.sequence
                    ),
                );
            }
            TreeItem::Damaged(depth, page, error) => {
                line(depth, &format!("CORRUPT page {page}: {error}"))
            }
        }
        true
    })?;
    Ok(text)
}

fn metas(metas: &Metas, file_len: u64) -> String {
    let reason = match &metas.slots {
        [Ok(first), Ok(second)] if first.txid == second.txid => {
            "both meta pages have the same transaction id"
        }
        [Ok(_), Ok(_)] => "it has the higher transaction id",
        _ => "the other meta page is invalid. bbolt does not report this fallback",
    };
    let mut text = paragraph(&format!(
        "bbolt uses meta page {}, because {reason}.",
        metas.live
    ));
    for (slot, meta) in metas.slots.iter().enumerate() {
        let label = if slot == metas.live { " (in use)" } else { "" };
        _ = writeln!(text, "\nMeta page {slot}{label}");
        text += &match meta {
            Ok(meta) => fields(&[
                ("Transaction", meta.txid.to_string()),
                ("Page size", bytes(u64::from(meta.page_size))),
                (
                    "Root bucket",
                    format!("page {}, sequence {}", meta.root.root, meta.root.sequence),
                ),
                (
                    "Freelist",
                    meta.freelist
                        .map_or_else(|| "not stored".to_owned(), |page| format!("page {page}")),
                ),
                ("High-water mark", format!("page {}", meta.high_water)),
            ]),
            Err(error) => paragraph(&format!("Invalid: {error}")),
        };
    }
    let allocated = metas
        .live()
        .high_water
        .0
        .saturating_mul(metas.page_size as u64);
    _ = writeln!(
        text,
        "\nFile size: {file_len} bytes ({allocated} bytes allocated to pages)"
    );
    text
}
