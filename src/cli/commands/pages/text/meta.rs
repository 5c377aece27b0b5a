//! The text output of `pages meta`.

use std::fmt::Write;

use crate::bolt::{Meta, Metas};
use crate::cli::render::text::{fields, format_bytes, paragraph};

/// Renders both meta pages, and explains which one bbolt uses.
pub(crate) fn render(metas: &Metas, file_len: u64) -> String {
    let reason = match &metas.slots {
        [Ok(first), Ok(second)] if first.txid == second.txid => {
            "both meta pages have the same transaction id"
        }
        [Ok(_), Ok(_)] => "it has the higher transaction id",
        _ => "the other meta page is invalid. bbolt does not report this fallback",
    };
    let mut text = paragraph(&format!(
        "bbolt uses meta page {}, because {reason}.",
        metas.live
    ));

    for (slot, meta) in metas.slots.iter().enumerate() {
        let label = if slot == metas.live { " (in use)" } else { "" };
        _ = writeln!(text, "\nMeta page {slot}{label}");
        match meta {
            Ok(meta) => text += &meta_fields(meta),
            Err(error) => text += &paragraph(&format!("Invalid: {error}")),
        }
    }

    let page_count = metas.live().high_water.0;
    let allocated_len = page_count.saturating_mul(metas.page_size as u64);
    _ = writeln!(
        text,
        "\nFile size: {file_len} bytes ({allocated_len} bytes allocated to pages)"
    );
    text
}

fn meta_fields(meta: &Meta) -> String {
    let freelist = match meta.freelist {
        Some(page) => format!("page {page}"),
        None => "not stored".to_owned(),
    };
    fields(&[
        ("Transaction", meta.txid.to_string()),
        ("Page size", format_bytes(u64::from(meta.page_size))),
        (
            "Root bucket",
            format!("page {}, sequence {}", meta.root.root, meta.root.sequence),
        ),
        ("Freelist", freelist),
        ("High-water mark", format!("page {}", meta.high_water)),
    ])
}
