//! Queries the op-nodes and op-conductors before a handover changes anything.

use std::net::{Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use super::nodes::{Block, Chain, Conductor, OpNode};
use super::witness::{Identity, Parties, Party, Witness};
use super::{Error, Nodes, Watcher};
use crate::raft::Configuration;
use crate::rpc::responses::PeerInfo;
use crate::rpc::{Endpoint, NodeProgram, Program, RpcError, StartRejection, resolve_with_system};

const ENABLE_ADMIN_HINT: &str = "restart op-node with --rpc.enable-admin. If it is the active \
                                 sequencer, do not add --conductor.* flags, because op-node would \
                                 then start with sequencing stopped";
const OTHER_PROGRAM_HINT: &str = "check that the node runs with --rpc.enable-admin, and that no \
                                  gateway blocks the method. kona-node also needs --mode=Sequencer";
const UPGRADE_HINT: &str = "upgrade op-node to v1.9.4 or later";

/// Timeout for resolving the host name of an op-node.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(10);

/// The state of all servers before a handover.
#[derive(Debug)]
pub(crate) struct InitialState {
    pub(super) from: OpNodeFacts,
    pub(super) to: OpNodeFacts,
    /// The op-conductors, in the order of [`Nodes::conductors`].
    pub(super) conductors: Vec<ConductorFacts>,
    pub(super) witnesses: Vec<Witness>,
}

/// One of the two sides of a handover: an op-node, and its cluster of op-conductors if it has one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    /// The side that gives up sequencing.
    Old,
    /// The side that takes over sequencing.
    New,
}

/// The state that an op-node reports.
#[derive(Debug)]
pub(super) struct OpNodeFacts {
    pub(super) url: String,
    pub(super) program: NodeProgram,
    /// Whether the op-node is an active sequencer.
    pub(super) is_active: bool,
    /// Whether the op-node uses an op-conductor.
    pub(super) has_conductor: bool,
    pub(super) unsafe_head: Block,
    pub(super) chain: Chain,
    /// The p2p identity, or `None` if p2p is disabled.
    pub(super) peer_id: Option<String>,
    /// Whether the URL leads to the op-node's own host. Only then does a refused connection prove
    /// that the op-node has exited.
    pub(super) is_reached_directly: bool,
    /// Why the op-node would reject a start. The old op-node is probed only if it is active and
    /// has an op-conductor.
    pub(super) start_obstacle: Option<StartObstacle>,
}

impl OpNodeFacts {
    pub(super) fn start_rejection(&self) -> Option<StartRejection> {
        Some(self.start_obstacle.as_ref()?.rejection)
    }
}

/// The reason why an op-node would not start its sequencer.
#[derive(Debug, Clone)]
pub(super) struct StartObstacle {
    /// The error of the attempt, for messages.
    pub(super) message: String,
    pub(super) rejection: StartRejection,
}

/// The state that an op-conductor reports.
#[derive(Debug)]
pub(super) struct ConductorFacts {
    pub(super) url: String,
    /// The `host:port` of its URL.
    pub(super) rpc_address: String,
    /// Whether the caller has assigned it to the old cluster.
    pub(super) is_declared_old: bool,
    pub(super) is_leader: bool,
    /// The id of the server that this op-conductor considers the leader. It is empty if there is
    /// none.
    pub(super) leader_id: String,
    pub(super) is_paused: bool,
    pub(super) is_healthy: bool,
    /// The members of its cluster. There are none if it has not joined a cluster.
    pub(super) members: Configuration,
    /// The chain of its op-node. Only a leader reports it.
    pub(super) chain: Option<Chain>,
    /// The unsafe head of its op-node. Only a leader reports it.
    pub(super) unsafe_head: Option<Block>,
    /// Whether its op-node is an active sequencer. Only a leader reports it.
    pub(super) is_sequencer_active: Option<bool>,
    pub(super) execution_client: ExecutionClientCheck,
}

/// The result of querying an execution client through its op-conductor.
#[derive(Debug)]
pub(super) enum ExecutionClientCheck {
    /// The client responds, or op-conductor does not proxy calls to it.
    NoError,
    /// A gateway filters the query, with this error. The client may well be running.
    Filtered(String),
    /// The query fails with this error.
    Failed(String),
}

impl InitialState {
    /// Queries all servers. Nothing is changed.
    pub(super) fn query(
        nodes: &Nodes,
        witnesses: &[OpNode],
        watcher: &dyn Watcher,
    ) -> Result<InitialState, Error> {
        check_distinct_servers(nodes)?;

        let mut conductors = Vec::new();
        for conductor in &nodes.conductors {
            watcher.progress(&format!("checking op-conductor at {conductor}"));
            conductors.push(
                query_conductor(conductor).map_err(|cause| conductor_error(conductor, cause))?,
            );
        }
        watcher.progress(&format!("checking the old op-node at {}", nodes.from));
        let mut from = query_op_node(&nodes.from)?;
        watcher.progress(&format!("checking the new op-node at {}", nodes.to));
        let mut to = query_op_node(&nodes.to)?;

        // For an active sequencer, the obstacle shows whether its op-conductor is the leader.
        if !to.is_active || to.has_conductor {
            to.start_obstacle = find_obstacle_by_trial_start(&nodes.to, &to)?;
        }
        if from.is_active && from.has_conductor {
            from.start_obstacle = find_obstacle_by_trial_start(&nodes.from, &from)?;
        }
        let mut initial = InitialState {
            from,
            to,
            conductors,
            witnesses: Vec::new(),
        };
        for node in witnesses {
            watcher.progress(&format!("checking the witness at {node}"));
            let identity = Identity::query(node, &initial.parties(nodes));
            initial.witnesses.push(Witness {
                node: node.clone(),
                identity,
            });
        }
        Ok(initial)
    }

    /// Returns the facts about the two op-nodes with which a witness is compared.
    pub(super) fn parties<'a>(&'a self, nodes: &'a Nodes) -> Parties<'a> {
        Parties {
            old: Party {
                flag: "--from",
                node: &nodes.from,
                peer_id: self.from.peer_id.as_deref(),
            },
            new: Party {
                flag: "--to",
                node: &nodes.to,
                peer_id: self.to.peer_id.as_deref(),
            },
            chain: &self.from.chain,
            is_old_active: self.from.is_active,
        }
    }

    /// Returns the side whose cluster an op-conductor belongs to.
    ///
    /// If both op-nodes have an op-conductor, the new cluster consists of those that report the
    /// same members as the first op-conductor, and were not assigned to the old cluster.
    pub(super) fn side_of(&self, conductor: &ConductorFacts) -> Side {
        if !self.from.has_conductor {
            return Side::New;
        }
        if !self.to.has_conductor {
            return Side::Old;
        }
        let is_in_first_cluster = self
            .conductors
            .first()
            .is_some_and(|first| first.members == conductor.members);
        if is_in_first_cluster && !conductor.is_declared_old {
            Side::New
        } else {
            Side::Old
        }
    }

    /// Returns the higher of the two op-nodes' unsafe heads. No sequencer is started below it.
    pub(super) fn highest_head(&self) -> Block {
        if self.to.unsafe_head.number > self.from.unsafe_head.number {
            self.to.unsafe_head
        } else {
            self.from.unsafe_head
        }
    }

    /// Returns the op-conductors of one side.
    pub(super) fn cluster(&self, side: Side) -> Vec<&ConductorFacts> {
        self.conductors
            .iter()
            .filter(|conductor| self.side_of(conductor) == side)
            .collect()
    }

    pub(super) fn conductor_urls(&self, side: Side) -> Vec<&str> {
        let cluster = self.cluster(side).into_iter();
        cluster.map(|conductor| conductor.url.as_str()).collect()
    }

    /// Returns the URL of the one of two active sequencers that should be stopped, if that is
    /// known.
    pub(super) fn sequencer_to_stop(&self) -> Option<&String> {
        if !self.to.is_active {
            // The second active sequencer is another member of the new cluster.
            return Some(&self.from.url);
        }
        let is_old_superseded = self.is_superseded(&self.from, &self.to);
        let is_new_superseded = self.is_superseded(&self.to, &self.from);
        match (is_old_superseded, is_new_superseded) {
            (true, false) => Some(&self.from.url),
            (false, true) => Some(&self.to.url),
            _ => None,
        }
    }

    /// Returns whether `node` should yield to `other`. The network receives the blocks of the
    /// sequencer whose op-conductor is the leader.
    fn is_superseded(&self, node: &OpNodeFacts, other: &OpNodeFacts) -> bool {
        let own_conductor_is_follower = node.start_rejection() == Some(StartRejection::NotLeader);
        let first_conductor_is_leader = self
            .conductors
            .first()
            .is_some_and(|conductor| conductor.is_leader);
        // If only `other` has an op-conductor, the first listed op-conductor is that one.
        let only_other_has_conductor = other.has_conductor && !node.has_conductor;
        own_conductor_is_follower || (only_other_has_conductor && first_conductor_is_leader)
    }

    /// Returns whether the old sequencer has op-conductors.
    pub(crate) fn leaves_cluster(&self) -> bool {
        self.from.has_conductor
    }
}

/// Rejects two URLs of the same server. That server would count twice, and the intended one would
/// be left out.
fn check_distinct_servers(nodes: &Nodes) -> Result<(), Error> {
    if nodes.from.endpoint().is_same_server(nodes.to.endpoint()) {
        return Err(Error::SameOpNode {
            url: nodes.to.to_string(),
        });
    }
    for (index, conductor) in nodes.conductors.iter().enumerate() {
        if nodes.conductors[..index]
            .iter()
            .any(|earlier| conductor.is_same_server(earlier))
        {
            return Err(Error::DuplicateConductor {
                url: conductor.to_string(),
            });
        }
    }
    Ok(())
}

/// Queries an op-node for everything but its start obstacle.
fn query_op_node(node: &OpNode) -> Result<OpNodeFacts, Error> {
    let client = node.client();
    // The admin methods come first, because they are the ones that may be disabled.
    let is_active = client
        .is_sequencer_active()
        .map_err(|cause| admin_method_error(node, cause, ENABLE_ADMIN_HINT))?;
    let has_conductor = client
        .is_conductor_enabled()
        .map_err(|cause| admin_method_error(node, cause, UPGRADE_HINT))?;
    let peer = client.peer_info().ok();
    let is_reached_directly = peer
        .as_ref()
        .is_some_and(|peer| leads_to_own_host(node.endpoint(), peer));

    Ok(OpNodeFacts {
        url: node.to_string(),
        program: client.program(),
        is_active,
        has_conductor,
        unsafe_head: client.unsafe_head()?,
        chain: client.chain()?,
        peer_id: peer.map(|peer| peer.id),
        is_reached_directly,
        start_obstacle: None,
    })
}

/// Returns whether `endpoint` resolves only to addresses that the op-node advertises as its own.
///
/// A gateway or a tunnel refuses connections for reasons of its own. Loopback addresses do not
/// count, because tunnels often end there.
fn leads_to_own_host(endpoint: &Endpoint, peer: &PeerInfo) -> bool {
    let addresses = resolve_with_system(endpoint.host(), RESOLVE_TIMEOUT);
    !addresses.is_empty()
        && addresses.into_iter().all(|ip| {
            let is_localhost = ip == Ipv4Addr::LOCALHOST || ip == Ipv6Addr::LOCALHOST;
            !is_localhost && peer.hosts().any(|host| host == ip.to_string())
        })
}

/// Calls `admin_startSequencer` with a hash that no block has, and returns the obstacle that the
/// rejection reveals.
///
/// `None` means that no obstacle is known. It does not prove that a real start will succeed.
fn find_obstacle_by_trial_start(
    node: &OpNode,
    state: &OpNodeFacts,
) -> Result<Option<StartObstacle>, Error> {
    // Only op-node is tried, because some releases of kona-node start on any hash.
    if state.program != NodeProgram::OpNode {
        return Ok(None);
    }
    let result = node.control.start_on_nonexistent_block();
    if let Err(error) = &result
        && let Some(rejection) = error.start_rejection()
    {
        if rejection == StartRejection::HashMismatch {
            return Ok(None);
        }
        return Ok(Some(StartObstacle {
            message: error.to_string(),
            rejection,
        }));
    }
    if state.is_active {
        return Ok(None);
    }
    // An error that is not op-node's own says nothing about its sequencer.
    result?;

    // The server has passed for op-node, but has ignored the hash.
    let is_stopped = node.control.stop_sequencer().is_ok()
        || matches!(node.client().is_sequencer_active(), Ok(false));
    Err(Error::TrialStartAccepted {
        url: node.to_string(),
        is_stopped,
    })
}

/// Queries an op-conductor, and through it its op-node and its execution client.
fn query_conductor(conductor: &Conductor) -> Result<ConductorFacts, RpcError> {
    let client = conductor.client();
    let is_leader = client.is_leader()?;
    let leader_id = client.leader_id()?.unwrap_or_default();
    let is_paused = client.is_paused()?;
    let is_healthy = client.is_sequencer_healthy()?;
    let members = client.unvalidated_members()?;
    // A follower refuses to proxy calls.
    let proxy = is_leader.then_some(client);
    let execution_client = match client.check_execution_client() {
        Ok(()) => ExecutionClientCheck::NoError,
        Err(error) if error.is_filtered() => ExecutionClientCheck::Filtered(error.to_string()),
        Err(error) => ExecutionClientCheck::Failed(error.to_string()),
    };

    Ok(ConductorFacts {
        url: conductor.to_string(),
        rpc_address: conductor.endpoint().host_and_port(),
        is_declared_old: conductor.is_declared_old,
        is_leader,
        leader_id,
        is_paused,
        is_healthy,
        members,
        chain: proxy.and_then(|proxy| proxy.proxied_chain().ok()),
        unsafe_head: proxy.and_then(|proxy| proxy.proxied_unsafe_head().ok()),
        is_sequencer_active: proxy.and_then(|proxy| proxy.is_proxied_sequencer_active().ok()),
        execution_client,
    })
}

/// Returns the error for a failed call of an admin method.
///
/// A server that rejects the method is queried again, because it may be another program than
/// op-node. If it is op-node, it lacks the method, and `hint` is the fix.
fn admin_method_error(node: &OpNode, cause: RpcError, hint: &'static str) -> Error {
    if !cause.is_method_rejected() {
        return Error::Node { cause };
    }
    detect_wrong_program(node.endpoint(), Program::OpNode).unwrap_or_else(|| Error::NoMethod {
        cause: cause.to_string(),
        hint: match node.client().program() {
            NodeProgram::OpNode => hint,
            NodeProgram::Other | NodeProgram::Unknown => OTHER_PROGRAM_HINT,
        },
    })
}

/// Returns the error for a failed query of an op-conductor.
///
/// A server that rejects the query is queried again, because it may be another program.
fn conductor_error(conductor: &Conductor, cause: RpcError) -> Error {
    if !cause.is_method_rejected() {
        return Error::Conductor { cause };
    }
    detect_wrong_program(conductor.endpoint(), Program::OpConductor)
        .unwrap_or(Error::Conductor { cause })
}

/// Returns an error if `endpoint` is served by a known program other than `expected`.
fn detect_wrong_program(endpoint: &Endpoint, expected: Program) -> Option<Error> {
    let found = Program::detect(endpoint)?;
    if found == expected {
        return None;
    }
    Some(Error::OtherProgram {
        url: endpoint.to_string(),
        expected: expected.description(),
        found: found.description(),
    })
}
