//! Finds out which program serves an endpoint, and which RPC namespaces it has enabled.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;
use serde_json::json;

use super::endpoint::{Endpoint, Retry};

/// A program that serves JSON-RPC.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Program {
    OpConductor,
    OpNode,
    ExecutionClient,
}

impl Program {
    /// Returns the program that serves `endpoint`, by calling a characteristic method of each.
    pub(crate) fn detect(endpoint: &Endpoint) -> Option<Program> {
        // op-conductor comes first, because a leader also proxies the methods of the other two.
        // (op-conductor/rpc/api.go)
        let candidates = [
            Program::OpConductor,
            Program::OpNode,
            Program::ExecutionClient,
        ];
        candidates.into_iter().find(|program| {
            endpoint
                .call::<IgnoredAny>(
                    program.characteristic_method(),
                    &json!([]),
                    Retry::WhileOverloaded,
                )
                .is_ok()
        })
    }

    /// Returns the name of the program with its article, for use in a message.
    pub(crate) fn description(self) -> &'static str {
        match self {
            Program::OpConductor => "an op-conductor",
            Program::OpNode => "an op-node",
            Program::ExecutionClient => "an execution client",
        }
    }

    fn characteristic_method(self) -> &'static str {
        match self {
            Program::OpConductor => "conductor_paused",
            Program::OpNode => "optimism_rollupConfig",
            Program::ExecutionClient => "eth_chainId",
        }
    }
}

/// Returns whether the server lists `namespace` in the format of go-ethereum's RPC server.
/// kona-node uses another format, so the result is always `false` for it.
pub(super) fn has_namespace(endpoint: &Endpoint, namespace: &str, retry: Retry) -> bool {
    let modules = endpoint.call::<BTreeMap<String, String>>("rpc_modules", &json!([]), retry);
    modules.is_ok_and(|modules| modules.contains_key(namespace))
}
