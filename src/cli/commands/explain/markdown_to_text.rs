//! Converts the Markdown of catalog entries into wrapped terminal text.

const NO_BREAK_SPACE: &str = "\u{a0}";

/// Renders a Markdown paragraph of `document`, and the list that may end it.
pub(super) fn render_paragraph(markdown: &str, document: &str) -> String {
    let plain = replace_links(markdown, document).replace("**", "");
    if starts_with_step_number(&plain) {
        return render_steps(&plain);
    }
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

fn starts_with_step_number(text: &str) -> bool {
    text.split_once(". ")
        .is_some_and(|(number, _)| number.parse::<u8>().is_ok())
}

/// Renders a numbered list, with each step on lines of its own.
fn render_steps(list: &str) -> String {
    let mut steps: Vec<String> = Vec::new();
    for line in list.lines() {
        match steps.last_mut() {
            Some(step) if !starts_with_step_number(line) => *step += &format!(" {line}"),
            _ => steps.push(line.to_owned()),
        }
    }
    steps.iter().map(|step| wrap(step, "", "   ")).collect()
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
