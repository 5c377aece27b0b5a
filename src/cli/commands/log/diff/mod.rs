//! `log diff`: where two logs diverge.

use std::cmp::Ordering;
use std::path::{Path, PathBuf};

use super::completeness::ensure_complete;
use super::entry_text::{content, type_name};
use super::{failure, open};
use crate::cli::args::shared::FormatOption;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json;
use crate::cli::render::progress::Bar;
use crate::cli::render::text::{
    ResultWord, bytes, count, filled, or_dash, paragraph, result_line, table,
};
use crate::raft::codec::decode_log;
use crate::raft::{Index, Log};
use crate::report::Progress;
use crate::state::entries::{Bounds, Entries};

/// Compare the logs of two servers and show the first entry that differs
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  op-conductor-init log diff ./raft-state/sequencer-1 ./raft-state/sequencer-2
  op-conductor-init log diff --format json ./backup/sequencer-1 \\
    ./raft-state/sequencer-1

Freshly generated logs differ in their last entries by design. The initial
leader replaces those entries on the other servers. A log that is shorter or
starts later than the other one does not count as different.

Exit status:
  0  the logs match at every index that both contain
  1  the logs differ
  2  the logs could not be compared")]
pub(crate) struct Options {
    /// Directory of the first server
    a: PathBuf,

    /// Directory of the second server
    b: PathBuf,

    #[command(flatten)]
    format: FormatOption,
}

/// What two logs have in common.
#[derive(Debug, Default)]
struct Common {
    /// First and last index at which both have the same entry.
    equal: Option<(Index, Index)>,
    /// The first index at which they have different ones, with both.
    differs: Option<(Index, Vec<u8>, Vec<u8>)>,
    /// Entries in between that only one of them has: a leader's snapshot took the place of the
    /// other's.
    alone: u64,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let bounds = [
            bounds("first directory", &self.a)?,
            bounds("second directory", &self.b)?,
        ];
        let from = bounds[0]
            .zip(bounds[1])
            .map_or(Index(0), |(a, b)| a.0.max(b.0));
        let last = bounds
            .iter()
            .flatten()
            .map(|(_, last)| last.0)
            .min()
            .unwrap_or_default();
        let bar = Bar::entries("diff", last.saturating_sub(from.0));
        let common = compare(
            open("first directory", &self.a, from)?,
            open("second directory", &self.b, from)?,
            &bar,
        )?;
        drop(bar);
        if common.differs.is_none() {
            // An entry that could not be read may be the one that differs.
            for directory in [&self.a, &self.b] {
                ensure_complete(directory, &(from..=Index(last)), 0)?;
            }
        }
        let Common {
            equal,
            alone,
            differs,
        } = &common;
        let json = || {
            json::diff(
                [&*self.a, &*self.b],
                bounds,
                *equal,
                *alone,
                differs.as_ref(),
            )
        };
        self.format.print(|| self.text(bounds, &common), json)?;
        Ok(if common.differs.is_some() {
            Verdict::Bad
        } else {
            Verdict::Fine
        })
    }

    fn text(&self, bounds: [Bounds; 2], common: &Common) -> String {
        let mut text = match (&common.differs, common.equal) {
            (Some((index, ..)), _) => result_line(
                ResultWord::Failed,
                &format!("the logs diverge at index {index}"),
            ),
            (None, Some(equal)) => result_line(
                ResultWord::Ok,
                &format!("the logs match {}", range_text(equal)),
            ),
            (None, None) => result_line(
                ResultWord::Ok,
                "nothing to compare, because the logs have no index in common",
            ),
        };
        let rows = [
            log_row("A", &self.a, bounds[0]),
            log_row("B", &self.b, bounds[1]),
        ];
        text.push('\n');
        text += &table(&["LOG", "FIRST INDEX", "LAST INDEX", "DIRECTORY"], rows);
        if common.alone > 0 {
            let entries = count(common.alone, "entry was", "entries were");
            text.push('\n');
            text += &paragraph(&format!(
                "{entries} not compared, because one of the logs has a gap."
            ));
        }
        if let Some((index, a, b)) = &common.differs {
            text.push('\n');
            if let Some(equal) = common.equal {
                text += &format!("The logs match {}.\n", range_text(equal));
            }
            text += &divergence_text(*index, a, b);
        }
        text
    }
}

fn log_row(name: &str, directory: &Path, bounds: Bounds) -> Vec<String> {
    let first = or_dash(bounds.map(|(first, _)| first));
    let last = or_dash(bounds.map(|(_, last)| last));
    vec![
        name.to_owned(),
        first,
        last,
        directory.display().to_string(),
    ]
}

fn range_text((first, last): (Index, Index)) -> String {
    if first == last {
        format!("at index {first}")
    } else {
        format!("from index {first} to {last}")
    }
}

/// Renders the two encoded entries that the logs have at `index`, and names the fields that differ.
fn divergence_text(index: Index, a: &[u8], b: &[u8]) -> String {
    let mut text = String::new();
    if let (Ok(a), Ok(b)) = (decode_log(a), decode_log(b)) {
        text += &paragraph(&format!(
            "The entries at index {index} differ in: {}",
            differences(&a, &b).join(", ")
        ));
    }
    for (name, encoded) in [("A", a), ("B", b)] {
        text += &filled(&format!("  {name}: "), 5, &entry_text(encoded));
    }
    text
}

/// Describes an encoded entry in one line.
fn entry_text(encoded: &[u8]) -> String {
    let log = match decode_log(encoded) {
        Ok(log) => log,
        Err(error) => return format!("cannot decode the entry: {error}"),
    };
    let data = log.data.as_deref().unwrap_or_default();
    let mut text = format!(
        "index {}, term {}, {}, {}",
        log.index,
        log.term,
        type_name(log.kind),
        bytes(data.len() as u64)
    );
    if let Some(time) = log.appended_at.timestamp() {
        text += &format!(", appended at {time:.0}");
    }
    let content = content(log.kind, data);
    if !content.is_empty() {
        text += &format!(": {content}");
    }
    text
}

fn bounds(argument: &str, directory: &Path) -> Result<Bounds, Failure> {
    open(argument, directory, Index(0))?
        .bounds()
        .map_err(failure)
}

/// Goes through both until they differ or one ends.
fn compare(mut a: Entries, mut b: Entries, progress: &dyn Progress) -> Result<Common, Failure> {
    let mut common = Common::default();
    let (mut of_a, mut of_b) = (next(&mut a)?, next(&mut b)?);
    while let (Some((at, one)), Some((other, two))) = (of_a, of_b) {
        match at.cmp(&other) {
            Ordering::Less => of_a = next(&mut a)?,
            Ordering::Greater => of_b = next(&mut b)?,
            Ordering::Equal if one != two => {
                common.differs = Some((at, one.to_vec(), two.to_vec()));
                break;
            }
            Ordering::Equal => {
                progress.advance(1);
                common.equal = Some((common.equal.map_or(at, |(first, _)| first), at));
                (of_a, of_b) = (next(&mut a)?, next(&mut b)?);
                continue;
            }
        }
        common.alone += 1;
    }
    Ok(common)
}

fn next(entries: &mut Entries) -> Result<Option<(Index, &[u8])>, Failure> {
    entries.next_bytes().map_err(failure)
}

/// The names of what is different in two entries.
fn differences(a: &Log<'_>, b: &Log<'_>) -> Vec<&'static str> {
    let fields = [
        ("index", a.index != b.index),
        ("term", a.term != b.term),
        ("type", a.kind != b.kind),
        ("data", a.data != b.data),
        ("extensions", a.extensions != b.extensions),
        ("append time", a.appended_at != b.appended_at),
    ];
    let names: Vec<&str> = fields
        .into_iter()
        .filter(|(_, differs)| *differs)
        .map(|(name, _)| name)
        .collect();
    if names.is_empty() {
        vec!["encoding only"]
    } else {
        names
    }
}
