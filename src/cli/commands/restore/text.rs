//! The text output and the confirmation prompt of `restore`.

use std::path::Path;

use super::hints::{Invocation, PlanSuggestion, suggest_plan};
use crate::backup::NodeInfo;
use crate::cli::render::copied_state::CopyFindings;
use crate::cli::render::findings::findings_text;
use crate::cli::render::replacement_notices::undo_instructions;
use crate::cli::render::text::{
    ResultWord, format_bytes, head_lower_bound, head_or_none, narrow_table, or_dash, paragraph,
    pluralize, result_line,
};
use crate::cluster::CLUSTER_FILE;
use crate::payload::Head;
use crate::report::Severity;
use crate::restore::{NodeChange, RestorePlan, is_replaced};
use crate::text::one_line;

/// The maximum number of files that a dry run lists.
const MAX_LISTED_FILES: usize = 40;

/// Renders the result of a restore. `kept` is the directory that holds the old state.
pub(super) fn render_success(plan: &RestorePlan, kept: Option<&Path>) -> String {
    join_sections(&[
        success_line(plan),
        kept.map(undo_instructions).unwrap_or_default(),
    ])
}

/// Renders the result of a restore together with its changes and findings.
pub(super) fn render_detailed_success(
    plan: &RestorePlan,
    kept: Option<&Path>,
    invocation: &Invocation<'_>,
) -> String {
    join_sections(&[
        success_line(plan),
        comparison_text(plan),
        unsafe_head_text(plan, invocation),
        accepted_findings_text(plan, invocation.options.allow),
        kept.map(undo_instructions).unwrap_or_default(),
    ])
}

/// Renders the planned changes, and the safety checks that refused them.
pub(super) fn render_refusal(plan: &RestorePlan) -> String {
    let checks = pluralize(
        plan.refused_by.len() as u64,
        "safety check",
        "safety checks",
    );
    let errors = plan
        .findings
        .iter()
        .filter(|finding| finding.severity == Severity::Error);
    join_sections(&[
        result_line(
            ResultWord::Refused,
            &format!(
                "{checks} failed for the {} directory {}",
                if is_replaced(&plan.backup) {
                    "undo in"
                } else {
                    "restore to"
                },
                plan.root.display()
            ),
        ),
        comparison_text(plan),
        findings_text(errors),
    ])
}

/// Renders the planned changes, including those of each file.
pub(super) fn render_dry_run(plan: &RestorePlan, invocation: &Invocation<'_>) -> String {
    let summary = format!(
        "would restore {} to {} (dry run)",
        server_count(plan),
        plan.root.display()
    );
    join_sections(&[
        result_line(success_word(plan), &summary),
        render_preview(plan, invocation),
        files_text(plan),
    ])
}

/// Renders what the operator needs to know before confirming the restore.
pub(super) fn render_preview(plan: &RestorePlan, invocation: &Invocation<'_>) -> String {
    join_sections(&[
        comparison_text(plan),
        unsafe_head_text(plan, invocation),
        accepted_findings_text(plan, &[]),
    ])
}

/// Returns the question of the prompt, which names both blocks if the restore is a rollback.
pub(super) fn confirmation_question(plan: &RestorePlan) -> String {
    let current_block = plan
        .nodes
        .iter()
        .filter_map(|node| Some(node.now.as_ref()?.unsafe_head.as_ref()?.number))
        .max();
    let restored_block = plan.restored_head().map(|head| head.number);
    let servers = server_count(plan);
    match (current_block, restored_block) {
        (Some(current), Some(restored)) if current > restored => {
            let bound = if plan.replaces_unknown_head() {
                "at least "
            } else {
                ""
            };
            format!("Roll back {servers} from {bound}block {current} to block {restored}?")
        }
        (_, Some(restored)) => format!("Restore {servers} to block {restored}?"),
        (_, None) => format!("Restore {servers}?"),
    }
}

fn success_line(plan: &RestorePlan) -> String {
    // Each mounted volume has an undo point of its own, and their parent one for cluster.json.
    if plan.nodes.is_empty() {
        let summary = format!(
            "restored only {CLUSTER_FILE} in {}. The servers have undo points of their own",
            plan.root.display()
        );
        return result_line(ResultWord::Warning, &summary);
    }
    let summary = format!("restored {} to {}", server_count(plan), plan.root.display());
    result_line(success_word(plan), &summary)
}

/// Returns `WARNING` if the plan has a warning, such as an overridden safety check, and otherwise
/// `OK`.
fn success_word(plan: &RestorePlan) -> ResultWord {
    CopyFindings::new(&plan.findings).result_word()
}

/// Renders the findings of a plan that has passed its safety checks.
fn accepted_findings_text(plan: &RestorePlan, allowed_ids: &[String]) -> String {
    let findings = CopyFindings::new(&plan.findings);
    findings.details(allowed_ids) + findings.head_note()
}

fn server_count(plan: &RestorePlan) -> String {
    pluralize(plan.nodes.len() as u64, "server", "servers")
}

/// Joins the sections that are not empty, with one empty line between them.
fn join_sections(sections: &[String]) -> String {
    let trimmed = sections
        .iter()
        .map(|section| section.trim_end())
        .filter(|section| !section.is_empty());
    trimmed.collect::<Vec<_>>().join("\n\n") + "\n"
}

/// Renders the source and destination, and the state of each server before and after the restore.
fn comparison_text(plan: &RestorePlan) -> String {
    let source = if is_replaced(&plan.backup) {
        "Undo point:"
    } else {
        "Backup:"
    };
    let mut text = format!(
        "{source:<14}{}\nDestination:  {}\n",
        one_line(&plan.backup.to_string_lossy()),
        one_line(&plan.root.to_string_lossy())
    );
    if !plan.nodes.is_empty() {
        let header = [
            "SERVER",
            "STATE",
            "TERM",
            "LAST INDEX",
            "LAST TERM",
            "UNSAFE HEAD",
        ];
        text += "\n";
        text += &narrow_table(
            &header,
            plan.nodes.iter().flat_map(|node| node_rows(plan, node)),
        );
    }
    text
}

/// Renders the block that the execution clients must be at, and the command for a chain that has
/// passed it. The text is empty if the backup has no unsafe head.
fn unsafe_head_text(plan: &RestorePlan, invocation: &Invocation<'_>) -> String {
    let Some(Head { number, hash, .. }) = plan.restored_head() else {
        return String::new();
    };
    let requirement = paragraph(&format!(
        "Sequencing requires every execution client to be at block {number} ({hash}) or at its \
         parent."
    ));
    let PlanSuggestion { notes, command } = suggest_plan(&[&plan.backup], invocation);
    let advice = paragraph(&format!(
        "If the chain has advanced since the backup, create a recovery plan instead. {notes}"
    ));
    format!("{requirement}{advice}  {command}\n")
}

/// Renders the sizes of the files that the restore replaces, creates or removes.
fn files_text(plan: &RestorePlan) -> String {
    let rows = plan.files.iter().take(MAX_LISTED_FILES).map(|file| {
        let restored_size = file
            .after
            .map_or_else(|| "removed".to_owned(), format_bytes);
        vec![
            file.path.display().to_string(),
            or_dash(file.now.map(format_bytes)),
            restored_size,
        ]
    });
    let mut text = narrow_table(&["FILE", "CURRENT SIZE", "RESTORED SIZE"], rows);
    let omitted_count = plan.files.len().saturating_sub(MAX_LISTED_FILES);
    if omitted_count > 0 {
        text += &format!("and {omitted_count} more\n");
    }
    text
}

/// Returns the table rows for a server before and after the restore.
fn node_rows(plan: &RestorePlan, node: &NodeChange) -> [Vec<String>; 2] {
    let has_files_after = plan.files.iter().any(|file| {
        file.after.is_some() && plan.root.join(&file.path).starts_with(&node.directory)
    });
    let current_placeholder = if node.now_unreadable.is_some() {
        "unreadable"
    } else {
        "no state"
    };
    let restored_placeholder = if has_files_after {
        "unreadable"
    } else {
        "no state"
    };
    let format_current = if plan.replaces_unknown_head() {
        head_lower_bound
    } else {
        head_or_none
    };
    let format_restored = if plan.has_unknown_head() {
        head_lower_bound
    } else {
        head_or_none
    };
    [
        node_row(
            &node.id,
            "current",
            node.now.as_ref(),
            current_placeholder,
            format_current,
        ),
        node_row(
            "",
            "restored",
            node.after.as_ref(),
            restored_placeholder,
            format_restored,
        ),
    ]
}

/// Returns one table row. It shows `placeholder` instead of the numbers if there is no `info`.
fn node_row(
    id: &str,
    state_label: &str,
    info: Option<&NodeInfo>,
    placeholder: &str,
    format_head: fn(Option<u64>) -> String,
) -> Vec<String> {
    let mut row = vec![id.to_owned(), state_label.to_owned()];
    match info {
        Some(info) => row.extend([
            info.current_term.to_string(),
            or_dash(info.highest_index()),
            info.last_term.to_string(),
            format_head(info.unsafe_head.as_ref().map(|head| head.number)),
        ]),
        None => row.push(placeholder.to_owned()),
    }
    row
}
