//! Recognizes a database that was copied in text mode, or a text file that is in its place.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use crate::report::{Finding, FindingId};

/// Every page size is a multiple of this.
const MIN_PAGE_SIZE: u64 = 1024;
/// The length of a page header, which is never all zeros.
const PAGE_HEADER_LEN: usize = 16;
/// This many bytes from the start of a file are inspected.
const SAMPLE_LEN: u64 = 1 << 20;

/// The change that a transfer in text mode made to a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TextChange {
    /// A carriage return was inserted before each line feed.
    CarriageReturns,
    /// Bytes that are not UTF-8 were replaced.
    Reencoded,
}

/// A kind of text file that is in the place of a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Placeholder {
    GitLfsPointer,
    Markup,
    Json,
    Hex,
    Base64,
    PlainText,
}

impl Placeholder {
    /// Classifies the start of a file. Returns `None` if it may be a database, even a changed one.
    fn detect(sample: &[u8]) -> Option<Placeholder> {
        let text = decode_sample(sample)?;
        // Every database has zero bytes, and re-encoding one produces replacement characters.
        if text.trim().is_empty() || text.contains(['\0', char::REPLACEMENT_CHARACTER]) {
            return None;
        }
        let start = text.trim_start();
        let mut symbols = text.bytes().filter(|byte| !byte.is_ascii_whitespace());
        // An encoded file starts with the id of page 0, or with gzip's magic number.
        let has_hex_prefix = start.starts_with("0000") || start.starts_with("1f8b");
        let has_base64_prefix = start.starts_with("AAAA") || start.starts_with("H4sI");

        let placeholder = if start.starts_with("version https://git-lfs.github.com/") {
            Placeholder::GitLfsPointer
        } else if start.starts_with('<') {
            Placeholder::Markup
        } else if start.starts_with('{') {
            Placeholder::Json
        } else if has_hex_prefix && symbols.clone().all(|byte| byte.is_ascii_hexdigit()) {
            Placeholder::Hex
        } else if has_base64_prefix
            && symbols.all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte))
        {
            Placeholder::Base64
        } else {
            Placeholder::PlainText
        };
        Some(placeholder)
    }

    fn description(self) -> &'static str {
        match self {
            Placeholder::GitLfsPointer => "a Git LFS pointer",
            Placeholder::Markup => "HTML or XML, such as an error page from a failed download",
            Placeholder::Json => "JSON, such as an error response from a failed download",
            Placeholder::Hex => "hexadecimal text",
            Placeholder::Base64 => "base64 text",
            Placeholder::PlainText => "plain text",
        }
    }

    /// Returns how to get the real database.
    fn hint(self) -> &'static str {
        match self {
            Placeholder::GitLfsPointer => {
                "run `git lfs pull` in the repository, and copy the file again"
            }
            Placeholder::Markup | Placeholder::Json => {
                "check the URL and the credentials, make sure that the file still exists, and \
                 download it again"
            }
            Placeholder::Hex => "decode the file with `xxd -r -p FILE > NEW`",
            Placeholder::Base64 => "decode the file with `base64 -d FILE > NEW`",
            Placeholder::PlainText => "replace the file with the original database",
        }
    }
}

/// Reports the corrupt database at `path` if it is a text file, or was copied as one.
pub(super) fn check(path: &Path) -> Option<Finding> {
    let sample = read_sample(path)?;
    if let Some(placeholder) = Placeholder::detect(&sample) {
        let message = format!(
            "the file is not a database, but {}",
            placeholder.description()
        );
        return Some(
            Finding::error(FindingId::DatabaseCopiedAsText, message).hint(placeholder.hint()),
        );
    }
    let change = match detect_text_change(&sample)? {
        TextChange::CarriageReturns if !has_grown_by_carriage_returns(path) => return None,
        TextChange::CarriageReturns => "every line feed is preceded by a carriage return",
        TextChange::Reencoded => "the content was converted to UTF-8",
    };
    let message = format!(
        "the file is corrupt because it was copied in text mode ({change}). The original file is \
         not affected"
    );
    Some(
        Finding::error(FindingId::DatabaseCopiedAsText, message)
            .hint("copy the original file again in binary mode"),
    )
}

/// Returns whether the file is a text that never was a database, such as a Git LFS pointer.
pub(crate) fn is_placeholder_text(path: &Path) -> bool {
    read_sample(path).is_some_and(|sample| Placeholder::detect(&sample).is_some())
}

fn read_sample(path: &Path) -> Option<Vec<u8>> {
    let file = File::open(path).ok()?;
    let mut sample = Vec::new();
    file.take(SAMPLE_LEN).read_to_end(&mut sample).ok()?;
    Some(sample)
}

/// Decodes a sample as UTF-8. An incomplete character at its end is dropped.
fn decode_sample(sample: &[u8]) -> Option<&str> {
    match str::from_utf8(sample) {
        Ok(text) => Some(text),
        Err(error) if error.error_len().is_none() => {
            str::from_utf8(&sample[..error.valid_up_to()]).ok()
        }
        Err(_) => None,
    }
}

/// Returns whether the file's length is a whole number of pages only after subtracting one byte for
/// each line feed. The line endings alone prove nothing, because a short log can match by chance.
fn has_grown_by_carriage_returns(path: &Path) -> bool {
    let Ok(mut file) = File::open(path) else {
        return false;
    };
    let mut file_len = 0_u64;
    let mut line_feeds = 0_u64;
    let mut buffer = vec![0; 1 << 16];
    while let Ok(read_len @ 1..) = file.read(&mut buffer) {
        file_len += read_len as u64;
        line_feeds += count_line_feeds(&buffer[..read_len]) as u64;
    }
    !file_len.is_multiple_of(MIN_PAGE_SIZE) && (file_len - line_feeds).is_multiple_of(MIN_PAGE_SIZE)
}

fn count_line_feeds(bytes: &[u8]) -> usize {
    bytes.iter().filter(|byte| **byte == b'\n').count()
}

/// Returns the change that a copy in text mode appears to have made to a database.
fn detect_text_change(sample: &[u8]) -> Option<TextChange> {
    let line_feeds = count_line_feeds(sample);
    let crlf_pairs = sample.windows(2).filter(|pair| pair == b"\r\n").count();
    if line_feeds > 0 && line_feeds == crlf_pairs {
        return Some(TextChange::CarriageReturns);
    }
    // An unchanged database is never valid UTF-8, because its magic number is not. A database whose
    // first pages were zeroed has lost that number, and the rest of it can be valid by chance.
    let text = decode_sample(sample)?;
    let starts_with_zeros = text.bytes().take(PAGE_HEADER_LEN).all(|byte| byte == 0);
    if starts_with_zeros {
        None
    } else {
        Some(TextChange::Reencoded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns `content` after bolt's magic number.
    fn database_with(content: &[u8]) -> Vec<u8> {
        [&[0xed, 0xda, 0x0c, 0xed], content].concat()
    }

    /// Returns the description and the hint for `text`, or an empty string if it is no placeholder.
    fn diagnose(text: &str) -> String {
        match Placeholder::detect(text.as_bytes()) {
            Some(placeholder) => format!("{}: {}", placeholder.description(), placeholder.hint()),
            None => String::new(),
        }
    }

    #[test]
    fn text_mode_copy_is_detected_by_line_endings_or_encoding() {
        assert_eq!(
            detect_text_change(&database_with(b"a\nb\r\nc")),
            None,
            "an intact database has both line endings"
        );
        assert_eq!(detect_text_change(&database_with(b"abc")), None);
        assert_eq!(
            detect_text_change(&database_with(b"a\r\nb\r\n")),
            Some(TextChange::CarriageReturns)
        );
        assert_eq!(
            detect_text_change("a\u{fffd}\n".as_bytes()),
            Some(TextChange::Reencoded)
        );
        assert_eq!(
            detect_text_change(&[0; 9]),
            None,
            "a page of zeros was not copied as text"
        );
        assert_eq!(
            detect_text_change(&[&[0; 8192], &b"CurrentTerm"[..]].concat()),
            None,
            "a database whose first pages are zeroed was not copied as text"
        );
        assert_eq!(detect_text_change(b""), None);
    }

    #[test]
    fn placeholder_text_is_identified_with_a_hint() {
        let pointer =
            "version https://git-lfs.github.com/spec/v1\r\noid sha256:4d7a\r\nsize 65536\r\n";
        for (text, expected) in [
            (pointer, "git lfs pull"),
            ("\n<!DOCTYPE html><title>404</title>", "HTML"),
            (
                "<?xml version=\"1.0\"?><Error><Code>NoSuchKey</Code></Error>",
                "XML",
            ),
            ("{\"message\": \"Not Found\"}", "JSON"),
            ("AAAAAAAA\nAAAE+/==\n", "base64 -d"),
            ("0000 0000 edda 0ced\n", "xxd -r -p"),
        ] {
            assert!(
                diagnose(text).contains(expected),
                "{text}: {}",
                diagnose(text)
            );
        }
    }

    #[test]
    fn plain_text_of_base64_characters_is_not_treated_as_base64() {
        assert!(!diagnose("see the wiki.\n").is_empty());
        assert_eq!(diagnose("Ask support\n"), diagnose("see the wiki.\n"));
        assert!(
            !diagnose("Ask support\n").contains('`'),
            "no command decodes plain text"
        );
    }

    #[test]
    fn changed_databases_and_blank_files_are_not_placeholders() {
        assert_eq!(["a\0b", "a\u{fffd}", "", "\n"].map(diagnose), [""; 4]);
    }
}
