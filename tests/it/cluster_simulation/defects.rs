//! What is wrong with the members of the first cluster at one moment, and whether that is visible.

use super::access::{Access, View};
use super::truth::{best_server, lag_ms};
use crate::common::simulated_cluster::{Liveness, NodeFlags, Process, Server, World};

/// The age or lag beyond which a head is late. It covers two of the longest blocks, slow gossip, and
/// the rounding of timestamps to seconds.
pub(super) const LATE_MS: u64 = 8_000;

/// The time for which a node's head must advance without L1 until the loss shows. It covers three
/// L1 blocks, and the interval in which the loss began.
const L1_LAG_MS: u64 = 50_000;

/// What a report must make of a defect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Evidence {
    /// No response that the program can expect shows the defect.
    Hidden,
    /// The defect contradicts `HEALTHY`, but may follow from a defect of another server.
    Symptom,
    /// The defect contradicts `HEALTHY`, and a problem must name its server.
    Cause,
}

/// A fact about a process that does not hold in a faultless cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Defect {
    pub(super) process: Process,
    pub(super) description: &'static str,
    pub(super) evidence: Evidence,
}

impl Defect {
    // The descriptions by which checks recognize a defect.
    pub(super) const PAUSED: &str = "is paused";
    pub(super) const UNHEALTHY: &str = "is unhealthy";
    pub(super) const NO_LEADER: &str = "has no leader";
    pub(super) const WRONG_RAFT_ADDRESS: &str = "has a wrong Raft address";
    pub(super) const FOLLOWER_PRODUCING: &str = "produces blocks as a follower";
    pub(super) const LEADER_STOPPED: &str = "is stopped as the leader";
    pub(super) const LEADER_NOT_PRODUCING: &str = "produces no blocks as the leader";
    pub(super) const BEHIND: &str = "is behind";
    pub(super) const NO_L1: &str = "has no L1";
    pub(super) const CLIENT_SYNCING: &str = "has a syncing client";
    pub(super) const OLD_HEAD: &str = "has an old head";

    pub(super) fn is_visible(&self) -> bool {
        self.evidence != Evidence::Hidden
    }

    /// Returns whether the defect shows that a node could not sequence, even if its head advances.
    pub(super) fn is_visibly_unready(&self) -> bool {
        self.is_visible() && [Defect::NO_L1, Defect::CLIENT_SYNCING].contains(&self.description)
    }
}

/// The description of a possible defect, whether it is present, and its evidence if it is.
type Fact = (&'static str, bool, Evidence);

/// Returns the defects of all members.
pub(super) fn find_defects(world: &World, access: &Access) -> Vec<Defect> {
    let mut defects = Vec::new();
    for member in &world.clusters[0].members {
        let server = member.server;
        for (process, facts) in [
            (
                Process::Conductor(server),
                conductor_facts(world, access, server),
            ),
            (Process::Node(server), node_facts(world, access, server)),
        ] {
            for (description, is_present, mut evidence) in facts {
                // A nonvoter takes no part in a failover, so it matters only if it produces blocks.
                if !member.is_voter && description != Defect::FOLLOWER_PRODUCING {
                    evidence = Evidence::Hidden;
                }
                if is_present {
                    defects.push(Defect {
                        process,
                        description,
                        evidence,
                    });
                }
            }
        }
    }
    defects
}

fn cause_if(is_visible: bool) -> Evidence {
    if is_visible {
        Evidence::Cause
    } else {
        Evidence::Hidden
    }
}

fn symptom_if(is_visible: bool) -> Evidence {
    cause_if(is_visible).min(Evidence::Symptom)
}

fn conductor_facts(world: &World, access: &Access, server: usize) -> Vec<Fact> {
    let process = Process::Conductor(server);
    let conductor = &world.servers[server].conductor;
    let responds = access.conductor_responds(world, server);
    let answers =
        |method| responds && conductor.cluster == Some(0) && !access.blocks(process, method);
    let is_membership_visible = !access.responding_voters(world).is_empty();
    // A pause is right while another sequencer produces the blocks.
    let has_other_producer = world
        .producers()
        .iter()
        .any(|&other| !world.is_raft_leader(other));
    let pause_evidence = if has_other_producer {
        symptom_if(answers("conductor_paused"))
    } else {
        cause_if(answers("conductor_paused"))
    };
    vec![
        (
            "is down",
            conductor.liveness != Liveness::Running,
            cause_if(is_membership_visible && access.leads_to(world, process)),
        ),
        (Defect::PAUSED, conductor.is_paused, pause_evidence),
        (
            "has an override",
            conductor.has_override,
            cause_if(answers("conductor_leaderOverridden")),
        ),
        (
            Defect::UNHEALTHY,
            !conductor.reports_health(),
            cause_if(answers("conductor_sequencerHealthy")),
        ),
        (
            "is in another cluster",
            conductor.cluster != Some(0),
            cause_if(responds && is_membership_visible),
        ),
        (
            Defect::NO_LEADER,
            world.known_leader(server).is_none(),
            symptom_if(responds),
        ),
        (
            Defect::WRONG_RAFT_ADDRESS,
            !world.clusters[0]
                .member(server)
                .unwrap()
                .has_right_address(),
            symptom_if(responds),
        ),
        (
            "awaits replication",
            world.known_leader(server).is_some() && world.clusters[0].is_backing_off(server),
            Evidence::Hidden,
        ),
        ("has no proxy", !conductor.has_proxy, Evidence::Hidden),
        (
            "has no builder",
            conductor.is_builder_down,
            Evidence::Hidden,
        ),
    ]
}

/// Returns whether the L1 head of a node without L1 is older than slow polling could explain.
fn shows_l1_loss(world: &World, server: usize) -> bool {
    let head_time_ms = world.now_ms - world.head_age_ms(server);
    let lost_at_ms = world.servers[server].node.l1_lost_at_ms;
    lost_at_ms.is_none_or(|lost_at_ms| head_time_ms > lost_at_ms + L1_LAG_MS)
}

/// Returns whether the program knows a recent block, and can ask a server's execution client for it.
/// A follower's op-conductor returns the error of that call.
fn shows_client_sync(world: &World, access: &Access, server: usize) -> bool {
    const METHOD: &str = "optimism_outputAtBlock";

    if access.view == View::MembersFile {
        return access.sees_head(world, server) && access.can_query_node(world, server, METHOD);
    }
    let leader = world.clusters[0].leader;
    leader.is_some_and(|leader| world.is_producing(leader) && access.sees_head(world, leader))
        && access.forwards(world, server, METHOD)
        && world.liveness(Process::Node(server)) == Liveness::Running
}

fn node_facts(world: &World, access: &Access, server: usize) -> Vec<Fact> {
    let process = Process::Node(server);
    let Server {
        node, conductor, ..
    } = &world.servers[server];
    let is_leader = world.is_raft_leader(server);
    let is_member = access.conductor_responds(world, server) && conductor.cluster == Some(0);
    let answers = |method| is_member && access.can_query_node(world, server, method);
    let shows_head = is_member && access.sees_head(world, server);
    let shows_sequencer =
        shows_head && answers("admin_sequencerActive") && node.flags.has_admin_api;
    // A node may listen on loopback, so only its op-conductor can confirm that it is down.
    let shows_failure = is_member
        && (is_leader || access.leads_to(world, process))
        && access.forwards(world, server, "optimism_syncStatus");
    let shows_client =
        is_leader && shows_head && access.forwards(world, server, "eth_getBlockByNumber");

    let best = best_server(world);
    let is_comparable = shows_head && access.sees_head(world, best);
    let shows_branch = is_comparable
        && [server, best].iter().all(|&other| {
            world.can_import(other) && access.can_query_node(world, other, "optimism_outputAtBlock")
        });
    let is_on_other_branch = !world
        .blocks
        .are_on_one_branch(node.head, world.servers[best].node.head);
    let age_ms = world.head_age_ms(server);
    let is_late = age_ms > LATE_MS + access.clock_error_ms();
    vec![
        (
            "is down",
            node.liveness != Liveness::Running,
            cause_if(shows_failure),
        ),
        (
            "has no head",
            world.is_starting(server),
            cause_if(answers("optimism_syncStatus")),
        ),
        (
            Defect::FOLLOWER_PRODUCING,
            !is_leader && world.is_producing(server),
            symptom_if(shows_sequencer),
        ),
        (
            Defect::LEADER_STOPPED,
            is_leader && !node.is_active,
            symptom_if(shows_sequencer),
        ),
        (
            Defect::LEADER_NOT_PRODUCING,
            is_leader && !world.is_producing(server),
            symptom_if(shows_head && is_late),
        ),
        (
            Defect::BEHIND,
            lag_ms(world, server, best) > LATE_MS,
            symptom_if(is_comparable),
        ),
        (
            "is on another branch",
            is_on_other_branch,
            symptom_if(shows_branch),
        ),
        (
            Defect::NO_L1,
            node.is_l1_down,
            cause_if(shows_head && shows_l1_loss(world, server)),
        ),
        (
            Defect::CLIENT_SYNCING,
            node.is_client_syncing,
            cause_if(is_member && shows_client_sync(world, access, server)),
        ),
        (
            "has no admin API",
            !node.flags.has_admin_api,
            cause_if(shows_head && answers("admin_sequencerActive") && answers("rpc_modules")),
        ),
        (
            "does not use op-conductor",
            !node.flags.has_conductor,
            cause_if(shows_sequencer && answers("admin_conductorEnabled")),
        ),
        (
            "has no execution client",
            node.is_client_down,
            cause_if(shows_client),
        ),
        (
            "is ahead of its execution client",
            node.client_head.is_some(),
            cause_if(shows_client),
        ),
        (
            Defect::OLD_HEAD,
            age_ms > world.block_time_ms + 1_000,
            Evidence::Hidden,
        ),
        (
            "has a wrong flag",
            node.flags != NodeFlags::MEMBER,
            Evidence::Hidden,
        ),
        ("has an override", node.has_override, Evidence::Hidden),
        (
            "sequences as a follower",
            node.is_active && !is_leader,
            Evidence::Hidden,
        ),
        (
            "has a bad connection",
            node.partition != 0 || node.lag_ms > 1_000,
            Evidence::Hidden,
        ),
        (
            "builds invalid blocks",
            node.builds_invalid_blocks,
            Evidence::Hidden,
        ),
    ]
}
