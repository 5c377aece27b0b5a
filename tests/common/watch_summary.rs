//! Reads the summary of `status --watch`, so that a test can compare it with its own observations.

use std::fmt;
use std::time::Duration;

/// The output of a watch, with each run of whitespace as one space.
pub(crate) struct PrintedSummary(String);

impl PrintedSummary {
    pub(crate) fn new(output: &str) -> PrintedSummary {
        PrintedSummary(Vec::from_iter(output.split_whitespace()).join(" "))
    }

    pub(crate) fn contains(&self, text: &str) -> bool {
        self.0.contains(text)
    }

    /// Returns the words that follow the last occurrence of `label`, without their punctuation.
    pub(crate) fn words_after(&self, label: &str) -> Vec<&str> {
        let Some((_, rest)) = self.0.rsplit_once(label) else {
            panic!("{label:?} is missing: {self}");
        };
        let words = rest.split_whitespace();
        words
            .map(|word| word.trim_end_matches([',', '.']))
            .collect()
    }

    /// Returns the word that begins the summary, such as `OK`.
    pub(crate) fn result_word(&self) -> &str {
        let (headline, _) = self.0.rsplit_once(" Chain: ").unwrap_or_default();
        let word = headline.rsplit(' ').find_map(|word| word.strip_suffix(':'));
        word.unwrap_or_default()
    }

    /// Returns the number and the hash after a label such as `First block:`.
    pub(crate) fn block(&self, label: &str) -> (u64, &str) {
        let words = self.words_after(label);
        (words[0].parse().unwrap(), words[1])
    }

    /// Returns the lower and the upper bound of the longest time without a new block.
    pub(crate) fn stall_bounds(&self) -> [Duration; 2] {
        let words = self.words_after("Longest time without a new block:");
        let lower = if words[0] == "between" {
            words[1]
        } else {
            "0s"
        };
        let upper = words[if words[0] == "between" { 3 } else { 2 }];
        [lower, upper]
            .map(|word| Duration::from_secs_f64(word.trim_end_matches('s').parse().unwrap()))
    }
}

impl fmt::Display for PrintedSummary {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}
