//! Finds out which program serves an endpoint, and which RPC namespaces it has enabled.

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use super::endpoint::Endpoint;
use super::error::CallError;
use super::responses::{Modules, SyncStatus};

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
                .read::<IgnoredAny>(program.characteristic_method(), &json!([]))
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

/// The program that serves op-node's API.
///
/// Only op-node is known to publish no block that its op-conductor has refused. kona-node logs the
/// refusal and publishes the block. (kona's service/src/actors/sequencer/actor.rs)
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum NodeProgram {
    OpNode,
    /// Another implementation, such as kona-node.
    Other,
    /// The responses prove neither, as behind a gateway that allows few methods.
    #[default]
    Unknown,
}

impl NodeProgram {
    /// Recognizes the program from its responses to `rpc_modules` and `optimism_syncStatus`. They
    /// must not have come through op-conductor, which gives both the form of op-node's.
    ///
    /// `admin_conductorEnabled` is no evidence, because kona-node has it too. (kona's
    /// rpc/src/jsonrpsee.rs)
    pub(super) fn recognize(
        modules: &Result<Value, CallError>,
        sync_status: Option<&SyncStatus>,
    ) -> NodeProgram {
        if sync_status.is_some_and(|status| status.pending_safe_l2.is_some()) {
            return NodeProgram::OpNode;
        }
        match modules {
            Ok(result) => {
                let modules = Modules::deserialize(result).unwrap_or_default();
                if modules.contains_key("optimism") || modules.contains_key("admin") {
                    NodeProgram::OpNode
                } else {
                    NodeProgram::Unknown
                }
            }
            // A gateway may use the same words, so the sync status must differ from op-node's too.
            Err(CallError::MethodNotFound) if sync_status.is_some() => NodeProgram::Other,
            Err(_) => NodeProgram::Unknown,
        }
    }
}

/// Returns whether the server lists `namespace` in the format of go-ethereum's RPC server.
pub(super) fn has_namespace(endpoint: &Endpoint, namespace: &str) -> bool {
    let modules = endpoint.read::<Modules>("rpc_modules", &json!([]));
    modules.is_ok_and(|modules| modules.contains_key(namespace))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rpc::responses::BlockInfo;
    use crate::rpc::{BatchResponse, Query};

    #[test]
    fn node_program_is_named_only_with_evidence() {
        let block = BlockInfo::default();
        let op_node_status = json!({"unsafe_l2": block, "pending_safe_l2": block});
        let other_status = json!({"unsafe_l2": block});
        for (modules, status, expected) in [
            (
                Ok(json!({"optimism": "1.0"})),
                &other_status,
                NodeProgram::OpNode,
            ),
            (
                Err("Method not found"),
                &op_node_status,
                NodeProgram::OpNode,
            ),
            (Err("Method not found"), &other_status, NodeProgram::Other),
            (Err("Method not found"), &Value::Null, NodeProgram::Unknown),
            (Err("not whitelisted"), &other_status, NodeProgram::Unknown),
            (
                Ok(json!({"eth": "1.0"})),
                &other_status,
                NodeProgram::Unknown,
            ),
        ] {
            let response = BatchResponse::from_calls([
                (Query::Modules, modules.map_err(CallError::from_message)),
                (Query::SyncStatus, Ok(status.clone())),
                (Query::ConductorEnabled, Ok(json!(true))),
            ]);
            assert_eq!(response.node_program(), expected, "{response:?}");
        }
    }
}
