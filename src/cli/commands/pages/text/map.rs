//! The text output of `pages map`, which draws a database as a grid of symbols.

use std::fmt::Write;

use super::labels::{corrupt_pages_text, page_use_label};
use crate::bolt::{PageMap, PageUse};
use crate::cli::render::text::table;

const CELLS_PER_LINE: usize = 64;
/// The maximum number of cells in the grid. In a larger file, each cell represents several pages.
const MAX_CELLS: u64 = 32 * CELLS_PER_LINE as u64;

/// The symbol of each page use, in ascending order of priority.
const SYMBOLS: [(PageUse, char); 8] = [
    (PageUse::Free, '.'),
    (PageUse::Overflow, '-'),
    (PageUse::Leaf, 'L'),
    (PageUse::Branch, 'B'),
    (PageUse::Freelist, 'F'),
    (PageUse::Meta, 'M'),
    (PageUse::Lost, '?'),
    (PageUse::Damaged, '!'),
];
/// The lowest priority at which a single page determines the symbol of its cell.
const ALWAYS_SHOWN_PRIORITY: usize = 5;

/// The number of pages with each use, in the order of [`SYMBOLS`].
type UseCounts = [u64; SYMBOLS.len()];

/// Renders the grid, its legend, and the errors of corrupt pages.
pub(crate) fn render(survey: &PageMap) -> String {
    let pages_per_cell = survey.page_count().div_ceil(MAX_CELLS).max(1);
    let symbols: Vec<char> = count_pages_per_cell(survey, pages_per_cell)
        .iter()
        .map(cell_symbol)
        .collect();

    let mut text = String::new();
    for (line_number, line) in (0_u64..).zip(symbols.chunks(CELLS_PER_LINE)) {
        let first_page = line_number * CELLS_PER_LINE as u64 * pages_per_cell;
        _ = writeln!(text, "{first_page:>10}  {}", String::from_iter(line));
    }

    let scale = if pages_per_cell == 1 {
        "one page".to_owned()
    } else {
        format!("{pages_per_cell} pages")
    };
    _ = writeln!(
        text,
        "\nEach symbol represents {scale}. Each line starts with the id of its first page.\n"
    );
    text + &legend(survey) + &corrupt_pages_text(survey)
}

/// Counts the pages of each use in each cell.
///
/// The loop advances by cells, not by pages, because one run can span terabytes.
fn count_pages_per_cell(survey: &PageMap, pages_per_cell: u64) -> Vec<UseCounts> {
    let cell_count =
        usize::try_from(survey.page_count().div_ceil(pages_per_cell)).unwrap_or_default();
    let mut cells = vec![UseCounts::default(); cell_count];
    for (page_use, first, page_count) in survey.runs() {
        let run_end = first.0 + page_count;
        let mut page = first.0;
        while page < run_end {
            let cell_index = page / pages_per_cell;
            let end_in_cell = ((cell_index + 1) * pages_per_cell).min(run_end);
            if let Ok(cell_index) = usize::try_from(cell_index)
                && let Some(cell) = cells.get_mut(cell_index)
            {
                cell[priority(page_use)] += end_in_cell - page;
            }
            page = end_in_cell;
        }
    }
    cells
}

/// Returns the position of a page use in [`SYMBOLS`].
fn priority(page_use: PageUse) -> usize {
    SYMBOLS
        .iter()
        .position(|(listed, _)| *listed == page_use)
        .unwrap_or_default()
}

/// Returns the symbol of a cell. Corrupt, unreachable and meta pages are always shown. Otherwise
/// the most frequent use wins.
fn cell_symbol(counts: &UseCounts) -> char {
    let always_shown =
        (ALWAYS_SHOWN_PRIORITY..SYMBOLS.len()).rfind(|priority| counts[*priority] > 0);
    let most_frequent = (0..ALWAYS_SHOWN_PRIORITY).max_by_key(|priority| counts[*priority]);
    let (_, symbol) = SYMBOLS[always_shown.or(most_frequent).unwrap_or_default()];
    symbol
}

/// Renders the symbol, page count and share of each use that occurs in the file.
fn legend(survey: &PageMap) -> String {
    let mut counts = UseCounts::default();
    for (page_use, _, page_count) in survey.runs() {
        counts[priority(page_use)] += page_count;
    }

    let mut rows = Vec::new();
    for ((page_use, symbol), count) in SYMBOLS.into_iter().zip(counts).rev() {
        if count > 0 {
            let share = format!("{}%", count * 100 / survey.page_count().max(1));
            rows.push(vec![
                symbol.to_string(),
                page_use_label(page_use),
                count.to_string(),
                share,
            ]);
        }
    }
    table(&["SYMBOL", "TYPE", "PAGES", "SHARE"], rows)
}
