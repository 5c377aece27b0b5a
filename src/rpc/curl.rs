//! Builds the `curl` command with which an operator sends one RPC call.

use std::fmt;

use serde_json::Value;

use crate::text::shell_quote;

/// An invocation of curl that posts JSON and has a timeout. It is displayed without a URL and
/// without a request body.
#[derive(Debug, Clone)]
pub(crate) struct Curl {
    invocation: String,
}

impl Curl {
    /// A filter that prints a response, and fails unless the response has a result. The status of
    /// curl is not enough, because a JSON-RPC error arrives with HTTP status 200.
    const REQUIRE_RESULT: &str = r#"awk '1; /"result":/ {ok=1} END {exit !ok}'"#;

    /// Returns the invocation that honours the proxy environment variables.
    pub(crate) fn new() -> Curl {
        Curl {
            invocation: "curl -sSm30 -H content-type:application/json".to_owned(),
        }
    }

    /// Returns the invocation that ignores proxies. If `netns_pid` is given, curl runs in the
    /// network namespace of that process.
    pub(crate) fn direct(netns_pid: Option<u32>) -> Curl {
        let curl = "curl -sSm30 --noproxy '*' -H content-type:application/json";
        let invocation = match netns_pid {
            Some(pid) => format!("nsenter -n -t {pid} {curl}"),
            None => curl.to_owned(),
        };
        Curl { invocation }
    }

    /// Adds a header, which must be quoted for the shell.
    pub(crate) fn add_header(&mut self, quoted_header: &str) {
        self.invocation += &format!(" -H {quoted_header}");
    }

    /// Returns a pipeline of several lines that sends one call to `quoted_address`, and fails unless
    /// the call succeeds.
    pub(crate) fn call(&self, quoted_address: &str, method: &str, params: &[Value]) -> String {
        let params = params_member(params);
        let filter = Curl::REQUIRE_RESULT;
        format!(
            r#"{self} {quoted_address} \
  -d '{{"jsonrpc":"2.0","id":1,"method":"{method}"{params}}}' |
  {filter}"#
        )
    }

    /// Returns an address as an argument of curl, which must not be mistaken for a flag.
    pub(crate) fn quote_address(address: &str) -> String {
        if address.starts_with('-') {
            shell_quote(&format!("http://{address}"))
        } else {
            shell_quote(address)
        }
    }
}

impl fmt::Display for Curl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.invocation)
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
