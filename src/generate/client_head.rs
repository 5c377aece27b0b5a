//! Checks that a new cluster would continue the chain from its unsafe head, whether that comes from
//! an execution client or from a file.
//!
//! A cluster that starts behind the chain replaces published blocks if its leader's client lags
//! too, and otherwise never starts sequencing.
//!
//! | The head is | Blocks that it discards | A running chain | A lagging initial leader |
//! |---|---|---|---|
//! | the latest block of the clients | refused | refused | refused |
//! | saved, as in a file or in unused state | refused | refused | a warning |
//! | chosen by its number or hash | a warning | a warning | a warning |
//! | in the output directory already | a warning | a warning | a warning |
//!
//! A lagging leader loses no block. It is refused only for the latest block, because the operator is
//! then present and can choose another leader.

use super::head_error::HeadError;
use crate::clients::{
    ClientAddress, ClientComparison, ClientFit, ClientKind, Concern, ConcernKind, ObservedClient,
    ancestry_of, describe_clients, observe, observe_again, observe_branches, require_answers,
    unknown_id_warning,
};
use crate::cluster::{ClusterSpec, Election};
use crate::head::{self, BlockId, Endpoint, Source, UnsafeHead};
use crate::payload::Head;
use crate::raft::Configuration;
use crate::report::{Finding, FindingId, Severity, is_allowed};

const WRITTEN_HEAD_HINT: &str = "if the cluster has already started from this state, leave it \
                                 running. Otherwise, do not start it until the unsafe head fits \
                                 the clients";

/// Options for [`fetch_unsafe_head`] and [`check_unsafe_head`].
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct HeadOptions<'a> {
    /// The clients to read the unsafe head from, and to compare it with.
    pub clients: &'a [ClientAddress],
    /// The block to fetch. [`BlockId::Latest`] is the highest block of the execution clients. Any
    /// other block is the caller's choice, which is not refused.
    pub block: BlockId,
    /// Whether the hash of the fetched block is verified.
    pub check_hash: bool,
    /// The ids of the safety checks to override. GUARD-004 accepts the loss of the clients' blocks.
    pub allow: &'a [String],
    /// Whether `block` was saved in the settings of a deployment, and may be as outdated as a file.
    pub(crate) is_block_saved: bool,
    /// Whether the state with this head exists already, so that the command changes nothing.
    pub(crate) is_written: bool,
}

impl<'a> HeadOptions<'a> {
    /// Selects the latest block of `clients`, and verifies its hash.
    pub fn new(clients: &'a [ClientAddress]) -> HeadOptions<'a> {
        HeadOptions {
            clients,
            block: BlockId::Latest,
            check_hash: true,
            allow: &[],
            is_block_saved: false,
            is_written: false,
        }
    }
}

/// An unsafe head that was compared with the clients.
#[derive(Debug)]
#[non_exhaustive]
pub struct FetchedHead {
    /// The block.
    pub unsafe_head: UnsafeHead,
    /// The reasons why the cluster would not continue the chain from the block, as far as they do
    /// not refuse it.
    pub conflicts: Vec<String>,
    /// The checks that could not be made.
    pub unchecked: Vec<String>,
    /// The content of `unchecked` and `conflicts`, for the text output.
    pub(crate) warnings: Vec<Finding>,
    pub(crate) clients: Vec<(ObservedClient, ClientFit)>,
}

/// How the head was selected. The module's documentation says what follows from that.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HeadOrigin {
    Latest,
    Saved,
    Chosen,
    Written,
}

/// The servers that would start from the head.
#[derive(Clone, Copy)]
struct NewCluster<'a> {
    members: &'a Configuration,
    /// The server that must win the first election, unless the election is open.
    initial_leader: Option<&'a str>,
}

/// What a comparison has found, if it does not refuse the head.
struct Outcome {
    unchecked: Vec<Finding>,
    conflicts: Vec<Finding>,
    clients: Vec<(ObservedClient, ClientFit)>,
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
    let origin = match options.block {
        BlockId::Latest => HeadOrigin::Latest,
        _ if options.is_block_saved => HeadOrigin::Saved,
        _ => HeadOrigin::Chosen,
    };

    // A client without a server id dictates the head, so its failure ends the command at once.
    let bare_endpoint = options
        .clients
        .iter()
        .find(|address| address.server.is_none())
        .and_then(|address| address.endpoint.as_ref().ok());
    let Some(endpoint) = bare_endpoint else {
        let clients = observe(options.clients);
        let unsafe_head = load_from_named_clients(spec, &clients, options)?;
        return check_new_head(spec, unsafe_head, origin, clients, options);
    };
    let unsafe_head = load(endpoint, options.block, options)?;
    let mut clients = observe(options.clients);
    if origin == HeadOrigin::Latest
        && let Some(bare) = clients.iter_mut().find(|client| client.server.is_none())
    {
        // The head is that client's first answer, and any other block shows a running chain.
        bare.latest = Ok((&unsafe_head.head).into());
    }
    check_new_head(spec, unsafe_head, origin, clients, options)
}

/// Compares an unsafe head that was saved earlier, as in a file, with all clients. If one responds,
/// this waits until a running chain would have produced the next block.
///
/// # Errors
/// Refuses the head if the chain is running, or if a client has a block that the cluster `spec` would
/// discard. No client needs to respond.
pub fn check_unsafe_head(
    spec: &ClusterSpec,
    unsafe_head: UnsafeHead,
    options: &HeadOptions<'_>,
) -> Result<FetchedHead, HeadError> {
    let origin = if options.is_written {
        HeadOrigin::Written
    } else {
        HeadOrigin::Saved
    };
    check_new_head(spec, unsafe_head, origin, observe(options.clients), options)
}

/// Compares the `head` in the unused state of the initial leader `leader` like a head from a file,
/// and returns the warnings.
pub(super) fn check_stored_head(
    members: &Configuration,
    leader: &str,
    head: &Head,
    options: &HeadOptions<'_>,
) -> Result<Vec<Finding>, HeadError> {
    let cluster = NewCluster {
        members,
        initial_leader: Some(leader),
    };
    let clients = observe(options.clients);
    let outcome = compare(cluster, head, HeadOrigin::Saved, clients, options)?;
    Ok([outcome.unchecked, outcome.conflicts].concat())
}

fn load(
    endpoint: &Endpoint,
    block: BlockId,
    options: &HeadOptions<'_>,
) -> Result<UnsafeHead, head::Error> {
    head::load(&Source::Rpc(endpoint.clone(), block), options.check_hash)
}

/// Loads the head from the first requested execution client that provides it. The initial leader's
/// client is asked first, so it decides between branches.
fn load_from_named_clients(
    spec: &ClusterSpec,
    clients: &[ObservedClient],
    options: &HeadOptions<'_>,
) -> Result<UnsafeHead, HeadError> {
    let mut candidates = clients.to_vec();
    candidates.retain(|client| client.is_requested && client.kind == ClientKind::ExecutionClient);
    require_answers(&candidates)?;
    candidates.sort_by_key(|client| !client.belongs_to(&spec.leader().id));
    let mut sources: Vec<(u64, &Endpoint)> = candidates
        .iter()
        .filter_map(|client| {
            Some((
                client.latest.as_ref().ok()?.number,
                client.endpoint.as_ref()?,
            ))
        })
        .collect();

    let mut block = options.block;
    if block == BlockId::Latest
        && let Some(highest) = sources.iter().map(|(number, _)| *number).max()
    {
        sources.retain(|(number, _)| *number == highest);
        block = BlockId::Number(highest);
    }

    let mut first_error = None;
    for (_, endpoint) in sources {
        match load(endpoint, block, options) {
            Ok(unsafe_head) => return Ok(unsafe_head),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    Err(first_error.map_or(HeadError::NoExecutionClient, HeadError::Load))
}

/// Compares the head of the cluster `spec` with `clients`, and returns it with the results.
fn check_new_head(
    spec: &ClusterSpec,
    unsafe_head: UnsafeHead,
    origin: HeadOrigin,
    clients: Vec<ObservedClient>,
    options: &HeadOptions<'_>,
) -> Result<FetchedHead, HeadError> {
    let cluster = NewCluster {
        members: spec.configuration(),
        initial_leader: match spec.election() {
            Election::Named => Some(&spec.leader().id),
            Election::Open => None,
        },
    };
    let outcome = compare(cluster, &unsafe_head.head, origin, clients, options)?;
    Ok(FetchedHead {
        conflicts: messages(&outcome.conflicts),
        unchecked: messages(&outcome.unchecked),
        warnings: [outcome.unchecked, outcome.conflicts].concat(),
        clients: outcome.clients,
        unsafe_head,
    })
}

/// Completes the observation of `clients`, and refuses the head or lists the warnings about it.
fn compare(
    cluster: NewCluster<'_>,
    head: &Head,
    origin: HeadOrigin,
    mut clients: Vec<ObservedClient>,
    options: &HeadOptions<'_>,
) -> Result<Outcome, HeadError> {
    observe_branches(&mut clients, &head.into());
    if matches!(origin, HeadOrigin::Latest | HeadOrigin::Saved) {
        observe_again(&mut clients);
    }
    let comparison = ClientComparison {
        clients: &clients,
        ancestry: &ancestry_of(&clients),
        head,
    };

    // The table of clients shows any other server that is behind.
    let mut concerns = comparison.concerns();
    concerns.retain(|concern| {
        !matches!(concern.kind, ConcernKind::Behind { .. })
            || cluster
                .initial_leader
                .is_some_and(|id| concern.client.belongs_to(id))
    });

    let accepts_loss = is_allowed(options.allow, FindingId::RestoreLosesEntries.code());
    match origin {
        HeadOrigin::Latest => {
            // Silence would not prove a halt.
            require_answers(&clients)?;
            check_chain_is_halted(&concerns)?;
            if !accepts_loss {
                check_no_block_is_discarded(&concerns, head)?;
            }
            check_leader_can_start(&concerns, &comparison, cluster.members)?;
        }
        HeadOrigin::Saved if !accepts_loss => check_head_is_current(&concerns, head)?,
        HeadOrigin::Saved | HeadOrigin::Chosen | HeadOrigin::Written => {}
    }

    let (unanswered, conflicts): (Vec<_>, Vec<_>) =
        concerns.into_iter().partition(Concern::is_unanswered);
    let mut unchecked: Vec<Finding> = unanswered.iter().map(to_warning).collect();
    unchecked.extend(check_leader_is_listed(cluster, &clients));
    let member_ids = cluster
        .members
        .servers
        .iter()
        .map(|member| member.id.as_str());
    unchecked.extend(unknown_id_warning(options.clients, member_ids));
    let mut conflicts: Vec<Finding> = conflicts.iter().map(to_warning).collect();
    if origin == HeadOrigin::Written {
        // The usual hints would stop or roll back a chain that may have continued from this state.
        for conflict in &mut conflicts {
            conflict.hint = Some(WRITTEN_HEAD_HINT.to_owned());
        }
    }
    Ok(Outcome {
        unchecked,
        conflicts,
        clients: comparison.fits(),
    })
}

fn messages(findings: &[Finding]) -> Vec<String> {
    let findings = findings.iter();
    findings.map(|finding| finding.message.clone()).collect()
}

fn to_warning(concern: &Concern<'_>) -> Finding {
    let id = match concern.kind {
        _ if concern.is_unanswered() => FindingId::ClientNotChecked,
        ConcernKind::Behind { .. } => FindingId::ExecutionClientMismatch,
        _ => FindingId::RestoreLosesEntries,
    };
    concern.to_finding(id, Severity::Warning)
}

fn check_chain_is_halted(concerns: &[Concern<'_>]) -> Result<(), HeadError> {
    match concerns.iter().find(|concern| shows_running_chain(concern)) {
        Some(concern) => Err(HeadError::ChainIsRunning {
            reason: concern.message(),
        }),
        None => Ok(()),
    }
}

fn shows_running_chain(concern: &Concern<'_>) -> bool {
    matches!(
        concern.kind,
        ConcernKind::Advancing { .. } | ConcernKind::Sequencing
    )
}

fn check_no_block_is_discarded(concerns: &[Concern<'_>], head: &Head) -> Result<(), HeadError> {
    let discarded = describe_discarded_blocks(concerns);
    if discarded.is_empty() {
        return Ok(());
    }
    Err(HeadError::DiscardsBlocks {
        head: *head,
        discarded,
    })
}

/// Names the blocks of each client that is ahead of the head or on another branch.
fn describe_discarded_blocks(concerns: &[Concern<'_>]) -> Vec<String> {
    let statements = concerns.iter().filter_map(|concern| match &concern.kind {
        ConcernKind::Discards { blocks, .. } => Some((concern.client, blocks.clone())),
        _ => None,
    });
    describe_clients(statements, " has", " have")
}

/// Refuses a saved head that the chain has left, or can leave at any moment.
fn check_head_is_current(concerns: &[Concern<'_>], head: &Head) -> Result<(), HeadError> {
    let mut reasons = describe_discarded_blocks(concerns);
    let running = concerns
        .iter()
        .filter(|concern| shows_running_chain(concern));
    reasons.extend(running.map(Concern::message));
    if reasons.is_empty() {
        return Ok(());
    }
    Err(HeadError::Outdated {
        head: *head,
        reasons,
    })
}

/// Refuses a head that the initial leader lacks. `concerns` must list no other client as behind.
fn check_leader_can_start(
    concerns: &[Concern<'_>],
    comparison: &ClientComparison<'_>,
    members: &Configuration,
) -> Result<(), HeadError> {
    for concern in concerns {
        if let ConcernKind::Behind { latest, .. } = concern.kind {
            let ready_voters = comparison.ready_voters(members);
            return Err(HeadError::LeaderIsBehind {
                reason: concern.message(),
                latest_hash: latest.hash,
                ready_voter: ready_voters.first().map(|id| (*id).to_owned()),
            });
        }
    }
    Ok(())
}

/// Warns if the user has listed clients, but not that of the initial leader. A bare URL may be that
/// client.
fn check_leader_is_listed(cluster: NewCluster<'_>, clients: &[ObservedClient]) -> Option<Finding> {
    let leader = cluster.initial_leader?;
    let has_list = clients.iter().any(|client| client.is_requested);
    let has_leader = clients
        .iter()
        .any(|client| client.server.is_none() || client.belongs_to(leader));
    if !has_list || has_leader {
        return None;
    }
    let message = format!(
        "the execution client of the initial leader {leader} was not checked, because it is not \
         listed"
    );
    Some(Finding::warning(FindingId::ClientNotChecked, message))
}
