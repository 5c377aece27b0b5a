//! Takes the unsafe head of a new cluster from the execution clients, and checks that the cluster
//! would continue the chain from it.
//!
//! A cluster that starts behind the chain replaces published blocks if its leader's client lags
//! too, and otherwise never starts sequencing.

use std::collections::BTreeSet;

use super::head_error::HeadError;
use crate::clients::{
    ClientAddress, ClientFit, ClientKind, ObservedClient, observe_latest_blocks, record_advances,
    sorted_by_server,
};
use crate::cluster::{ClusterSpec, Election};
use crate::head::{self, BlockId, Endpoint, Source, UnsafeHead, fetch_head};
use crate::payload::{Ancestry, BlockRef, Head};
use crate::report::{SharedMessage, group_by_key};

/// Options for [`fetch_unsafe_head`].
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct HeadOptions<'a> {
    /// The clients to read the unsafe head from, and to compare it with.
    pub clients: &'a [ClientAddress],
    /// The block to use. [`BlockId::Latest`] is the highest block of the execution clients. Any
    /// other block is the caller's choice, which is not refused.
    pub block: BlockId,
    /// Whether the hash of the block is verified.
    pub check_hash: bool,
}

impl<'a> HeadOptions<'a> {
    /// Selects the latest block of `clients`, and verifies its hash.
    pub fn new(clients: &'a [ClientAddress]) -> HeadOptions<'a> {
        HeadOptions {
            clients,
            block: BlockId::Latest,
            check_hash: true,
        }
    }
}

/// An unsafe head that was compared with the clients.
#[derive(Debug)]
#[non_exhaustive]
pub struct FetchedHead {
    /// The block.
    pub unsafe_head: UnsafeHead,
    /// The reasons why the cluster would not continue the chain from a block that the caller has
    /// chosen. The latest block is refused for these reasons instead.
    pub conflicts: Vec<String>,
    /// The checks that could not be made.
    pub unchecked: Vec<String>,
    /// The content of `unchecked` and `conflicts`, for the text output.
    pub(crate) warnings: Vec<ClientWarning>,
    pub(crate) clients: Vec<(ObservedClient, ClientFit)>,
}

/// A warning about a client, with the form in which several clients can share it.
#[derive(Debug)]
pub(crate) struct ClientWarning {
    pub message: String,
    pub shared: Option<SharedMessage>,
}

/// Fetches the unsafe head for the cluster `spec`, and compares it with all clients. For the latest
/// block, this waits until a running chain would have produced the next one.
///
/// # Errors
/// Fails if no execution client provides the block. The latest block is refused if the chain is
/// running, if a client has a block that the cluster would discard, or if the initial leader could
/// not start sequencing. A client that does not respond is listed in [`FetchedHead::unchecked`].
pub fn fetch_unsafe_head(
    spec: &ClusterSpec,
    options: &HeadOptions<'_>,
) -> Result<FetchedHead, HeadError> {
    let addresses = options.clients;
    // A client without a server id dictates the head, so its failure ends the command at once.
    let bare_endpoint = addresses
        .iter()
        .find(|address| address.server.is_none())
        .and_then(|address| address.endpoint.as_ref().ok());
    let dictated = match bare_endpoint {
        Some(endpoint) => Some((endpoint, load(endpoint, options.block, options)?)),
        None => None,
    };
    let mut clients = observe_latest_blocks(addresses);
    let (source, unsafe_head) = match dictated {
        Some(dictated) => dictated,
        None => load_from_named_clients(spec, &clients, options)?,
    };
    let head = &unsafe_head.head;
    record_ancestors(&mut clients, addresses, head);

    let is_latest = options.block == BlockId::Latest;
    if is_latest {
        record_advances(&mut clients, addresses);
        check_chain_is_halted(source, &clients, head)?;
    }
    let comparison = Comparison::new(spec, head, sorted_by_server(clients));
    if is_latest {
        comparison.check()?;
    }
    let conflicts = comparison.conflicts();
    let unchecked = comparison.unchecked();
    Ok(FetchedHead {
        conflicts: messages(&conflicts),
        unchecked: messages(&unchecked),
        warnings: unchecked.into_iter().chain(conflicts).collect(),
        clients: comparison.clients,
        unsafe_head,
    })
}

fn messages(warnings: &[ClientWarning]) -> Vec<String> {
    warnings
        .iter()
        .map(|warning| warning.message.clone())
        .collect()
}

fn load(
    endpoint: &Endpoint,
    block: BlockId,
    options: &HeadOptions<'_>,
) -> Result<UnsafeHead, head::Error> {
    head::load(&Source::Rpc(endpoint.clone(), block), options.check_hash)
}

/// Loads the head from the first execution client that provides it, and returns that client too.
/// The initial leader's client is asked first, so it decides between branches.
fn load_from_named_clients<'a>(
    spec: &ClusterSpec,
    clients: &[ObservedClient],
    options: &HeadOptions<'a>,
) -> Result<(&'a Endpoint, UnsafeHead), HeadError> {
    let mut sources = Vec::new();
    let mut failures = Vec::new();
    for (client, address) in clients.iter().zip(options.clients) {
        if client.kind != ClientKind::ExecutionClient {
            continue;
        }
        match (&client.latest, &address.endpoint) {
            (Ok(latest), Ok(endpoint)) => sources.push((client, latest.number, endpoint)),
            (Err(reason), _) | (_, Err(reason)) => failures.push((client, reason.clone())),
        }
    }
    sources.sort_by_key(|(client, ..)| !belongs_to(client, &spec.leader().id));

    let mut block = options.block;
    if block == BlockId::Latest
        && let Some(highest) = sources.iter().map(|(_, number, _)| *number).max()
    {
        sources.retain(|(_, number, _)| *number == highest);
        block = BlockId::Number(highest);
    }

    let mut first_error = None;
    for (_, _, endpoint) in sources {
        match load(endpoint, block, options) {
            Ok(unsafe_head) => return Ok((endpoint, unsafe_head)),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    Err(match first_error {
        Some(error) => HeadError::Load(error),
        None => HeadError::NoClientResponded {
            has_tls_failure: failures.iter().any(|(client, _)| client.has_tls_failure),
            failures: describe_clients(failures, ":", ":"),
        },
    })
}

/// Returns one line for each statement, which begins with the clients for which it holds. The
/// text `singular` follows one client, and `plural` follows several.
fn describe_clients(
    statements: Vec<(&ObservedClient, String)>,
    singular: &str,
    plural: &str,
) -> Vec<String> {
    let keyed = statements.into_iter().map(|(client, statement)| {
        let key = (client.kind, client.server.is_some(), statement);
        (key, client)
    });
    let mut lines = Vec::new();
    for ((kind, _, statement), clients) in group_by_key(keyed) {
        let ids: Vec<&str> = clients
            .iter()
            .filter_map(|client| client.server.as_deref())
            .collect();
        lines.push(match ids.as_slice() {
            [] => format!("the {kind}{singular} {statement}"),
            [id] => format!("the {kind} of {id}{singular} {statement}"),
            _ => format!("the {kind}s of {}{plural} {statement}", ids.join(", ")),
        });
    }
    lines
}

/// Asks each client for its blocks at the heights of `head` and of the other clients. That relates
/// these blocks however far apart they are.
fn record_ancestors(clients: &mut [ObservedClient], addresses: &[ClientAddress], head: &Head) {
    let blocks = clients.iter().flat_map(ObservedClient::blocks);
    let mut heights: BTreeSet<u64> = blocks.map(|block| block.number).collect();
    heights.insert(head.number);
    for (client, address) in clients.iter_mut().zip(addresses) {
        if let Ok(latest) = client.latest {
            client.ancestors = address.ancestors(latest, &heights);
        }
    }
}

/// Refuses `head` if a client has advanced past it, or if it is no longer the latest block of its
/// `source`. That client must still respond, because its silence would not prove a halt.
fn check_chain_is_halted(
    source: &Endpoint,
    clients: &[ObservedClient],
    head: &Head,
) -> Result<(), HeadError> {
    let advanced_to = clients
        .iter()
        .filter(|client| client.has_advanced_past(head))
        .find_map(|client| client.advanced_to);
    let latest = match advanced_to {
        Some(block) => block,
        None => BlockRef::from(&fetch_head(source, BlockId::Latest)?),
    };
    if latest.hash == head.hash {
        return Ok(());
    }
    Err(HeadError::ChainIsRunning {
        head: head.number,
        latest: latest.number,
    })
}

fn belongs_to(client: &ObservedClient, id: &str) -> bool {
    client.server.as_deref() == Some(id)
}

/// The clients of a new cluster, each with its position relative to the unsafe head.
struct Comparison<'a> {
    spec: &'a ClusterSpec,
    head: &'a Head,
    ancestry: Ancestry,
    clients: Vec<(ObservedClient, ClientFit)>,
}

impl<'a> Comparison<'a> {
    fn new(spec: &'a ClusterSpec, head: &'a Head, observed: Vec<ObservedClient>) -> Comparison<'a> {
        let mut ancestry = Ancestry::default();
        for client in &observed {
            ancestry.insert_branch(client.blocks());
        }
        let mut clients = Vec::new();
        for client in observed {
            let fit = client.fit(&ancestry, head);
            clients.push((client, fit));
        }
        Comparison {
            spec,
            head,
            ancestry,
            clients,
        }
    }

    /// Refuses a head from which the cluster would not continue the chain.
    fn check(&self) -> Result<(), HeadError> {
        let mut clients = self.clients.iter().map(|(client, _)| client);
        if let Some(client) = clients.find(|client| client.is_sequencing == Some(true)) {
            return Err(HeadError::Sequencing {
                client: client.to_string(),
            });
        }

        let discarded = describe_clients(self.discarded_blocks(), " has", " have");
        if !discarded.is_empty() {
            return Err(HeadError::DiscardsBlocks {
                head: *self.head,
                discarded,
            });
        }

        match self.lagging_leader() {
            Some((client, latest)) => Err(HeadError::LeaderIsBehind {
                reason: self.describe_lag(client, latest),
                latest_hash: latest.hash,
                ready_voter: self.ready_voter().map(str::to_owned),
            }),
            None => Ok(()),
        }
    }

    /// Describes what [`Comparison::check`] refuses, as warnings about a block that the user has
    /// chosen.
    fn conflicts(&self) -> Vec<ClientWarning> {
        let consequence = format!(
            "Its server cannot start sequencing until the client is rolled back to the unsafe \
             head, block {}",
            self.head.number
        );
        let mut conflicts = Vec::new();
        for (client, blocks) in self.discarded_blocks() {
            conflicts.push(ClientWarning {
                message: format!("{client} has {blocks}. {consequence}"),
                shared: client.shared_message(
                    &format!("has blocks that the cluster discards. {consequence}"),
                    Some(blocks),
                ),
            });
        }
        if let Some((client, latest)) = self.lagging_leader() {
            conflicts.push(ClientWarning {
                message: self.describe_lag(client, latest),
                shared: None,
            });
        }
        conflicts
    }

    /// Describes the questions that the clients have not answered.
    fn unchecked(&self) -> Vec<ClientWarning> {
        let mut unchecked = Vec::new();
        for (client, _) in &self.clients {
            if let Err(reason) = &client.latest {
                unchecked.push(ClientWarning {
                    message: format!("{client} was not checked: {reason}"),
                    shared: client.shared_message("was not checked", Some(reason.clone())),
                });
            } else if client.kind == ClientKind::OpNode && client.is_sequencing.is_none() {
                let predicate = "did not answer admin_sequencerActive. Make sure that this op-node \
                                 is not sequencing";
                unchecked.push(ClientWarning {
                    message: format!("{client} {predicate}"),
                    shared: client.shared_message(predicate, None),
                });
            }
        }

        // A bare URL may be the leader's. Otherwise, the list is incomplete or has a misspelled id.
        if let Some(leader) = self.initial_leader()
            && !self
                .clients
                .iter()
                .any(|(client, _)| client.server.is_none() || belongs_to(client, leader))
        {
            let message = format!(
                "the execution client of the initial leader {leader} was not checked, because it \
                 is not listed"
            );
            unchecked.push(ClientWarning {
                message,
                shared: None,
            });
        }
        unchecked
    }

    /// Names the blocks of each client that is ahead of the head or on another branch.
    fn discarded_blocks(&self) -> Vec<(&ObservedClient, String)> {
        let mut discarded = Vec::new();
        for (client, fit) in &self.clients {
            if let (Ok(latest), ClientFit::Ahead | ClientFit::OtherBranch) = (&client.latest, fit) {
                let blocks = self.ancestry.describe_discarded(*latest, self.head.into());
                discarded.push((client, blocks));
            }
        }
        discarded
    }

    /// Returns the server that must win the first election, if there is one.
    fn initial_leader(&self) -> Option<&'a str> {
        match self.spec.election() {
            Election::Named => Some(&self.spec.leader().id),
            Election::Open => None,
        }
    }

    /// Returns a client of the initial leader that is more than one block behind, and its latest
    /// block.
    fn lagging_leader(&self) -> Option<(&ObservedClient, BlockRef)> {
        let leader = self.initial_leader()?;
        let (client, _) = self
            .clients
            .iter()
            .find(|(client, fit)| belongs_to(client, leader) && *fit == ClientFit::Behind)?;
        Some((client, *client.latest.as_ref().ok()?))
    }

    fn describe_lag(&self, client: &ObservedClient, latest: BlockRef) -> String {
        format!(
            "{client} is at block {}, so the initial leader cannot start sequencing on block {}",
            latest.number, self.head.number
        )
    }

    /// Returns a voter that is known to be able to start sequencing on the head.
    fn ready_voter(&self) -> Option<&'a str> {
        let mut ids = self
            .spec
            .configuration()
            .voters()
            .map(|voter| voter.id.as_str());
        ids.find(|id| self.has_fit(id, ClientFit::Ready) && !self.has_fit(id, ClientFit::Behind))
    }

    /// Returns whether any client of the server `id` has this position.
    fn has_fit(&self, id: &str, wanted: ClientFit) -> bool {
        self.clients
            .iter()
            .any(|(client, fit)| belongs_to(client, id) && *fit == wanted)
    }
}
