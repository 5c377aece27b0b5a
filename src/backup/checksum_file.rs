//! Parsing of `SHA256SUMS`.
//!
//! The file may have been written again by another tool, or have passed through Windows. Only the
//! names and the hashes in it matter, not their spelling.

use std::collections::BTreeSet;

/// The lower-case hash and the name of each listed file.
pub(super) type Sums = BTreeSet<(String, String)>;

/// Parses a list in one of the formats that `sha256sum -c` reads. Returns `None` if a line is
/// malformed.
pub(super) fn parse(text: &str) -> Option<Sums> {
    let lines = text
        .lines()
        .map(|line| line.trim_start().trim_end_matches('\r'));
    lines
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .map(parse_line)
        .collect()
}

/// Parses `HASH  NAME`, `HASH *NAME` or `SHA256 (NAME) = HASH`. (coreutils digest.c split_3)
fn parse_line(line: &str) -> Option<(String, String)> {
    // A leading backslash says that the name contains escapes. Names are compared in that form.
    let line = line.strip_prefix('\\').unwrap_or(line);
    let (hash, name) = if let Some(tagged) = line.strip_prefix("SHA256 (") {
        let (name, hash) = tagged.rsplit_once(") = ")?;
        (hash, name)
    } else {
        let (hash, rest) = line.split_once([' ', '\t'])?;
        (hash, rest.strip_prefix([' ', '*']).unwrap_or(rest))
    };
    let name = name.strip_prefix("./").unwrap_or(name);
    Some((hash.to_ascii_lowercase(), name.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spelling_does_not_change_the_list() {
        let expected = Sums::from([("0a1b".to_owned(), "a/Log *1".to_owned())]);
        for text in [
            "0a1b  a/Log *1\n",
            "0A1B  a/Log *1",
            "0a1b *./a/Log *1\r\n\r\n",
            "# comment\n0a1b a/Log *1\n",
            "SHA256 (./a/Log *1) = 0A1B\n",
        ] {
            assert_eq!(parse(text).as_ref(), Some(&expected), "{text:?}");
        }
    }

    #[test]
    fn names_are_case_sensitive_and_malformed_lines_are_rejected() {
        assert_ne!(parse("0a1b  a/log"), parse("0a1b  a/LOG"));
        assert_eq!(parse("0a1b  a/log\n0a1b\n"), None);
    }
}
