//! Asks execution clients and op-nodes for the blocks that a recovery compares.
//!
//! Users may have seen any block that a client has, so a recovery must account for it, whatever the
//! Raft logs say.

use std::collections::{BTreeSet, HashSet};
use std::path::Path;

use super::inputs::input::Input;
pub use crate::clients::ClientAddress;
pub(crate) use crate::clients::{ClientFit, ClientKind, ObservedClient};
use crate::clients::{observe_latest_blocks, record_advances, sorted_by_server};
use crate::host::Processes;
use crate::payload::{Hash, Head};
use crate::rpc::Endpoint;

/// Returns the client of each op-conductor of this host that is configured to use one of `dirs`.
pub(super) fn find_local_clients(dirs: &[&Path]) -> Vec<ClientAddress> {
    let mut addresses = Vec::new();
    for conductor in Processes::local().conductors_using(dirs) {
        // The execution client may be behind a WebSocket or an IPC path. op-node has the same head.
        let flags = [
            ("execution.rpc", ClientKind::ExecutionClient),
            ("node.rpc", ClientKind::OpNode),
        ];
        addresses.extend(flags.into_iter().find_map(|(flag, kind)| {
            let endpoint = Endpoint::new(conductor.flags.get(flag)?, []).ok()?;
            Some(ClientAddress {
                server: Some(conductor.id.clone()),
                kind,
                is_requested: false,
                endpoint: Ok(endpoint.without_proxy()),
            })
        }));
    }
    addresses
}

/// Queries all clients for a new plan, and notes those whose chain advances meanwhile. A client that
/// does not respond is no error.
pub(super) fn observe_clients(
    addresses: &[ClientAddress],
    inputs: &[Input],
    given_head: Option<&Head>,
) -> Vec<ObservedClient> {
    let mut clients = query_clients(addresses, inputs, given_head);
    record_advances(&mut clients, addresses);
    sorted_by_server(clients)
}

/// Queries all clients for the comparison with the `head` of an existing plan.
pub(super) fn observe_clients_for_apply(
    addresses: &[ClientAddress],
    head: &Head,
) -> Vec<ObservedClient> {
    sorted_by_server(query_clients(addresses, &[], Some(head)))
}

/// Returns the answers of the clients, in the order of `addresses`.
///
/// Each client is also asked for its blocks at the heights of the inputs' heads, of `given_head`
/// and of the other clients. That relates these blocks however far apart they are.
fn query_clients(
    addresses: &[ClientAddress],
    inputs: &[Input],
    given_head: Option<&Head>,
) -> Vec<ObservedClient> {
    if addresses.is_empty() {
        return Vec::new();
    }
    let mut clients = observe_latest_blocks(addresses);

    let stored = inputs.iter().flat_map(|input| input.recent_blocks.iter());
    let stored_hashes: HashSet<Hash> = stored
        .clone()
        .flat_map(|block| [block.hash, block.parent_hash])
        .collect();
    let base_height = stored.map(|block| block.number.saturating_sub(1)).min();

    let mut heights = BTreeSet::from_iter(given_head.map(|head| head.number));
    heights.extend(inputs.iter().filter_map(|input| Some(input.tip()?.number)));
    heights.extend(
        clients
            .iter()
            .flat_map(ObservedClient::blocks)
            .map(|block| block.number),
    );

    for (client, address) in clients.iter_mut().zip(addresses) {
        let Ok(latest) = client.latest else { continue };
        let mut heights = heights.clone();
        if client.kind == ClientKind::OpNode {
            // An op-node on a fork still has the oldest stored block, which identifies its chain.
            heights.extend(base_height);
        }
        client.ancestors = address.ancestors(latest, &heights);
        if client.server.is_some() && !inputs.is_empty() {
            client.payload = address.payload(latest);
        }
    }
    exclude_other_chains(&mut clients, &stored_hashes);
    clients
}

/// Marks the op-nodes of other chains as not checked, because one config.toml can list several
/// chains.
///
/// Raft state does not name its chain. An op-node that has a stored block shows which genesis block
/// is the right one. Without such a witness none is excluded, because a fork looks the same.
fn exclude_other_chains(clients: &mut [ObservedClient], stored_hashes: &HashSet<Hash>) {
    let own_genesis = clients
        .iter()
        .filter(|client| {
            client
                .blocks()
                .any(|block| stored_hashes.contains(&block.hash))
        })
        .find_map(|client| client.genesis);
    for client in clients {
        if own_genesis
            .zip(client.genesis)
            .is_some_and(|(own, genesis)| own != genesis)
        {
            client.latest = Err("it follows another chain than the Raft state".to_owned());
            client.ancestors.clear();
            client.is_sequencing = None;
        }
    }
}
