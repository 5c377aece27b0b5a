//! Commands that a shell takes as they stand, in lines of 80 columns.

use std::path::Path;

use serde_json::Value;

use super::output_file::{free_name, free_plan};
use super::text::{path_word, word};
use crate::durable::parent;
use crate::raft::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use crate::state::StateDir;

pub(crate) const COLUMNS: usize = 80;
/// Maximum number of addresses that a loop lists. A corrupt configuration can have thousands of
/// members, and a command for each.
const MAX_LISTED_ADDRESSES: usize = 32;

/// Gives a directory another name beside it.
pub(crate) fn rename(dir: &Path, name: &str) -> String {
    format!(
        "mv {} {}",
        path_word(dir),
        path_word(&dir.parent().unwrap_or(dir).join(name))
    )
}

/// Moves the directory of the server `id` out of op-conductor's sight, and out of that of `verify`.
pub(crate) fn move_away(dir: &Path, id: &str) -> String {
    // A mounted volume can't be renamed, and what is in it can.
    let is_mounted = StateDir::new(dir).can_be_replaced().is_ok_and(|can| !can);
    clear(dir)
        .filter(|_| is_mounted)
        .unwrap_or_else(|| rename(dir, &free_name(parent(dir), &format!(".{id}-old"), "")))
}

/// Moves raft's files away within a server's directory, if it has any.
pub(crate) fn clear(dir: &Path) -> Option<String> {
    let names = Vec::from_iter(
        [LOG_FILE, STABLE_FILE, SNAPSHOTS_DIR]
            .into_iter()
            .filter(|it| dir.join(it).exists()),
    );
    let old = free_name(dir, ".old", "");
    (!names.is_empty()).then(|| {
        format!(
            "(cd {} && mkdir {old} && mv {} {old}/)",
            path_word(dir),
            names.join(" ")
        )
    })
}

/// The command that plans a recovery from these inputs, with the head of an execution client.
pub(crate) fn plan_command(inputs: &[impl AsRef<Path>]) -> String {
    let inputs: Vec<String> = inputs.iter().map(|path| path_word(path.as_ref())).collect();
    format!(
        "op-conductor-init recover plan {} --execution-rpc URL --output {}",
        inputs.join(" "),
        free_plan()
    )
}

/// The lines of a command, indented. One that is too long goes on in the next: before a flag, else
/// at a blank, else within a word.
pub(crate) fn folded(command: &str, indent: usize) -> String {
    let mut text = String::new();
    for line in command.lines() {
        let mut rest = format!("{:indent$}{line}", "");
        // What begins with a double quote is JSON within the quotes of a line before it.
        while rest.chars().count() > COLUMNS
            && !line.trim_start().starts_with('"')
            && !rest.contains("$'")
        {
            let (mut is_quoted, mut blanks, mut last) = (false, Vec::new(), (0, ""));
            for (at, letter) in rest.char_indices().take(COLUMNS - 1) {
                if is_quoted || !rest[..at].ends_with('\\') {
                    last = (at, if is_quoted { "'" } else { "" });
                    blanks.extend((letter == ' ' && !is_quoted && at > indent + 6).then_some(at));
                    is_quoted ^= letter == '\'';
                }
            }
            let (end, next) = match (
                blanks
                    .iter()
                    .rfind(|at| rest[**at..].starts_with(" --"))
                    .or(blanks.last()),
                last,
            ) {
                (Some(at), _) => (
                    format!("{} ", &rest[..*at]),
                    format!("{:indent$} {}", "", &rest[*at..]),
                ),
                (None, (0 | 1, _)) => break,
                (None, (at, quote)) => (
                    format!("{}{quote}", &rest[..at]),
                    format!("{quote}{}", &rest[at..]),
                ),
            };
            text += &format!("{end}\\\n");
            rest = next;
        }
        text += &format!("{rest}\n");
    }
    text
}

/// Returns a command that sends one RPC call to each of `addresses`.
///
/// The loop continues after a failure, because some of the servers are expected to be down or to
/// refuse the call.
pub(crate) fn curl(addresses: &[String], method: &str, params: &[Value]) -> String {
    let curl = "curl -sSm30 -H content-type:application/json";
    let data = format!(
        "-d '{{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"{method}\"{}}}'",
        params_member(params)
    );
    if let [address] = addresses {
        return format!("{curl} {} \\\n  {data}", address_word(address));
    }
    format!(
        "{}\ndo {curl} $c \\\n  {data}; done",
        loop_header(addresses)
    )
}

/// Returns the head of a `for` loop over `addresses`.
///
/// No address is omitted silently. A very long list is replaced by a variable, and the shell
/// refuses to run the loop until the operator has set that variable.
fn loop_header(addresses: &[String]) -> String {
    let count = addresses.len();
    if count > MAX_LISTED_ADDRESSES {
        // zsh splits the output of a command into words, but not the value of a variable.
        return format!(
            ": \"${{RPC:?set it to the RPC addresses of all {count} servers}}\" &&\nfor c in $(echo \"$RPC\")"
        );
    }
    let words: Vec<String> = addresses
        .iter()
        .map(|address| address_word(address))
        .collect();
    format!("for c in {}", words.join(" "))
}

/// Returns an address as an argument of curl, which must not be mistaken for a flag.
fn address_word(address: &str) -> String {
    if address.starts_with('-') {
        word(&format!("http://{address}"))
    } else {
        word(address)
    }
}

/// Returns the `params` member of a request, with its leading comma, for use inside single quotes.
fn params_member(params: &[Value]) -> String {
    let params: Vec<String> = params
        .iter()
        .map(|param| param.to_string().replace('\'', r"'\''"))
        .collect();
    match params.concat().len() {
        0 => String::new(),
        1..50 => format!(",\n  \"params\":[{}]", params.join(",")),
        _ => format!(",\n  \"params\":[\n{}]", params.join(",\n")),
    }
}

/// Returns a command that replays the blocks of the log in `dir`, from block `first` on, to the
/// op-node at `node`.
///
/// Each block goes through a pipe, because Linux limits an argument to 128 KiB. The command stops
/// with a non-zero status at the first block that op-node does not accept.
pub(crate) fn give_back(dir: &str, first: u64, node: &str) -> String {
    let node = address_word(node);
    format!(
        r#"op-conductor-init log --state-dir {dir} --block {first}.. --payload --format json |
(while read -r b; do printf %s "$b" | jq -c '{{jsonrpc:"2.0",id:1,
  method:"admin_postUnsafePayload",params:[.payload // error]}}' |
curl -sSm30 -H content-type:application/json -d @- {node} |
jq -n 'input | select(has("result") | not) | error' || exit; done)"#
    )
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Output};

    use serde_json::json;

    use super::*;

    #[test]
    fn a_long_command_goes_on_before_a_flag() {
        assert_eq!(folded("tool verb --flag x", 5), "     tool verb --flag x\n");
        let long = format!("tool verb --a {} --b {}", "x".repeat(40), "y".repeat(40));
        let expected = format!(
            "     tool verb --a {} \\\n       --b {}\n",
            "x".repeat(40),
            "y".repeat(40)
        );
        assert_eq!(folded(&long, 5), expected);
    }

    #[test]
    fn a_call_with_names_in_it_is_taken_by_a_shell() {
        let params = [json!("x'y".repeat(20)), json!("10.0.0.1:50050"), json!(0)];
        let host = format!("{} 'a:1", "long-".repeat(40));
        let command = folded(
            &curl(
                std::slice::from_ref(&host),
                "conductor_addServerAsVoter",
                &params,
            ),
            7,
        );
        let output = Command::new("sh")
            .args(["-c", &command.replace("curl", "printf '%s\\n'")])
            .output()
            .unwrap();
        let printed = String::from_utf8(output.stdout).unwrap();
        let (place, body) = printed.split_once("\n-d\n").unwrap();
        assert!(place.ends_with(&format!("\n{host}")), "{command}");
        assert_eq!(
            serde_json::from_str::<Value>(body).unwrap()["params"],
            json!(params)
        );
    }

    /// Runs a command as it is printed, after `setup` has replaced some programs by shell
    /// functions.
    fn run_printed(setup: &str, command: &str, dir: &Path) -> Output {
        let script = format!("{setup}\n{}", folded(command, 7));
        Command::new("bash")
            .args(["-c", &script])
            .current_dir(dir)
            .env_remove("RPC")
            .output()
            .unwrap()
    }

    fn pod_addresses(count: usize) -> Vec<String> {
        (0..count)
            .map(|number| {
                format!("op-conductor-{number}.op-conductor.sequencers.svc.cluster.local:8547")
            })
            .collect()
    }

    /// A replacement for curl that prints the address it is given.
    const PRINT_ADDRESS: &str = r#"curl() { echo "$4"; }"#;

    #[test]
    fn a_loop_calls_every_server() {
        for count in [2, 7, MAX_LISTED_ADDRESSES] {
            let addresses = pod_addresses(count);
            let output = run_printed(
                PRINT_ADDRESS,
                &curl(&addresses, "conductor_pause", &[]),
                Path::new("/"),
            );
            assert_eq!(
                String::from_utf8(output.stdout)
                    .unwrap()
                    .lines()
                    .collect::<Vec<_>>(),
                addresses
            );
        }
    }

    #[test]
    fn a_loop_over_very_many_servers_runs_only_with_their_addresses() {
        let command = curl(
            &pod_addresses(MAX_LISTED_ADDRESSES + 1),
            "conductor_pause",
            &[],
        );
        let unset = run_printed(PRINT_ADDRESS, &command, Path::new("/"));
        assert!(
            !unset.status.success() && unset.stdout.is_empty(),
            "{unset:?}"
        );
        let set = run_printed(
            &format!("{PRINT_ADDRESS}; RPC='a:1 b:1'"),
            &command,
            Path::new("/"),
        );
        assert_eq!(set.stdout, b"a:1\nb:1\n");
    }

    #[test]
    fn an_address_with_a_leading_dash_is_not_a_flag_of_curl() {
        let output = run_printed(
            PRINT_ADDRESS,
            &curl(&["-o:8547".to_owned()], "conductor_pause", &[]),
            Path::new("/"),
        );
        assert_eq!(output.stdout, b"http://-o:8547\n");
    }

    /// Replays three blocks of 200 kB to an op-node that sends `response`. Returns the requests,
    /// and whether the command succeeded.
    fn replay(response: &str) -> (Vec<Value>, bool) {
        let dir = tempfile::tempdir().unwrap();
        let entries = (1..=3)
            .map(|number| json!({"payload": {"number": number, "data": "f".repeat(200_000)}}));
        std::fs::write(
            dir.path().join("log"),
            entries
                .map(|entry| format!("{entry}\n"))
                .collect::<String>(),
        )
        .unwrap();
        std::fs::write(dir.path().join("response"), response).unwrap();
        // `env` makes the arguments pass through exec, where their length is limited.
        let setup = r#"op-conductor-init() { cat log; }; curl() { env true "$@" && cat >>requests && cat response; }"#;
        let output = run_printed(setup, &give_back("state", 1, "127.0.0.1:9545"), dir.path());
        let requests = std::fs::read_to_string(dir.path().join("requests")).unwrap_or_default();
        (
            requests
                .lines()
                .map(|line| serde_json::from_str(line).unwrap())
                .collect(),
            output.status.success(),
        )
    }

    #[test]
    #[ignore = "extended: needs jq"]
    fn replay_sends_blocks_that_are_larger_than_an_argument() {
        let (requests, succeeded) = replay(r#"{"jsonrpc":"2.0","id":1,"result":null}"#);
        let numbers: Vec<&Value> = requests
            .iter()
            .map(|request| &request["params"][0]["number"])
            .collect();
        assert_eq!(numbers, [1, 2, 3]);
        assert!(succeeded);
    }

    #[test]
    #[ignore = "extended: needs jq"]
    fn replay_stops_at_the_first_failure() {
        for response in [
            r#"{"jsonrpc":"2.0","id":1,"error":{"code":-32000,"message":"bad"}}"#,
            "<html>",
            "",
        ] {
            let (requests, succeeded) = replay(response);
            assert_eq!((requests.len(), succeeded), (1, false), "{response}");
        }
    }
}
