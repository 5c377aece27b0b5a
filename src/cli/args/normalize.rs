//! The words of the command line as people mean them, before clap sees them.
//!
//! Values come from flags and, by `variables`, from the environment: typed, pasted, or made by templates. Each is freed of what
//! is around it by accident. What nothing filled in is refused here, whatever flag has it.

use std::path::Path;

use anyhow::anyhow;
use clap::Arg;

use super::path_url::local_path;
use super::secret::is_secret;
use crate::cli::args::argv::{Line, is_path};
use crate::cli::failure::Failure;
use crate::report::{is_invisible, items, plain, redact_url, remember, unfilled};
use crate::status::Place as RpcUrl;

/// Normalizes all values of a line.
///
/// # Errors
/// Returns the error of the first invalid value. The other values are still normalized, because the failure is written to the
/// reports that they name. An invalid path is removed, so that no report is written there.
pub(crate) fn clean(line: &mut Line<'_>) -> Result<(), Failure> {
    // These name members that are there, whose ids can be anything.
    let has_members = ["plan", "apply", "restore"].contains(&line.verb().get_name());
    let state_dir_count = line
        .parts
        .iter()
        .filter(|part| part.arg.is_some_and(is_state_dir))
        .count();
    let accepts_url = line
        .verbs
        .get(1)
        .is_some_and(|verb| verb.get_name() == "verify")
        && state_dir_count == 1;
    let mut first_failure = None;
    for part in &mut line.parts {
        let (Some(arg), Some(text)) = (part.arg, part.text.as_ref().and_then(|text| text.to_str()))
        else {
            continue;
        };
        let cleaned = if accepts_url && is_state_dir(arg) {
            path_or_rpc_url(text)
        } else {
            value(arg, text, has_members)
        };
        match cleaned {
            Ok(cleaned) => {
                // Messages repeat it.
                remember(&cleaned);
                part.text = Some(cleaned.into());
            }
            Err(reason) => {
                first_failure
                    .get_or_insert_with(|| invalid_value(arg, &reason, part.from.as_deref()));
                if is_path(arg) && redact_url(text) == text {
                    part.text = None;
                }
            }
        }
    }
    first_failure.map_or(Ok(()), Err)
}

fn is_state_dir(arg: &Arg) -> bool {
    arg.get_id() == "state_dir"
}

/// Returns the failure for a value of `arg`. `origin` is the environment variable or the configuration key that set it.
fn invalid_value(arg: &Arg, reason: &str, origin: Option<&str>) -> Failure {
    let name = arg.get_long().map_or_else(
        || arg.get_id().as_str().to_uppercase(),
        |long| format!("--{long}"),
    );
    let hint = origin.map(|origin| format!("the value comes from {origin}"));
    Failure::unable(anyhow!("{name}: {reason}")).with_hint(hint)
}

/// Normalizes the argument of `verify`, which is a path or the URL of an op-conductor.
fn path_or_rpc_url(text: &str) -> Result<String, String> {
    let url = plain(text);
    if !url.contains("://") || url.to_ascii_lowercase().starts_with("file:") {
        return path(text);
    }
    refuse_placeholder(url)?;
    match RpcUrl::of_url(url) {
        Some(_) => Ok(url.to_owned()),
        None => Err(
            "expected a directory, or a URL of the form http://host:port or https://host"
                .to_owned(),
        ),
    }
}

/// One value of `arg`, or several with commas between them.
fn value(arg: &Arg, text: &str, has_members: bool) -> Result<String, String> {
    let words = match arg.get_value_delimiter() {
        Some(_) => several(arg, text),
        None if is_path(arg) => return path(text),
        None => vec![plain(text)],
    };
    if is_any_text(arg) {
        return Ok(words.join(","));
    }
    if is_path(arg) {
        return Ok(words
            .into_iter()
            .map(one_path)
            .collect::<Result<Vec<_>, _>>()?
            .join(","));
    }
    if !has_members {
        words.iter().copied().try_for_each(refuse_placeholder)?;
    }
    let choices = arg.get_possible_values();
    let choice = |word: &str| {
        let same = choices.iter().find(|choice| {
            choice
                .get_name_and_aliases()
                .any(|it| it.eq_ignore_ascii_case(word))
        });
        same.map_or(word, |choice| choice.get_name()).to_owned()
    };
    Ok(words.into_iter().map(choice).collect::<Vec<_>>().join(","))
}

/// The values in `text` for a flag that takes several.
pub(crate) fn several<'a>(arg: &Arg, text: &'a str) -> Vec<&'a str> {
    if is_path(arg) && exists(text) {
        return vec![text];
    }
    let words = items(text);
    let is_list = if is_path(arg) {
        text.contains([',', ';', '\n']) || words.iter().any(|word| exists(word))
    } else if is_any_text(arg) {
        text.contains(',')
            || words
                .iter()
                .all(|word| word.contains("://") || word.starts_with('@'))
    } else {
        true
    };
    // Paths may have blanks in them, and URLs may have semicolons.
    if is_list { words } else { vec![plain(text)] }
}

/// Returns whether an argument is accepted without any check: a secret, which no message may repeat, or the log lines that
/// `explain` looks up.
fn is_any_text(arg: &Arg) -> bool {
    is_secret(arg) || arg.get_id() == "words"
}

fn exists(path: &str) -> bool {
    Path::new(path).symlink_metadata().is_ok()
}

/// One path of several that are there already.
fn one_path(text: &str) -> Result<String, String> {
    match text.contains('*') && !exists(text) {
        true => Err(format!(
            "{text:?} does not exist. The shell does not expand * inside quotes or in the value of an environment variable"
        )),
        false => path(text),
    }
}

/// Normalizes a path. A path that exists is taken as it is, unless it is also a URL.
fn path(text: &str) -> Result<String, String> {
    let from_url = local_path(plain(text))?;
    if from_url.is_none() && (text.is_empty() || exists(text)) {
        remember(text);
        return Ok(text.to_owned());
    }
    let path = from_url.as_deref().unwrap_or(plain(text));
    refuse_placeholder(path)?;
    if path == "~" || path.starts_with("~/") {
        return Err(format!(
            "{path:?} starts with a ~ that the shell did not expand. Use $HOME for the home directory, or ./~ for a directory named ~"
        ));
    }
    match path
        .chars()
        .find(|letter| *letter == '"' || letter.is_control() || is_invisible(*letter))
    {
        Some('"') => Err(format!("{path:?} contains a quotation mark")),
        Some(found) => Err(format!(
            "{path:?} contains the control or invisible character {found:?}"
        )),
        None => Ok(path.to_owned()),
    }
}

/// Refuses a value that still contains a variable or a placeholder.
fn refuse_placeholder(text: &str) -> Result<(), String> {
    let Some(found) = unfilled(text) else {
        return Ok(());
    };
    // What looks like a variable may be part of a password.
    let shown = if redact_url(text).contains(found) {
        format!("{found:?}")
    } else {
        "a part of the URL".to_owned()
    };
    Err(format!(
        "{shown} looks like a variable or placeholder that the shell or template did not expand"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(words: &[&str]) -> Result<Vec<String>, String> {
        let words: Vec<std::ffi::OsString> = ["op-conductor-init"]
            .iter()
            .chain(words)
            .map(Into::into)
            .collect();
        let command = crate::cli::command();
        let mut line = Line::new(&command, &words);
        clean(&mut line).map_err(|failure| failure.to_string().replacen("error: ", "", 1))?;
        Ok(line
            .words()
            .into_iter()
            .skip(1)
            .map(|word| word.into_string().unwrap())
            .collect())
    }

    #[test]
    fn values_are_freed_of_what_is_around_them() {
        assert_eq!(
            shown(&[
                "verify",
                "--state-dir",
                "\"raft\"",
                "--ignore= PAY-002, CLUSTER-013",
                "--fail-on",
                "Warning"
            ])
            .unwrap(),
            [
                "verify",
                "--state-dir=raft",
                "--ignore=PAY-002,CLUSTER-013",
                "--fail-on=warning"
            ]
        );
        assert_eq!(
            shown(&["log", "--state-dir", "raft\r", "--type", "Command", " ~3"]).unwrap()[1..],
            ["--state-dir=raft", "--type=command", "~3"]
        );
        assert_eq!(
            shown(&["recover", "plan", "'left'", "--quiet", "--set", "['a=b:1']"]).unwrap()[2..],
            ["left", "--quiet", "--set=a=b:1"]
        );
    }

    #[test]
    fn a_list_of_paths_or_urls_can_have_any_separator() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["a", "b", "c d"] {
            std::fs::create_dir(dir.path().join(name)).unwrap();
        }
        let path = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
        let meant = |list: &str| {
            shown(&["generate", "--peer-state", list])
                .map(|words| words[1].replace("--peer-state=", ""))
        };
        let [a, b, spaced, new] = ["a", "b", "c d", "e f"].map(path);
        for list in [
            format!("{a};{b}"),
            format!("{a} {b}"),
            format!("[\"{a}\", \"{b}\"]"),
            format!("{a},\n{b}\n"),
        ] {
            assert_eq!(meant(&list).unwrap(), format!("{a},{b}"), "{list}");
        }
        assert_eq!(
            [meant(&spaced).unwrap(), meant(&new).unwrap()],
            [spaced, new],
            "blanks are of the name"
        );
        assert!(meant(&path("*")).unwrap_err().contains(&path("*")));

        let urls = |list: &str| {
            shown(&["generate", "--peer-rpc", list]).unwrap()[1].replace("--peer-rpc=", "")
        };
        assert_eq!(urls("http://a; http://b"), "http://a,http://b");
        assert_eq!(urls("http://me:pa;ss@a"), "http://me:pa;ss@a");
    }

    #[test]
    fn an_id_may_begin_as_a_flag_does() {
        assert_eq!(
            shown(&["generate", "--only", "-n1", "--initial-leader", "-q"]).unwrap()[1..],
            ["--only=-n1", "--initial-leader", "--quiet"]
        );
    }

    #[test]
    fn what_nothing_filled_in_is_refused_with_its_flag() {
        let reason = |words: &[&str]| shown(words).unwrap_err();
        assert!(
            reason(&["info", "--state-dir=/data/$POD_NAME"])
                .starts_with("--state-dir: \"$POD_NAME\"")
        );
        assert!(reason(&["generate", "--only", "<id>"]).starts_with("--only: \"<id>\""));
        assert!(
            reason(&["generate", "--output-dir=~/raft"]).starts_with("--output-dir: \"~/raft\"")
        );
        assert!(reason(&["backups", "list", "a\nb"]).starts_with("BACKUP_DIR: \"a\\nb\""));
    }

    #[test]
    fn a_path_that_exists_is_what_it_is_called() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["\"raft\"", "$HOME", "a\nb", "raft "] {
            let path = dir.path().join(name);
            std::fs::create_dir(&path).unwrap();
            assert_eq!(
                super::path(path.to_str().unwrap()),
                Ok(path.to_str().unwrap().to_owned())
            );
        }
    }

    #[test]
    fn no_message_repeats_a_secret() {
        let words = [
            "generate",
            "--rpc-header",
            " A: $x",
            "--execution-rpc=\"http://a:$(b)@c\"",
        ];
        assert_eq!(
            shown(&words).unwrap()[1..],
            ["--rpc-header=A: $x", "--execution-rpc=http://a:$(b)@c"]
        );
        assert_eq!(
            shown(&["explain", "err=<nil>"]).unwrap()[1..],
            ["err=<nil>"]
        );
    }
}
