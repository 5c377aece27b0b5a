//! The text for page types, keys, values and corrupt pages that all `pages` subcommands share.

use crate::bolt::{PageMap, PageUse};
use crate::cli::render::json::pages::page_use_name;
use crate::cli::render::text::wrap;

/// The maximum number of bytes of a key or value that are shown.
const MAX_SHOWN_LEN: usize = 24;

/// Returns the name of a page type. Types that indicate a problem are in capitals.
pub(super) fn page_use_label(page_use: PageUse) -> String {
    match page_use {
        PageUse::Lost => "UNREACHABLE".to_owned(),
        PageUse::Damaged => "CORRUPT".to_owned(),
        _ => page_use_name(page_use).to_owned(),
    }
}

/// Renders the error of each corrupt page.
pub(super) fn corrupt_pages_text(survey: &PageMap) -> String {
    survey
        .damaged
        .iter()
        .map(|(page, error)| wrap("", 2, &format!("Page {page} is corrupt: {error}")))
        .collect()
}

/// Renders a key as text if it is printable, as a log index if it has 8 bytes, and otherwise in
/// hexadecimal.
pub(super) fn key_text(key: &[u8]) -> String {
    if !key.is_empty() && key.iter().all(u8::is_ascii_graphic) {
        return String::from_utf8_lossy(key).into_owned();
    }
    match <[u8; 8]>::try_from(key) {
        Ok(index) => u64::from_be_bytes(index).to_string(),
        Err(_) => truncated_hex(key),
    }
}

/// Renders the first bytes in hexadecimal, followed by `..` if there are more.
pub(super) fn truncated_hex(bytes: &[u8]) -> String {
    if bytes.len() > MAX_SHOWN_LEN {
        const_hex::encode(&bytes[..MAX_SHOWN_LEN]) + ".."
    } else {
        const_hex::encode(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_shown_as_text_indexes_or_hex() {
        assert_eq!(key_text(b"CurrentTerm"), "CurrentTerm");
        assert_eq!(key_text(&77_u64.to_be_bytes()), "77");
        assert_eq!(key_text(&[0, 255]), "00ff");
        assert_eq!(
            key_text(&[7; 30]),
            format!("{}..", "07".repeat(MAX_SHOWN_LEN))
        );
    }
}
