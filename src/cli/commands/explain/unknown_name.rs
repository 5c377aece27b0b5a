//! Recognizes a query that names one document, section or error code. If there is no such item, a
//! search for the words of its name would look like an answer.

use crate::report::explain;
use crate::report::manual;

/// The number of digits in an error code.
const CODE_DIGIT_COUNT: usize = 3;

/// Returns whether `query` is written like the name of a document or a section.
pub(super) fn is_manual_reference(query: &str) -> bool {
    if query.contains(char::is_whitespace) {
        return false;
    }
    let path = query.split_once('#').map_or(query, |(path, _)| path);
    let Some((dir, _)) = path.split_once('/') else {
        return manual::find(path).is_some();
    };
    ["docs", "development"].contains(&dir)
        || manual::documents().any(|document| document.name.split('/').next() == Some(dir))
}

/// Returns the first word of `query` that is written like an error code of this program.
///
/// In a sentence, a code must be spelled as the program prints it, because `node-1` is more likely
/// the name of a server.
pub(super) fn find_code_like_word(query: &str) -> Option<&str> {
    let is_sentence = query.contains(char::is_whitespace);
    let mut words =
        query.split(|character: char| !character.is_ascii_alphanumeric() && character != '-');
    words.find(|word| {
        let Some((prefix, number)) = word.split_once('-') else {
            return false;
        };
        let is_number = !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit());
        if is_sentence {
            is_number && number.len() == CODE_DIGIT_COUNT && is_code_prefix(prefix)
        } else {
            is_number && is_code_prefix(&prefix.to_ascii_uppercase())
        }
    })
}

fn is_code_prefix(prefix: &str) -> bool {
    let mut findings = explain::all().iter();
    findings.any(|finding| finding.id.split('-').next() == Some(prefix))
}
