//! Converts the Markdown of the manual and its catalogs into wrapped terminal text.

use crate::report::manual::{self, Section, is_code_fence, parse_heading};

const NO_BREAK_SPACE: &str = "\u{a0}";

/// Renders a section. Code blocks are indented and are not wrapped, and tables become lists.
pub(super) fn render_section(section: &Section) -> String {
    let mut blocks = Vec::new();
    let mut lines = section.markdown.lines().peekable();
    while let Some(line) = lines.next() {
        if is_code_fence(line) {
            let code = lines.by_ref().take_while(|line| !is_code_fence(line));
            blocks.push(code.map(code_line).collect());
        } else if let Some((level, title)) = parse_heading(line) {
            blocks.push(render_heading(level, title));
        } else if !line.trim().is_empty() && !line.starts_with("<!--") {
            let mut block = vec![line];
            while let Some(line) =
                lines.next_if(|line| !line.trim().is_empty() && !is_code_fence(line))
            {
                block.push(line);
            }
            blocks.push(if line.trim_start().starts_with('|') {
                render_table(&block, section.document)
            } else {
                render_paragraph(&block.join("\n"), section.document)
            });
        }
    }
    blocks.join("\n")
}

fn code_line(line: &str) -> String {
    format!("  {line}").trim_end().to_owned() + "\n"
}

fn render_heading(level: usize, title: &str) -> String {
    let text = wrap(title, "", "");
    let width = text.lines().map(|line| line.chars().count()).max();
    let underline = if level == 1 { "=" } else { "-" };
    text + &underline.repeat(width.unwrap_or(0)) + "\n"
}

/// Renders each row as a list item, with a line for each further cell.
fn render_table(rows: &[&str], document: &str) -> String {
    let mut rows = rows.iter().map(|row| {
        let row = to_plain_text(row, document).replace("\\|", "\0");
        let cells = row.trim().trim_matches('|').split('|');
        cells
            .map(|cell| cell.trim().replace('\0', "|"))
            .collect::<Vec<_>>()
    });
    let header = rows.next().unwrap_or_default();
    let mut text = String::new();
    // The second row separates the header from the body.
    for row in rows.skip(1) {
        for (column, (label, cell)) in header.iter().zip(row).enumerate() {
            if column == 0 {
                text += &wrap(&cell, "  - ", "    ");
            } else if !cell.is_empty() {
                text += &wrap(&format!("{label}: {cell}"), "    ", "      ");
            }
        }
    }
    text
}

/// Renders a Markdown paragraph of `document`, and the list items in it.
pub(super) fn render_paragraph(markdown: &str, document: &str) -> String {
    let mut items: Vec<String> = Vec::new();
    for line in to_plain_text(markdown, document).lines() {
        match items.last_mut() {
            Some(item) if list_marker(line.trim_start()).is_none() => *item += &format!(" {line}"),
            _ => items.push(line.to_owned()),
        }
    }

    let mut text = String::new();
    for item in items {
        let content = item.trim_start();
        let margin = &item[..item.len() - content.len()];
        let marker = list_marker(content).unwrap_or_default();
        let bullet_margin = if marker == "- " { "  " } else { "" };
        let prefix = format!("{margin}{bullet_margin}{marker}");
        text += &wrap(&content[marker.len()..], &prefix, &" ".repeat(prefix.len()));
    }
    text
}

/// Returns the bullet or the step number with which `text` starts, including the space after it.
fn list_marker(text: &str) -> Option<&str> {
    let (marker, _) = text.split_once(' ')?;
    let is_number = marker
        .strip_suffix('.')
        .is_some_and(|number| number.parse::<u8>().is_ok());
    if marker == "-" || is_number {
        return Some(&text[..=marker.len()]);
    }
    None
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

/// Removes emphasis, and replaces the target of each link with the way to read it.
fn to_plain_text(markdown: &str, document: &str) -> String {
    let mut parts = markdown.split("](");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (target, rest) = part.split_once(')').unwrap_or((part, ""));
        if let Some(bracket) = text.rfind('[') {
            text.remove(bracket);
        }
        text += &format!(" ({}){rest}", describe_target(target, document));
    }
    text.replace("**", "")
}

/// Returns the command that prints the target of a link in `document`, or else where the target is.
fn describe_target(target: &str, document: &str) -> String {
    if target.contains("://") {
        return target.to_owned();
    }
    let path = manual::resolve_link(target, document);
    if let Some(reference) = manual::reference_for(&path) {
        return format!("`explain {reference}`");
    }
    let file = path.split('#').next().unwrap_or_default();
    format!("{file} in the source repository")
}
