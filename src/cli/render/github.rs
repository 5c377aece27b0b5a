//! Output for GitHub Actions: annotations on stdout, the job summary, and step outputs.
//!
//! The formats are described under "Workflow commands" on docs.github.com.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::fs::OpenOptions;
use std::io::Write;
use std::path::Path;

use anyhow::Context;
use clap::{Args, ValueEnum};

use super::output::print_workflow_commands;
use super::output_file::tolerate_full_disk;
use super::text::ResultWord;
use crate::cli::failure::Failure;
use crate::report::{Finding, Severity};
use crate::text::one_line;

/// The environment variable that names the file of the job summary.
const SUMMARY_ENV_VAR: &str = "GITHUB_STEP_SUMMARY";
/// The environment variable that names the file of the step outputs.
const OUTPUT_ENV_VAR: &str = "GITHUB_OUTPUT";
/// GitHub shows ten annotations per level and silently drops the rest. All steps of an action share
/// that limit. Our action runs this program twice, and the shell can add an error to each run.
const MAX_ANNOTATIONS: usize = 4;

/// The `--format` flag of subcommands that run in CI.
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

/// The output format of a subcommand that runs in CI.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum CiFormat {
    /// Human-readable text
    Text,
    /// JSON, for scripts
    Json,
    /// Annotations and a job summary for GitHub Actions
    Github,
}

/// The severity, the title and the message of an annotation.
pub(crate) type Annotation = (Severity, String, String);

/// A finding, and whether an earlier one has the same id and severity.
struct RankedFinding<'a> {
    finding: &'a Finding,
    is_repeat: bool,
}

/// Renders annotations for the most important findings. The ids of errors that do not fit are
/// named at the end.
pub(crate) fn finding_annotations(findings: &[Finding]) -> String {
    let ranked = rank_findings(findings);
    let mut text = render_annotations(ranked.iter().map(|ranked| to_annotation(ranked.finding)));

    let omitted_errors: Vec<&str> = ranked
        .iter()
        .skip(MAX_ANNOTATIONS)
        .filter(|ranked| !ranked.is_repeat && ranked.finding.severity == Severity::Error)
        .map(|ranked| ranked.finding.id)
        .collect();
    if !omitted_errors.is_empty() {
        text += &annotation_command(Severity::Note, "other errors", &omitted_errors.join(", "));
    }
    text
}

/// Sorts findings by descending severity. Within a severity, the first finding of each id precedes
/// all repeats, and findings about the cluster precede those about one server.
fn rank_findings(findings: &[Finding]) -> Vec<RankedFinding<'_>> {
    let mut seen = HashSet::new();
    let mut ranked = Vec::new();
    for finding in findings {
        let is_repeat = !seen.insert((finding.id, finding.severity));
        ranked.push(RankedFinding { finding, is_repeat });
    }
    ranked.sort_by_key(|ranked| {
        (
            Reverse(ranked.finding.severity),
            ranked.is_repeat,
            ranked.finding.place.node.is_some(),
        )
    });
    ranked
}

fn to_annotation(finding: &Finding) -> Annotation {
    let title = format!("{} {}", finding.id, finding.place)
        .trim_end()
        .to_owned();
    (finding.severity, title, message_with_hint(finding))
}

/// Returns the message of a finding, followed by its hint on a line of its own.
pub(super) fn message_with_hint(finding: &Finding) -> String {
    let message = one_line(&finding.message);
    match &finding.hint {
        Some(hint) => format!("{message}\nfix: {}", one_line(hint)),
        None => message,
    }
}

/// Renders the first [`MAX_ANNOTATIONS`] annotations, and a note that counts the others.
pub(crate) fn render_annotations(annotations: impl IntoIterator<Item = Annotation>) -> String {
    let mut annotations = annotations.into_iter();
    let mut text = String::new();
    for (severity, title, message) in annotations.by_ref().take(MAX_ANNOTATIONS) {
        text += &annotation_command(severity, &title, &message);
    }
    let omitted = annotations.count();
    if omitted > 0 {
        text += &annotation_command(
            Severity::Note,
            "and more",
            &format!("{omitted} more in the job summary"),
        );
    }
    text
}

/// Returns the workflow command that creates an annotation.
fn annotation_command(severity: Severity, title: &str, message: &str) -> String {
    let command = if severity == Severity::Note {
        "notice".to_owned()
    } else {
        severity.to_string()
    };
    format!(
        "::{command} title={}::{}\n",
        escape_property(&one_line(title)),
        escape_data(message)
    )
}

/// Escapes the message of a workflow command (`escapeData` in actions/toolkit,
/// core/src/command.ts).
fn escape_data(text: &str) -> String {
    text.replace('%', "%25")
        .replace('\r', "%0D")
        .replace('\n', "%0A")
}

/// Escapes a property of a workflow command (`escapeProperty` in the same file).
fn escape_property(text: &str) -> String {
    escape_data(text).replace(':', "%3A").replace(',', "%2C")
}

/// Reports a failure as an annotation and in the job summary.
pub(crate) fn report_failure(failure: &Failure) {
    let message = failure.message_and_hint();
    // Errors are ignored, because they would hide the original failure, which is also in the log.
    _ = print_workflow_commands(&annotation_command(
        Severity::Error,
        "op-conductor-init",
        &message,
    ));
    _ = add_summary(&format!(
        "## op-conductor-init: {}\n\n{}\n",
        failure.title(),
        escape_markdown(&message)
    ));
}

/// Renders the result and the findings of `verify` as a job summary, in Markdown.
pub(crate) fn verify_summary(word: ResultWord, result: &str, findings: &[Finding]) -> String {
    let mut text = format!(
        "## verify: {}\n\n{}\n",
        word.as_str(),
        escape_markdown(result)
    );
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

/// Renders a Markdown table. The cells are plain text.
pub(crate) fn table<const N: usize>(
    header: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let mut text = table_row(&header) + &table_row(&["---"; N]);
    for row in rows {
        text += &table_row(&row);
    }
    text
}

fn table_row(cells: &[impl AsRef<str>]) -> String {
    let cells: Vec<String> = cells
        .iter()
        .map(|cell| escape_markdown(cell.as_ref()))
        .collect();
    format!("| {} |\n", cells.join(" | "))
}

/// Escapes text so that it stays on one line and in its table cell, and creates no link or HTML.
pub(crate) fn escape_markdown(text: &str) -> String {
    let escaped = text
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('\\', "\\\\")
        .replace('|', "\\|")
        .replace('[', "\\[")
        .replace(['\r', '\n'], " ");
    one_line(&escaped)
}

/// Appends Markdown to the job summary. Does nothing outside GitHub Actions.
pub(crate) fn add_summary(markdown: &str) -> Result<(), Failure> {
    tolerate_full_disk(append_to_env_file(SUMMARY_ENV_VAR, markdown)).map_err(Failure::new)
}

/// Sets named outputs for later steps of the job. Does nothing outside GitHub Actions.
pub(crate) fn add_output(outputs: &[(&str, String)]) -> Result<(), Failure> {
    let lines: Vec<String> = outputs
        .iter()
        .map(|(name, value)| format!("{name}={}", value.replace(['\r', '\n'], " ")))
        .collect();
    append_to_env_file(OUTPUT_ENV_VAR, &lines.join("\n")).map_err(Failure::new)
}

/// Appends text and a newline to the file that `env_var` names, if that variable is set.
fn append_to_env_file(env_var: &str, text: &str) -> anyhow::Result<()> {
    let path = std::env::var_os(env_var).unwrap_or_default();
    if path.is_empty() {
        return Ok(());
    }
    OpenOptions::new()
        .append(true)
        .create(true)
        .open(&path)
        .and_then(|mut file| writeln!(file, "{text}"))
        .with_context(|| format!("{env_var}: {}", Path::new(&path).display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn annotation_is_always_one_line() {
        let line = annotation_command(Severity::Error, "a: b, c", "100%\nof it\r");
        assert_eq!(line, "::error title=a%3A b%2C c::100%25%0Aof it%0D\n");
    }

    #[test]
    fn cluster_findings_come_first_and_omitted_ones_are_counted() {
        let mut findings = vec![Finding::new("NOTE", Severity::Note, "")];
        findings.extend(vec![
            Finding::new("NODE", Severity::Error, "").in_node("a");
            15
        ]);
        findings.push(Finding::new("CLUSTER", Severity::Error, ""));

        let text = finding_annotations(&findings);
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines.len(), 5);
        assert!(lines[0].starts_with("::error title=CLUSTER"), "{text}");
        assert_eq!(
            lines[4],
            "::notice title=and more::13 more in the job summary"
        );
    }

    #[test]
    fn every_kind_of_error_is_named() {
        let ids = ["A-1", "A-2", "A-3", "A-4", "A-5", "A-6"];
        let text = finding_annotations(&ids.map(|id| Finding::new(id, Severity::Error, "")));
        assert!(ids.iter().all(|id| text.contains(id)), "{text}");
    }

    #[test]
    fn table_cell_cannot_break_its_row_or_create_a_link() {
        let text = table(["CHECK"], [["a|b\n<c>[d](e)\u{1b}".to_owned()]]);
        assert_eq!(
            text,
            "| CHECK |\n| --- |\n| a\\|b &lt;c>\\[d](e)\\u{1b} |\n"
        );
    }
}
