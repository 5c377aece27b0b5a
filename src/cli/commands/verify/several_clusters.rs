//! Writes the results of several clusters that were checked separately.

use serde::Serialize;

use super::cluster_inputs::ClusterInput;
use super::options::CheckOptions;
use super::output::{StateCheckOutcome, print_for_github};
use super::text::join_sections;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::github::CiFormat;
use crate::cli::render::output::{print, print_json, set_quiet_summary};
use crate::cli::render::text::{ResultWord, result_line};
use crate::cli::render::verbosity::Verbosity;
use crate::cli::render::{cluster_status, junit};

/// The JSON output of the first cluster that has the overall verdict, and that of every cluster.
#[derive(Serialize)]
struct SeveralClustersJson<'a, T> {
    #[serde(flatten)]
    worst: Option<&'a T>,
    separate_clusters: &'a [T],
}

/// Writes the JUnit report if it was requested, prints the results, and returns the worst verdict.
/// `outcomes` has one element for each of `inputs`.
pub(super) fn write_outcomes(
    options: &CheckOptions,
    format: CiFormat,
    inputs: &[ClusterInput],
    outcomes: &[StateCheckOutcome<'_>],
) -> Result<Verdict, Failure> {
    let verdict = Verdict::worst(outcomes.iter().map(|outcome| outcome.verdict));
    if let Some(file) = &options.junit {
        let suites = inputs
            .iter()
            .zip(outcomes)
            .map(|(input, outcome)| outcome.to_junit(options, &input.dirs));
        junit::write_all(file, suites.collect())?;
    }

    let headline = headline(outcomes, verdict);
    let failed = outcomes
        .iter()
        .filter(|outcome| outcome.verdict != Verdict::Passed);
    set_quiet_summary(render_text(&headline, failed, Verbosity::Normal));
    match format {
        CiFormat::Text => print(&render_text(&headline, outcomes, options.verbosity()))?,
        CiFormat::Json => print_as_json(outcomes, verdict)?,
        CiFormat::Github => {
            for (input, outcome) in inputs.iter().zip(outcomes) {
                let mut headline = outcome.headline();
                headline.summary =
                    format!("{}: {}", outcome.subject(&input.dirs), headline.summary);
                print_for_github(outcome, &headline)?;
            }
        }
    }
    Ok(verdict)
}

/// Renders the result line for all clusters.
fn headline(outcomes: &[StateCheckOutcome<'_>], verdict: Verdict) -> String {
    let total = outcomes.len();
    let problem_count = outcomes
        .iter()
        .filter(|outcome| outcome.headline().word != ResultWord::Ok)
        .count();
    let word = match verdict {
        Verdict::Failed => ResultWord::Failed,
        Verdict::Inconclusive => ResultWord::Incomplete,
        Verdict::Passed if problem_count > 0 => ResultWord::Warning,
        Verdict::Passed => ResultWord::Ok,
    };
    let summary = if problem_count == 0 {
        format!("{total} separate clusters, each checked alone")
    } else {
        format!("problems in {problem_count} of {total} separate clusters, each checked alone")
    };
    result_line(word, &summary)
}

fn render_text<'a>(
    headline: &str,
    outcomes: impl IntoIterator<Item = &'a StateCheckOutcome<'a>>,
    verbosity: Verbosity,
) -> String {
    let mut sections = vec![headline.to_owned()];
    sections.extend(
        outcomes
            .into_iter()
            .map(|outcome| outcome.to_text(verbosity)),
    );
    join_sections(sections)
}

fn print_as_json(outcomes: &[StateCheckOutcome<'_>], verdict: Verdict) -> Result<(), Failure> {
    let statuses: Vec<_> = outcomes
        .iter()
        .map(|outcome| cluster_status::to_json(outcome.clusters))
        .collect();
    let outputs: Vec<_> = outcomes
        .iter()
        .zip(&statuses)
        .map(|(outcome, live)| outcome.to_json(live))
        .collect();
    let worst = outcomes
        .iter()
        .position(|outcome| outcome.verdict == verdict);
    print_json(&SeveralClustersJson {
        worst: worst.and_then(|position| outputs.get(position)),
        separate_clusters: &outputs,
    })
}
