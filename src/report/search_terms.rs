//! Splits a query or a passage of the manual into the terms by which `explain` compares them.

use std::collections::BTreeSet;

/// Words that every search ignores.
const STOP_WORDS: [&str; 16] = [
    "a", "an", "the", "is", "are", "was", "has", "my", "our", "how", "do", "does", "i", "to", "of",
    "op",
];

/// Pairs of words that are also written as one word.
const COMPOUNDS: [(&str, &str); 6] = [
    ("back", "up"),
    ("fail", "over"),
    ("hand", "over"),
    ("roll", "back"),
    ("roll", "out"),
    ("set", "up"),
];

/// Returns the distinct terms of `text`.
pub(super) fn search_terms(text: &str) -> BTreeSet<String> {
    split_terms(text).into_iter().collect()
}

/// Returns the terms by which `text` is compared with the name of a symptom or a procedure.
///
/// A symptom is the same on one server and on all of them, so the word "all" is left out. A search of
/// the manual keeps it, because the loss of all servers has another runbook than the loss of one.
pub(super) fn name_terms(text: &str) -> BTreeSet<String> {
    let mut terms = search_terms(text);
    terms.remove("all");
    terms
}

/// Splits `text` into lower-case word stems, without stop words.
pub(super) fn split_terms(text: &str) -> Vec<String> {
    let text = text.to_lowercase();
    let mut words = text
        .split(|character: char| !character.is_alphanumeric())
        .filter(|word| !word.is_empty() && !STOP_WORDS.contains(word))
        .map(stem)
        .peekable();
    let mut terms = Vec::new();
    while let Some(word) = words.next() {
        let suffix = words.next_if(|next| COMPOUNDS.contains(&(word, next)));
        terms.push(word.to_owned() + suffix.unwrap_or_default());
    }
    terms
}

/// Removes a common English suffix, so that "pause", "paused" and "pausing" compare equal.
fn stem(word: &str) -> &str {
    if word.ends_with("ss") {
        return word;
    }
    ["ing", "ed", "es", "e", "s"]
        .iter()
        .filter_map(|suffix| word.strip_suffix(suffix))
        .find(|stem| stem.len() >= 3)
        .unwrap_or(word)
}
