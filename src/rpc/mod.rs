//! All HTTP and JSON-RPC code of the crate.
//!
//! Other modules cannot name a JSON-RPC method. They use a client, whose type determines what can
//! be sent:
//!
//! | Client | Purpose | Changes the server |
//! |---|---|---|
//! | [`ExecutionClient`] | reads blocks | no |
//! | [`ConductorClient`], [`OpNodeClient`] | query one op-conductor or op-node | no |
//! | [`StatusClient`] | sends queries, alone or in a batch | no |
//! | [`ConductorControl`], [`OpNodeControl`] | pause op-conductors, stop and start sequencers | yes |
//! | [`ReplayClient`] | posts blocks to op-node | yes |
//!
//! The exception is `gate`, which sends arbitrary requests to the containers that it has started.
//! [`Curl`] sends nothing, but builds the commands that the output suggests to an operator.
//!
//! All clients send their requests through `transport`, which has the rule for repeating them.
//!
//! The origin of a URL decides about the proxy. An address that the deployment itself uses is reached
//! directly, as the servers reach each other. Such an address comes from config.toml, from the
//! settings or the members of an op-conductor, or from an argument of `status`, `member` or `replay`
//! that takes their place. Any other URL follows the proxy variables, as in curl.
//!
//! URLs and headers often hold secrets. They never appear in an error or in `Debug` output, and
//! redirects are not followed, so that they reach no other server.

mod address;
mod block_id;
mod conductor;
#[cfg(feature = "gate")]
mod container_http;
mod curl;
mod endpoint;
mod error;
mod execution_client;
mod getent;
mod identify_program;
mod jsonrpc;
mod member_client;
mod op_node;
mod proxy_settings;
mod rejection;
mod replay_client;
pub(crate) mod responses;
mod secrets;
mod status_client;
mod system_resolver;
#[cfg(test)]
mod tests;
mod tls;
mod trace;
mod transport;
mod url;

pub(crate) use address::RpcAddress;
pub use block_id::{BlockId, BlockIdError};
pub(crate) use conductor::{ConductorClient, ConductorControl, MembershipError};
#[cfg(feature = "gate")]
pub(crate) use container_http::send_to_container;
pub(crate) use curl::Curl;
pub use endpoint::Endpoint;
pub(crate) use endpoint::MAX_RESPONSE_LEN;
pub(crate) use error::{CallError, SERVICE_UNAVAILABLE, TOO_MANY_REQUESTS, truncate_message};
pub use error::{JsonError, RpcError, TransportError};
pub(crate) use execution_client::ExecutionClient;
pub(crate) use identify_program::{NodeProgram, Program};
#[cfg(feature = "gate")]
pub(crate) use jsonrpc::encode_request;
pub(crate) use jsonrpc::{decode_object, decode_part, decode_unredacted_error, keep_null};
pub(crate) use member_client::{MemberCall, MemberCallError, MemberClient, PauseCall};
pub use op_node::{Block, Chain};
pub(crate) use op_node::{OpNodeClient, OpNodeControl};
pub(crate) use rejection::StartRejection;
pub(crate) use replay_client::{ReplayCallError, ReplayClient};
pub(crate) use status_client::{BatchError, BatchResponse, Query, StatusClient};
pub(crate) use system_resolver::resolve_with_system;
pub(crate) use tls::CERTIFICATE_HINT;
