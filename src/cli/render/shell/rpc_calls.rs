//! Suggested `curl` commands that send RPC calls to op-conductor and op-node.

use serde_json::Value;

use crate::cli::render::text::shell_quote;

/// Maximum number of addresses that a loop lists. A corrupt configuration can have thousands of
/// members, and a command for each.
const MAX_LISTED_ADDRESSES: usize = 32;

/// Returns a command that sends one RPC call to each of `addresses`.
///
/// The loop continues after a failure, because some of the servers are expected to be down or to
/// refuse the call.
pub(crate) fn curl_command(addresses: &[String], method: &str, params: &[Value]) -> String {
    let curl = "curl -sSm30 -H content-type:application/json";
    let data = format!(
        "-d '{{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"{method}\"{}}}'",
        params_member(params)
    );
    if let [address] = addresses {
        return format!("{curl} {} \\\n  {data}", quote_address(address));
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
            ": \"${{RPC:?set it to the RPC addresses of all {count} servers}}\" &&\nfor c in \
             $(echo \"$RPC\")"
        );
    }
    let quoted: Vec<String> = addresses
        .iter()
        .map(|address| quote_address(address))
        .collect();
    format!("for c in {}", quoted.join(" "))
}

/// Returns an address as an argument of curl, which must not be mistaken for a flag.
fn quote_address(address: &str) -> String {
    if address.starts_with('-') {
        shell_quote(&format!("http://{address}"))
    } else {
        shell_quote(address)
    }
}

/// Returns the `params` member of a request, with its leading comma, for use inside single quotes.
fn params_member(params: &[Value]) -> String {
    let params: Vec<String> = params
        .iter()
        .map(|param| param.to_string().replace('\'', r"'\''"))
        .collect();
    // Short parameters share a line, and long ones get a line each.
    match params.concat().len() {
        0 => String::new(),
        1..50 => format!(",\n  \"params\":[{}]", params.join(",")),
        _ => format!(",\n  \"params\":[\n{}]", params.join(",\n")),
    }
}

/// Returns a command that replays the blocks of the log in `quoted_dir`, from `first_block` on, to
/// the op-node at `node`.
///
/// Each block goes through a pipe, because Linux limits an argument to 128 KiB. The command stops
/// with a non-zero status at the first block that op-node does not accept.
pub(crate) fn replay_blocks_command(quoted_dir: &str, first_block: u64, node: &str) -> String {
    let node = quote_address(node);
    format!(
        r#"op-conductor-init log --state-dir {quoted_dir} --block {first_block}.. --payload --format json |
(while read -r b; do printf %s "$b" | jq -c '{{jsonrpc:"2.0",id:1,
  method:"admin_postUnsafePayload",params:[.payload // error]}}' |
curl -sSm30 -H content-type:application/json -d @- {node} |
jq -n 'input | select(has("result") | not) | error' || exit; done)"#
    )
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::process::{Command, Output};

    use serde_json::json;

    use super::*;
    use crate::cli::render::shell::fold_command;

    #[test]
    fn shell_preserves_quotes_in_the_address_and_the_parameters() {
        let params = [json!("x'y".repeat(20)), json!("10.0.0.1:50050"), json!(0)];
        let host = format!("{} 'a:1", "long-".repeat(40));
        let command = fold_command(
            &curl_command(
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
        let (before_body, body) = printed.split_once("\n-d\n").unwrap();
        assert!(before_body.ends_with(&format!("\n{host}")), "{command}");
        assert_eq!(
            serde_json::from_str::<Value>(body).unwrap()["params"],
            json!(params)
        );
    }

    /// Runs a command as it is printed, after `setup` has replaced some programs by shell
    /// functions.
    fn run_printed(setup: &str, command: &str, dir: &Path) -> Output {
        let script = format!("{setup}\n{}", fold_command(command, 7));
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
    fn loop_calls_every_server() {
        for count in [2, 7, MAX_LISTED_ADDRESSES] {
            let addresses = pod_addresses(count);
            let output = run_printed(
                PRINT_ADDRESS,
                &curl_command(&addresses, "conductor_pause", &[]),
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
    fn loop_over_very_many_servers_runs_only_with_their_addresses() {
        let command = curl_command(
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
    fn address_with_a_leading_dash_is_not_a_flag_of_curl() {
        let output = run_printed(
            PRINT_ADDRESS,
            &curl_command(&["-o:8547".to_owned()], "conductor_pause", &[]),
            Path::new("/"),
        );
        assert_eq!(output.stdout, b"http://-o:8547\n");
    }

    /// Replays three blocks of 200 kB to an op-node that sends `response`. Returns the requests,
    /// and whether the command succeeded.
    fn replay(response: &str) -> (Vec<Value>, bool) {
        let dir = tempfile::tempdir().unwrap();
        let mut log = String::new();
        for number in 1..=3 {
            let entry = json!({"payload": {"number": number, "data": "f".repeat(200_000)}});
            log += &format!("{entry}\n");
        }
        std::fs::write(dir.path().join("log"), log).unwrap();
        std::fs::write(dir.path().join("response"), response).unwrap();
        // `env` makes the arguments pass through exec, where their length is limited.
        let setup = r#"op-conductor-init() { cat log; }; curl() { env true "$@" && cat >>requests && cat response; }"#;
        let output = run_printed(
            setup,
            &replay_blocks_command("state", 1, "127.0.0.1:9545"),
            dir.path(),
        );
        let requests = std::fs::read_to_string(dir.path().join("requests")).unwrap_or_default();
        let requests = requests
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect();
        (requests, output.status.success())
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
