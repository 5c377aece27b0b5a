//! The text output of `explain`.

use super::lookup::{Lookup, distinct};
use super::markdown_to_text;
use crate::cli::render::text::table;
use crate::report::explain::Explanation;
use crate::report::symptoms::{Procedure, Symptom, rpc_function};

// The documents that entries come from, to resolve their relative links.
const ERROR_CODES: &str = "docs/reference/error-codes.md";
const LOG_MESSAGES: &str = "docs/runbooks/log-messages.md";

/// Renders the result of a lookup.
pub(super) fn render(lookup: &Lookup) -> String {
    match lookup {
        Lookup::Finding(finding) => explanation_text(finding),
        Lookup::Check { check, related } => {
            let mut parts: Vec<String> = related.iter().map(|entry| symptom_text(entry)).collect();
            parts.push(format!("Gate check {}", explanation_text(check)));
            parts.join("\n")
        }
        Lookup::Findings { findings } => findings
            .iter()
            .map(|finding| explanation_text(finding))
            .collect::<Vec<_>>()
            .join("\n"),
        Lookup::FindingList { findings } => table(
            &["CODE", "SEVERITY", "DESCRIPTION"],
            findings.iter().map(|finding| finding_row(finding)),
        ),
        Lookup::Symptoms { symptoms } => symptoms_with_procedures(symptoms),
        Lookup::SymptomList { symptoms } => symptom_list(symptoms),
    }
}

/// Renders the full catalog entry of an error code or a `gate` check.
fn explanation_text(explanation: &Explanation) -> String {
    let paragraphs = [
        format!("{}: {}", explanation.id, explanation.title),
        format!("Severity: {}", explanation.severity),
        explanation.meaning.clone(),
        format!("Example: {}", explanation.example),
        format!("Impact: {}", explanation.consequence),
        format!("Fix: {}", explanation.cure),
    ];
    paragraphs
        .map(|text| markdown_to_text::render_paragraph(&text, ERROR_CODES))
        .join("\n")
}

/// Returns a table row with the finding's usual severity. The full entry has the exceptions.
fn finding_row(finding: &Explanation) -> Vec<String> {
    let severity = ["error", "warning", "note"]
        .into_iter()
        .find(|name| finding.severity.starts_with(name));
    vec![
        finding.id.to_owned(),
        severity.unwrap_or("varies").to_owned(),
        finding.title.to_owned(),
    ]
}

/// Renders only the titles of the symptoms.
fn symptom_list(symptoms: &[&Symptom]) -> String {
    let mut text = format!(
        "{} entries match. To read one, pass its title to `explain`:\n",
        symptoms.len()
    );
    for symptom in symptoms {
        text += &format!("  {}\n", title(symptom));
    }
    text
}

/// Renders the symptoms, the procedures that their fixes link to, and the shell function that their
/// commands use.
fn symptoms_with_procedures(symptoms: &[&Symptom]) -> String {
    let procedures = distinct(symptoms.iter().flat_map(|entry| entry.procedures()));
    let uses_rpc = symptoms
        .iter()
        .any(|entry| entry.look.contains("`rpc ") || entry.cure.contains("`rpc "));

    let mut parts: Vec<String> = symptoms.iter().map(|entry| symptom_text(entry)).collect();
    parts.extend(procedures.iter().map(procedure_text));
    let is_rpc_defined = procedures
        .iter()
        .any(|procedure| procedure.markdown.contains(rpc_function()));
    let has_rpc_command = procedures.iter().any(|procedure| {
        ["rpc CONDUCTOR", "rpc NODE", "rpc CLIENT", "rpc http"]
            .iter()
            .any(|call| procedure.markdown.contains(call))
    });
    if (uses_rpc || has_rpc_command) && !is_rpc_defined {
        parts.push(format!(
            "Replace CONDUCTOR and NODE with the RPC URLs of op-conductor and op-node.\nDefine \
             the shell function `rpc` first:\n  {}\n",
            rpc_function()
        ));
    }
    parts.join("\n")
}

/// Returns the first phrase of a symptom, which serves as its title.
fn title(symptom: &Symptom) -> &'static str {
    symptom.phrases.first().copied().unwrap_or_default()
}

/// Renders the meaning of a symptom, how to confirm it, and its fix.
fn symptom_text(symptom: &Symptom) -> String {
    // A topic has nothing to check, and only points to a guide.
    if symptom.look.is_empty() {
        return markdown_to_text::render_paragraph(
            &format!("{}:\n- {}", symptom.meaning, symptom.cure),
            LOG_MESSAGES,
        );
    }
    let paragraphs = [
        title(symptom).to_owned(),
        format!("Meaning: {}", symptom.meaning),
        format!("Check: {}", symptom.look),
        format!("Fix: {}", symptom.cure),
    ];
    paragraphs
        .map(|text| markdown_to_text::render_paragraph(&text, LOG_MESSAGES))
        .join("\n")
}

/// Renders a procedure. Code blocks are indented and are not wrapped.
fn procedure_text(procedure: &Procedure) -> String {
    let section = format!("Procedure: {}", procedure.markdown);
    let mut parts = Vec::new();
    for (position, block) in section.split("```").enumerate() {
        let is_code = position % 2 == 1;
        if is_code {
            // The first line is the language of the code block.
            let lines = block.trim_end().lines().skip(1);
            parts.push(lines.map(|line| format!("  {line}\n")).collect());
        } else {
            let paragraphs = block
                .split("\n\n")
                .map(str::trim)
                .filter(|text| !text.is_empty());
            parts.extend(
                paragraphs.map(|text| markdown_to_text::render_paragraph(text, procedure.document)),
            );
        }
    }
    parts.join("\n")
}
