//! Words as people type, paste and save them: ids, addresses, names, and lists of these.
//!
//! Whatever gives us a word, a flag, a variable or a file, it goes through here: [`plain`] leaves
//! out what nobody means by it, [`items`] makes words of a list, and [`unfilled`] finds what a
//! template or a shell should have filled in.

use super::is_invisible;

/// Quotes that belong together, also those of word processors.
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
/// Brackets around a list in JSON, Go and shells.
const BRACKETS: [(char, char); 3] = [('[', ']'), ('(', ')'), ('{', '}')];
/// Separators of the words of a list, which is split at the first of these kinds that it has: the
/// commas of several keyboards, the semicolons of spreadsheets, line ends, blanks.
const SEPARATORS: [fn(char) -> bool; 4] = [
    |letter| matches!(letter, ',' | '\u{ff0c}' | '\u{3001}'),
    |letter| matches!(letter, ';' | '\u{ff1b}'),
    |letter| matches!(letter, '\n' | '\r'),
    char::is_whitespace,
];

/// A word without what is around it by accident: blanks, line ends, invisible characters, and a
/// pair of quotes.
pub(crate) fn plain(text: &str) -> &str {
    let text = text.trim_matches(|letter: char| {
        letter.is_whitespace() || letter.is_control() || is_invisible(letter)
    });
    // With more of the same quotes within, they are those of several words.
    let quoted =
        |pair: (char, char)| within(text, pair).filter(|inner| !inner.contains([pair.0, pair.1]));
    QUOTES.into_iter().find_map(quoted).map_or(text, plain)
}

fn within(text: &str, (open, close): (char, char)) -> Option<&str> {
    text.strip_prefix(open)?.strip_suffix(close)
}

/// The words of a list, at least one, as flags, variables, JSON, YAML, shells and spreadsheets have
/// it. Each is plain; one that is missing between two separators is empty.
pub(crate) fn items(list: &str) -> Vec<&str> {
    let mut list = plain(list);
    // An IPv6 address without a port has brackets too.
    let is_list = |inner: &&str| inner.parse::<std::net::Ipv6Addr>().is_err();
    if let Some(inner) = BRACKETS
        .into_iter()
        .find_map(|pair| within(list, pair))
        .filter(is_list)
    {
        list = inner.trim();
    }
    let Some(is_separator) = SEPARATORS
        .into_iter()
        .find(|is_separator| list.contains(is_separator))
    else {
        return vec![plain(list)];
    };
    // A loop of a template ends each word with the separator.
    let list = list.trim_end();
    let list = list.strip_suffix(is_separator).unwrap_or(list);
    let words = list.split(is_separator).map(|word| {
        let word = plain(word);
        word.strip_prefix("- ").map_or(word, plain)
    });
    match is_separator(',') {
        true => words.collect(),
        false => words.filter(|word| !word.is_empty()).collect(),
    }
}

/// The part of a template that a text still has: the first thing that a shell, Kubernetes, Helm,
/// Terraform or a person should have replaced.
pub(crate) fn unfilled(text: &str) -> Option<&str> {
    if ["null", "undefined", "nil"].contains(&text) {
        return Some(text);
    }
    let pairs = [("$(", ")"), ("${", "}"), ("{{", "}}"), ("<", ">")];
    let in_pair = |(open, close): (&str, &str)| {
        let start = text.find(open)?;
        let len = text[start..].find(close)?;
        Some(&text[start..start + len + close.len()])
    };
    pairs
        .into_iter()
        .find_map(in_pair)
        .or_else(|| of_shell(text))
        .or_else(|| of_windows(text))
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
        match piece
            .get(..2)
            .map(const_hex::decode)
            .as_ref()
            .map(|bytes| bytes.as_deref())
        {
            Some(Ok(&[byte])) => {
                decoded.push(byte);
                decoded.extend(piece[2..].bytes());
            }
            _ => {
                decoded.push(b'%');
                decoded.extend(piece.bytes());
            }
        }
    }
    decoded
}

/// `$NAME`.
fn of_shell(text: &str) -> Option<&str> {
    let is_of_name = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    text.match_indices('$').find_map(|(at, _)| {
        let name = &text[at + 1..];
        let len = name
            .find(|letter| !is_of_name(letter))
            .unwrap_or(name.len());
        name.starts_with(|letter: char| is_of_name(letter) && !letter.is_ascii_digit())
            .then(|| &text[at..=at + len])
    })
}

/// `%NAME%`.
fn of_windows(text: &str) -> Option<&str> {
    let start = text.find('%')?;
    let len = text[start + 1..].find('%').filter(|len| *len > 0)?;
    let name = &text[start + 1..start + 1 + len];
    name.chars()
        .all(|letter| letter.is_ascii_uppercase() || letter == '_')
        .then(|| &text[start..start + len + 2])
}

/// The ASCII character that another one is taken for: letters of other alphabets that look the
/// same, wide forms, dashes.
pub(crate) fn look_alike(letter: char) -> Option<char> {
    const ALIKE: [(&str, &str); 3] = [
        // Cyrillic.
        (
            "аеорсухіјѕԛԝһӏАВЕКМНОРСТУХІЈЅ",
            "aeopcyxijsqwhlABEKMHOPCTYXIJS",
        ),
        // Greek.
        ("οναιΑΒΕΖΗΙΚΜΝΟΡΤΥΧ", "ovaiABEZHIKMNOPTYX"),
        // Dashes, and the sign for minus.
        (
            "\u{2010}\u{2011}\u{2012}\u{2013}\u{2014}\u{2015}\u{2212}\u{fe63}",
            "--------",
        ),
    ];
    if let wide @ '\u{ff01}'..='\u{ff5e}' = letter {
        return char::from_u32(wide as u32 - 0xfee0);
    }
    ALIKE.into_iter().find_map(|(others, ascii)| {
        others
            .chars()
            .zip(ascii.chars())
            .find(|(other, _)| *other == letter)
            .map(|(_, ascii)| ascii)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_around_a_word_is_left_out() {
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
            assert_eq!(plain(text), "n1", "{text:?}");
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
            assert_eq!(plain(text), text);
        }
    }

    #[test]
    fn a_list_is_the_same_however_it_is_written() {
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
            assert_eq!(items(list), ["a", "b", "c"], "{list:?}");
        }
        assert_eq!(
            items("a,,c"),
            ["a", "", "c"],
            "a missing word is not left out"
        );
        assert_eq!(items(""), [""]);
        assert_eq!(items("[::1]:1,[::2]:1"), ["[::1]:1", "[::2]:1"]);
        assert_eq!(items("[\"[::1]:1\",\"[::2]:1\"]"), ["[::1]:1", "[::2]:1"]);
        assert_eq!(items("[::1]"), ["[::1]"]);
    }

    #[test]
    fn what_nothing_filled_in_is_found() {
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
            assert_eq!(unfilled(text), Some(found), "{text:?}");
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
            assert_eq!(unfilled(text), None, "{text:?}");
        }
    }

    #[test]
    fn letters_that_look_the_same_are_known() {
        assert_eq!(
            ['\u{441}', '\u{2013}', '\u{ff2e}', '\u{3bf}'].map(look_alike),
            ['c', '-', 'N', 'o'].map(Some)
        );
        assert_eq!(['c', 'ü', 'ж', '定'].map(look_alike), [None; 4]);
    }
}
