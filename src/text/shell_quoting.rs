//! Quotes arguments for the shell commands that the output suggests.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use super::escape::one_line;

/// Returns `argument` in a form that fits on one line and that a shell reads back unchanged. Quotes
/// are added only if they are needed.
pub(crate) fn shell_quote(argument: &(impl AsRef<OsStr> + ?Sized)) -> String {
    let argument = argument.as_ref();
    match argument.to_str() {
        Some(text) if !text.is_empty() && text.chars().all(is_safe_unquoted) => text.to_owned(),
        Some(text) if one_line(text) == text => format!("'{}'", text.replace('\'', "'\\''")),
        _ => ansi_c_quote(argument.as_bytes()),
    }
}

/// Quotes a path like [`shell_quote`], and prefixes `./` if it could be mistaken for a flag.
pub(crate) fn shell_quote_path(path: &Path) -> String {
    let is_stdin = path.as_os_str() == "-";
    if path.as_os_str().as_bytes().starts_with(b"-") && !is_stdin {
        shell_quote(&Path::new(".").join(path))
    } else {
        shell_quote(path)
    }
}

fn is_safe_unquoted(character: char) -> bool {
    character.is_alphanumeric() || "-_./:=@%+,".contains(character)
}

/// Quotes bytes as `$'...'`, with octal escapes for unprintable ones. bash, zsh and ksh support
/// this.
fn ansi_c_quote(bytes: &[u8]) -> String {
    let mut quoted = String::from("$'");
    for &byte in bytes {
        match byte {
            b'\'' | b'\\' => quoted.extend(['\\', char::from(byte)]),
            b' '..=b'~' => quoted.push(char::from(byte)),
            // With fewer than three digits, a following digit would become part of the escape.
            _ => quoted += &format!("\\{byte:03o}"),
        }
    }
    quoted + "'"
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::text::escape_except_newlines;

    #[test]
    fn argument_is_quoted_only_if_a_shell_would_change_it() {
        assert_eq!(shell_quote("/data/raft/n1"), "/data/raft/n1");
        assert_eq!(shell_quote("my disk"), "'my disk'");
        assert_eq!(shell_quote("it's"), r"'it'\''s'");
        assert_eq!(shell_quote(""), "''");
        assert_eq!(shell_quote("a\nb'c\u{202e}"), r"$'a\012b\'c\342\200\256'");
        assert_eq!(shell_quote_path(Path::new("-n1")), "./-n1");
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn bash_reads_back_any_quoted_argument(
            paths in vec(vec(1_u8.., 0..20), 1..20),
            text in "\\PC*",
        ) {
            let mut quoted = Vec::new();
            let mut expected = Vec::new();
            for path in &paths {
                quoted.push(shell_quote_path(Path::new(OsStr::from_bytes(path))));
                if path.starts_with(b"-") && path.len() > 1 {
                    expected.extend(b"./");
                }
                expected.extend(path);
                expected.push(0_u8);
            }
            quoted.push(shell_quote(&text));
            expected.extend(text.bytes());
            expected.push(0);

            let command = format!("printf '%s\\0' {}", quoted.join(" "));
            prop_assert_eq!(command.lines().count(), 1);
            prop_assert_eq!(escape_except_newlines(&command), command.as_str());
            let output = Command::new("bash").args(["-c", &command]).output().unwrap();
            prop_assert_eq!(output.stdout, expected);
        }
    }
}
