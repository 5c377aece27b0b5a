//! The text output of `backup`.

use crate::backup::{NewBackup, NodeEntry};
use crate::cli::args::standard_streams::STREAM_PATH;
use crate::cli::failure::Verdict;
use crate::cli::render::copied_state::CopyFindings;
use crate::cli::render::text::{
    ResultWord, format_bytes, head_lower_bound, head_or_none, narrow_table, or_dash, paragraph,
    pluralize, result_line,
};
use crate::payload::reports_unknown_head;
use crate::report::Finding;

/// Renders the result, the servers, the size and the findings of a new backup.
pub(super) fn render(backup: &NewBackup, verdict: Verdict) -> String {
    let manifest = &backup.manifest;
    let findings = CopyFindings::new(&backup.findings);
    let server_count = pluralize(manifest.nodes.len() as u64, "server", "servers");
    let destination = if backup.path.as_os_str() == STREAM_PATH {
        "standard output".into()
    } else {
        backup.path.to_string_lossy()
    };
    let summary = format!("backed up {server_count} to {destination}");
    let mut text = if verdict == Verdict::Passed {
        result_line(findings.result_word(), &summary)
    } else if backup.is_valid() {
        result_line(
            ResultWord::Failed,
            &format!("{summary}, but op-conductor uses another directory"),
        )
    } else {
        result_line(
            ResultWord::Failed,
            &format!("{summary}, but the state has errors"),
        )
    };
    text += &format!("\n{}\n", server_table(&manifest.nodes, &backup.findings));

    let file_count = pluralize(manifest.files.len() as u64, "file", "files");
    let size = format_bytes(manifest.total_size());
    if backup.is_valid() {
        text += &format!("Copied and verified {file_count} ({size}).\n");
    } else {
        text += &paragraph(&format!(
            "Copied {file_count} ({size}). This backup does not pass `backups verify`, so keep \
             the older backups. Run `verify` on the state for the repair."
        ));
    }
    text += findings.head_note();
    let details = findings.details(&[]);
    if !details.is_empty() {
        text += "\nThese findings apply to the state that was backed up:\n\n";
        text += details.trim_end();
        text += "\n";
    }
    text
}

/// Renders the table of the servers in a backup. `findings` are those of its verification.
pub(crate) fn server_table(nodes: &[NodeEntry], findings: &[Finding]) -> String {
    let header = [
        "SERVER",
        "TERM",
        "LAST INDEX",
        "UNSAFE HEAD",
        "SNAPSHOTS",
        "COPIED WHILE",
    ];
    narrow_table(&header, nodes.iter().map(|node| server_row(node, findings)))
}

fn server_row(node: &NodeEntry, findings: &[Finding]) -> Vec<String> {
    let has_unknown_head = findings.iter().any(|finding| {
        reports_unknown_head(finding) && finding.place.node.as_ref().is_none_or(|id| *id == node.id)
    });
    let format_head = if has_unknown_head {
        head_lower_bound
    } else {
        head_or_none
    };
    let copied_while = if !node.running {
        "stopped"
    } else if node.rewritten.is_empty() {
        "running"
    } else {
        "running (rebuilt)"
    };
    vec![
        node.id.clone(),
        node.info.current_term.to_string(),
        or_dash(node.info.highest_index()),
        format_head(node.info.unsafe_head.as_ref().map(|head| head.number)),
        node.info.snapshots.len().to_string(),
        copied_while.to_owned(),
    ]
}
