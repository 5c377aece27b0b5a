//! Streaming conversion from UTF-16 to UTF-8, for input that is too large to hold in memory.

use std::io::{self, BufRead, Read};
use std::ops::Range;

use super::decoding::{ByteOrder, check_not_compressed};

/// The number of UTF-16 code units that are converted at a time.
const CHUNK_UNITS: usize = 32 * 1024;
/// The code units that start a surrogate pair.
const HIGH_SURROGATES: Range<u16> = 0xd800..0xdc00;
/// The number of bytes that are inspected to detect the format.
const PREFIX_LEN: u64 = 4;

/// Returns a reader that yields the text of `source` as UTF-8.
///
/// If `source` starts with a UTF-16 byte order mark, its text is converted and the mark is dropped.
/// Compressed input is an error, and any other input is passed through unchanged.
pub(crate) fn utf8_reader(
    mut source: Box<dyn BufRead + Send>,
) -> io::Result<Box<dyn BufRead + Send>> {
    let mut prefix = Vec::new();
    (&mut source).take(PREFIX_LEN).read_to_end(&mut prefix)?;
    check_not_compressed(&prefix)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;

    let Some((byte_order, after_mark)) = ByteOrder::strip_mark(&prefix) else {
        return Ok(Box::new(io::Cursor::new(prefix).chain(source)));
    };
    let reader = Utf16Reader {
        source: Box::new(io::Cursor::new(after_mark.to_vec()).chain(source)),
        byte_order,
        pending_surrogate: None,
        converted: io::Cursor::default(),
    };
    Ok(Box::new(io::BufReader::new(reader)))
}

/// Reads UTF-16 from `source` and yields UTF-8.
struct Utf16Reader {
    source: Box<dyn BufRead + Send>,
    byte_order: ByteOrder,
    /// The first half of a surrogate pair whose second half is in the next chunk.
    pending_surrogate: Option<u16>,
    /// The UTF-8 form of the current chunk.
    converted: io::Cursor<Vec<u8>>,
}

impl Read for Utf16Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let read_len = self.converted.read(buffer)?;
            if read_len > 0 || buffer.is_empty() {
                return Ok(read_len);
            }
            // A chunk that holds only half of a surrogate pair yields no text, so try again.
            if !self.convert_next_chunk()? {
                return Ok(0);
            }
        }
    }
}

impl Utf16Reader {
    /// Refills `converted` from the source. Returns `false` at the end of the input.
    fn convert_next_chunk(&mut self) -> io::Result<bool> {
        let mut bytes = Vec::new();
        (&mut self.source)
            .take(2 * CHUNK_UNITS as u64)
            .read_to_end(&mut bytes)?;

        let (pairs, odd_byte) = bytes.as_chunks::<2>();
        let ends_inside_pair = bytes.is_empty() && self.pending_surrogate.is_some();
        if !odd_byte.is_empty() || ends_inside_pair {
            return Err(invalid_utf16());
        }

        let mut units = Vec::from_iter(self.pending_surrogate.take());
        units.extend(pairs.iter().map(|pair| self.byte_order.code_unit(*pair)));
        self.pending_surrogate = units.pop_if(|unit| HIGH_SURROGATES.contains(unit));

        let text = String::from_utf16(&units).map_err(|_| invalid_utf16())?;
        self.converted = io::Cursor::new(text.into_bytes());
        Ok(!bytes.is_empty())
    }
}

fn invalid_utf16() -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        "the file starts with a UTF-16 byte order mark, but is not valid UTF-16",
    )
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
        // The first emoji is a surrogate pair that spans two chunks.
        let long_text = "x".repeat(CHUNK_UNITS - 1) + &"\u{1f600}\u{e9}".repeat(CHUNK_UNITS);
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
    fn input_that_ends_inside_a_surrogate_pair_is_an_error() {
        assert!(read_as_utf8(b"\xff\xfe\x00\xd8".to_vec()).is_err());
    }
}
