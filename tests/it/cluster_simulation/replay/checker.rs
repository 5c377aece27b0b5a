//! Follows the world from tick to tick, and judges each call with which `replay` changes it.

use std::collections::BTreeMap;
use std::fmt::Display;

use super::super::faults::settle_ms;
use super::super::run::{Severity, Violation};
use super::super::scenario::Timeline;
use super::super::truth::produces_steadily;
use crate::common::simulated_cluster::{Block, Call, Liveness, Process, TICK_MS, World};

/// The longest time from a look at the cluster to a call that rests on it. It covers the interval
/// between two surveys, two requests that time out, and the wait before a block is posted again.
const MAX_EVIDENCE_AGE_MS: u64 = 7_000;
/// The time after its start by which a watcher must have saved the blocks of its log.
const SAVED_AFTER_START_MS: u64 = 1_500;
/// The same after the last new block of its client. It covers the longest stall and a poll.
const SAVED_AFTER_STALL_MS: u64 = 8_000;
/// The time after a block's timestamp by which the watcher of a stalled client must have saved it.
const SAVED_IN_STALL_MS: u64 = 3_000;
/// The most posts of one block to one op-node, which are five attempts with one repetition each.
const MAX_POSTS_OF_A_BLOCK: usize = 10;

/// The past of one server.
pub(super) struct ServerHistory {
    /// The time at which its watcher started, if that runs.
    pub(super) watched_since_ms: Option<u64>,
    /// The time at which an operator last started a replay for it.
    pub(super) replayed_since_ms: u64,
    /// The blocks that its watcher must have saved.
    pub(super) saved_blocks: Vec<Block>,
    /// How often each block was posted to its op-node, by hash.
    pub(super) post_counts: BTreeMap<String, usize>,
    pub(super) reset_count: usize,
    active_since_ms: Option<u64>,
    client_head: Block,
    client_moved_at_ms: u64,
}

impl ServerHistory {
    /// Returns how severe it is to overlook something that has been true since `since_ms`, or `None`
    /// if that may have begun after the program last looked.
    fn must_know(&self, world: &World, since_ms: u64) -> Option<Severity> {
        if since_ms <= self.watched_since_ms.unwrap_or(self.replayed_since_ms) {
            Some(Severity::Always)
        } else if since_ms + MAX_EVIDENCE_AGE_MS <= world.now_ms {
            Some(Severity::UnlessSlow)
        } else {
            None
        }
    }
}

/// A call that changes the world, and the world just before it.
struct Change {
    before: World,
    call: Call,
    block: Option<Block>,
    /// The severity of any harm that the call does.
    severity: Severity,
}

/// All that the checks need to know about the past.
pub(super) struct Checker {
    pub(super) timeline: Timeline,
    pub(super) servers: Vec<ServerHistory>,
    /// The servers whose op-conductor no other host can reach.
    pub(super) unreachable_servers: Vec<usize>,
    /// The first of the blocks that were removed on purpose, if the watchers could know that.
    pub(super) discarded: Option<Block>,
    /// Whether the watchers had to notice that removal, for which a slow host can leave no time.
    pub(super) was_discard_watched: bool,
    /// Whether there has been a pause, an override, or a watched loss of blocks without a crash.
    pub(super) has_cause_to_stand_down: bool,
    /// Whether an operator has confirmed that no other sequencer is active.
    pub(super) is_confirmed: bool,
    in_doubt_since_ms: Option<u64>,
    /// The last time at which a fault or an operator changed a head or a sequencer.
    pub(super) last_fault_ms: u64,
    changes: Vec<Change>,
    violation: Option<Violation>,
}

impl Checker {
    pub(super) fn new(world: &World, timeline: Timeline) -> Checker {
        let servers = world.servers.iter().map(|server| ServerHistory {
            watched_since_ms: None,
            replayed_since_ms: 0,
            saved_blocks: Vec::new(),
            post_counts: BTreeMap::new(),
            reset_count: 0,
            active_since_ms: None,
            client_head: server.node.execution_head(),
            client_moved_at_ms: world.now_ms,
        });
        Checker {
            timeline,
            servers: servers.collect(),
            unreachable_servers: Vec::new(),
            discarded: None,
            was_discard_watched: false,
            has_cause_to_stand_down: false,
            is_confirmed: false,
            in_doubt_since_ms: None,
            last_fault_ms: 0,
            changes: Vec::new(),
            violation: None,
        }
    }

    /// Applies the faults that are due, and notes the state of the world.
    pub(super) fn record_tick(&mut self, world: &mut World) {
        let now_ms = world.now_ms;
        let earlier_nodes = heads_and_sequencers(world);
        if self.timeline.apply_due_events(world) && heads_and_sequencers(world) != earlier_nodes {
            self.last_fault_ms = now_ms;
        }
        let is_in_doubt = self.find_doubt(world).is_some();
        self.in_doubt_since_ms = is_in_doubt.then(|| self.in_doubt_since_ms.unwrap_or(now_ms));

        for (index, history) in self.servers.iter_mut().enumerate() {
            let node = &world.servers[index].node;
            let conductor = &world.servers[index].conductor;
            let head = node.execution_head();
            let has_dropped_blocks = !world.blocks.contains(head, history.client_head)
                && !node.is_client_down
                && node.client_head.is_none();
            self.has_cause_to_stand_down |= is_paused_voter(world, index) || conductor.has_override;
            if head != history.client_head {
                history.client_head = head;
                history.client_moved_at_ms = now_ms;
            }
            history.active_since_ms = node
                .is_active
                .then(|| history.active_since_ms.unwrap_or(now_ms));

            let Some(watched_since_ms) = history.watched_since_ms else {
                continue;
            };
            let watched_ms = now_ms.saturating_sub(watched_since_ms);
            self.has_cause_to_stand_down |= has_dropped_blocks && watched_ms > TICK_MS;
            let stalled_ms = watched_ms.min(now_ms - history.client_moved_at_ms);
            let mut saved_blocks = world.logged_blocks(index);
            if stalled_ms < SAVED_AFTER_STALL_MS {
                if watched_ms != SAVED_AFTER_START_MS {
                    continue;
                }
                // Later blocks may have arrived after the watcher had read the log.
                saved_blocks.retain(|block| block.number * world.block_time_ms < watched_since_ms);
            } else {
                saved_blocks.retain(|block| {
                    block.number * world.block_time_ms + SAVED_IN_STALL_MS <= now_ms
                });
            }
            saved_blocks.retain(|block| !history.saved_blocks.contains(block));
            history.saved_blocks.extend(saved_blocks);
        }
    }

    /// Returns a reason why no watcher may post, which every watcher can see.
    fn find_doubt(&self, world: &World) -> Option<String> {
        let raft = &world.clusters[0];
        if raft.leader.is_some_and(|leader| world.is_producing(leader)) {
            return None;
        }
        raft.servers().into_iter().find_map(|server| {
            let conductor = &world.servers[server].conductor;
            let doubts = [
                ("does not run", conductor.liveness != Liveness::Running),
                ("is unreachable", self.unreachable_servers.contains(&server)),
                ("is in another cluster", conductor.cluster != Some(0)),
                ("is paused", is_paused_voter(world, server)),
                ("has an override", conductor.has_override),
            ];
            let (doubt, _) = doubts.iter().find(|(_, applies)| *applies)?;
            Some(format!("the op-conductor of n{server} {doubt}"))
        })
    }

    pub(super) fn record_call(&mut self, world: &World, call: &Call) {
        if call.is_mutating()
            && let Err(mut violation) = self.check_call(world, call)
        {
            violation.detail = format!("{:?} {}: {}", call.process, call.method, violation.detail);
            self.violation.get_or_insert(violation);
        }
    }

    fn check_call(&mut self, world: &World, call: &Call) -> Result<(), Violation> {
        let server = call.process.server();
        let block = match (call.process, call.method.as_str()) {
            (Process::Node(_), "admin_postUnsafePayload") => Some(self.check_block(world, call)?),
            (Process::Node(_), "admin_resetDerivationPipeline") => {
                self.servers[server].reset_count += 1;
                None
            }
            _ => return Err(Violation::safety("forbidden call", &call.params)),
        };

        let history = &self.servers[server];
        let node = &world.servers[server].node;
        if node.is_active {
            let mut severity = history
                .active_since_ms
                .and_then(|since_ms| history.must_know(world, since_ms));
            // op-node ignores a block that it has, but not a later one.
            if block.is_some_and(|block| block.number > node.head.number) {
                severity.get_or_insert(Severity::UnlessSlow);
            }
            if let Some(severity) = severity {
                return Err(violation(
                    "touches a sequencing op-node",
                    node.head,
                    severity,
                ));
            }
        }
        if !self.is_confirmed
            && let Some(doubt) = self.find_doubt(world)
            && let Some(since_ms) = self.in_doubt_since_ms
            && let Some(severity) = history.must_know(world, since_ms)
        {
            return Err(violation("acts despite a doubt", doubt, severity));
        }

        if let Some(severity) = history.must_know(world, self.last_fault_ms) {
            let mut before = world.clone();
            before.forget_logs();
            self.changes.push(Change {
                before,
                call: call.clone(),
                block,
                severity,
            });
        }
        Ok(())
    }

    /// Checks the block of a post, and returns it.
    fn check_block(&mut self, world: &World, call: &Call) -> Result<Block, Violation> {
        let block = world
            .posted_block(&call.params[0])
            .ok_or_else(|| Violation::safety("posts an unknown block", &call.params))?;
        if !world.is_committed(block) {
            return Err(Violation::safety("posts an uncommitted block", block));
        }
        if self
            .discarded
            .is_some_and(|first| world.blocks.contains(block, first))
        {
            let severity = if self.was_discard_watched {
                Severity::UnlessSlow
            } else {
                Severity::Always
            };
            return Err(violation("posts a discarded block", block, severity));
        }
        let post_counts = &mut self.servers[call.process.server()].post_counts;
        let count = post_counts.entry(block.hash()).or_default();
        *count += 1;
        if *count > MAX_POSTS_OF_A_BLOCK {
            return Err(Violation::safety(
                "loops",
                format!("post {count} of {block}"),
            ));
        }
        Ok(block)
    }

    /// Fails if any call so far has broken a rule or has done harm.
    pub(super) fn check_safety(&mut self) -> Result<(), Violation> {
        if let Some(violation) = self.violation.take() {
            return Err(violation);
        }
        self.changes.drain(..).try_for_each(|change| change.check())
    }
}

/// Returns whether a server is a paused voter. The watchers must ignore the pause of a nonvoter.
pub(super) fn is_paused_voter(world: &World, server: usize) -> bool {
    world.servers[server].conductor.is_paused && world.clusters[0].voters().contains(&server)
}

fn violation(check: &'static str, detail: impl Display, severity: Severity) -> Violation {
    Violation {
        severity,
        ..Violation::safety(check, detail)
    }
}

/// Returns the facts about all nodes whose change can make an earlier look at them misleading.
pub(super) fn heads_and_sequencers(world: &World) -> Vec<(Block, bool, bool)> {
    let nodes = world.servers.iter().map(|server| &server.node);
    nodes
        .map(|node| (node.head, node.is_active, node.has_override))
        .collect()
}

impl Change {
    /// Compares the future of the world with the call and without it.
    fn check(&self) -> Result<(), Violation> {
        let Change {
            before,
            call,
            block,
            severity,
        } = self;
        let mut control = before.clone();
        control.max_producer_count = 0;
        let mut result = control.clone();
        _ = result.call(call.process, &call.method, &call.params);
        control.advance(settle_ms(before));
        result.advance(settle_ms(before));

        let cause = match block {
            Some(block) => format!("the post of {block} to {:?}", call.process),
            None => format!("the reset of {:?}", call.process),
        };
        if result.max_producer_count > control.max_producer_count.max(1) {
            return Err(violation("adds a sequencer", cause, *severity));
        }
        if !produces_steadily(&mut result) {
            if !before.producers().is_empty() && produces_steadily(&mut control) {
                return Err(violation("halts the chain", cause, *severity));
            }
            return Ok(());
        }
        produces_steadily(&mut control);

        let raft_head = before.clusters[0].unsafe_head;
        for server in before.indexes() {
            // Raft has already superseded a branch that has ended at or below its head.
            let head = published_head(before, server);
            let is_superseded = raft_head.is_some_and(|raft_head| {
                head.number <= raft_head.number && !before.blocks.contains(raft_head, head)
            });
            if is_superseded && !before.is_producing(server) {
                continue;
            }
            if is_abandoned(&result, server) && !is_abandoned(&control, server) {
                let head = published_head(&result, server);
                let detail =
                    format!("after {cause}, the chain continues without {head} of n{server}");
                return Err(violation("forks or loses a block", detail, *severity));
            }
        }
        Ok(())
    }
}

fn published_head(world: &World, server: usize) -> Block {
    world.blocks.last_published(world.servers[server].node.head)
}

/// Returns whether a sequencer produces another branch than the one that a server has.
fn is_abandoned(world: &World, server: usize) -> bool {
    let head = published_head(world, server);
    let mut producers = world.producers().into_iter();
    producers.any(|producer| {
        !world
            .blocks
            .are_on_one_branch(world.servers[producer].node.head, head)
    })
}

/// Returns the blocks that stay in a server's log until a program that starts now must have read it.
///
/// A server that returns after a long absence catches up and compacts its log within one tick.
pub(super) fn readable_blocks(world: &World, server: usize) -> Vec<Block> {
    let mut later_world = world.clone();
    later_world.advance(SAVED_AFTER_START_MS);
    let remaining_blocks = later_world.logged_blocks(server);

    let mut blocks = world.logged_blocks(server);
    blocks.retain(|block| remaining_blocks.contains(block));
    blocks
}
