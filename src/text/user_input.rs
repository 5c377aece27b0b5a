//! Cleans up values as users type, paste and save them: ids, addresses, names, and lists of these.
//!
//! Values from flags, environment variables and files all pass through this module, so that they
//! follow the same rules.

use std::net::Ipv6Addr;

use super::is_invisible;

/// Pairs of opening and closing quotation marks, including those that word processors insert.
const QUOTES: [(char, char); 8] = [
    ('"', '"'),
    ('\'', '\''),
    ('`', '`'),
    ('\u{201c}', '\u{201d}'),
    ('\u{201e}', '\u{201c}'),
    ('\u{2018}', '\u{2019}'),
    ('\u{201a}', '\u{2018}'),
    ('\u{ab}', '\u{bb}'),
];
/// The brackets that enclose a list in JSON, Go and shells.
const BRACKETS: [(char, char); 3] = [('[', ']'), ('(', ')'), ('{', '}')];
/// The opening and closing delimiters of placeholders in Kubernetes, shells, Helm and manuals.
const PLACEHOLDER_DELIMITERS: [(&str, &str); 4] =
    [("$(", ")"), ("${", "}"), ("{{", "}}"), ("<", ">")];
/// Characters that resemble ASCII, each string paired with the ASCII characters at the same
/// positions.
const LOOK_ALIKES: [(&str, &str); 3] = [
    // Cyrillic letters.
    (
        "аеорсухіјѕԛԝһӏАВЕКМНОРСТУХІЈЅ",
        "aeopcyxijsqwhlABEKMHOPCTYXIJS",
    ),
    // Greek letters.
    ("οναιΑΒΕΖΗΙΚΜΝΟΡΤΥΧ", "ovaiABEZHIKMNOPTYX"),
    // Dashes and the minus sign.
    (
        "\u{2010}\u{2011}\u{2012}\u{2013}\u{2014}\u{2015}\u{2212}\u{fe63}",
        "--------",
    ),
];

/// A class of characters that separates the items of a list.
#[derive(Clone, Copy, PartialEq)]
enum Separator {
    Comma,
    Semicolon,
    Newline,
    Whitespace,
}

impl Separator {
    /// Returns the separator of `list`. If several occur, the one that is declared first wins.
    fn detect(list: &str) -> Option<Separator> {
        [
            Separator::Comma,
            Separator::Semicolon,
            Separator::Newline,
            Separator::Whitespace,
        ]
        .into_iter()
        .find(|separator| list.contains(|c| separator.matches(c)))
    }

    /// Returns whether `c` is this separator, in its ASCII form or an East Asian one.
    fn matches(self, c: char) -> bool {
        match self {
            Separator::Comma => matches!(c, ',' | '\u{ff0c}' | '\u{3001}'),
            Separator::Semicolon => matches!(c, ';' | '\u{ff1b}'),
            Separator::Newline => matches!(c, '\n' | '\r'),
            Separator::Whitespace => c.is_whitespace(),
        }
    }
}

/// Removes what often surrounds a pasted value: whitespace, invisible characters and pairs of
/// quotation marks.
pub(crate) fn trim_pasted(mut text: &str) -> &str {
    loop {
        text = text.trim_matches(|c: char| c.is_whitespace() || c.is_control() || is_invisible(c));
        match strip_quotes(text) {
            Some(unquoted) => text = unquoted,
            None => return text,
        }
    }
}

/// Returns the text between a pair of quotation marks that encloses all of `text`.
fn strip_quotes(text: &str) -> Option<&str> {
    QUOTES.into_iter().find_map(|(open, close)| {
        let inner = strip_enclosing(text, open, close)?;
        // In `"a" and "b"`, the outer marks belong to different values.
        if inner.contains([open, close]) {
            None
        } else {
            Some(inner)
        }
    })
}

fn strip_enclosing(text: &str, open: char, close: char) -> Option<&str> {
    text.strip_prefix(open)?.strip_suffix(close)
}

/// Splits a list as it is written in flags, JSON, YAML, shells or spreadsheets, and trims each
/// item.
///
/// The result has at least one item. An item that is missing between two commas is returned as an
/// empty string, so that the caller can report it.
pub(crate) fn split_list(list: &str) -> Vec<&str> {
    let list = strip_list_brackets(trim_pasted(list));
    let Some(separator) = Separator::detect(list) else {
        return vec![trim_pasted(list)];
    };

    // A loop in a template often writes the separator after the last item too.
    let list = list.trim_end();
    let list = list.strip_suffix(|c| separator.matches(c)).unwrap_or(list);

    let mut items: Vec<&str> = list
        .split(|c| separator.matches(c))
        .map(trim_list_item)
        .collect();
    if separator != Separator::Comma {
        items.retain(|item| !item.is_empty());
    }
    items
}

/// Removes the brackets around a list. Those around an IPv6 address, as in `[::1]`, are kept.
fn strip_list_brackets(list: &str) -> &str {
    let inner = BRACKETS
        .into_iter()
        .find_map(|(open, close)| strip_enclosing(list, open, close));
    match inner {
        Some(inner) if inner.parse::<Ipv6Addr>().is_err() => inner.trim(),
        _ => list,
    }
}

/// Trims one item of a list, including the dash of a YAML sequence.
fn trim_list_item(item: &str) -> &str {
    let item = trim_pasted(item);
    item.strip_prefix("- ").map_or(item, trim_pasted)
}

/// Returns a placeholder in `text` that a shell, Kubernetes, Helm, Terraform or the user should
/// have replaced with a value.
pub(crate) fn find_placeholder(text: &str) -> Option<&str> {
    // Templates print these words for a missing value.
    if ["null", "undefined", "nil"].contains(&text) {
        return Some(text);
    }
    PLACEHOLDER_DELIMITERS
        .into_iter()
        .find_map(|(open, close)| find_delimited(text, open, close))
        .or_else(|| find_shell_variable(text))
        .or_else(|| find_windows_variable(text))
}

/// Returns the first part of `text` that starts with `open` and ends with `close`.
fn find_delimited<'a>(text: &'a str, open: &str, close: &str) -> Option<&'a str> {
    let from_open = &text[text.find(open)?..];
    let end = from_open.find(close)? + close.len();
    Some(&from_open[..end])
}

/// Returns the first reference of the form `$NAME`.
fn find_shell_variable(text: &str) -> Option<&str> {
    for (dollar, _) in text.match_indices('$') {
        let rest = &text[dollar + 1..];
        if rest.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') {
            let name_len = rest
                .find(|c: char| !c.is_ascii_alphanumeric() && c != '_')
                .unwrap_or(rest.len());
            return Some(&text[dollar..=dollar + name_len]);
        }
    }
    None
}

/// Returns a reference of the form `%NAME%`, if the first percent sign starts one.
fn find_windows_variable(text: &str) -> Option<&str> {
    let start = text.find('%')?;
    let (name, _) = text[start + 1..].split_once('%')?;
    if name.is_empty() || !name.chars().all(|c| c.is_ascii_uppercase() || c == '_') {
        return None;
    }
    Some(&text[start..start + name.len() + 2])
}

/// Joins a flag and its value, which is already quoted for a shell, for a command that is printed.
///
/// A value that begins with a dash, such as the server id `-q`, is attached with `=` so that it is
/// not read as a flag.
pub(crate) fn flag_with_value(flag: &str, quoted_value: &str) -> String {
    let begins_with_dash = quoted_value
        .trim_start_matches(['$', '\''])
        .starts_with('-');
    let separator = if begins_with_dash { '=' } else { ' ' };
    format!("{flag}{separator}{quoted_value}")
}

/// Decodes the `%XX` escapes of a URL. A percent sign without two hexadecimal digits stays as it
/// is.
pub(crate) fn percent_decode(text: &str) -> Vec<u8> {
    let mut pieces = text.split('%');
    let mut decoded = pieces.next().unwrap_or_default().as_bytes().to_vec();
    for piece in pieces {
        if let Some(digits) = piece.get(..2)
            && let Ok([byte]) = const_hex::decode_to_array(digits)
        {
            decoded.push(byte);
            decoded.extend(piece[2..].bytes());
        } else {
            decoded.push(b'%');
            decoded.extend(piece.bytes());
        }
    }
    decoded
}

/// Returns the ASCII character that `c` can be mistaken for, if `c` is a Cyrillic or Greek letter,
/// a full-width form or a dash.
pub(crate) fn ascii_look_alike(c: char) -> Option<char> {
    /// The distance between a full-width form and its ASCII character.
    const FULL_WIDTH_OFFSET: u32 = 0xfee0;

    if ('\u{ff01}'..='\u{ff5e}').contains(&c) {
        return char::from_u32(u32::from(c) - FULL_WIDTH_OFFSET);
    }
    LOOK_ALIKES.into_iter().find_map(|(look_alikes, ascii)| {
        let position = look_alikes.chars().position(|candidate| candidate == c)?;
        ascii.chars().nth(position)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whitespace_and_quotes_around_a_value_are_trimmed() {
        for text in [
            "n1",
            " n1\t",
            "n1\r\n",
            "\"n1\"",
            "'n1'",
            "\u{feff}n1",
            "\u{201c}n1\u{201d}",
            "\u{200b} \"n1 \" ",
        ] {
            assert_eq!(trim_pasted(text), "n1", "{text:?}");
        }
        for text in [
            "n\"1",
            "\"n1",
            "\"a\" and \"b\"",
            "[::1]:1",
            "it's",
            "\"",
            "",
        ] {
            assert_eq!(trim_pasted(text), text);
        }
    }

    #[test]
    fn all_list_notations_give_the_same_items() {
        for list in [
            "a,b,c",
            " a, b ,c",
            "\"a,b,c\"",
            "\"a\",\"b\",\"c\"",
            "[\"a\", \"b\", \"c\"]",
            "[a b c]",
            "(a b c)",
            "a;b;c",
            "a b c",
            "a\nb\nc\n",
            "- a\n- b\n- c\n",
            "a,b,c,",
            "a,\n  b,\n  c",
            "a\u{ff0c}b\u{ff0c}c",
            "a,b,\u{a0}\u{200b}c",
        ] {
            assert_eq!(split_list(list), ["a", "b", "c"], "{list:?}");
        }
        assert_eq!(
            split_list("a,,c"),
            ["a", "", "c"],
            "a missing item is kept as an empty string"
        );
        assert_eq!(split_list(""), [""]);
        assert_eq!(split_list("[::1]:1,[::2]:1"), ["[::1]:1", "[::2]:1"]);
        assert_eq!(
            split_list("[\"[::1]:1\",\"[::2]:1\"]"),
            ["[::1]:1", "[::2]:1"]
        );
        assert_eq!(split_list("[::1]"), ["[::1]"]);
    }

    #[test]
    fn unreplaced_placeholders_are_found() {
        for (text, found) in [
            ("n1,$(POD_NAME)", "$(POD_NAME)"),
            ("${HOSTNAME}-1", "${HOSTNAME}"),
            ("/data/$POD_NAME/raft", "$POD_NAME"),
            ("{{ .Values.id }}", "{{ .Values.id }}"),
            ("<id>", "<id>"),
            ("a<no value>", "<no value>"),
            ("%POD_NAME%", "%POD_NAME%"),
            ("null", "null"),
        ] {
            assert_eq!(find_placeholder(text), Some(found), "{text:?}");
        }
        for text in [
            "n1",
            "a$",
            "$1",
            "[fe80::1%eth0]:1",
            "100%",
            "a<b",
            "nullable",
            "~/raft",
        ] {
            assert_eq!(find_placeholder(text), None, "{text:?}");
        }
    }

    #[test]
    fn look_alike_characters_map_to_ascii() {
        assert_eq!(
            ['\u{441}', '\u{2013}', '\u{ff2e}', '\u{3bf}'].map(ascii_look_alike),
            ['c', '-', 'N', 'o'].map(Some)
        );
        assert_eq!(['c', 'ü', 'ж', '定'].map(ascii_look_alike), [None; 4]);
    }
}
