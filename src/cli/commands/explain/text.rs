//! Renders the Markdown entries that `explain` found as terminal text.

use super::{Lookup, distinct};
use crate::cli::render::text::table;
use crate::report::explain::Explanation;
use crate::report::symptoms::{Symptom, rpc_function};

// The documents that entries come from, to resolve their relative links.
const ERROR_CODES: &str = "docs/reference/error-codes.md";
const LOG_MESSAGES: &str = "docs/runbooks/log-messages.md";
const OPERATIONS_GUIDE: &str = "docs/guides/operations.md";

const NO_BREAK_SPACE: &str = "\u{a0}";

pub(crate) fn lookup(lookup: &Lookup) -> String {
    match lookup {
        Lookup::Finding(finding) => explanation(finding),
        Lookup::Check { check, related } => {
            let mut parts: Vec<String> = related.iter().map(|entry| symptom(entry)).collect();
            parts.push(format!("Gate check {}", explanation(check)));
            parts.join("\n")
        }
        Lookup::Findings { findings } => findings
            .iter()
            .map(|finding| explanation(finding))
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

fn explanation(explanation: &Explanation) -> String {
    let paragraphs = [
        format!("{}: {}", explanation.id, explanation.title),
        format!("Severity: {}", explanation.severity),
        explanation.meaning.clone(),
        format!("Example: {}", explanation.example),
        format!("Impact: {}", explanation.consequence),
        format!("Fix: {}", explanation.cure),
    ];
    paragraphs
        .map(|text| paragraph(&text, ERROR_CODES))
        .join("\n")
}

/// Returns a table row with the finding's usual severity. The full entry has the exceptions.
fn finding_row(finding: &Explanation) -> Vec<String> {
    let severity = ["error", "warning", "note"]
        .into_iter()
        .find(|word| finding.severity.starts_with(word));
    vec![
        finding.id.to_owned(),
        severity.unwrap_or("varies").to_owned(),
        finding.title.to_owned(),
    ]
}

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

    let mut parts: Vec<String> = symptoms.iter().map(|entry| symptom(entry)).collect();
    parts.extend(procedures.iter().map(|section| procedure(section)));
    if uses_rpc || !procedures.is_empty() {
        parts.push(format!(
            "Replace CONDUCTOR and NODE with the RPC URLs of op-conductor and op-node.\n\
             Define the shell function `rpc` first:\n  {}\n",
            rpc_function()
        ));
    }
    parts.join("\n")
}

fn title(symptom: &Symptom) -> &'static str {
    symptom.phrases.first().copied().unwrap_or_default()
}

fn symptom(symptom: &Symptom) -> String {
    // A topic has nothing to check, and only points to a guide.
    if symptom.look.is_empty() {
        return paragraph(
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
        .map(|text| paragraph(&text, LOG_MESSAGES))
        .join("\n")
}

/// Renders a section of the operations guide. Code blocks are indented and are not wrapped.
fn procedure(section: &str) -> String {
    let mut parts = Vec::new();
    for (position, block) in format!("Procedure: {section}").split("```").enumerate() {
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
            parts.extend(paragraphs.map(|text| paragraph(text, OPERATIONS_GUIDE)));
        }
    }
    parts.join("\n")
}

/// Renders a Markdown paragraph of `document`, and the list that may end it.
fn paragraph(markdown: &str, document: &str) -> String {
    let plain = replace_links(markdown, document).replace("**", "");
    let mut text = String::new();
    for (position, part) in plain.split("\n- ").enumerate() {
        text += &if position == 0 {
            wrap(part, "", "")
        } else {
            wrap(part, "  - ", "    ")
        };
    }
    text
}

/// Wraps text at 80 columns. A code span stays on one line, so that a command can be pasted.
fn wrap(text: &str, first_indent: &str, indent: &str) -> String {
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let mut parts: Vec<String> = text.split('`').map(str::to_owned).collect();
    for code in parts.iter_mut().skip(1).step_by(2) {
        *code = code.replace(' ', NO_BREAK_SPACE);
    }
    let options = textwrap::Options::new(80)
        .initial_indent(first_indent)
        .subsequent_indent(indent)
        .break_words(false)
        .word_separator(textwrap::WordSeparator::AsciiSpace)
        .word_splitter(textwrap::WordSplitter::NoHyphenation)
        .wrap_algorithm(textwrap::WrapAlgorithm::FirstFit);
    textwrap::fill(&parts.join("`"), options).replace(NO_BREAK_SPACE, " ") + "\n"
}

/// Replaces each `[text](target)` with `text (path)`.
fn replace_links(markdown: &str, document: &str) -> String {
    let mut parts = markdown.split("](");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (target, rest) = part.split_once(')').unwrap_or((part, ""));
        if let Some(bracket) = text.rfind('[') {
            text.remove(bracket);
        }
        text += &format!(" ({}){rest}", resolve_link(target, document));
    }
    text
}

/// Returns the path, relative to the repository root, of the file that a link in `document` points
/// to.
fn resolve_link(target: &str, document: &str) -> String {
    if target.contains("://") {
        return target.to_owned();
    }
    let file = target.split('#').next().unwrap_or_default();
    if file.is_empty() {
        return document.to_owned();
    }
    let mut components: Vec<&str> = document.split('/').collect();
    components.pop();
    for component in file.split('/') {
        if component == ".." {
            components.pop();
        } else {
            components.push(component);
        }
    }
    components.join("/")
}
