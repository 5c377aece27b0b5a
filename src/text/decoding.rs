//! Decodes text files, which are in UTF-8, or in UTF-16 with a byte order mark.

use std::borrow::Cow;
use std::io::Read;

use encoding_rs::{DecoderResult, UTF_8};
use encoding_rs_io::{DecodeReaderBytes, DecodeReaderBytesBuilder};

use super::command_output::extract_data;

/// The reason why a file cannot be used as text input.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "names and messages explain the rest")]
pub enum TextError {
    #[error("the file is empty. Check whether the command that created it failed")]
    Empty,
    /// The file is neither UTF-8, nor UTF-16 with a byte order mark. Both numbers count from 1.
    #[error(
        "invalid text encoding at line {line} column {column} (expected UTF-8, or UTF-16 with a \
         byte order mark)"
    )]
    Encoding { line: usize, column: usize },
}

/// Decodes a whole file, and removes what `kubectl` and `curl -i` print around its data.
///
/// # Errors
/// Fails if the bytes are in another encoding, or if the text is empty.
pub(crate) fn decode_text(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    let text = extract_data(match str::from_utf8(bytes) {
        // A large plan or block is not copied if the decoder would leave it unchanged.
        Ok(text) if !text.starts_with('\u{feff}') && !text.contains('\0') => Cow::Borrowed(text),
        _ => Cow::Owned(transcode(bytes)?),
    });
    if text.trim_start().is_empty() {
        return Err(TextError::Empty);
    }
    Ok(text)
}

/// Returns a reader that yields the text of `source` as UTF-8, for input that is too large to hold in
/// memory. Invalid UTF-16 becomes U+FFFD, and invalid UTF-8 is passed on, so the caller must reject both.
pub(crate) fn decode_stream<R: Read>(source: R) -> DecodeReaderBytes<R, Vec<u8>> {
    DecodeReaderBytesBuilder::new()
        .utf8_passthru(true)
        .strip_bom(true)
        .build(source)
}

/// Decodes `bytes` as UTF-8, or as UTF-16 if they begin with that byte order mark. Unlike the default of
/// `encoding_rs`, this never replaces invalid bytes.
fn transcode(bytes: &[u8]) -> Result<String, TextError> {
    let mut decoder = UTF_8.new_decoder();
    let capacity = decoder.max_utf8_buffer_length_without_replacement(bytes.len());
    let mut text = String::with_capacity(capacity.unwrap_or_default());
    let (result, _) = decoder.decode_to_string_without_replacement(bytes, &mut text, true);

    // No text format allows a zero byte. UTF-16 without a byte order mark is full of them, and would
    // otherwise pass for UTF-8.
    let valid = text.split('\0').next().unwrap_or_default();
    if result == DecoderResult::InputEmpty && valid.len() == text.len() {
        return Ok(text);
    }
    let last_line = valid.rsplit('\n').next().unwrap_or_default();
    Err(TextError::Encoding {
        line: 1 + valid.matches('\n').count(),
        column: 1 + last_line.chars().count(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "[\"\u{e9}\u{fffd}\"]";

    fn encode_utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(to_bytes).collect()
    }

    #[test]
    fn utf8_and_marked_utf16_are_decoded() {
        let with_mark = format!("\u{feff}{TEXT}");
        let inputs = [
            TEXT.as_bytes().to_vec(),
            with_mark.as_bytes().to_vec(),
            encode_utf16(&with_mark, u16::to_le_bytes),
            encode_utf16(&with_mark, u16::to_be_bytes),
        ];
        for input in inputs {
            assert_eq!(decode_text(&input).unwrap(), TEXT, "{input:?}");
        }
    }

    #[test]
    fn invalid_bytes_are_reported_with_their_position() {
        let inputs: [(&[u8], usize, usize); 5] = [
            (b"a\n\xc3\xa9b\xe9c", 2, 3),
            (b"ab\xc3", 1, 3),
            (b"\xff\xfea\0\n\0\x00\xd8b\0", 2, 1),
            (b"\xff\xfea", 1, 1),
            (b"a\0b\0", 1, 2),
        ];
        for (bytes, line, column) in inputs {
            let expected = TextError::Encoding { line, column };
            assert_eq!(decode_text(bytes), Err(expected), "{bytes:?}");
        }
    }

    #[test]
    fn file_without_data_is_empty() {
        let inputs: [&[u8]; 4] = [b"", b"\xef\xbb\xbf \n", b"\xff\xfe", b"HTTP/2 200\r\n\r\n"];
        for bytes in inputs {
            assert_eq!(decode_text(bytes), Err(TextError::Empty), "{bytes:?}");
        }
    }
}
