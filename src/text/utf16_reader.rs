//! Streaming conversion from UTF-16 to UTF-8, for input that is too large to hold in memory.

use std::io::{self, BufRead, Read};

use super::decoding::TextDecoder;

/// The number of bytes that are converted at a time.
const CHUNK_LEN: u64 = 64 << 10;

/// Returns a reader that yields the text of `source` as UTF-8.
///
/// If `source` starts with a UTF-16 byte order mark, its text is converted and the mark is dropped.
/// Any other input is passed through unchanged.
pub(crate) fn utf8_reader(
    mut source: Box<dyn BufRead + Send>,
) -> io::Result<Box<dyn BufRead + Send>> {
    let mut mark = Vec::new();
    (&mut source).take(2).read_to_end(&mut mark)?;
    let is_utf16 = encoding_rs::Encoding::for_bom(&mark).is_some();

    let source = Box::new(io::Cursor::new(mark).chain(source));
    if !is_utf16 {
        return Ok(source);
    }
    Ok(Box::new(io::BufReader::new(Utf16Reader {
        source,
        decoder: Some(TextDecoder::new()),
        converted: io::Cursor::default(),
    })))
}

/// Reads UTF-16 from `source` and yields UTF-8. The reader of `encoding_rs_io` would replace invalid
/// bytes instead of failing.
struct Utf16Reader {
    source: Box<dyn BufRead + Send>,
    /// This is `None` after the end of the input.
    decoder: Option<TextDecoder>,
    /// The UTF-8 form of the current chunk.
    converted: io::Cursor<String>,
}

impl Read for Utf16Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let read_len = self.converted.read(buffer)?;
            if read_len > 0 || buffer.is_empty() {
                return Ok(read_len);
            }

            let Some(decoder) = &mut self.decoder else {
                return Ok(0);
            };
            let mut chunk = Vec::new();
            (&mut self.source).take(CHUNK_LEN).read_to_end(&mut chunk)?;
            let text = decoder
                .decode(&chunk, chunk.is_empty())
                .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
            self.converted = io::Cursor::new(text);
            if chunk.is_empty() {
                self.decoder = None;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_as_utf8(bytes: Vec<u8>) -> io::Result<String> {
        let mut text = String::new();
        utf8_reader(Box::new(io::Cursor::new(bytes)))?.read_to_string(&mut text)?;
        Ok(text)
    }

    #[test]
    fn utf8_and_utf16_input_yield_the_same_text() {
        // Each emoji is a surrogate pair. After the mark, the end of every chunk is inside one.
        let long_text = "\u{1f600}".repeat(100_000);
        for text in [String::new(), "a\n".to_owned(), long_text] {
            let with_mark = format!("\u{feff}{text}");
            let little_endian = with_mark
                .encode_utf16()
                .flat_map(u16::to_le_bytes)
                .collect();
            let big_endian = with_mark
                .encode_utf16()
                .flat_map(u16::to_be_bytes)
                .collect();
            for input in [text.clone().into_bytes(), little_endian, big_endian] {
                assert!(read_as_utf8(input).unwrap() == text, "{} bytes", text.len());
            }
        }
    }

    #[test]
    fn incomplete_surrogate_pair_is_reported_with_its_position() {
        let lines = b"a\0\n\0".repeat(100_000);
        let input = [&b"\xff\xfe"[..], &lines, b"a\0\x00\xd8"].concat();
        let error = read_as_utf8(input).unwrap_err().to_string();
        assert!(error.contains("line 100001 column 2"), "{error}");
    }
}
