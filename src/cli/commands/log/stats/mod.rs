//! `log stats`: how many entries of which kind, how large, how fast.

use std::collections::BTreeMap;
use std::fmt::Write;

use jiff::Timestamp;
use serde::Serialize;

use super::completeness::ensure_complete;
use super::{StateDirOption, failure, open};
use crate::cli::args::shared::FormatOption;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json::object;
use crate::cli::render::progress::Bar;
use crate::cli::render::text::{bytes, count, fields, table};
use crate::durable::{free_space, parent};
use crate::payload::Head;
use crate::raft::{Index, Log, LogType, Term};
use crate::report::Progress;
use crate::state::{ALL_INDEXES, Growth, Store};

/// How many terms are counted separately; when leadership spins there can be millions.
const MOST_TERMS: usize = 1_000;
/// How many of them are shown to people.
const SHOWN_TERMS: usize = 20;

/// Show the number and size of log entries by type and term, and the growth rate of the log
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  op-conductor-init log stats --state-dir ./raft-state/sequencer-1
  op-conductor-init log stats --state-dir ./raft-state/sequencer-1 --format json

Exit status:
  0  success
  2  the log could not be read completely")]
pub(crate) struct Options {
    #[command(flatten)]
    directory: StateDirOption,

    #[command(flatten)]
    format: FormatOption,
}

/// Entries of one kind.
#[derive(Debug, Default, Clone, Copy, Serialize)]
struct Group {
    entries: u64,
    data_len: u64,
    /// Bytes of the largest.
    largest: u64,
}

impl Group {
    fn add(&mut self, len: u64) {
        self.entries += 1;
        self.data_len += len;
        self.largest = self.largest.max(len);
    }

    fn row(self, name: String) -> Vec<String> {
        let mean = self.data_len.checked_div(self.entries).unwrap_or_default();
        vec![
            name,
            self.entries.to_string(),
            bytes(self.data_len),
            bytes(mean),
            bytes(self.largest),
        ]
    }
}

#[derive(Debug, Default)]
struct Summary {
    bounds: Option<(Index, Index)>,
    all: Group,
    by_type: BTreeMap<String, Group>,
    by_term: BTreeMap<Term, Group>,
    /// Terms that were counted and then forgotten, because there were too many.
    older_terms: u64,
    /// First and last time that a leader appended.
    times: Option<(Timestamp, Timestamp)>,
    dated: u64,
    blocks: Option<(u64, u64)>,
}

impl Summary {
    fn add(&mut self, log: &Log<'_>) {
        let data = log.data.as_deref().unwrap_or_default();
        let len = data.len() as u64;
        self.bounds = Some((self.bounds.map_or(log.index, |(first, _)| first), log.index));
        self.all.add(len);
        self.by_type
            .entry(log.kind.to_string())
            .or_default()
            .add(len);
        self.by_term.entry(log.term).or_default().add(len);
        if self.by_term.len() > MOST_TERMS {
            self.by_term.pop_first();
            self.older_terms += 1;
        }
        if let Some(time) = log.appended_at.timestamp() {
            self.dated += 1;
            self.times = Some(self.times.map_or((time, time), |(first, last)| {
                (first.min(time), last.max(time))
            }));
        }
        if log.kind == LogType::Command
            && let Ok(head) = Head::peek(data)
        {
            let number = head.number;
            self.blocks = Some(self.blocks.map_or((number, number), |(low, high)| {
                (low.min(number), high.max(number))
            }));
        }
    }

    fn growth(&self, store: &Store) -> Option<Growth> {
        Growth::new(self.all.entries, self.dated, self.times, store)
    }

    /// Entries a second, between the first and the last that a leader appended.
    fn rate(&self) -> Option<f64> {
        let (first, last) = self.times?;
        let seconds = last.duration_since(first).as_secs_f64();
        #[expect(clippy::cast_precision_loss, reason = "a rate for people")]
        let between = self.dated.saturating_sub(1) as f64;
        (seconds > 0.0).then(|| between / seconds)
    }
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let mut entries = open("--state-dir", self.directory.path()?, Index(0))?;
        let mut counted = Summary::default();
        let bounds = entries.bounds().map_err(failure)?;
        let bar = Bar::entries(
            "stats",
            bounds.map_or(0, |(first, last)| last.0.saturating_sub(first.0)),
        );
        while let Some(log) = entries.next_log().map_err(failure)? {
            counted.add(&log);
            bar.advance(1);
        }
        drop(bar);
        ensure_complete(self.directory.path()?, &ALL_INDEXES, counted.all.entries)?;
        let growth = Store::read(entries.path())
            .ok()
            .and_then(|store| counted.growth(&store));
        let free = free_space(parent(entries.path())).ok();
        self.format.print(
            || text(&counted, growth.zip(free)),
            || json(&counted, growth, free),
        )?;
        Ok(Verdict::Fine)
    }
}

fn text(summary: &Summary, growth: Option<(Growth, u64)>) -> String {
    let Some((first, last)) = summary.bounds else {
        return "The log is empty.\n".to_owned();
    };
    let entries = count(summary.all.entries, "entry", "entries");
    let mut details = vec![
        ("Log", format!("{entries} (index {first} to {last})")),
        ("Data size", bytes(summary.all.data_len)),
    ];
    if let Some((lowest, highest)) = summary.blocks {
        details.push(("Blocks", format!("{lowest} to {highest}")));
    }
    if let Some((from, to)) = summary.times {
        details.push(("Appended", format!("{from:.0} to {to:.0}")));
    }
    if let Some(rate) = summary.rate() {
        details.push(("Rate", format!("{rate:.2} entries per second")));
    }
    if let Some((growth, free)) = growth {
        details.push((
            "Growth",
            format!("{} per hour", bytes(growth.bytes_per_hour)),
        ));
        if let Some(hours) = growth.hours_to_fill(free) {
            details.push((
                "Disk full",
                format!(
                    "in {}, if no snapshot is taken",
                    count(hours, "hour", "hours")
                ),
            ));
        }
    }

    let type_rows = summary
        .by_type
        .iter()
        .map(|(kind, group)| group.row(format!("type {}", kind.to_lowercase())));
    let latest_terms = summary.by_term.iter().rev().take(SHOWN_TERMS);
    let term_rows = latest_terms.map(|(term, group)| group.row(format!("term {term}")));
    let mut text = fields(&details);
    text.push('\n');
    text += &table(
        &["GROUP", "ENTRIES", "TOTAL SIZE", "MEAN SIZE", "MAX SIZE"],
        type_rows.chain(term_rows),
    );
    let hidden = summary.by_term.len().saturating_sub(SHOWN_TERMS) as u64 + summary.older_terms;
    if hidden > 0 {
        _ = writeln!(
            text,
            "\n{} not shown.",
            count(hidden, "older term is", "older terms are")
        );
    }
    text
}

#[allow(
    non_camel_case_types,
    reason = "each value of an `object!` has a type of its own, with the name of its key"
)]
fn json(counted: &Summary, growth: Option<Growth>, free: Option<u64>) -> impl Serialize {
    object! {
        first_index: counted.bounds.map(|(first, _)| first),
        last_index: counted.bounds.map(|(_, last)| last),
        all: counted.all,
        by_type: &counted.by_type,
        by_term: counted.by_term.iter().map(|(term, group)| object! { term: *term, count: *group }).collect::<Vec<_>>(),
        older_terms: counted.older_terms,
        first_appended_at: counted.times.map(|(first, _)| first.to_string()),
        last_appended_at: counted.times.map(|(_, last)| last.to_string()),
        entries_per_second: counted.rate(),
        bytes_per_hour: growth.map(|growth| growth.bytes_per_hour),
        hours_to_fill: growth.zip(free).and_then(|(growth, free)| growth.hours_to_fill(free)),
        lowest_block: counted.blocks.map(|(low, _)| low),
        highest_block: counted.blocks.map(|(_, high)| high),
    }
}
