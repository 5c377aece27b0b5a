//! Renders self-contained HTML reports, with inline styles, SVG images and no scripts.
//!
//! A page follows the reader's light or dark theme, and can be printed. Color is never the only
//! signal.

use crate::cli::failure::{Failure, Verdict};
use crate::text::{escape_except_newlines, one_line};

const STYLE: &str = include_str!("page.css");

/// Returns a complete page. `body` is markup that follows the heading. It must close `<header>` and
/// open `<main>`, which this function closes.
pub(crate) fn page(subcommand: &str, verdict: Verdict, title: &str, body: &str) -> String {
    let class = match verdict {
        Verdict::Passed => "passed",
        Verdict::Failed => "failed",
        Verdict::Inconclusive => "unknown",
    };
    let title = escape(&format!("op-conductor-init {subcommand}: {title}"));
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta name=\"color-scheme\" content=\"light dark\">\n<title>{title}</title>\n<style>\n{STYLE}</style>\n</head>\n<body>\n\
         <header>\n<h1 class=\"{class}\">{title}</h1>\n{body}</main>\n<footer>op-conductor-init {}</footer>\n</body>\n</html>\n",
        env!("CARGO_PKG_VERSION")
    )
}

/// Returns the page of a run that failed before it had a result.
pub(crate) fn failure_page(subcommand: &str, failure: &Failure) -> String {
    text_page(
        subcommand,
        failure.verdict(),
        failure.title(),
        &failure.to_string(),
    )
}

/// Returns a page that shows plain text.
pub(crate) fn text_page(subcommand: &str, verdict: Verdict, title: &str, text: &str) -> String {
    page(
        subcommand,
        verdict,
        title,
        &format!("</header>\n<main>\n{}\n", preformatted(text)),
    )
}

/// Returns a table. The cells are markup, so the caller must escape any text in them.
pub(crate) fn table<const N: usize>(
    header: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> String {
    let rows: String = rows
        .map(|cells| format!("<tr><td>{}</td></tr>\n", cells.join("</td><td>")))
        .collect();
    format!(
        "<table>\n<tr><th>{}</th></tr>\n{rows}</table>\n",
        header.join("</th><th>")
    )
}

/// Escapes text for HTML, as a single line.
pub(crate) fn escape(text: &str) -> String {
    escape_markup(&one_line(text))
}

/// Renders a `pre` element. Line breaks are kept, so the untrusted parts of `text` must already be
/// escaped.
pub(crate) fn preformatted(text: &str) -> String {
    format!(
        "<pre>{}</pre>",
        escape_markup(&escape_except_newlines(text))
    )
}

/// Replaces the characters that have a meaning in HTML with entities.
fn escape_markup(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_and_control_characters_are_escaped() {
        assert_eq!(escape("<a&\"b\">"), "&lt;a&amp;&quot;b&quot;&gt;");
        assert_eq!(escape("n\u{1b}[31m\u{202e}"), "n\\u{1b}[31m\\u{202e}");
    }
}
