//! Databases that were copied as text, files that are much longer than what is in them, and one
//! that op-conductor doesn't read.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use crate::report::{Finding, FindingId};
use crate::state::dir::{LOG_FILE, STABLE_FILE};
use crate::state::{Node, Store, is_damage};

/// Every page size is a multiple of this.
const LEAST_PAGE: u64 = 1024;
/// Bytes from the start of a file that show whether it is text.
const SAMPLE: u64 = 1 << 20;
/// A file that is longer than its pages by this wasn't made so by bbolt, which adds 16 MiB at a
/// time.
const MOST_SPARE: u64 = 1 << 30;
/// Linux maps no longer files for a process: the system refuses, or bbolt does. (bbolt
/// internal/common maxMapSize)
const LONGEST_MAPPED: u64 = 90 << 40;
/// The file by which other programs with hashicorp/raft recover a cluster.
const PEERS_FILE: &str = "peers.json";

/// Reports databases that were copied as text, those that are much longer than what is in them, and
/// a peers.json.
pub(in crate::verify) fn check(nodes: &[Node]) -> Vec<Finding> {
    let mut found = Vec::new();
    for node in nodes {
        for (name, store) in [
            (LOG_FILE, &node.log_store),
            (STABLE_FILE, &node.stable_store),
        ] {
            let is_damaged = |it: &Finding| it.place.file.as_deref() == Some(name) && is_damage(it);
            let as_text = || {
                node.findings
                    .iter()
                    .any(is_damaged)
                    .then(|| as_text(&node.path.join(name)))
                    .flatten()
            };
            let finding = too_long(store).or_else(as_text);
            found.extend(finding.map(|finding| finding.in_node(&node.id).in_file(name)));
        }
        let message = "unlike Consul, Nomad and Vault, op-conductor ignores this file, so it does not change the cluster's \
             members";
        let peers = node
            .path
            .join(PEERS_FILE)
            .is_file()
            .then(|| Finding::note(FindingId::UnusedPeersFile, message));
        let peers = peers.map(|it| {
            it.in_file(PEERS_FILE)
                .hint("delete the file. To recover from a lost quorum, use `recover plan`")
        });
        found.extend(peers.map(|finding| finding.in_node(&node.id)));
    }
    found
}

/// The change that a transfer in text mode made to a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TextChange {
    /// A carriage return was inserted before each line feed.
    CarriageReturns,
    /// Bytes that are not UTF-8 were replaced.
    Reencoded,
}

/// Returns whether the file is a text that never was a database, such as a git-lfs pointer.
pub(in crate::verify) fn is_text_instead(path: &Path) -> bool {
    read_sample(path).is_some_and(|sample| text_instead(&sample).is_some())
}

fn read_sample(path: &Path) -> Option<Vec<u8>> {
    let mut sample = Vec::new();
    File::open(path)
        .ok()?
        .take(SAMPLE)
        .read_to_end(&mut sample)
        .ok()?;
    Some(sample)
}

/// Reports a corrupt database that is a text, or was copied as one.
fn as_text(path: &Path) -> Option<Finding> {
    let sample = read_sample(path)?;
    if let Some((what, hint)) = text_instead(&sample) {
        let message = format!("the file is not a database, but {what}");
        return Some(Finding::error(FindingId::DatabaseCopiedAsText, message).hint(hint));
    }
    let change = match text_change(&sample)? {
        TextChange::CarriageReturns if !has_grown_by_returns(path) => return None,
        TextChange::CarriageReturns => "every line feed is preceded by a carriage return",
        TextChange::Reencoded => "the content was converted to UTF-8",
    };
    let message = format!(
        "the file is corrupt because it was copied in text mode ({change}). The original file is not affected"
    );
    Some(
        Finding::error(FindingId::DatabaseCopiedAsText, message)
            .hint("copy the original file again in binary mode"),
    )
}

/// Kind of a text that somebody brought in place of a database, and the way to that; none for bytes
/// that may be a database which was changed on the way.
fn text_instead(bytes: &[u8]) -> Option<(&'static str, &'static str)> {
    let text = text_of(bytes)?;
    // Each database has zeros, and what isn't UTF-8 in it becomes this character.
    if text.trim().is_empty() || text.contains(['\0', char::REPLACEMENT_CHARACTER]) {
        return None;
    }
    let start = text.trim_start();
    // The number of the first page, and gzip's first bytes.
    let begins = |with: [&str; 2]| with.iter().any(|with| start.starts_with(with));
    let is_of = |is_one: fn(u8) -> bool| {
        text.bytes()
            .all(|byte| byte.is_ascii_whitespace() || is_one(byte))
    };
    let again = "check the URL and the credentials, make sure that the file still exists, and download it again";
    Some(
        if start.starts_with("version https://git-lfs.github.com/") {
            (
                "a Git LFS pointer",
                "run `git lfs pull` in the repository, and copy the file again",
            )
        } else if start.starts_with('<') {
            (
                "HTML or XML, such as an error page from a failed download",
                again,
            )
        } else if start.starts_with('{') {
            (
                "JSON, such as an error response from a failed download",
                again,
            )
        } else if begins(["0000", "1f8b"]) && is_of(|byte| byte.is_ascii_hexdigit()) {
            (
                "hexadecimal text",
                "decode the file with `xxd -r -p FILE > NEW`",
            )
        } else if begins(["AAAA", "H4sI"])
            && is_of(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte))
        {
            ("base64 text", "decode the file with `base64 -d FILE > NEW`")
        } else {
            ("plain text", "replace the file with the original database")
        },
    )
}

/// A sample as text; it may end within a character.
fn text_of(bytes: &[u8]) -> Option<&str> {
    let end = str::from_utf8(bytes)
        .err()
        .filter(|error| error.error_len().is_none());
    str::from_utf8(&bytes[..end.map_or(bytes.len(), |error| error.valid_up_to())]).ok()
}

/// Whether a file has whole pages but for a carriage return before each line feed: a short log can
/// have such a pair by chance.
fn has_grown_by_returns(path: &Path) -> bool {
    let (mut len, mut feeds, mut buffer) = (0_u64, 0_u64, vec![0; 1 << 16]);
    let Ok(mut file) = File::open(path) else {
        return false;
    };
    while let Ok(count @ 1..) = file.read(&mut buffer) {
        len += count as u64;
        feeds += buffer[..count]
            .iter()
            .filter(|byte| **byte == b'\n')
            .count() as u64;
    }
    !len.is_multiple_of(LEAST_PAGE) && (len - feeds).is_multiple_of(LEAST_PAGE)
}

/// The change that a copy as text made to a database; none when it made none.
fn text_change(bytes: &[u8]) -> Option<TextChange> {
    let feeds = bytes.iter().filter(|byte| **byte == b'\n').count();
    let returned = bytes.windows(2).filter(|pair| pair == b"\r\n").count();
    if feeds > 0 && feeds == returned {
        return Some(TextChange::CarriageReturns);
    }
    // Each has bytes that are no text, such as its magic number.
    text_of(bytes)
        .filter(|text| text.bytes().any(|byte| byte != 0))
        .map(|_| TextChange::Reencoded)
}

fn too_long(store: &Store) -> Option<Finding> {
    let (len, used) = (
        store.file_len?,
        store.page_count.saturating_mul(store.page_size as u64),
    );
    if len >= LONGEST_MAPPED {
        let message = format!(
            "op-conductor cannot start because the file is too large for bbolt to map into memory (\"cannot allocate \
             memory\", \"mmap too large\"). Its size is {} TiB, but the database uses only {used} bytes",
            len >> 40
        );
        return Some(
            Finding::error(FindingId::FileTooLong, message)
                .hint("stop the server, and run `compact --in-place` to shrink the file"),
        );
    }
    let is_long = store.page_size > 0 && len.saturating_sub(used) > MOST_SPARE;
    let long = if len >> 40 > 0 {
        format!("{} TiB", len >> 40)
    } else {
        format!("{} GiB", len >> 30)
    };
    let message = format!(
        "the file's size is {long}, but the database uses only {used} bytes. The file is sparse, or another program \
         extended it"
    );
    is_long.then(|| {
        Finding::warning(FindingId::FileTooLong, message)
            .hint("stop the server, and run `compact --in-place` to shrink the file")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Severity;

    #[test]
    fn a_copy_as_text_shows_in_its_line_feeds_or_in_being_text() {
        let magic = [0xed, 0xda, 0x0c, 0xed];
        let with = |rest: &[u8]| [&magic, rest].concat();
        assert_eq!(
            text_change(&with(b"a\nb\r\nc")),
            None,
            "a sound one has both"
        );
        assert_eq!(text_change(&with(b"abc")), None);
        assert_eq!(
            text_change(&with(b"a\r\nb\r\n")),
            Some(TextChange::CarriageReturns)
        );
        assert_eq!(
            text_change("a\u{fffd}\n".as_bytes()),
            Some(TextChange::Reencoded)
        );
        assert_eq!(
            (text_change(&[0; 9]), text_change(b"")),
            (None, None),
            "a page of zeros was not copied as text"
        );
    }

    #[test]
    fn a_text_that_never_was_a_database_is_named_with_the_way_to_get_that() {
        let of = |text: &str| {
            text_instead(text.as_bytes())
                .map_or_else(String::new, |(what, hint)| format!("{what}: {hint}"))
        };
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
            assert!(of(text).contains(expected), "{text}: {}", of(text));
        }
        // Plain text may consist of base64 characters only.
        assert!(!of("see the wiki.\n").is_empty());
        assert_eq!(of("Ask support\n"), of("see the wiki.\n"));
        assert!(
            !of("Ask support\n").contains('`'),
            "no command decodes plain text"
        );
        assert_eq!(
            [of("a\0b"), of("a\u{fffd}"), of(""), of("\n")],
            [""; 4],
            "these were changed, or are empty"
        );
    }

    #[test]
    fn a_file_is_too_long_by_more_than_bbolt_adds() {
        let severity = |file_len| {
            let store = Store {
                file_len: Some(file_len),
                page_size: 4096,
                page_count: 16,
                ..Store::default()
            };
            too_long(&store).map(|finding| finding.severity)
        };
        assert_eq!([16 << 20, 1 << 30].map(severity), [None; 2]);
        assert_eq!(severity(8 << 40), Some(Severity::Warning));
        assert_eq!(severity(300 << 40), Some(Severity::Error));
    }
}
