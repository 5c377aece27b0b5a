//! Pages that are looked at and sent: styles inline, pictures as SVG, no scripts. A page is light or dark as its reader prefers,
//! prints, and says in words and shapes what it says in colours.

use crate::cli::failure::Failure;
use crate::report::printable;

const STYLE: &str = include_str!("page.css");

/// A page of `verb` with this title and what comes after it: the rest of the header, and the main part without its end.
pub(crate) fn page(verb: &str, title: &str, body: &str) -> String {
    let title = escape(&format!("op-conductor-init {verb}: {title}"));
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta name=\"color-scheme\" content=\"light dark\">\n<title>{title}</title>\n<style>\n{STYLE}</style>\n</head>\n<body>\n\
         <header>\n<h1>{title}</h1>\n{body}</main>\n<footer>op-conductor-init {}</footer>\n</body>\n</html>\n",
        env!("CARGO_PKG_VERSION")
    )
}

/// The page of a call that had no answer, and why.
pub(crate) fn failure(verb: &str, failure: &Failure) -> String {
    text_page(verb, failure.title(), &failure.to_string())
}

/// Returns a page that shows plain text.
pub(crate) fn text_page(verb: &str, title: &str, text: &str) -> String {
    page(
        verb,
        title,
        &format!("</header>\n<main>\n<pre>{}</pre>\n", escape(text)),
    )
}

/// A table of cells that are markup.
pub(crate) fn table<const N: usize>(
    head: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> String {
    let rows: String = rows
        .map(|cells| format!("<tr><td>{}</td></tr>\n", cells.join("</td><td>")))
        .collect();
    format!(
        "<table>\n<tr><th>{}</th></tr>\n{rows}</table>\n",
        head.join("</th><th>")
    )
}

/// Text in which nothing is markup, and nothing invisible.
pub(crate) fn escape(text: &str) -> String {
    printable(text)
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_from_files_stay_text() {
        assert_eq!(escape("<a&\"b\">"), "&lt;a&amp;&quot;b&quot;&gt;");
        assert_eq!(escape("n\u{1b}[31m\u{202e}"), "n\\u{1b}[31m\\u{202e}");
    }
}
