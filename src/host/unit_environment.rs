//! Computes the environment and the arguments that systemd passes to a service.
//! (systemd.exec(5), systemd.service(5))

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

/// The environment variables of a service. A later assignment replaces an earlier one, even with an
/// empty value.
#[derive(Default)]
pub(super) struct UnitEnvironment(BTreeMap<String, String>);

impl UnitEnvironment {
    /// Parses the property `Environment` as `systemctl show` prints it.
    pub(super) fn from_property(property: &str) -> UnitEnvironment {
        let mut environment = UnitEnvironment::default();
        for assignment in split_words(property) {
            if let Some((name, value)) = assignment.split_once('=') {
                environment.0.insert(name.to_owned(), value.to_owned());
            }
        }
        environment
    }

    /// Applies the assignments in the content of an `EnvironmentFile=`.
    pub(super) fn apply_file(&mut self, content: &str) {
        let mut chars = content.chars().peekable();
        loop {
            while chars.next_if(|c| c.is_whitespace()).is_some() {}
            match chars.peek() {
                None => return,
                Some('#' | ';') => while chars.next_if(|c| *c != '\n').is_some() {},
                Some(_) => {
                    let mut name = String::new();
                    while let Some(c) = chars.next_if(|c| !matches!(c, '=' | '\n')) {
                        name.push(c);
                    }
                    if chars.next() == Some('=') {
                        self.0
                            .insert(name.trim_end().to_owned(), read_file_value(&mut chars));
                    }
                }
            }
        }
    }

    /// Returns the name and the value of each variable.
    pub(super) fn vars(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Expands the variables in the arguments of `ExecStart=`. An argument `$NAME` becomes the
    /// words of the value, and `${NAME}` is replaced within an argument.
    pub(super) fn expand_args<'a>(&self, args: impl Iterator<Item = &'a str>) -> Vec<String> {
        let mut expanded = Vec::new();
        for arg in args {
            match arg.strip_prefix('$') {
                Some(name) if !name.starts_with(['{', '$']) => {
                    expanded.extend(split_words(self.0.get(name).map_or("", String::as_str)));
                }
                _ => expanded.push(self.replace_references(arg)),
            }
        }
        expanded
    }

    /// Replaces each `${NAME}` in `arg`. A reference to an unknown variable is kept, because
    /// systemd itself sets some variables.
    fn replace_references(&self, arg: &str) -> String {
        let mut parts = arg.split("${");
        let mut replaced = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            if let Some((name, rest)) = part.split_once('}')
                && let Some(value) = self.0.get(name)
            {
                replaced.extend([value, rest]);
            } else {
                replaced.extend(["${", part]);
            }
        }
        replaced
    }
}

/// Splits text at whitespace that is outside of quotes, and removes the quotes.
fn split_words(text: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '\'' | '"' => read_quoted(&mut chars, c, word.get_or_insert_default()),
            '\\' => word.get_or_insert_default().extend(chars.next()),
            _ if c.is_whitespace() => words.extend(word.take()),
            _ => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    words
}

/// Reads the value of an assignment in an environment file. Quotes are special only before the
/// first unquoted character, and whitespace around the value is dropped.
fn read_file_value(chars: &mut Peekable<Chars<'_>>) -> String {
    let mut value = String::new();
    while let Some(c) = chars.next_if(|c| matches!(c, ' ' | '\t' | '\'' | '"')) {
        if matches!(c, '\'' | '"') {
            read_quoted(chars, c, &mut value);
        }
    }
    let mut len_without_trailing_space = value.len();
    while let Some(c) = chars.next_if(|c| *c != '\n') {
        if c == '\\' {
            // A backslash before a line break continues the line.
            value.extend(chars.next().filter(|escaped| *escaped != '\n'));
        } else {
            value.push(c);
        }
        if !c.is_whitespace() {
            len_without_trailing_space = value.len();
        }
    }
    value.truncate(len_without_trailing_space);
    value
}

/// Appends the text up to the closing `quote` to `value`. As in a shell, a backslash is special
/// only in double quotes, and only before certain characters.
fn read_quoted(chars: &mut Peekable<Chars<'_>>, quote: char, value: &mut String) {
    while let Some(c) = chars.next() {
        if c == quote {
            return;
        }
        if c != '\\' || quote == '\'' {
            value.push(c);
        } else if chars.next_if_eq(&'\n').is_none() {
            value.push(
                chars
                    .next_if(|next| "\"\\`$".contains(*next))
                    .unwrap_or('\\'),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn environment_file_is_parsed_as_systemd_parses_it() {
        for (content, expected) in [
            ("A='n1'", "n1"),
            ("  A = \"a b\"  \r\n", "a b"),
            ("A=a b \t\r\n", "a b"),
            ("A=a\n#A=b\n; A=c\nno assignment\n", "a"),
            ("A=a # b", "a # b"),
            ("A=a\\\nb", "ab"),
            ("A='a\nB=b'", "a\nB=b"),
            (r#"A="a\"\b""#, r#"a"\b"#),
            (r"A='a\'", r"a\"),
            ("A=a'b'", "a'b'"),
            ("A='open", "open"),
            ("A=a\nA=", ""),
        ] {
            let mut environment = UnitEnvironment::default();
            environment.apply_file(content);
            assert_eq!(
                environment.vars().collect::<Vec<_>>(),
                [("A", expected)],
                "{content:?}"
            );
        }
    }

    #[test]
    fn quoted_assignment_in_the_unit_keeps_its_spaces() {
        let environment = UnitEnvironment::from_property(r#"A=1 "B=x C=y""#);
        assert_eq!(
            environment.vars().collect::<Vec<_>>(),
            [("A", "1"), ("B", "x C=y")]
        );
    }

    #[test]
    fn variables_in_arguments_are_expanded() {
        let environment = UnitEnvironment::from_property(r#"DIR=/d "FLAGS=--a 'b c'""#);
        let args = ["$FLAGS", "$UNSET", "--x=${DIR}/raft", "${STATE_DIRECTORY}"];
        assert_eq!(
            environment.expand_args(args.into_iter()),
            ["--a", "b c", "--x=/d/raft", "${STATE_DIRECTORY}"]
        );
    }
}
