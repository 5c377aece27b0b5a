//! The text output of `pages list`.

use super::labels::{corrupt_pages_text, page_use_label};
use crate::bolt;
use crate::cli::render::json::pages::read_page_fills;
use crate::cli::render::text::table;
use crate::state::Database;

/// Renders one row for each run of consecutive pages with the same use.
pub(crate) fn render(database: &Database) -> Result<String, bolt::Error> {
    let survey = database.page_map()?;
    let fills = read_page_fills(database)?;

    let rows = survey.runs().map(|(page_use, first, page_count)| {
        let ids = if page_count == 1 {
            first.to_string()
        } else {
            format!("{first}..{}", first.0 + page_count - 1)
        };
        let fill = fills.get(&first);
        let elements = fill.map(|fill| fill.elements.to_string());
        let percent = fill.map(|fill| format!("{}%", fill.used_len * 100 / fill.len.max(1)));
        vec![
            ids,
            page_use_label(page_use),
            page_count.to_string(),
            elements.unwrap_or_default(),
            percent.unwrap_or_default(),
        ]
    });
    Ok(table(&["PAGE", "TYPE", "PAGES", "ELEMENTS", "FILL"], rows) + &corrupt_pages_text(&survey))
}
