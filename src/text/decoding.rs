//! Decodes text files as other programs save them: with a byte order mark, in UTF-16, or preceded
//! by HTTP headers.

use std::borrow::Cow;

/// The byte order mark that PowerShell's `>` and `Out-File` write before UTF-8.
const UTF8_BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";
/// The magic numbers of compressed formats, each with the program that decompresses it.
const COMPRESSED_FORMATS: [(&[u8], &str); 5] = [
    (b"\x1f\x8b", "gunzip"),
    (b"\x28\xb5\x2f\xfd", "unzstd"),
    (b"\xfd7zXZ", "unxz"),
    (b"BZh", "bunzip2"),
    (b"PK\x03\x04", "unzip"),
];
/// The maximum number of characters that an error message quotes from an HTML title.
const MAX_TITLE_CHARS: usize = 80;

/// The reason why a file cannot be used as text input.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "names and messages explain the rest")]
pub enum TextError {
    #[error("the file is compressed. Decompress it first with {program}")]
    Compressed { program: &'static str },
    #[error("the file is empty. Check whether the command that created it failed")]
    Empty,
    /// The file is an HTML page, probably an error page from a proxy or another web server.
    #[error(
        "the file is an HTML page{}, probably an error page from a proxy or another web server",
        quote_title(title)
    )]
    Page { title: String },
    /// The file contains a Git conflict marker.
    #[error("line {line} is a Git conflict marker. Resolve the merge conflict first")]
    Conflict { line: usize },
    /// The file is neither UTF-8, nor UTF-16 with a byte order mark.
    #[error(
        "invalid text encoding at byte {offset} (expected UTF-8, or UTF-16 with a byte order mark)"
    )]
    Encoding { offset: usize },
}

/// Formats the title of an HTML page for an error message, or returns nothing if it is empty.
fn quote_title(title: &str) -> String {
    if title.is_empty() {
        String::new()
    } else {
        format!(" ({title:?})")
    }
}

/// The byte order of UTF-16 text.
#[derive(Debug, Clone, Copy)]
pub(super) enum ByteOrder {
    LittleEndian,
    BigEndian,
}

impl ByteOrder {
    /// If `bytes` start with a UTF-16 byte order mark, returns the order and the bytes after the
    /// mark.
    pub(super) fn strip_mark(bytes: &[u8]) -> Option<(ByteOrder, &[u8])> {
        match bytes {
            [0xff, 0xfe, rest @ ..] => Some((ByteOrder::LittleEndian, rest)),
            [0xfe, 0xff, rest @ ..] => Some((ByteOrder::BigEndian, rest)),
            _ => None,
        }
    }

    /// Detects UTF-16 that has no byte order mark. In ASCII text, every other byte is then zero.
    fn guess(bytes: &[u8]) -> Option<ByteOrder> {
        match bytes {
            [1..=255, 0, 1..=255, 0, ..] => Some(ByteOrder::LittleEndian),
            [0, 1..=255, 0, 1..=255, ..] => Some(ByteOrder::BigEndian),
            _ => None,
        }
    }

    /// Returns the UTF-16 code unit that two bytes encode.
    pub(super) fn code_unit(self, pair: [u8; 2]) -> u16 {
        match self {
            ByteOrder::LittleEndian => u16::from_le_bytes(pair),
            ByteOrder::BigEndian => u16::from_be_bytes(pair),
        }
    }
}

/// Decodes UTF-8 or UTF-16, with or without a byte order mark. If the text is an HTTP response, as
/// `curl -i` prints it, only the body is returned.
///
/// # Errors
/// Fails if the bytes are compressed or in another encoding, or if the text is empty, has a Git
/// conflict marker or is an HTML page.
pub(crate) fn decode_text(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    check_not_compressed(bytes)?;
    let text = match decode_unicode(bytes)? {
        Cow::Borrowed(text) => Cow::Borrowed(strip_http_headers(text)),
        Cow::Owned(text) => Cow::Owned(strip_http_headers(&text).to_owned()),
    };

    let content = text.trim_start();
    if content.is_empty() {
        return Err(TextError::Empty);
    }
    if let Some(line) = find_conflict_marker(&text) {
        return Err(TextError::Conflict { line });
    }
    if content.starts_with('<') {
        let title = html_title(content).unwrap_or_default();
        return Err(TextError::Page { title });
    }
    Ok(text)
}

/// Fails if `bytes` start with the magic number of a compressed format.
pub(super) fn check_not_compressed(bytes: &[u8]) -> Result<(), TextError> {
    for (magic, program) in COMPRESSED_FORMATS {
        if bytes.starts_with(magic) {
            return Err(TextError::Compressed { program });
        }
    }
    Ok(())
}

/// Detects the encoding of `bytes` and decodes them, without any byte order mark.
fn decode_unicode(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    if let Some((byte_order, rest)) = ByteOrder::strip_mark(bytes) {
        return decode_utf16(rest, byte_order).map(Cow::Owned);
    }
    if let Some(byte_order) = ByteOrder::guess(bytes) {
        return decode_utf16(bytes, byte_order).map(Cow::Owned);
    }

    let rest = bytes.strip_prefix(UTF8_BYTE_ORDER_MARK).unwrap_or(bytes);
    let mark_len = bytes.len() - rest.len();
    match std::str::from_utf8(rest) {
        Ok(text) => Ok(Cow::Borrowed(text)),
        Err(error) => Err(TextError::Encoding {
            offset: mark_len + error.valid_up_to(),
        }),
    }
}

fn decode_utf16(bytes: &[u8], byte_order: ByteOrder) -> Result<String, TextError> {
    // The standard library does not report the position of an error, so point past the byte order
    // mark.
    const INVALID: TextError = TextError::Encoding { offset: 2 };

    let (pairs, odd_byte) = bytes.as_chunks::<2>();
    if !odd_byte.is_empty() {
        return Err(INVALID);
    }
    let units: Vec<u16> = pairs
        .iter()
        .map(|pair| byte_order.code_unit(*pair))
        .collect();
    String::from_utf16(&units).map_err(|_| INVALID)
}

/// Returns the body if `text` is an HTTP response, and all of `text` otherwise.
///
/// There can be several blocks of headers, because the response of a proxy comes first.
fn strip_http_headers(mut text: &str) -> &str {
    while text.starts_with("HTTP/") {
        let body_start = ["\r\n\r\n", "\n\n"]
            .into_iter()
            .filter_map(|blank_line| Some(text.find(blank_line)? + blank_line.len()))
            .min();
        let Some(body_start) = body_start else { break };
        text = &text[body_start..];
    }
    text
}

/// Returns the number of the first line that starts a Git merge conflict, counting from 1.
fn find_conflict_marker(text: &str) -> Option<usize> {
    let index = text.lines().position(|line| line.starts_with("<<<<<<< "))?;
    Some(index + 1)
}

/// Returns the title of an HTML page, shortened and on one line.
fn html_title(page: &str) -> Option<String> {
    let tag_start = page.to_ascii_lowercase().find("<title")?;
    let (_, after_tag) = page[tag_start..].split_once('>')?;
    let title = after_tag.split('<').next()?;
    let words: Vec<&str> = title.split_whitespace().collect();
    Some(words.join(" ").chars().take(MAX_TITLE_CHARS).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merge_conflict_is_reported_with_its_line() {
        for (text, line) in [("<<<<<<< HEAD\n{}", 1), ("{\r\n\r\n<<<<<<< HEAD\r\n", 3)] {
            assert_eq!(
                decode_text(text.as_bytes()),
                Err(TextError::Conflict { line })
            );
        }
    }

    const TEXT: &str = "[\"\u{e9}\"]";

    fn encode_utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(to_bytes).collect()
    }

    #[test]
    fn utf8_and_utf16_are_decoded_with_or_without_a_byte_order_mark() {
        let with_mark = format!("\u{feff}{TEXT}");
        let inputs = [
            TEXT.as_bytes().to_vec(),
            with_mark.as_bytes().to_vec(),
            encode_utf16(TEXT, u16::to_le_bytes),
            encode_utf16(TEXT, u16::to_be_bytes),
            encode_utf16(&with_mark, u16::to_le_bytes),
            encode_utf16(&with_mark, u16::to_be_bytes),
        ];
        for input in inputs {
            assert_eq!(decode_text(&input).unwrap(), TEXT, "{input:?}");
        }
    }

    #[test]
    fn http_headers_are_removed() {
        let response = format!("HTTP/1.1 200 OK\r\ncontent-type: application/json\r\n\r\n{TEXT}");
        assert_eq!(decode_text(response.as_bytes()).unwrap(), TEXT);

        let through_proxy =
            format!("HTTP/1.1 200 Connection established\r\n\r\nHTTP/2 200\nserver: x\n\n{TEXT}");
        assert_eq!(decode_text(through_proxy.as_bytes()).unwrap(), TEXT);

        // A blank line in other text does not mark the end of headers.
        assert_eq!(decode_text(b"[a]\n\n[b]\n").unwrap(), "[a]\n\n[b]\n");
    }

    #[test]
    fn unusable_input_is_reported_with_its_cause() {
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
}
