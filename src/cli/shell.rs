//! Commands that a shell takes as they stand, in lines of 80 columns.

use std::path::Path;

use serde_json::Value;

use super::output_file::{free_name, free_plan};
use super::text::{path_word, word};
use crate::raft::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use crate::{durable::parent, state::StateDir};

pub(super) const COLUMNS: usize = 80;
/// Lines with servers' addresses in a command; who has more repeats it.
const PLACE_LINES: usize = 4;

/// Gives a directory another name beside it.
pub(super) fn rename(dir: &Path, name: &str) -> String {
    format!("mv {} {}", path_word(dir), path_word(&dir.parent().unwrap_or(dir).join(name)))
}

/// Moves the directory of the server `id` out of op-conductor's sight, and out of that of `verify`.
pub(super) fn move_away(dir: &Path, id: &str) -> String {
    // A mounted volume can't be renamed, and what is in it can.
    let is_mounted = StateDir::new(dir).can_be_replaced().is_ok_and(|can| !can);
    clear(dir).filter(|_| is_mounted).unwrap_or_else(|| rename(dir, &free_name(parent(dir), &format!(".{id}-old"), "")))
}

/// Moves raft's files away within a server's directory, if it has any.
pub(super) fn clear(dir: &Path) -> Option<String> {
    let names = Vec::from_iter([LOG_FILE, STABLE_FILE, SNAPSHOTS_DIR].into_iter().filter(|it| dir.join(it).exists()));
    let old = free_name(dir, ".old", "");
    (!names.is_empty()).then(|| format!("(cd {} && mkdir {old} && mv {} {old}/)", path_word(dir), names.join(" ")))
}

/// The command that plans a recovery from these inputs, with the head of an execution client.
pub(super) fn plan_command(inputs: &[impl AsRef<Path>]) -> String {
    let inputs: Vec<String> = inputs.iter().map(|path| path_word(path.as_ref())).collect();
    format!("op-conductor-init recover plan {} --execution-rpc URL --output {}", inputs.join(" "), free_plan())
}

/// The lines of a command, indented. One that is too long goes on in the next: before a flag, else at a blank, else within a word.
pub(super) fn folded(command: &str, indent: usize) -> String {
    let mut text = String::new();
    for line in command.lines() {
        let mut rest = format!("{:indent$}{line}", "");
        // What begins with a double quote is JSON within the quotes of a line before it.
        while rest.chars().count() > COLUMNS && !line.trim_start().starts_with('"') && !rest.contains("$'") {
            let (mut is_quoted, mut blanks, mut last) = (false, Vec::new(), (0, ""));
            for (at, letter) in rest.char_indices().take(COLUMNS - 1) {
                if is_quoted || !rest[..at].ends_with('\\') {
                    last = (at, if is_quoted { "'" } else { "" });
                    blanks.extend((letter == ' ' && !is_quoted && at > indent + 6).then_some(at));
                    is_quoted ^= letter == '\'';
                }
            }
            let (end, next) = match (blanks.iter().rfind(|at| rest[**at..].starts_with(" --")).or(blanks.last()), last)
            {
                (Some(at), _) => (format!("{} ", &rest[..*at]), format!("{:indent$} {}", "", &rest[*at..])),
                (None, (0 | 1, _)) => break,
                (None, (at, quote)) => (format!("{}{quote}", &rest[..at]), format!("{quote}{}", &rest[at..])),
            };
            text += &format!("{end}\\\n");
            rest = next;
        }
        text += &format!("{rest}\n");
    }
    text
}

/// A call of op-conductor or op-node, at one place or at each.
pub(super) fn curl(places: &[String], method: &str, params: &[Value]) -> String {
    let curl = "curl -sSm30 -H content-type:application/json";
    let all = places.iter().map(word).collect::<Vec<_>>().join(" ");
    let options = textwrap::Options::new(COLUMNS - 12).word_splitter(textwrap::WordSplitter::NoHyphenation);
    let mut lines =
        textwrap::wrap(&all, options.break_words(false).word_separator(textwrap::WordSeparator::AsciiSpace));
    lines.truncate(PLACE_LINES);
    let (call, end) = match places {
        [_] => (format!("{curl} {all}"), ""),
        _ => (format!("for c in {}\ndo {curl} $c", lines.join(" ")), "; done"),
    };
    // JSON may go on in the next line, and so may quotes.
    let params: Vec<String> = params.iter().map(|param| param.to_string().replace('\'', r"'\''")).collect();
    let params = match params.concat().len() {
        0 => String::new(),
        1..50 => format!(",\n  \"params\":[{}]", params.join(",")),
        _ => format!(",\n  \"params\":[\n{}]", params.join(",\n")),
    };
    format!("{call} \\\n  -d '{{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"{method}\"{params}}}'{end}")
}

/// Gives the op-node at `node` the blocks from `first` on that the log in `dir` has.
pub(super) fn give_back(dir: &str, first: u64, node: &str) -> String {
    format!(
        r#"op-conductor-init log --state-dir {dir} --block {first}.. --payload --format json |
jq -c '{{jsonrpc:"2.0",id:1,
  method:"admin_postUnsafePayload",params:[.payload]}}' |
while read -r b; do curl -sS -H content-type:application/json -d "$b" {node}; done"#
    )
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use serde_json::json;

    use super::*;

    #[test]
    fn a_long_command_goes_on_before_a_flag() {
        assert_eq!(folded("tool verb --flag x", 5), "     tool verb --flag x\n");
        let long = format!("tool verb --a {} --b {}", "x".repeat(40), "y".repeat(40));
        let expected = format!("     tool verb --a {} \\\n       --b {}\n", "x".repeat(40), "y".repeat(40));
        assert_eq!(folded(&long, 5), expected);
    }

    #[test]
    fn a_call_with_names_in_it_is_taken_by_a_shell() {
        let params = [json!("x'y".repeat(20)), json!("10.0.0.1:50050"), json!(0)];
        let host = format!("{} 'a:1", "long-".repeat(40));
        let command = folded(&curl(std::slice::from_ref(&host), "conductor_addServerAsVoter", &params), 7);
        let output = Command::new("sh").args(["-c", &command.replace("curl", "printf '%s\\n'")]).output().unwrap();
        let printed = String::from_utf8(output.stdout).unwrap();
        let (place, body) = printed.split_once("\n-d\n").unwrap();
        assert!(place.ends_with(&format!("\n{host}")), "{command}");
        assert_eq!(serde_json::from_str::<Value>(body).unwrap()["params"], json!(params));
    }
}
