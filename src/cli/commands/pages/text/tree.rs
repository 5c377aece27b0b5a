//! The text output of `pages tree`.

use std::fmt::Write;

use super::labels::key_text;
use crate::bolt::{self, TreeItem, TreePage};
use crate::cli::render::text::pluralize;
use crate::state::Database;

/// Renders the B+ tree with one line per page or inline bucket, indented by its depth.
pub(crate) fn render(database: &Database) -> Result<String, bolt::Error> {
    let mut text = String::new();
    database.walk_tree(&mut |item| {
        let (depth, line) = match item {
            TreeItem::Page(page) => (page.depth, describe_page(page)),
            TreeItem::Inline(depth, name, header) => {
                let bucket = describe_bucket(name, header.sequence);
                (depth, format!("{bucket}: stored inline in its parent page"))
            }
            TreeItem::Damaged(depth, page, error) => {
                (depth, format!("CORRUPT page {page}: {error}"))
            }
        };
        _ = writeln!(text, "{:indent$}{line}", "", indent = 2 * depth);
        true
    })?;
    Ok(text)
}

/// Describes a branch or leaf page. The root page of a bucket starts with the bucket's name.
fn describe_page(page: &TreePage) -> String {
    let mut line = match &page.bucket {
        None => String::new(),
        Some((name, _)) if name.is_empty() => "root bucket: ".to_owned(),
        Some((name, header)) => describe_bucket(name, header.sequence) + ": ",
    };
    _ = write!(line, "{} page {}", page.kind.name(), page.id);
    if page.overflow > 0 {
        let overflow = pluralize(u64::from(page.overflow), "overflow page", "overflow pages");
        _ = write!(line, " (with {overflow})");
    }
    _ = write!(
        line,
        ": {}",
        pluralize(page.count as u64, "element", "elements")
    );
    if let Some((first, last)) = &page.keys {
        _ = write!(line, ", keys {} to {}", key_text(first), key_text(last));
    }
    line
}

fn describe_bucket(name: &[u8], sequence: u64) -> String {
    format!("bucket {} (sequence {sequence})", key_text(name))
}
