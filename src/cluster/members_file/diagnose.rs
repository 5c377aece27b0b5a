//! Identifies what a members file contains when it is neither valid JSON nor valid TOML.

use base64::prelude::{BASE64_STANDARD, Engine};

use super::MembersError;

/// Chooses the most helpful error for `text`, which both parsers refused.
///
/// That is the parser's error if the text looks like JSON or TOML, and otherwise the name of the
/// format that it appears to have.
pub(super) fn diagnose_syntax(
    text: &str,
    json_error: serde_json::Error,
    toml_error: toml::de::Error,
) -> MembersError {
    for (line, content) in (1..).zip(text.lines()) {
        if let Some(quote) = content
            .chars()
            .find(|c| matches!(c, '\u{201c}'..='\u{201f}'))
        {
            return MembersError::Quote { line, quote };
        }
    }

    let text = text.trim_start();
    if looks_like_json(text) {
        return MembersError::Json(json_error);
    }
    match describe_other_format(text) {
        Some(found) => MembersError::Form { found },
        None => MembersError::Toml(toml_error),
    }
}

fn looks_like_json(text: &str) -> bool {
    // A TOML table name can start with a quotation mark too, but none in the supported files does.
    match text.strip_prefix('[') {
        Some(rest) => rest.trim_start().starts_with(['{', '"', ']']),
        None => text.starts_with('{'),
    }
}

/// Describes the format of `text`, if it appears to be commented JSON, Markdown, HTML, YAML, base64
/// or CSV.
fn describe_other_format(text: &str) -> Option<&'static str> {
    let first_line = text.lines().next().unwrap_or_default();
    if text.starts_with("//") || text.starts_with("/*") {
        Some("a comment, which JSON does not allow. Remove it")
    } else if text.lines().any(|line| line.starts_with("```")) {
        Some("a Markdown code block. Keep only the lines between the ``` marks")
    } else if text.starts_with('<') {
        Some("an HTML page")
    } else if first_line.starts_with("---")
        || first_line.ends_with(':')
        || first_line.contains(": ")
    {
        Some("YAML. Convert it to JSON first, for example with yq -o json")
    } else if is_base64(text) {
        Some("base64, as in a Kubernetes Secret. Decode it first with base64 -d")
    } else if !first_line.contains('=') && first_line.contains([',', ';', '\t']) {
        Some("a CSV table")
    } else {
        None
    }
}

/// Returns whether `text` is base64, which may be wrapped into lines.
fn is_base64(text: &str) -> bool {
    let unwrapped: String = text.split_whitespace().collect();
    !text.trim_end().contains(' ') && BASE64_STANDARD.decode(unwrapped).is_ok()
}
