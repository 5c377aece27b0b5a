//! Explanations of the words that `status` and its alerts use: states, problem ids and alert names.
//! They are read from the tables of the manual.

use std::sync::LazyLock;

use super::manual;
use super::symptoms::Symptom;

const RUNBOOK: &str = "runbooks/chain-halted";
const PROBLEMS: &str = "reference/problems";
const REFERENCE: &str = "reference/status";

/// A table row: the term in the first cell, and the other cells.
type Row = (&'static str, Vec<&'static str>);

static TERMS: LazyLock<Vec<Symptom>> = LazyLock::new(|| {
    let problems = rows(PROBLEMS).filter_map(parse_problem);
    let states = rows(RUNBOOK).filter_map(parse_state);
    let alerts = rows(REFERENCE).filter_map(parse_alert);
    problems.chain(states).chain(alerts).collect()
});

/// Returns the entry for a problem id, a state or an alert name, ignoring case.
pub(crate) fn find(term: &str) -> Option<&'static Symptom> {
    TERMS
        .iter()
        .find(|entry| entry.title().eq_ignore_ascii_case(term))
}

/// Returns the table rows of a section whose first cell is a code span.
fn rows(reference: &str) -> impl Iterator<Item = Row> + use<> {
    let markdown = manual::find(reference).map_or("", |section| section.markdown);
    markdown.lines().filter_map(|row| {
        let (term, rest) = row.strip_prefix("| `")?.split_once("` | ")?;
        Some((term, rest.strip_suffix(" |")?.split(" | ").collect()))
    })
}

/// Converts links that are relative to docs/reference/ into those of a symptom, which are relative
/// to docs/runbooks/.
fn rebase_links(markdown: &str) -> String {
    markdown
        .replace("](", "](../reference/")
        .replace("](../reference/../", "](../")
        .replace("](../runbooks/", "](")
}

fn parse_problem((id, cells): Row) -> Option<Symptom> {
    let (meaning, fix) = cells.split_first()?;
    Some(Symptom {
        phrases: vec![id],
        meaning: rebase_links(meaning),
        look: "run `op-conductor-init status --verbose`.".to_owned(),
        cure: rebase_links(&fix.join(" | ")),
    })
}

fn parse_state((state, cells): Row) -> Option<Symptom> {
    let [meaning, exit_status @ ("0" | "1" | "2")] = cells[..] else {
        return None;
    };
    let cure = if exit_status == "0" {
        "no action is required."
    } else {
        "follow the next step that `status` prints, and run `status` again. The \
         [runbook](chain-halted.md) has the procedures."
    };
    Some(Symptom {
        phrases: vec![state],
        meaning: format!("{meaning} In this state, `status` exits with {exit_status}.")
            .replace("](#", "](chain-halted.md#"),
        look: "run `op-conductor-init status --verbose`.".to_owned(),
        cure: cure.to_owned(),
    })
}

fn parse_alert((name, cells): Row) -> Option<Symptom> {
    let subject = name.strip_prefix("OpConductor")?;
    let [severity, condition] = cells[..] else {
        return None;
    };
    let look = if subject.starts_with("Backup") {
        "run `op-conductor-init backups list DIR` and `op-conductor-init backups verify DIR`."
    } else {
        "run `op-conductor-init status` on a sequencer host."
    };
    // These are the `runbook` annotations of deploy/prometheus/alerts.yml.
    let cure = match subject {
        "StatusStale" | "StatusMissing" | "BackupMetricsMissing" => {
            "repair the job that [writes the metrics](../guides/monitoring.md)."
        }
        "OpNodeNotChecked" => "see the [notes on this alert](../reference/status.md#alerts).",
        "WatcherNotSaving" => {
            "look up the [reason](../reference/watcher-checks.md#reasons) that `status` prints."
        }
        "BlocksReplaced" => "see the [possible causes](../reference/status.md#replaced-blocks).",
        "RaftBypassed" => {
            "if `status` reports `raft_bypassed` on the leader's host, \
             [return to Raft](chain-halted.md#return-to-raft-after-an-override). Otherwise, follow \
             the next step that it prints on the host of the alert."
        }
        _ if subject.starts_with("Backup") => {
            "[create and verify a new backup](../guides/backup-restore.md)."
        }
        _ => "follow the next step that `status` prints, or the [runbook](chain-halted.md).",
    };
    let condition = rebase_links(&condition.replace("](#", "](status.md#"));
    Some(Symptom {
        phrases: vec![name],
        meaning: format!("{condition} The severity of this alert is {severity}."),
        look: look.to_owned(),
        cure: cure.to_owned(),
    })
}
