//! Warnings about a cluster description that is valid but probably unintended.

use crate::cluster::reachability::is_wildcard_address;
use crate::cluster::{Unreachable, describe_rpc_ports, unreachable_members};
use crate::raft::Configuration;

/// A setting that is valid but probably unintended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "names and messages explain the rest")]
pub enum SpecWarning {
    #[error(
        "{voters} voters give a fault tolerance of {}, which is no more than with {}. Use an odd \
         number of voters",
        .voters.saturating_sub(1) / 2,
        .voters.saturating_sub(1)
    )]
    EvenVoters { voters: usize },
    /// A server has a wildcard address, such as `0.0.0.0`, to which other servers cannot connect.
    #[error(
        "the address {address:?} of {id:?} is a wildcard address, so other servers cannot connect \
         to it"
    )]
    Unspecified { id: String, address: String },
    #[error(
        "the address {address:?} of {id:?} is a loopback address, so servers on other hosts \
         cannot connect to it"
    )]
    Loopback { id: String, address: String },
    /// The other servers could not reach a server at its address.
    #[error("the address {address:?} of {id:?} cannot be used: {reason}")]
    UnreachableAddress {
        id: String,
        address: String,
        reason: String,
    },
    /// An address appears to have an RPC port instead of op-conductor's consensus port.
    #[error(
        "{usual}. A Raft address must use op-conductor's --consensus.port, which is 50050 by \
         default"
    )]
    Ports { usual: String },
}

/// Returns the warnings about the ports, the number of voters and the addresses of a cluster.
pub(super) fn find_warnings(configuration: &Configuration) -> Vec<SpecWarning> {
    let mut warnings = Vec::new();
    if let Some(usual) = describe_rpc_ports(configuration) {
        warnings.push(SpecWarning::Ports { usual });
    }

    let voters = configuration.voters().count();
    if voters.is_multiple_of(2) {
        warnings.push(SpecWarning::EvenVoters { voters });
    }

    for server in &configuration.servers {
        if is_wildcard_address(&server.address) {
            warnings.push(SpecWarning::Unspecified {
                id: server.id.clone(),
                address: server.address.clone(),
            });
        }
    }

    for (server, reason) in unreachable_members(configuration) {
        // A wildcard address already has its own warning.
        if is_wildcard_address(&server.address) {
            continue;
        }
        let id = server.id.clone();
        let address = server.address.clone();
        warnings.push(match reason {
            Unreachable::LocalOnly => SpecWarning::Loopback { id, address },
            _ => SpecWarning::UnreachableAddress {
                id,
                address,
                reason: reason.to_string(),
            },
        });
    }
    warnings
}
