//! Everything that the commands on stored state know about execution clients and op-nodes.
//!
//! Users may have seen any block that a client has, and op-conductor starts sequencing only if its
//! client is at the unsafe head or at its parent. `generate`, `verify`, `restore` and `recover`
//! therefore compare their head with the clients, and all take the same steps:
//!
//! 1. `address` parses `--execution-rpc`, finds the clients of this host, and checks the server ids.
//! 2. `observation` queries the clients. A client that does not respond is no error.
//! 3. `comparison` relates each client to the head, and lists what is wrong.
//! 4. `concern` has the message and the hint for each such result.
//!
//! A command chooses only how serious a concern is. tests/it/client_verdicts lists those choices.

mod address;
mod comparison;
mod concern;
mod error;
mod observation;

pub use address::ClientAddress;
pub(crate) use address::{
    ClientKind, check_server_ids, find_client_before_start, find_local_clients, is_malformed_list,
    split_client_list, unknown_id_warning,
};
pub(crate) use comparison::{ClientComparison, ClientFit, Rollback, ancestry_of};
pub(crate) use concern::{Concern, ConcernKind, ROLLBACK_RUNBOOK};
pub use error::ClientError;
pub(crate) use observation::{
    KnownBlocks, ObservedClient, describe_clients, observe, observe_again, observe_branches,
    require_answers, require_bare_answer,
};
