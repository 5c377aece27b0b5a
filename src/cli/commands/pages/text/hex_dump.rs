//! The hex dump of `pages show --hex`, which can hide stored values.

use std::fmt::Write;

use crate::bolt::PageView;
use crate::cli::render::json::pages::ShowFlags;

const BYTES_PER_LINE: usize = 16;

/// Renders a page with an offset, hexadecimal digits and ASCII characters on each line.
///
/// Hidden bytes appear as dashes. After the first line, consecutive lines of only zero or hidden
/// bytes are collapsed into one `*`.
pub(super) fn render(view: &PageView, flags: ShowFlags) -> String {
    let mut text = String::new();
    let mut is_collapsing = false;
    for (line_number, line) in view.bytes.chunks(BYTES_PER_LINE).enumerate() {
        let start = line_number * BYTES_PER_LINE;
        let mut visible_bytes = Vec::with_capacity(BYTES_PER_LINE);
        for (offset, byte) in (start..).zip(line) {
            let is_hidden = flags.redact && !view.is_structural(offset);
            visible_bytes.push(if is_hidden { None } else { Some(*byte) });
        }

        let is_blank = visible_bytes.iter().flatten().all(|byte| *byte == 0);
        if line_number == 0 || !is_blank {
            text += &render_line(start, &visible_bytes);
            is_collapsing = false;
        } else if !is_collapsing {
            text += "*\n";
            is_collapsing = true;
        }
    }
    text
}

/// Renders one line of the dump. A hidden byte is `None`.
fn render_line(offset: usize, bytes: &[Option<u8>]) -> String {
    let mut digits = String::new();
    let mut characters = String::new();
    for byte in bytes {
        if let Some(byte) = *byte {
            _ = write!(digits, "{byte:02x} ");
            characters.push(if byte.is_ascii_graphic() {
                char::from(byte)
            } else {
                '.'
            });
        } else {
            digits += "-- ";
            characters.push('-');
        }
    }
    format!("{offset:08x}  {digits:<48} {characters}\n")
}
