//! Aligned tables and field lists. Line breaks in cells and values are escaped.

use comfy_table::{Table, presets};

use super::{MAX_COLUMNS, wrap};
use crate::text::one_line;

/// Renders a table without borders.
pub(crate) fn table(header: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut table = Table::new();
    table
        .load_style(presets::NOTHING)
        .set_header(header.to_vec());
    for row in rows {
        table.add_row(row.iter().map(|cell| one_line(cell)));
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }

    let mut text = String::new();
    for line in table.to_string().lines() {
        text += line.trim_end();
        text += "\n";
    }
    text
}

/// Renders a table that fits in [`MAX_COLUMNS`]. While it is too wide, its widest column is removed
/// and each cell of that column is shown below its row. The first column always stays.
pub(crate) fn narrow_table(header: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut header = header.to_vec();
    let mut rows: Vec<Vec<String>> = rows.into_iter().collect();
    let mut text_below_rows = vec![String::new(); rows.len()];

    let mut rendered = table(&header, rows.clone());
    while is_too_wide(&rendered)
        && let Some(column) = (1..header.len()).max_by_key(|column| column_width(&rows, *column))
    {
        let label = header.remove(column).to_lowercase();
        for (row, text_below) in rows.iter_mut().zip(&mut text_below_rows) {
            if column < row.len() {
                let cell = row.remove(column);
                *text_below += &wrap("  ", 4, &format!("{label}: {cell}"));
            }
        }
        rendered = table(&header, rows.clone());
    }

    let mut lines = rendered.split_inclusive('\n');
    let mut text = lines.next().unwrap_or_default().to_owned();
    for (row_line, text_below) in lines.zip(&text_below_rows) {
        text += row_line;
        text += text_below;
    }
    text
}

/// Renders a table whose last column is prose, which is wrapped within that column. Each line begins
/// with `indent`.
pub(crate) fn wrapped_table<const N: usize>(
    indent: &str,
    header: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> String {
    let mut lines = vec![Vec::from(header.map(str::to_uppercase))];
    lines.extend(rows.map(Vec::from));

    let mut text = String::new();
    for cells in &lines {
        let Some((prose, labels)) = cells.split_last() else {
            continue;
        };
        let mut prefix = indent.to_owned();
        for (column, label) in labels.iter().enumerate() {
            let width = column_width(&lines, column).unwrap_or_default();
            prefix += &format!("{:width$}  ", one_line(label));
        }
        text += &wrap(&prefix, prefix.len(), prose);
    }
    text
}

fn is_too_wide(text: &str) -> bool {
    text.lines().any(|line| line.chars().count() > MAX_COLUMNS)
}

/// Returns the length of the longest cell in a column, or `None` if no row has that column.
fn column_width(rows: &[Vec<String>], column: usize) -> Option<usize> {
    rows.iter()
        .filter_map(|row| row.get(column))
        .map(String::len)
        .max()
}

/// Renders one `Name:  value` line per field, with the values aligned. A field without a name
/// continues the previous one.
pub(crate) fn fields(fields: &[(&str, String)]) -> String {
    let width = fields
        .iter()
        .map(|(name, _)| name.len() + 1)
        .max()
        .unwrap_or_default();
    let mut text = String::new();
    for (name, value) in fields {
        let label = if name.is_empty() {
            String::new()
        } else {
            format!("{name}:")
        };
        text += &format!("{label:<width$}  {}\n", one_line(value));
    }
    text
}
