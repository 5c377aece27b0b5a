//! Suggested `curl` commands that send RPC calls to op-conductor and op-node.
//!
//! Every command exits with a non-zero status if it fails. Loops run in a subshell, so that their
//! `exit` does not close the interactive shell into which they are pasted.

use serde_json::Value;

use crate::rpc::Curl;

/// Maximum number of addresses that a search for the leader lists. A corrupt configuration can have
/// thousands of members, and a command for each.
const MAX_LEADER_CANDIDATES: usize = 32;

/// Returns a command that sends one RPC call to each of `addresses`, and stops at the first
/// failure.
fn curl_command(addresses: &[String], method: &str, params: &[Value]) -> String {
    call_each(&Curl::new(), addresses, method, params)
}

/// Returns the same command as [`curl_command`], except that it bypasses any proxy. If `netns_pid`
/// is given, curl runs in the network namespace of that process.
pub(crate) fn direct_curl_command(
    netns_pid: Option<u32>,
    addresses: &[String],
    method: &str,
    params: &[Value],
) -> String {
    call_each(&Curl::direct(netns_pid), addresses, method, params)
}

/// Returns a command that sends an RPC call to the leader, which is one of `candidates`.
///
/// The other servers are down or refuse the call, so the command stops at the first success. It
/// fails if no server accepts the call.
pub(crate) fn leader_call_command(candidates: &[String], method: &str, params: &[Value]) -> String {
    if candidates.len() == 1 {
        return curl_command(candidates, method, params);
    }
    let count = candidates.len();
    let header = if count > MAX_LEADER_CANDIDATES {
        // The shell refuses to run the loop until the operator has set the variable. zsh splits the
        // output of a command into words, but not the value of a variable.
        format!(
            ": \"${{RPC:?set it to the RPC addresses of all {count} servers}}\"\nfor c in $(echo \"$RPC\")"
        )
    } else {
        loop_header(candidates)
    };
    let call = Curl::new().call("\"$c\"", method, params);
    format!("({header}\ndo {call} && exit; done; false)")
}

/// Returns a command that uses `curl` to call each of `addresses`, until one call fails.
fn call_each(curl: &Curl, addresses: &[String], method: &str, params: &[Value]) -> String {
    if let [address] = addresses {
        return curl.call(&Curl::quote_address(address), method, params);
    }
    let call = curl.call("\"$c\"", method, params);
    format!("({}\ndo {call} || exit; done)", loop_header(addresses))
}

/// Returns the head of a `for` loop over `addresses`.
fn loop_header(addresses: &[String]) -> String {
    let quoted: Vec<String> = addresses
        .iter()
        .map(|address| Curl::quote_address(address))
        .collect();
    format!("for c in {}", quoted.join(" "))
}

#[cfg(test)]
mod tests;
