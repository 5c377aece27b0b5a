//! Decodes text files, which are in UTF-8, or in UTF-16 with a byte order mark.

use std::borrow::Cow;

use encoding_rs::{Decoder, DecoderResult, UTF_8};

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
        _ => Cow::Owned(TextDecoder::new().decode(bytes, true)?),
    });
    if text.trim_start().is_empty() {
        return Err(TextError::Empty);
    }
    Ok(text)
}

/// Decodes the consecutive chunks of one file. Unlike the default of `encoding_rs`, it never replaces
/// invalid bytes.
pub(super) struct TextDecoder {
    decoder: Decoder,
    /// The line of the next character, counted from 1.
    line: usize,
    /// The column of the next character, counted from 1.
    column: usize,
}

impl TextDecoder {
    /// Creates a decoder for UTF-8, which changes to UTF-16 if it finds that byte order mark.
    pub(super) fn new() -> TextDecoder {
        TextDecoder {
            decoder: UTF_8.new_decoder(),
            line: 1,
            column: 1,
        }
    }

    /// Returns the text of `chunk`. The decoder must not be used after the last chunk.
    pub(super) fn decode(&mut self, chunk: &[u8], is_last: bool) -> Result<String, TextError> {
        let capacity = self
            .decoder
            .max_utf8_buffer_length_without_replacement(chunk.len());
        let mut text = String::with_capacity(capacity.unwrap_or_default());
        let (result, _) = self
            .decoder
            .decode_to_string_without_replacement(chunk, &mut text, is_last);

        // No text format allows a zero byte. UTF-16 without a byte order mark is full of them, and
        // would otherwise pass for UTF-8.
        let valid_len = text.find('\0').unwrap_or(text.len());
        self.advance(&text[..valid_len]);
        if result != DecoderResult::InputEmpty || valid_len < text.len() {
            return Err(TextError::Encoding {
                line: self.line,
                column: self.column,
            });
        }
        Ok(text)
    }

    /// Moves the position to the end of `text`.
    fn advance(&mut self, text: &str) {
        self.line += text.matches('\n').count();
        match text.rsplit_once('\n') {
            Some((_, last_line)) => self.column = 1 + last_line.chars().count(),
            None => self.column += text.chars().count(),
        }
    }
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
