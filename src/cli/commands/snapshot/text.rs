//! The text output of `snapshot list`, `snapshot show` and `snapshot check`.

use crate::cli::commands::info::server_text::members_text;
use crate::cli::failure::Verdict;
use crate::cli::render::findings::finding_text;
use crate::cli::render::text::{
    ResultWord, fields, format_bytes, or_dash, paragraph, pluralize, result_line, table,
};
use crate::raft::SnapshotMeta;
use crate::report::Finding;
use crate::state::snapshots::{Snapshots, StateFile};

/// Renders the table of snapshots, and the reason for each one that Raft ignores. `states` has one
/// element for each listed snapshot.
pub(super) fn render_list(snapshots: &Snapshots, states: &[Option<StateFile>]) -> String {
    let mut text = if snapshots.listed.is_empty() {
        "No snapshots found.\n".to_owned()
    } else {
        let rows = snapshots
            .listed
            .iter()
            .zip(states)
            .map(|(meta, state)| list_row(meta, *state));
        table(
            &[
                "ID", "INDEX", "TERM", "SIZE", "BLOCK", "MEMBERS", "CHECKSUM",
            ],
            rows,
        )
    };
    for (name, reason) in &snapshots.ignored {
        text.push('\n');
        text += &paragraph(&format!("Raft ignores {name}: {reason}"));
    }
    text
}

fn list_row(meta: &SnapshotMeta, state: Option<StateFile>) -> Vec<String> {
    let head = state.and_then(|state| state.head.ok());
    let checksum = match state {
        None => "UNREADABLE",
        Some(state) if meta.crc == state.crc.to_be_bytes() => "ok",
        Some(_) => "MISMATCH",
    };
    vec![
        meta.id.clone(),
        meta.index.to_string(),
        meta.term.to_string(),
        format_bytes(meta.size),
        or_dash(head.map(|head| head.number)),
        meta.configuration.servers.len().to_string(),
        checksum.to_owned(),
    ]
}

/// Renders the details and members of a snapshot. `state` is `None` if its state.bin is unreadable.
pub(super) fn render_snapshot(meta: &SnapshotMeta, state: Option<StateFile>) -> String {
    let expected = const_hex::encode(&meta.crc);
    let checksum = match state {
        None => "not checked, because state.bin cannot be read".to_owned(),
        Some(state) if meta.crc == state.crc.to_be_bytes() => format!("{expected} (ok)"),
        Some(state) => format!("MISMATCH (expected {expected}, found {:016x})", state.crc),
    };
    let mut details = vec![
        ("Snapshot", meta.id.clone()),
        ("Index", meta.index.to_string()),
        ("Term", meta.term.to_string()),
        ("Size", format_bytes(meta.size)),
        ("Checksum", checksum),
    ];
    match state.map(|state| state.head) {
        None => details.push(("Unsafe head", "unknown".to_owned())),
        Some(Err(_)) if meta.size == 0 && state.is_some_and(|state| state.len == 0) => {
            details.push(("Unsafe head", "none".to_owned()));
        }
        Some(Err(error)) => details.push(("Unsafe head", error.to_string())),
        Some(Ok(head)) => {
            details.push((
                "Unsafe head",
                format!("{} (payload {})", head.number, head.version),
            ));
            details.push(("Block hash", head.hash.to_string()));
            details.push(("Block time", or_dash(head.time())));
        }
    }
    fields(&details) + &members_text(meta.configuration_index, &meta.configuration)
}

/// Renders the result line of `snapshot check`, followed by the findings.
pub(super) fn render_check(result: &str, findings: &[Finding]) -> String {
    let mut text = result.to_owned();
    for finding in findings {
        text += &format!("\n{}\n", finding_text(finding).trim_end());
    }
    text
}

/// Renders the first line of `snapshot check`.
pub(super) fn check_result_line(
    verdict: Verdict,
    snapshot_count: usize,
    findings: &[Finding],
) -> String {
    let checked = pluralize(snapshot_count as u64, "snapshot", "snapshots");
    let problems = pluralize(findings.len() as u64, "problem", "problems");
    if verdict == Verdict::Failed {
        result_line(
            ResultWord::Failed,
            &format!("the latest snapshot is unusable ({checked} checked, {problems} found)"),
        )
    } else if findings.is_empty() {
        result_line(
            ResultWord::Ok,
            &format!("{checked} checked, no problems found"),
        )
    } else {
        result_line(
            ResultWord::Warning,
            &format!("{checked} checked, {problems} found"),
        )
    }
}
