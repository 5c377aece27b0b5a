//! Text as other programs write it: with a byte order mark, in UTF-16, or after the headers of an
//! HTTP answer.

use std::borrow::Cow;
use std::io::{self, BufRead, Read};

/// Mark that `>` and Out-File of PowerShell write before UTF-8.
const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";

/// Reasons why bytes are not text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum TextError {
    #[error("the file is compressed. Decompress it first with {program}")]
    Compressed { program: &'static str },
    #[error("the file is empty. Check whether the command that created it failed")]
    Empty,
    #[error(
        "the file is an HTML page{}, probably an error page from a proxy or another web server",
        titled(title)
    )]
    Page { title: String },
    #[error("line {line} is a Git conflict marker. Resolve the merge conflict first")]
    Conflict { line: usize },
    #[error(
        "invalid text encoding at byte {offset} (expected UTF-8, or UTF-16 with a byte order mark)"
    )]
    Encoding { offset: usize },
}

fn titled(title: &str) -> String {
    if title.is_empty() {
        String::new()
    } else {
        format!(" ({title:?})")
    }
}

/// Decodes UTF-8 with or without a byte order mark, and UTF-16. Of an HTTP answer, as `curl -i`
/// prints it, the body is returned.
///
/// # Errors
/// Fails if there is no text, or a page of HTML, or if the bytes are compressed or in another
/// encoding.
pub fn decode_text(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    if let Some(error) = compressed(bytes) {
        return Err(error);
    }
    let text = match bytes {
        [0xff, 0xfe, rest @ ..] => Cow::Owned(utf16(rest, u16::from_le_bytes)?),
        [0xfe, 0xff, rest @ ..] => Cow::Owned(utf16(rest, u16::from_be_bytes)?),
        // ASCII in UTF-16 without a mark.
        [a, 0, b, 0, ..] if *a > 0 && *b > 0 => Cow::Owned(utf16(bytes, u16::from_le_bytes)?),
        [0, a, 0, b, ..] if *a > 0 && *b > 0 => Cow::Owned(utf16(bytes, u16::from_be_bytes)?),
        _ => {
            let rest = bytes.strip_prefix(UTF8_MARK).unwrap_or(bytes);
            let offset =
                |error: std::str::Utf8Error| bytes.len() - rest.len() + error.valid_up_to();
            Cow::Borrowed(
                std::str::from_utf8(rest).map_err(|error| TextError::Encoding {
                    offset: offset(error),
                })?,
            )
        }
    };
    let text = match text {
        Cow::Borrowed(text) => Cow::Borrowed(body(text)),
        Cow::Owned(text) => Cow::Owned(body(&text).to_owned()),
    };
    match text.trim_start() {
        "" => Err(TextError::Empty),
        _ if let Some(line) = conflict(&text) => Err(TextError::Conflict { line }),
        page if page.starts_with('<') => Err(TextError::Page { title: title(page) }),
        _ => Ok(text),
    }
}

/// Whether bytes begin as those of a compressed file.
pub(super) fn compressed(bytes: &[u8]) -> Option<TextError> {
    let marks: [(&[u8], &str); 5] = [
        (b"\x1f\x8b", "gunzip"),
        (b"\x28\xb5\x2f\xfd", "unzstd"),
        (b"\xfd7zXZ", "unxz"),
        (b"BZh", "bunzip2"),
        (b"PK\x03\x04", "unzip"),
    ];
    let found = marks.into_iter().find(|(mark, _)| bytes.starts_with(mark));
    found.map(|(_, program)| TextError::Compressed { program })
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, TextError> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let text = String::from_utf16(&pairs.iter().map(|pair| unit(*pair)).collect::<Vec<_>>());
    text.ok()
        .filter(|_| rest.is_empty())
        .ok_or(TextError::Encoding { offset: 2 })
}

/// Text after the headers of an HTTP answer, or of several: a proxy's come first. All of any other
/// text.
fn body(mut text: &str) -> &str {
    while text.starts_with("HTTP/") {
        let ends = ["\r\n\r\n", "\n\n"]
            .into_iter()
            .filter_map(|end| Some((text.find(end)?, end.len())));
        let Some((at, len)) = ends.min() else { break };
        text = &text[at + len..];
    }
    text
}

/// The line at which git wrote both sides of a merge.
fn conflict(text: &str) -> Option<usize> {
    const MARKER: &str = "\n<<<<<<< ";
    let before = if text.starts_with(&MARKER[1..]) {
        ""
    } else {
        text.split_once(MARKER)?.0
    };
    Some(before.lines().count() + 1)
}

/// The title of a page, on one line.
fn title(page: &str) -> String {
    let after = |text: &str, tag: &str| {
        Some(
            text.get(text.to_ascii_lowercase().find(tag)? + tag.len()..)?
                .to_owned(),
        )
    };
    let title = after(page, "<title").and_then(|rest| after(&rest, ">"));
    let words = title
        .as_deref()
        .and_then(|rest| rest.split('<').next())
        .unwrap_or_default()
        .split_whitespace();
    words
        .collect::<Vec<_>>()
        .join(" ")
        .chars()
        .take(80)
        .collect()
}

/// Units that are decoded at a time.
const UNITS: usize = 32 << 10;

/// Lines of text in UTF-8 or, with a byte order mark, in UTF-16; the mark is left out.
pub(crate) fn utf8_of(mut source: Box<dyn BufRead + Send>) -> io::Result<Box<dyn BufRead + Send>> {
    let mut first = Vec::with_capacity(4);
    (&mut source).take(4).read_to_end(&mut first)?;
    if let Some(error) = compressed(&first) {
        return Err(io::Error::new(io::ErrorKind::InvalidData, error));
    }
    let unit = match first.as_slice() {
        [0xff, 0xfe, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] => u16::from_be_bytes,
        _ => return Ok(Box::new(io::Cursor::new(first).chain(source))),
    };
    let source = Box::new(io::Cursor::new(first.split_off(2)).chain(source));
    Ok(Box::new(io::BufReader::new(Utf16 {
        source,
        unit,
        left: Vec::new(),
        text: io::Cursor::default(),
    })))
}

struct Utf16 {
    source: Box<dyn BufRead + Send>,
    unit: fn([u8; 2]) -> u16,
    /// The first half of a pair, whose other half comes next.
    left: Vec<u16>,
    text: io::Cursor<Vec<u8>>,
}

impl Read for Utf16 {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.text.read(bytes)?;
            // Half a pair alone is no text yet.
            if read > 0 || bytes.is_empty() || !self.decode()? {
                return Ok(read);
            }
        }
    }
}

impl Utf16 {
    /// Decodes the next units; false at the end.
    fn decode(&mut self) -> io::Result<bool> {
        let invalid = || {
            io::Error::new(
                io::ErrorKind::InvalidData,
                "the file starts with a UTF-16 byte order mark, but is not valid UTF-16",
            )
        };
        let mut bytes = Vec::new();
        (&mut self.source)
            .take(2 * UNITS as u64)
            .read_to_end(&mut bytes)?;
        let (pairs, rest) = bytes.as_chunks::<2>();
        if !rest.is_empty() || bytes.is_empty() && !self.left.is_empty() {
            return Err(invalid());
        }
        let mut units = std::mem::take(&mut self.left);
        units.extend(pairs.iter().map(|pair| (self.unit)(*pair)));
        if let Some(half @ 0xd800..0xdc00) = units.last().copied() {
            units.pop();
            self.left.push(half);
        }
        self.text = io::Cursor::new(
            String::from_utf16(&units)
                .map_err(|_| invalid())?
                .into_bytes(),
        );
        Ok(!bytes.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_merge_that_is_not_done_is_named_with_its_line() {
        for (text, line) in [("<<<<<<< HEAD\n{}", 1), ("{\r\n\r\n<<<<<<< HEAD\r\n", 3)] {
            assert_eq!(
                decode_text(text.as_bytes()),
                Err(TextError::Conflict { line })
            );
        }
    }

    #[test]
    fn text_of_every_kind_is_decoded() {
        let utf16 = |text: &str, bytes: fn(u16) -> [u8; 2]| {
            text.encode_utf16().flat_map(bytes).collect::<Vec<u8>>()
        };
        let wanted = "[\"\u{e9}\"]";
        assert_eq!(decode_text(wanted.as_bytes()).unwrap(), wanted);
        assert_eq!(
            decode_text(&[UTF8_MARK, wanted.as_bytes()].concat()).unwrap(),
            wanted
        );
        let with_mark = format!("\u{feff}{wanted}");
        assert_eq!(
            decode_text(&utf16(&with_mark, u16::to_le_bytes)).unwrap(),
            wanted
        );
        assert_eq!(
            decode_text(&utf16(&with_mark, u16::to_be_bytes)).unwrap(),
            wanted
        );
        let answer = format!("HTTP/1.1 200 OK\r\ncontent-type: application/json\r\n\r\n{wanted}");
        assert_eq!(decode_text(answer.as_bytes()).unwrap(), wanted);
        let answers =
            format!("HTTP/1.1 200 Connection established\r\n\r\nHTTP/2 200\nserver: x\n\n{wanted}");
        assert_eq!(decode_text(answers.as_bytes()).unwrap(), wanted);
        assert_eq!(
            decode_text(&utf16(wanted, u16::to_le_bytes)).unwrap(),
            wanted
        );
        // Only what looks like an answer has headers to leave out.
        assert_eq!(decode_text(b"[a]\n\n[b]\n").unwrap(), "[a]\n\n[b]\n");
    }

    #[test]
    fn what_is_not_text_is_named() {
        assert_eq!(
            decode_text(b"\x1f\x8b\x08"),
            Err(TextError::Compressed { program: "gunzip" })
        );
        assert_eq!(decode_text(b"\xef\xbb\xbf \n"), Err(TextError::Empty));
        let error = decode_text(b"<!DOCTYPE html>\n<html><Title a='b'>502\n Bad Gateway</title>")
            .unwrap_err();
        assert_eq!(
            error,
            TextError::Page {
                title: "502 Bad Gateway".to_owned()
            }
        );
        assert_eq!(
            decode_text(b"ab\xff"),
            Err(TextError::Encoding { offset: 2 })
        );
        assert_eq!(
            decode_text(b"\xff\xfea"),
            Err(TextError::Encoding { offset: 2 })
        );
    }

    #[test]
    fn text_of_any_length_is_the_same_in_both_encodings() {
        for text in [
            String::new(),
            "a\n".to_owned(),
            "x".repeat(UNITS - 1) + &"\u{1f600}\u{e9}".repeat(UNITS),
        ] {
            for bytes in [u16::to_le_bytes, u16::to_be_bytes] {
                let utf16: Vec<u8> = format!("\u{feff}{text}")
                    .encode_utf16()
                    .flat_map(bytes)
                    .collect();
                for source in [text.clone().into_bytes(), utf16] {
                    let mut read = String::new();
                    utf8_of(Box::new(io::Cursor::new(source)))
                        .unwrap()
                        .read_to_string(&mut read)
                        .unwrap();
                    assert!(read == text, "{} bytes", text.len());
                }
            }
        }
        let half = Box::new(io::Cursor::new(b"\xff\xfe\x00\xd8"));
        assert!(
            utf8_of(half)
                .unwrap()
                .read_to_string(&mut String::new())
                .is_err()
        );
    }
}
