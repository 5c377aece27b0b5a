//! The text output of `explain`.

use super::lookup::{Lookup, distinct};
use super::{markdown_to_text, release_changes};
use crate::cli::render::text::{paragraph, pluralize, table};
use crate::report::explain::Explanation;
use crate::report::log_scan::{LogScan, Occurrence};
use crate::report::manual::{self, ERROR_CODES, LOG_MESSAGES, Section};
use crate::report::manual_search::SectionMatch;
use crate::report::symptoms::{Symptom, rpc_function};

/// The number of problems of a log that are explained. The others are only listed.
const MAX_EXPLAINED_PROBLEMS: usize = 2;

/// Renders the result of a lookup.
pub(super) fn render(lookup: &Lookup) -> String {
    match lookup {
        Lookup::Finding(finding) => explanation_text(finding),
        Lookup::Check {
            check,
            related,
            sections,
        } => {
            let mut parts: Vec<String> = related.iter().map(|entry| symptom_text(entry)).collect();
            parts.extend(section_list(sections));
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
        Lookup::Document { document, .. } => {
            let mut parts = vec![markdown_to_text::render_section(document)];
            parts.extend(rpc_definition(&[], &[*document]));
            parts.join("\n")
        }
        Lookup::Sections { symptoms, sections } => {
            let mut parts: Vec<String> = symptoms.iter().map(|entry| symptom_text(entry)).collect();
            parts.extend(rpc_definition(symptoms, &[]));
            parts.extend(section_list(sections));
            parts.join("\n")
        }
        Lookup::Manual { .. } => manual_index(),
        Lookup::ReleaseChanges {
            release_changes: changes,
            ..
        } => release_changes::render(changes),
        Lookup::Log { scan, .. } => log_report(scan),
    }
}
/// Renders the title of each section, and the argument that prints the section. Returns `None` if
/// there are no sections.
fn section_list(sections: &[SectionMatch]) -> Option<String> {
    if sections.is_empty() {
        return None;
    }
    let mut text =
        "Best matches in the manual. To read one, pass its name to `explain`:\n".to_owned();
    for section in sections {
        text += &format!("  {}\n      {}\n", section.reference, section.title);
    }
    Some(text)
}

/// Renders the names and titles of the documents under the title of their part.
fn manual_index() -> String {
    let mut text = String::new();
    let name_width = manual::documents()
        .map(|document| document.name.len())
        .max()
        .unwrap_or_default();
    for (number, part) in (1..).zip(manual::PARTS) {
        text += &format!("Part {number}. {}\n", part.title);
        for document in part.documents {
            let title = document.to_section().title;
            text += &format!("{:name_width$}  {title}\n", document.name);
        }
        text += "\n";
    }
    text + &paragraph(
        "To read a document, run `op-conductor-init explain DOCUMENT`. Part 5, Development, is \
         in the source repository.",
    )
}

/// Renders the problems of a log, explains the most severe ones, and counts the normal messages.
fn log_report(scan: &LogScan) -> String {
    let (mut normal, problems): (Vec<&Occurrence>, Vec<&Occurrence>) = scan
        .occurrences
        .iter()
        .partition(|occurrence| occurrence.is_normal);
    // A problem is often logged at the level info too.
    normal.retain(|occurrence| {
        problems
            .iter()
            .all(|problem| problem.symptom != occurrence.symptom)
    });
    let lines = pluralize(scan.line_count as u64, "line", "lines");
    let mut summary = if problems.is_empty() {
        format!("No known problem was found in {lines}.")
    } else {
        let count = pluralize(problems.len() as u64, "known problem", "known problems");
        format!("Found {count} in {lines}.")
    };
    if let Some(first) = scan.first_unknown_error {
        let count = pluralize(scan.unknown_error_count as u64, "error has", "errors have");
        summary += &format!(" {count} no explanation, starting at line {first}.");
    }

    let mut parts = vec![paragraph(&summary)];
    if !problems.is_empty() {
        parts.push(occurrence_table("PROBLEM", &problems));
    }
    let explained: Vec<&Symptom> = problems
        .iter()
        .take(MAX_EXPLAINED_PROBLEMS)
        .map(|occurrence| occurrence.symptom)
        .collect();
    parts.extend(explained.iter().map(|symptom| symptom_text(symptom)));
    parts.extend(rpc_definition(&explained, &[]));
    if problems.len() > explained.len() {
        parts.push(paragraph(
            "To read about another problem, pass it to `explain`.",
        ));
    }
    if !normal.is_empty() {
        parts.push(occurrence_table(
            "NORMAL, UNLESS IT KEEPS REPEATING",
            &normal,
        ));
    }
    parts.join("\n")
}

fn occurrence_table(label: &str, occurrences: &[&Occurrence]) -> String {
    let rows = occurrences.iter().map(|occurrence| {
        vec![
            occurrence.line_count.to_string(),
            occurrence.last_line.to_string(),
            occurrence.phrase.to_owned(),
        ]
    });
    table(&["COUNT", "LAST LINE", label], rows)
}

/// Renders the full catalog entry of an error code or a `gate` check.
fn explanation_text(explanation: &Explanation) -> String {
    let mut paragraphs = vec![
        format!("{}: {}", explanation.id, explanation.title),
        format!("Severity: {}", explanation.severity),
        explanation.meaning.clone(),
    ];
    if !explanation.example.is_empty() {
        paragraphs.push(format!("Example: {}", explanation.example));
    }
    paragraphs.push(format!("Impact: {}", explanation.consequence));
    paragraphs.push(format!("Fix: {}", explanation.cure));
    paragraphs
        .iter()
        .map(|text| markdown_to_text::render_paragraph(text, ERROR_CODES))
        .collect::<Vec<_>>()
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
        text += &format!("  {}\n", symptom.title());
    }
    text
}

/// Renders the symptoms, the procedures that their fixes link to, and the shell function that their
/// commands use.
fn symptoms_with_procedures(symptoms: &[&Symptom]) -> String {
    let procedures = distinct(symptoms.iter().flat_map(|entry| entry.procedures()));
    let mut parts: Vec<String> = symptoms.iter().map(|entry| symptom_text(entry)).collect();
    parts.extend(procedures.iter().map(markdown_to_text::render_section));
    parts.extend(rpc_definition(symptoms, &procedures));
    parts.join("\n")
}

/// Returns the definition of the shell function `rpc`, if the texts use it and do not define it.
fn rpc_definition(symptoms: &[&Symptom], sections: &[Section]) -> Option<String> {
    const CALLS: [&str; 6] = [
        "`rpc ",
        "rpc CONDUCTOR",
        "rpc NODE",
        "rpc CLIENT",
        "\nrpc http",
        "rpc \"http",
    ];
    let mut texts: Vec<&str> = sections.iter().map(|section| section.markdown).collect();
    for symptom in symptoms {
        texts.extend([symptom.look.as_str(), symptom.cure.as_str()]);
    }
    let is_used = CALLS
        .iter()
        .any(|call| texts.iter().any(|text| text.contains(call)));
    if !is_used || texts.iter().any(|text| text.contains(rpc_function())) {
        return None;
    }
    let mut text = String::new();
    if texts
        .iter()
        .any(|text| text.contains("rpc CONDUCTOR") || text.contains("rpc NODE"))
    {
        text += "Replace CONDUCTOR and NODE with the RPC URLs of op-conductor and op-node.\n";
    }
    Some(
        text + &format!(
            "Define the shell function `rpc` first:\n  {}\n",
            rpc_function()
        ),
    )
}

/// Renders the meaning of a symptom, how to confirm it, and its fix.
fn symptom_text(symptom: &Symptom) -> String {
    if symptom.is_topic() {
        return markdown_to_text::render_paragraph(
            &format!("{}:\n- {}", symptom.meaning, symptom.cure),
            LOG_MESSAGES,
        );
    }
    let paragraphs = [
        symptom.title().to_owned(),
        format!("Meaning: {}", symptom.meaning),
        format!("Check: {}", symptom.look),
        format!("Fix: {}", symptom.cure),
    ];
    paragraphs
        .map(|text| markdown_to_text::render_paragraph(&text, LOG_MESSAGES))
        .join("\n")
}
