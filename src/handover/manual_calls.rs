//! The `curl` commands with which an operator makes an RPC call after a handover has failed.
//!
//! URLs and headers may contain secrets, so the commands read those from shell variables, and do
//! not run until the operator has set the variables.

use serde_json::Value;

use super::Nodes;
use super::nodes::Conductor;
use crate::rpc::{Curl, Endpoint};
use crate::text::{REDACTED, one_line};

/// Renders commands for the servers of a handover. By default the servers are unknown, and the
/// commands have no headers.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ManualCalls<'a> {
    nodes: Option<&'a Nodes>,
}

/// The server that a command calls.
struct CallTarget<'a> {
    endpoint: Option<&'a Endpoint>,
    /// The shell variable for the URL, if the URL cannot be shown.
    variable: &'static str,
    /// The words that tell the operator which URL belongs in the variable.
    description: String,
}

impl CallTarget<'_> {
    /// Returns the command that calls `method` on this server, which is displayed as `url`.
    fn command(&self, url: &str, method: &str, params: &[Value]) -> String {
        let mut instructions = String::new();
        let mut curl = Curl::new();

        let header_names = self
            .endpoint
            .map(Endpoint::header_names)
            .unwrap_or_default();
        for (name, number) in header_names.into_iter().zip(1..) {
            instructions += &format!(
                "Set RPC_HEADER_{number} to the {name} header, in the form 'Name: value'.\n"
            );
            curl.add_header(&format!("\"${{RPC_HEADER_{number}:?}}\""));
        }

        let is_url_secret =
            url.contains(REDACTED) || self.endpoint.is_some_and(Endpoint::url_may_have_secret);
        let quoted_address = if is_url_secret {
            instructions += &format!(
                "Set {} to the complete URL {}.\n",
                self.variable, self.description
            );
            format!("\"${{{}:?}}\"", self.variable)
        } else {
            Curl::quote_address(url)
        };
        let command = curl.call(&quoted_address, method, params);
        format!("{instructions}  {}", command.replace('\n', "\n  "))
    }
}

impl<'a> ManualCalls<'a> {
    pub(crate) fn new(nodes: &'a Nodes) -> ManualCalls<'a> {
        ManualCalls { nodes: Some(nodes) }
    }

    /// Returns an indented command that calls `method` on the server that is displayed as `url`. A
    /// line about each variable that the command needs comes first.
    pub(super) fn command(&self, url: &str, method: &str, params: &[Value]) -> String {
        self.find_target(url).command(url, method, params)
    }

    /// Returns an indented command that shows the unsafe head of an op-node of the operator's choice.
    pub(super) fn head_query_of_other_node() -> String {
        let target = CallTarget {
            endpoint: None,
            variable: "OTHER_URL",
            description: "of an op-node that is neither --from nor --to".to_owned(),
        };
        target.command(REDACTED, "optimism_syncStatus", &[])
    }

    /// Returns the server that is displayed as `url`.
    fn find_target(&self, url: &str) -> CallTarget<'a> {
        let mut endpoint = None;
        if let Some(nodes) = self.nodes {
            for (node, variable, flag) in [
                (&nodes.from, "FROM_URL", "--from"),
                (&nodes.to, "TO_URL", "--to"),
            ] {
                if node.to_string() == url {
                    return CallTarget {
                        endpoint: Some(node.endpoint()),
                        variable,
                        description: format!("in {flag}"),
                    };
                }
            }
            let conductor = nodes
                .conductors
                .iter()
                .find(|conductor| conductor.to_string() == url);
            endpoint = conductor.map(Conductor::endpoint);
        }
        CallTarget {
            endpoint,
            variable: "RPC_URL",
            description: format!("of the server at {}", one_line(url)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::handover::nodes::OpNode;

    fn op_node(url: &str) -> OpNode {
        OpNode::new(Endpoint::new(url, []).unwrap(), Duration::from_secs(1))
    }

    #[test]
    fn each_op_node_behind_one_gateway_has_its_own_variable() {
        let mut nodes = Nodes {
            from: op_node("https://gateway.example/a"),
            to: op_node("https://gateway.example/b"),
            conductors: Vec::new(),
        };
        nodes.label_ambiguous_servers(&mut []);
        for (node, argument) in [
            (&nodes.from, "\"${FROM_URL:?}\""),
            (&nodes.to, "\"${TO_URL:?}\""),
        ] {
            let command =
                ManualCalls::new(&nodes).command(&node.to_string(), "admin_stopSequencer", &[]);
            assert!(command.contains(argument), "{command}");
        }
    }
}
