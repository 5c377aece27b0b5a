//! Text for people: tables, counts, sizes.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use comfy_table::{Table, presets};

use crate::raft::LogSummary;
use crate::report::{one_line, printable};

/// The word that begins the output of a command. Each word means the same in every command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResultWord {
    /// The command did its work and found no problem.
    Ok,
    /// The command did its work, but something needs attention.
    Warning,
    /// The command found an error.
    Failed,
    /// A safety check stopped the command before it changed anything.
    Refused,
    /// The command could not check or read everything.
    Incomplete,
}

impl ResultWord {
    pub(crate) const ALL: [ResultWord; 5] = [
        ResultWord::Ok,
        ResultWord::Warning,
        ResultWord::Failed,
        ResultWord::Refused,
        ResultWord::Incomplete,
    ];

    pub(crate) fn as_str(self) -> &'static str {
        match self {
            ResultWord::Ok => "OK",
            ResultWord::Warning => "WARNING",
            ResultWord::Failed => "FAILED",
            ResultWord::Refused => "REFUSED",
            ResultWord::Incomplete => "INCOMPLETE",
        }
    }
}

/// Renders the first line of a command's output, such as `OK: 3 servers checked`.
pub(crate) fn result_line(word: ResultWord, summary: &str) -> String {
    paragraph(&format!("{}: {summary}", word.as_str()))
}

/// Wraps unindented text at 80 columns.
pub(crate) fn paragraph(text: &str) -> String {
    filled("", 0, text)
}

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
    let lines: Vec<String> = table
        .to_string()
        .lines()
        .map(|line| format!("{}\n", line.trim_end()))
        .collect();
    lines.concat()
}

/// A table of at most 80 columns: the cells of columns that make it wider are in lines of their
/// own, below their rows.
pub(crate) fn narrow_table(header: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let (mut header, mut rows) = (header.to_vec(), rows.into_iter().collect::<Vec<_>>());
    let mut below = vec![String::new(); rows.len() + 1];
    loop {
        let text = table(&header, rows.clone());
        let width = |column: &usize| {
            rows.iter()
                .filter_map(|row| Some(row.get(*column)?.len()))
                .max()
        };
        let is_wide = text.lines().any(|line| line.chars().count() > 80);
        let Some(widest) = (1..header.len()).max_by_key(width).filter(|_| is_wide) else {
            return text
                .lines()
                .zip(below)
                .map(|(line, below)| format!("{line}\n{below}"))
                .collect();
        };
        let name = header.remove(widest).to_lowercase();
        for (row, below) in rows
            .iter_mut()
            .zip(&mut below[1..])
            .filter(|(row, _)| widest < row.len())
        {
            *below += &filled(
                "  ",
                4,
                &format!("{name}: {}", one_line(&row.remove(widest))),
            );
        }
    }
}

/// A value, or a dash where there is none.
pub(crate) fn or_dash(value: Option<impl std::fmt::Display>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// Renders one `Name:  value` line per field, with the values aligned.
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
        text += &format!("{label:<width$}  {value}\n");
    }
    text
}

/// Lines of at most 80 columns: the first begins with `first`, the others with `indent` blanks. A
/// name, a flag or a hash stays whole.
pub(crate) fn filled(first: &str, indent: usize, text: &str) -> String {
    let indent = " ".repeat(indent);
    let options = textwrap::Options::new(80)
        .initial_indent(first)
        .subsequent_indent(&indent)
        .break_words(false)
        .word_splitter(textwrap::WordSplitter::NoHyphenation);
    textwrap::fill(&printable(text), options) + "\n"
}

/// Names that are listed; a damaged list of members can have a hundred thousand.
const MOST_NAMES: usize = 20;

/// Names in one line, as many as somebody would read.
pub(crate) fn listed(names: &[impl AsRef<str>]) -> String {
    let shown: Vec<String> = names
        .iter()
        .take(MOST_NAMES)
        .map(|name| one_line(name.as_ref()))
        .collect();
    match names.len().saturating_sub(MOST_NAMES) {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

/// A line for each of the first of many, and one that counts the rest.
pub(crate) fn lines<T>(many: &[T], line: impl Fn(&T) -> String) -> Vec<String> {
    let more = many.len().saturating_sub(MOST_NAMES);
    let rest = (more > 0).then(|| format!("and {more} more"));
    many.iter().take(MOST_NAMES).map(line).chain(rest).collect()
}

/// First and last index of a log.
pub(crate) fn index_range(log: &LogSummary) -> String {
    or_dash(
        log.first
            .zip(log.last)
            .map(|((first, _), (last, _))| format!("{first}..{last}")),
    )
}

/// `1 entry`, `2 entries`.
pub(crate) fn count(number: u64, one: &str, many: &str) -> String {
    format!("{number} {}", if number == 1 { one } else { many })
}

/// Bytes with a unit that leaves at most four digits.
pub(crate) fn bytes(len: u64) -> String {
    match len {
        0..10_240 => format!("{len} B"),
        10_240..10_485_760 => format!("{} KiB", len / 1024),
        10_485_760..10_737_418_240 => format!("{} MiB", len / (1024 * 1024)),
        _ => format!("{} GiB", len / (1024 * 1024 * 1024)),
    }
}

/// A value that was read, or the word for one that could not be.
pub(crate) fn known(value: Option<impl std::fmt::Display>) -> String {
    value.map_or_else(|| "unreadable".to_owned(), |value| value.to_string())
}

/// A path as a word of a command, which is never taken for a flag.
pub(crate) fn path_word(path: &Path) -> String {
    let is_stdin = path == "-" && !path.is_dir();
    if path.as_os_str().as_bytes().starts_with(b"-") && !is_stdin {
        word(&Path::new(".").join(path))
    } else {
        word(path)
    }
}

/// A word of a command, in quotes where a shell needs them. It is one line, and a shell makes the
/// same word of it.
pub(crate) fn word(text: &(impl AsRef<OsStr> + ?Sized)) -> String {
    let bytes = text.as_ref().as_bytes();
    let text = str::from_utf8(bytes).ok();
    let is_plain = |letter: char| letter.is_alphanumeric() || "-_./:=@%+,".contains(letter);
    match text {
        Some(text) if !text.is_empty() && text.chars().all(is_plain) => text.to_owned(),
        Some(text) if one_line(text) == text => format!("'{}'", text.replace('\'', "'\\''")),
        // What can't be shown is written in digits, which bash, zsh and ksh read.
        _ => {
            let digits = |byte: &u8| match byte {
                b'\'' | b'\\' => format!("\\{}", char::from(*byte)),
                b' '..=b'~' => char::from(*byte).to_string(),
                // Three digits, so that none that follows belongs to them.
                byte => format!("\\{byte:03o}"),
            };
            format!("$'{}'", bytes.iter().map(digits).collect::<String>())
        }
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;
    use std::process::Command;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_word_is_quoted_only_where_a_shell_would_change_it() {
        assert_eq!(word("/data/raft/n1"), "/data/raft/n1");
        assert_eq!(word("my disk"), "'my disk'");
        assert_eq!(word("it's"), r"'it'\''s'");
        assert_eq!(word(""), "''");
        assert_eq!(word("a\nb'c\u{202e}"), r"$'a\012b\'c\342\200\256'");
        assert_eq!(path_word(Path::new("-n1")), "./-n1");
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        /// Whatever somebody has called a server or a directory.
        #[test]
        fn a_shell_makes_the_same_words_of_a_suggested_command(names in vec(vec(1_u8.., 0..20), 1..20), text in "\\PC*") {
            let paths = names.iter().map(|name| Path::new(OsStr::from_bytes(name)));
            let words: Vec<String> = paths.map(path_word).chain([word(&text)]).collect();
            let command = format!("printf '%s\\0' {}", words.join(" "));
            prop_assert_eq!(command.lines().count(), 1);
            prop_assert_eq!(printable(&command), command.as_str());
            let read = Command::new("bash").args(["-c", &command]).output().unwrap().stdout;
            let plain = |name: &Vec<u8>| if name.starts_with(b"-") && name.len() > 1 { [b"./", &name[..]].concat() } else { name.clone() };
            let expected: Vec<u8> = names.iter().map(plain).chain([text.into_bytes()]).flat_map(|word| [word, vec![0]].concat()).collect();
            prop_assert_eq!(read, expected);
        }
    }
}
