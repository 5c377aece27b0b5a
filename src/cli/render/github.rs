//! Answers for GitHub Actions: annotations on standard output, and a summary of the job.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::fs::OpenOptions;
use std::io::Write;
use std::path::PathBuf;

use anyhow::Context;
use clap::{Args, ValueEnum};

use super::output::print_commands;
use super::output_file::without_room;
use super::text::ResultWord;
use crate::cli::failure::Failure;
use crate::report::{Finding, Severity, printable};

/// `--format` of verbs that CI runs.
#[derive(Debug, Args)]
pub(crate) struct CiFormatOption {
    /// Output format
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t = CiFormat::Text)]
    format: CiFormat,
}

impl CiFormatOption {
    pub(crate) fn get(&self) -> CiFormat {
        self.format
    }
}

/// How the answer is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum CiFormat {
    /// Human-readable text
    Text,
    /// JSON, for scripts
    Json,
    /// Annotations and a job summary for GitHub Actions
    Github,
}

/// Variables with the path of the file that the summary, or outputs, are appended to. (docs.github.com, workflow commands)
const SUMMARY: &str = "GITHUB_STEP_SUMMARY";
const OUTPUT: &str = "GITHUB_OUTPUT";
/// GitHub shows ten of each level, and drops the rest without a word; those of all steps of an action count as one. The action has two
/// of ours, and each can end with an error of the shell besides.
const MOST: usize = 4;

/// What GitHub shows beside a job: how, its title, and its message.
pub(crate) type Annotation = (Severity, String, String);

/// Returns annotations for findings, worst first.
///
/// Within a severity, the first finding of each id precedes all repeats, and findings about the
/// cluster precede those about one server. Kinds of errors that still do not fit are named at the end.
pub(crate) fn annotations(findings: &[Finding]) -> String {
    let mut seen = HashSet::new();
    let mut ranked: Vec<(bool, &Finding)> = findings
        .iter()
        .map(|finding| (!seen.insert((finding.id, finding.severity)), finding))
        .collect();
    ranked.sort_by_key(|(is_repeat, finding)| {
        (
            Reverse(finding.severity),
            *is_repeat,
            finding.place.node.is_some(),
        )
    });

    let mut text = annotations_of(ranked.iter().map(|(_, finding)| {
        let title = format!("{} {}", finding.id, finding.place)
            .trim_end()
            .to_owned();
        (finding.severity, title, with_hint(finding))
    }));
    let omitted_errors: Vec<&str> = ranked
        .iter()
        .skip(MOST)
        .filter(|(is_repeat, finding)| !is_repeat && finding.severity == Severity::Error)
        .map(|(_, finding)| finding.id)
        .collect();
    if !omitted_errors.is_empty() {
        text += &annotation(Severity::Note, "other errors", &omitted_errors.join(", "));
    }
    text
}

/// As many as are shown, and how many more there are.
pub(crate) fn annotations_of(all: impl IntoIterator<Item = Annotation>) -> String {
    let mut all = all.into_iter();
    let shown: String = all
        .by_ref()
        .take(MOST)
        .map(|(level, title, text)| annotation(level, &title, &text))
        .collect();
    match all.count() {
        0 => shown,
        more => {
            shown
                + &annotation(
                    Severity::Note,
                    "and more",
                    &format!("{more} more in the job summary"),
                )
        }
    }
}

/// Why a verb gave no answer, as an annotation and in the summary.
pub(crate) fn add_failure(failure: &Failure) {
    let message = &failure.message_and_hint();
    // The log says it too, and why these can't be written would hide why the verb failed.
    _ = print_commands(&annotation(Severity::Error, "op-conductor-init", message));
    _ = add_summary(&format!(
        "## op-conductor-init: {}\n\n{}\n",
        failure.title(),
        cell_text(message)
    ));
}

/// The message of a finding, and its hint in a line of its own.
pub(crate) fn with_hint(finding: &Finding) -> String {
    finding.message.clone()
        + &finding
            .hint
            .as_ref()
            .map(|hint| format!("\nfix: {hint}"))
            .unwrap_or_default()
}

/// Renders the result and the findings of `verify` as the summary of a job, in Markdown.
pub(crate) fn summary(word: ResultWord, result: &str, findings: &[Finding]) -> String {
    let mut text = format!("## verify: {}\n\n{}\n", word.as_str(), cell_text(result));
    if !findings.is_empty() {
        let rows = findings.iter().map(|finding| {
            [
                finding.severity.to_string(),
                finding.id.to_owned(),
                finding.place.to_string(),
                finding.message.clone(),
            ]
        });
        text += "\n";
        text += &table(["Severity", "Code", "Location", "Message"], rows);
    }
    text
}

/// A line that GitHub shows as an annotation. (actions/toolkit core/src/command.ts escapeData, escapeProperty)
fn annotation(level: Severity, title: &str, message: &str) -> String {
    let data = |text: &str| {
        text.replace('%', "%25")
            .replace('\r', "%0D")
            .replace('\n', "%0A")
    };
    let command = if level == Severity::Note {
        "notice".to_owned()
    } else {
        level.to_string()
    };
    format!(
        "::{command} title={}::{}\n",
        data(title).replace(':', "%3A").replace(',', "%2C"),
        data(message)
    )
}

/// A table in Markdown.
pub(crate) fn table<const N: usize>(
    head: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let row =
        |cells: [String; N]| format!("| {} |\n", cells.map(|cell| cell_text(&cell)).join(" | "));
    let mut text = row(head.map(str::to_owned));
    text += &row([const { "---" }; N].map(str::to_owned));
    text.extend(rows.into_iter().map(row));
    text
}

/// Text that stays in its cell, and is shown as it is.
pub(crate) fn cell_text(text: &str) -> String {
    // A name could be a link.
    let escaped = text
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('\\', "\\\\")
        .replace('|', "\\|");
    printable(&escaped.replace('[', "\\[").replace(['\r', '\n'], " "))
}

/// Appends to the job's summary, where there is one.
pub(crate) fn add_summary(markdown: &str) -> Result<(), Failure> {
    without_room(append(SUMMARY, markdown)).map_err(Failure::unable)
}

/// Gives later steps of the job these values, each of one line.
pub(crate) fn add_output(values: &[(&str, String)]) -> Result<(), Failure> {
    let line =
        |(name, value): &(&str, String)| format!("{name}={}", value.replace(['\r', '\n'], " "));
    append(
        OUTPUT,
        &values.iter().map(line).collect::<Vec<_>>().join("\n"),
    )
    .map_err(Failure::unable)
}

/// Appends lines to the file that a variable names, where there is one.
fn append(variable: &str, lines: &str) -> anyhow::Result<()> {
    let Some(path) = std::env::var_os(variable)
        .filter(|path| !path.is_empty())
        .map(PathBuf::from)
    else {
        return Ok(());
    };
    let appended = OpenOptions::new()
        .append(true)
        .create(true)
        .open(&path)
        .and_then(|mut it| writeln!(it, "{lines}"));
    appended.with_context(|| format!("{variable}: {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_annotation_is_one_line_whatever_is_in_it() {
        let line = annotation(Severity::Error, "a: b, c", "100%\nof it\r");
        assert_eq!(line, "::error title=a%3A b%2C c::100%25%0Aof it%0D\n");
    }

    #[test]
    fn the_cluster_comes_first_and_what_github_would_drop_is_counted() {
        let of = |id, severity| Finding::new(id, severity, String::new());
        let mut findings = vec![of("NOTE", Severity::Note)];
        findings.extend((0..15).map(|_| of("NODE", Severity::Error).in_node("a")));
        findings.push(of("CLUSTER", Severity::Error));
        let text = annotations(&findings);
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines[0].starts_with("::error title=CLUSTER"), "{text}");
        assert_eq!(
            (lines.len(), lines[4]),
            (5, "::notice title=and more::13 more in the job summary")
        );
    }

    #[test]
    fn every_kind_of_error_is_named() {
        let ids = ["A-1", "A-2", "A-3", "A-4", "A-5", "A-6"];
        let text = annotations(&ids.map(|id| Finding::new(id, Severity::Error, "")));
        assert!(ids.iter().all(|id| text.contains(id)), "{text}");
    }

    #[test]
    fn a_cell_keeps_its_row() {
        let text = table(["CHECK"], [["a|b\n<c>[d](e)\u{1b}".to_owned()]]);
        assert_eq!(
            text,
            "| CHECK |\n| --- |\n| a\\|b &lt;c>\\[d](e)\\u{1b} |\n"
        );
    }
}
