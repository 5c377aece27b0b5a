//! The text output of `pages show`.

use std::ops::Range;

use super::labels::{key_text, page_use_label, truncated_hex};
use super::{hex_dump, meta};
use crate::bolt::{self, PageId, PageKind, PageUse, PageView};
use crate::cli::render::json::pages::ShowFlags;
use crate::cli::render::text::{fields, format_bytes, pluralize, table};
use crate::state::Database;

/// Renders the header and the content of one page.
pub(crate) fn render(
    database: &Database,
    id: PageId,
    flags: ShowFlags,
) -> Result<String, bolt::Error> {
    let view = database.page(id)?;
    let page_use = database.page_map()?.use_of(id);
    if flags.redact && page_use == PageUse::Overflow {
        return Ok(format!(
            "Page {id} is hidden, because it continues a value from an earlier page.\n"
        ));
    }

    let header = view.header;
    let kind_name = header.kind().map_or("unknown type", PageKind::name);
    let mut text = fields(&[
        ("Page", format!("{id} ({})", page_use_label(page_use))),
        ("Size", format_bytes(view.bytes.len() as u64)),
        ("Header id", header.id.to_string()),
        ("Flags", format!("{:#06x} ({kind_name})", header.flags)),
        ("Element count", header.count.to_string()),
        ("Overflow pages", header.overflow.to_string()),
    ]);
    text.push('\n');

    text += &match header.kind() {
        Some(PageKind::Meta) => meta::render(database.metas(), database.file_len()),
        Some(PageKind::Freelist) => freelist_text(&view.free),
        Some(PageKind::Branch) => table(
            &["ELEMENT", "KEY", "CHILD PAGE"],
            element_rows(&view, flags),
        ),
        Some(PageKind::Leaf) => table(
            &["ELEMENT", "KEY", "SIZE", "VALUE"],
            element_rows(&view, flags),
        ),
        None => String::new(),
    };
    if flags.hex {
        text.push('\n');
        text += &hex_dump::render(&view, flags);
    }
    Ok(text)
}

/// Renders the page ids of a freelist. Consecutive ids are merged into ranges.
fn freelist_text(ids: &[PageId]) -> String {
    let mut runs: Vec<Range<u64>> = Vec::new();
    for id in ids {
        match runs.last_mut() {
            Some(run) if run.end == id.0 => run.end += 1,
            _ => runs.push(id.0..id.0.saturating_add(1)),
        }
    }

    let ranges: Vec<String> = runs.iter().map(id_range_text).collect();
    let list = if ranges.is_empty() {
        "none".to_owned()
    } else {
        ranges.join(", ")
    };
    format!(
        "{}: {list}\n",
        pluralize(ids.len() as u64, "free page", "free pages")
    )
}

/// Renders a single id as `3`, and several ids as the inclusive range `3..5`.
fn id_range_text(ids: &Range<u64>) -> String {
    if ids.end - ids.start == 1 {
        ids.start.to_string()
    } else {
        format!("{}..{}", ids.start, ids.end - 1)
    }
}

/// Returns one table row for each element of a branch or leaf page.
fn element_rows(view: &PageView, flags: ShowFlags) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    for (position, element) in view.elements.iter().enumerate() {
        let key = key_text(&view.bytes[element.key.clone()]);
        if let Some(child) = element.child {
            rows.push(vec![position.to_string(), key, child.to_string()]);
            continue;
        }

        let value = &view.bytes[element.value.clone()];
        let value_text = if element.is_bucket {
            "(bucket)".to_owned()
        } else if flags.redact {
            "(hidden)".to_owned()
        } else {
            truncated_hex(value)
        };
        rows.push(vec![
            position.to_string(),
            key,
            format_bytes(value.len() as u64),
            value_text,
        ]);
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_free_pages_are_merged_into_ranges() {
        assert_eq!(
            freelist_text(&[3, 4, 5, 9].map(PageId)),
            "4 free pages: 3..5, 9\n"
        );
        assert_eq!(freelist_text(&[]), "0 free pages: none\n");
    }
}
