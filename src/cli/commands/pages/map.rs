//! `pages FILE map`: a picture of a file.

use std::fmt::Write;

use super::{damaged, word};
use crate::bolt::{PageUse, Survey};
use crate::cli::render::text::table;

/// Cells of a line.
const WIDTH: u64 = 64;
/// Lines at most: a larger file has more pages a cell.
const MOST_LINES: u64 = 32;

/// A sign for each use. The later one wins where a cell has several: it is what people look for.
const SIGNS: [(PageUse, char); 8] = [
    (PageUse::Free, '.'),
    (PageUse::Overflow, '-'),
    (PageUse::Leaf, 'L'),
    (PageUse::Branch, 'B'),
    (PageUse::Freelist, 'F'),
    (PageUse::Meta, 'M'),
    (PageUse::Lost, '?'),
    (PageUse::Damaged, '!'),
];

pub(crate) fn map(survey: &Survey) -> String {
    let total = survey.page_count();
    let scale = total.div_ceil(WIDTH * MOST_LINES).max(1);
    let cells = usize::try_from(total.div_ceil(scale)).unwrap_or_default();
    // What most pages of a cell are, in runs: a gap of terabytes is one.
    let mut ranks = vec![[0_u64; SIGNS.len()]; cells];
    let mut counts = [0_u64; SIGNS.len()];
    for (kind, first, length) in survey.runs() {
        let rank = SIGNS
            .iter()
            .position(|(known, _)| *known == kind)
            .unwrap_or_default();
        counts[rank] += length;
        let (mut at, end) = (first.0, first.0 + length);
        while at < end {
            let cell = at / scale;
            let next = ((cell + 1) * scale).min(end);
            if let Some(cell) = usize::try_from(cell)
                .ok()
                .and_then(|cell| ranks.get_mut(cell))
            {
                cell[rank] += next - at;
            }
            at = next;
        }
    }
    let sign = |cell: &[u64; SIGNS.len()]| SIGNS[rank(cell)].1;
    let picture: Vec<char> = ranks.iter().map(sign).collect();
    let mut text = String::new();
    for (line, cells) in (0_u64..).zip(picture.chunks(64)) {
        _ = writeln!(
            text,
            "{:>10}  {}",
            line * WIDTH * scale,
            String::from_iter(cells)
        );
    }
    let each = if scale == 1 {
        "one page".to_owned()
    } else {
        format!("{scale} pages")
    };
    _ = writeln!(
        text,
        "\nEach symbol represents {each}. Each line starts with the id of its first page.\n"
    );
    let mut legend = Vec::new();
    for ((kind, sign), count) in SIGNS.into_iter().zip(counts).rev() {
        if count > 0 {
            let share = format!("{}%", count * 100 / total.max(1));
            legend.push(vec![sign.to_string(), word(kind), count.to_string(), share]);
        }
    }
    text += &table(&["SYMBOL", "TYPE", "PAGES", "SHARE"], legend);
    damaged(survey, &mut text);
    text
}

/// Damaged, lost and meta pages show wherever they are; of the others what most pages are.
fn rank(cell: &[u64; SIGNS.len()]) -> usize {
    let worth_seeing = (5..SIGNS.len()).rev().find(|rank| cell[*rank] > 0);
    let most = || (0..5).max_by_key(|rank| cell[*rank]).unwrap_or_default();
    worth_seeing.unwrap_or_else(most)
}
