//! The summary of `status --watch`, as text and as an HTML page.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use super::facts::{Fact, facts_as_html, facts_as_text, format_date};
use super::text::{UNKNOWN, state_word};
use crate::cli::failure::Verdict;
use crate::cli::render::html::{self, escape};
use crate::cli::render::text::{ResultWord, narrow_table, paragraph, pluralize};
use crate::payload::Hash;
use crate::status::observation::BlockRef;
use crate::status::observe::{HEALTHY_SAMPLE_INTERVAL, RecordedWatch};
use crate::status::summary::{
    CheckResult, Event, MAX_SAMPLE_DISTANCE, Outcome, ReplacedRange, WatchSummary,
};

/// Renders the summary of each cluster, with the most serious one first.
pub(crate) fn render_summary(watch: &RecordedWatch, failover: Duration) -> String {
    let mut sections = Vec::new();
    for cluster in worst_first(watch, failover) {
        sections.push(paragraph(&cluster.headline()));
        sections.push(facts_as_text(&cluster.subject()));
        let rows = cluster.version_rows();
        if !rows.is_empty() {
            let header = ["SERVER", "VERSION BEFORE", "VERSION AFTER"];
            sections.push(narrow_table(&header, rows.into_iter().map(Vec::from)));
        }
        sections.push(facts_as_text(&cluster.findings()));
        sections.push(facts_as_text(&cluster.limits()));
    }
    sections.join("\n")
}

/// Renders the same as a page, which adds the timeline and `last_report`, the text of the last check.
pub(crate) fn render_summary_page(
    watch: &RecordedWatch,
    failover: Duration,
    last_report: &str,
) -> String {
    let clusters = worst_first(watch, failover);
    let mut body = "</header>\n<main>\n".to_owned();
    for cluster in &clusters {
        if clusters.len() > 1 {
            let heading = format!("{}: {}", cluster.name, cluster.headline());
            body += &format!("<h2>{}</h2>\n", escape(&heading));
        }
        body += &cluster.html_sections(if clusters.len() > 1 { "h3" } else { "h2" });
    }
    if !last_report.is_empty() {
        body += &format!("<h2>Last check</h2>\n{}\n", html::preformatted(last_report));
    }

    let Some(worst) = clusters.first() else {
        return html::page("status", Verdict::Inconclusive, UNKNOWN, &body);
    };
    let verdict = match result_word(worst.outcome) {
        ResultWord::Ok => Verdict::Passed,
        ResultWord::Failed | ResultWord::Refused => Verdict::Failed,
        ResultWord::Warning | ResultWord::Incomplete => Verdict::Inconclusive,
    };
    let introduction = format!("<p class=\"badge\">{}</p>\n", escape(&worst.conclusion()));
    let title = result_word(worst.outcome).as_str();
    html::page("status", verdict, title, &(introduction + &body))
}

fn worst_first(watch: &RecordedWatch, failover: Duration) -> Vec<ClusterSummary<'_>> {
    let clusters = watch.clusters.iter().map(|(name, summary)| ClusterSummary {
        watch,
        name,
        summary,
        outcome: summary.outcome(failover),
    });
    let mut clusters = Vec::from_iter(clusters);
    clusters.sort_by_key(|cluster| cluster.outcome);
    clusters
}

fn result_word(outcome: Outcome) -> ResultWord {
    match outcome {
        Outcome::BlocksReplaced | Outcome::SplitBrain | Outcome::Halted => ResultWord::Failed,
        Outcome::NoNewBlock | Outcome::Gaps | Outcome::BlocksUnchecked | Outcome::HaltPossible => {
            ResultWord::Incomplete
        }
        Outcome::EndedWithProblem => ResultWord::Warning,
        Outcome::Unharmed => ResultWord::Ok,
    }
}

/// One cluster of a watch.
struct ClusterSummary<'a> {
    watch: &'a RecordedWatch,
    name: &'a str,
    summary: &'a WatchSummary,
    outcome: Outcome,
}

impl ClusterSummary<'_> {
    fn headline(&self) -> String {
        format!("{}: {}", result_word(self.outcome).as_str(), self.verdict())
    }

    /// Returns the verdict as a sentence of its own, which names one of several clusters.
    fn conclusion(&self) -> String {
        match self.watch.clusters.len() {
            1 => format!("From {}, {}.", self.period(), self.verdict()),
            count => format!(
                "{count} clusters were watched. The worst result is that of {}: {}.",
                self.name,
                self.verdict()
            ),
        }
    }

    fn verdict(&self) -> &'static str {
        match self.outcome {
            Outcome::BlocksReplaced => "blocks that the watch saw were replaced",
            Outcome::SplitBrain => "more than one sequencer was active during the watch",
            Outcome::Halted => "the chain halted during the watch",
            Outcome::NoNewBlock => "the watch saw no new block",
            Outcome::Gaps => "the watch has gaps, in which the chain may have been harmed",
            Outcome::BlocksUnchecked => "the watch could not confirm that all blocks were kept",
            Outcome::HaltPossible => "the watch could not rule out a halt",
            Outcome::EndedWithProblem => {
                "the chain did not halt and kept every block that the watch saw, but the cluster \
                 was not confirmed as healthy at the end"
            }
            Outcome::Unharmed => "the chain did not halt, and kept every block that the watch saw",
        }
    }

    fn html_sections(&self, heading: &str) -> String {
        let versions = self.version_rows().into_iter();
        let versions = html::table(
            ["Server", "Version before", "Version after"],
            versions.map(|row| row.map(|cell| escape(&cell))),
        );
        let mut sections = facts_as_html(&self.subject());
        for (title, content) in [
            ("Versions of op-conductor", versions),
            ("What the watch saw", facts_as_html(&self.findings())),
            (
                "What the watch could not see",
                facts_as_html(&self.limits()),
            ),
            ("Timeline", self.timeline()),
        ] {
            sections +=
                &format!("<section>\n<{heading}>{title}</{heading}>\n{content}</section>\n");
        }
        sections
    }

    /// Returns what was watched.
    fn subject(&self) -> [Fact; 4] {
        let blocks = &self.summary.blocks;
        let period = format!(
            "{} ({})",
            self.period(),
            format_duration(self.watch.duration)
        );
        [
            Fact::for_chain(self.name, &self.summary.chain),
            Fact::new("Period", [period]),
            Fact::for_block("First block", blocks.first().map(number_and_hash)),
            Fact::for_block("Last block", blocks.last().map(number_and_hash)),
        ]
    }

    fn version_rows(&self) -> Vec<[String; 3]> {
        let rows = self.summary.versions.iter().map(|(id, change)| {
            [Some(id), change.before.as_ref(), change.after.as_ref()]
                .map(|cell| cell.map_or(UNKNOWN, String::as_str).to_owned())
        });
        rows.collect()
    }

    fn findings(&self) -> [Fact; 4] {
        [
            Fact::new("Replaced blocks", self.replaced_blocks()),
            Fact::new("Longest time without a new block", [self.longest_stall()]),
            Fact::new("Leaders", [self.leaders()]),
            Fact::new("State at the end", [self.final_state()]),
        ]
    }

    fn replaced_blocks(&self) -> Vec<String> {
        let blocks = &self.summary.blocks;
        if let Some(range) = blocks.replaced() {
            return self.describe_range(range);
        }
        let line = if blocks.last().is_none() {
            "unknown, because no block was seen"
        } else if blocks.are_all_kept() {
            "none seen. Every block that the watch saw is still in the chain that ends at the last \
             block."
        } else {
            "unknown. Some blocks could not be linked to the last block, because the head went \
             back, or because no server answered optimism_outputAtBlock or eth_getBlockByNumber."
        };
        vec![line.to_owned()]
    }

    fn describe_range(&self, range: ReplacedRange) -> Vec<String> {
        let ReplacedRange {
            lowest, highest, ..
        } = range;
        let noticed = format!("first noticed at {}", self.time(range.noticed_at));
        if lowest.number == highest.number {
            return vec![
                format!(
                    "at least block {} ({noticed}), whose hash was",
                    lowest.number
                ),
                lowest.hash.to_string(),
            ];
        }
        vec![
            format!(
                "the lowest that was seen is {}, and the highest is {} ({noticed}). Their hashes were",
                lowest.number, highest.number
            ),
            lowest.hash.to_string(),
            highest.hash.to_string(),
        ]
    }

    fn longest_stall(&self) -> String {
        let timing = &self.summary.timing;
        if timing.sample_count == 0 {
            return "unknown".to_owned();
        }
        let at_most = format_seconds_up(timing.longest_possible_stall);
        let mut text = match timing.longest_stall {
            Some(stall) => {
                let at_least = format_seconds(stall.interval.duration());
                format!("between {at_least} and {at_most}")
            }
            None => format!("at most {at_most}"),
        };
        if let Some(block_time) = self.summary.chain.block_time {
            text += &format!(", with a block time of {}s", block_time.as_secs());
        }
        if let Some(stall) = timing.longest_stall {
            text += &format!(
                ". The longest that was seen followed block {}, at {}.",
                stall.block,
                self.time(stall.interval.start)
            );
        }
        text
    }

    fn leaders(&self) -> String {
        let leaders = &self.summary.leaders;
        let mut items = Vec::new();
        if leaders.omitted_count() > 0 {
            items.push(pluralize(
                leaders.omitted_count(),
                "earlier leader",
                "earlier leaders",
            ));
        }
        for (since, id) in leaders.iter() {
            if items.is_empty() {
                items.push(id.clone());
            } else {
                items.push(format!("{id} from {}", self.time(*since)));
            }
        }
        if items.is_empty() {
            return "none seen".to_owned();
        }
        items.join(", then ")
    }

    fn final_state(&self) -> String {
        match (&self.summary.unconfirmed_problem, &self.summary.last_check) {
            (Some(problem), _) => format!("unconfirmed. The last problem was: {problem}"),
            (None, Some(check)) => describe_check(check),
            (None, None) => "unknown, because no check was completed".to_owned(),
        }
    }

    /// Returns the gaps, and the limits of sampling.
    fn limits(&self) -> [Fact; 2] {
        [
            Fact::new("Gaps of the watch", self.gaps()),
            Fact::new("Sampling", [self.sampling()]),
        ]
    }

    fn gaps(&self) -> Vec<String> {
        let timing = &self.summary.timing;
        if timing.sample_count == 0 {
            return vec!["no head was visible at any time".to_owned()];
        }
        let mut gaps = Vec::new();
        if timing.gaps.omitted_count() > 0 {
            gaps.push(pluralize(
                timing.gaps.omitted_count(),
                "earlier gap",
                "earlier gaps",
            ));
        }
        for gap in timing.gaps.iter() {
            gaps.push(format!(
                "no head was visible from {} to {} ({})",
                self.time(gap.start),
                self.time(gap.end),
                format_duration(gap.duration())
            ));
        }
        if gaps.is_empty() {
            gaps.push(format!(
                "none longer than {}s",
                MAX_SAMPLE_DISTANCE.as_secs()
            ));
        }
        gaps
    }

    fn sampling(&self) -> String {
        let timing = &self.summary.timing;
        let mut text = format!("about every {}.", format_seconds(HEALTHY_SAMPLE_INTERVAL));
        if timing.sample_count > 1 {
            text += &format!(
                " {} samples had a head, and were at most {} apart.",
                timing.sample_count,
                format_seconds_up(timing.longest_sample_distance)
            );
        }
        text + " A block that was built and replaced between two samples is not seen."
    }

    fn timeline(&self) -> String {
        let events = &self.summary.events;
        let rows = events.iter().map(|(at, event)| {
            let text = match event {
                Event::Leader(id) => format!("{id} is the leader"),
                Event::Version { server, version } => format!("{server} reports {version}"),
                Event::State(check) => describe_check(check),
            };
            [self.time(*at), escape(&text)]
        });
        let mut timeline = String::new();
        if events.omitted_count() > 0 {
            let count = pluralize(events.omitted_count(), "earlier event", "earlier events");
            timeline += &format!("<p>Omitted: {count}</p>\n");
        }
        timeline + &html::table(["Noticed at (UTC)", "Event"], rows)
    }

    fn period(&self) -> String {
        let start = self.watch.started_at.strftime("%Y-%m-%d %H:%M:%S");
        if self.is_within_one_day() {
            format!("{start} to {} UTC", self.time(self.watch.duration))
        } else {
            format!("{start} to {}", self.time(self.watch.duration))
        }
    }

    /// Renders a time that counts from the start of the watch, with its date if that can differ.
    fn time(&self, elapsed: Duration) -> String {
        let time = self.timestamp(elapsed);
        if self.is_within_one_day() {
            time.strftime("%H:%M:%S").to_string()
        } else {
            format_date(time)
        }
    }

    fn is_within_one_day(&self) -> bool {
        const SECONDS_PER_DAY: i64 = 86_400;

        let end = self.timestamp(self.watch.duration);
        self.watch.started_at.as_second() / SECONDS_PER_DAY == end.as_second() / SECONDS_PER_DAY
    }

    fn timestamp(&self, elapsed: Duration) -> Timestamp {
        let time = self.watch.started_at.checked_add(elapsed);
        time.unwrap_or(Timestamp::MAX)
    }
}

fn number_and_hash(block: BlockRef) -> (u64, Hash) {
    (block.number, block.hash)
}

fn describe_check(check: &CheckResult) -> String {
    match &check.problem {
        Some(problem) => format!("{} ({problem})", state_word(check.state)),
        None => state_word(check.state).to_owned(),
    }
}

/// Renders a duration in tenths of a second, rounded down.
fn format_seconds(duration: Duration) -> String {
    format!("{}.{}s", duration.as_secs(), duration.subsec_millis() / 100)
}

/// Like [`format_seconds`], but rounds up, for an upper bound.
fn format_seconds_up(duration: Duration) -> String {
    format_seconds(duration.saturating_add(Duration::from_nanos(99_999_999)))
}

/// Renders a duration in whole seconds, such as `3m 17s`.
fn format_duration(duration: Duration) -> String {
    let seconds = i64::try_from(duration.as_secs()).unwrap_or(i64::MAX);
    format!("{:#}", SignedDuration::from_secs(seconds))
}
