//! The facts from which steps are planned: the report, the command line, and the servers in scope.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::condition;
use super::step::{self, MemberAddress, RepairStep, ServerDir, VerifyCommand, only_if};
use crate::member::DrainForecast;
use crate::raft::Configuration;
use crate::report::{Finding, FindingId};
use crate::state::{Node, ReplacedState};
use crate::verify::{RecoveryHead, Report, UnreachableMember, User, newer_replaced_states};

/// The facts that a `verify` command has in addition to the state files.
#[derive(Debug, Default)]
pub(crate) struct Invocation<'a> {
    /// The checked directories and the flags, as the operator gave them.
    pub command: VerifyCommand<'a>,
    /// The user that op-conductor runs as, whether it was given or detected.
    pub conductor_user: Option<&'a User>,
    /// Whether the unsafe head was compared with execution clients.
    pub has_clients: bool,
    /// The RPC address of a leader that has responded, and whose state has no known error.
    pub leader_rpc: Option<String>,
    /// The local systemd services that start op-conductor on the checked directories, by server
    /// id.
    pub services: BTreeMap<String, String>,
    /// The members that are running on the checked directories, by server id.
    pub running: BTreeMap<String, DrainForecast>,
    /// Whether a checked directory is in a backup, which no step may change.
    pub has_backup: bool,
}

/// The cluster for which steps are planned.
///
/// The last three fields normally cover the whole report. If the report mixes several clusters,
/// they can be narrowed to one of them.
#[derive(Clone, Copy)]
pub(super) struct RepairContext<'a> {
    pub report: &'a Report,
    pub invocation: &'a Invocation<'a>,
    /// The directories from which a recovery would be planned.
    pub input_dirs: &'a [PathBuf],
    /// The checked servers of the cluster.
    pub nodes: &'a [Node],
    pub members: &'a Configuration,
}

impl<'a> RepairContext<'a> {
    /// Returns the state of server `id`, if it was checked.
    pub(super) fn node(&self, id: &str) -> Option<&'a Node> {
        self.nodes.iter().find(|node| node.id == id)
    }

    /// Returns the ids of the checked servers.
    pub(super) fn checked_ids(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.id.clone()).collect()
    }

    /// Returns the checked server, if the operator named its own directory and nothing else.
    pub(super) fn directly_named_node(&self) -> Option<&'a Node> {
        match (self.nodes, self.invocation.command.state_dirs) {
            ([node], [dir]) if *dir == node.path => Some(node),
            _ => None,
        }
    }

    /// Returns the directory of server `id`. For an unchecked server, this is where it would be.
    pub(super) fn server_dir(&self, id: &str) -> ServerDir {
        let path = if let Some(node) = self.report.nodes.iter().find(|node| node.id == id) {
            node.path.clone()
        } else if let Some(state_dir) = self.invocation.command.state_dirs.first() {
            state_dir.join(id)
        } else {
            PathBuf::from(id)
        };
        ServerDir {
            id: id.to_owned(),
            path,
            service: self.invocation.services.get(id).cloned(),
        }
    }

    /// Returns the step that repeats this `verify` command.
    pub(super) fn verify_again(&self) -> RepairStep {
        step::verify_again(&self.invocation.command)
    }

    /// Returns the directory to which new state is written.
    ///
    /// There is none if several directories were checked, or a backup, which must stay unchanged.
    pub(super) fn writable_state_dir(&self) -> Option<PathBuf> {
        match self.invocation.command.state_dirs {
            [dir] if !self.invocation.has_backup => Some(dir.clone()),
            _ => None,
        }
    }

    /// Returns the findings of one kind.
    pub(super) fn findings(&self, kind: FindingId) -> impl Iterator<Item = &'a Finding> + use<'a> {
        self.report
            .findings
            .iter()
            .filter(move |finding| finding.is(kind))
    }

    /// Returns whether the report has a finding of this kind.
    pub(super) fn has_any_finding(&self, kind: FindingId) -> bool {
        self.findings(kind).next().is_some()
    }

    /// Returns whether server `id` has a finding of this kind.
    pub(super) fn has_finding(&self, id: &str, kind: FindingId) -> bool {
        self.findings(kind)
            .any(|finding| finding.place.node.as_deref() == Some(id))
    }

    /// Returns whether a usable leader has responded.
    pub(super) fn has_leader(&self) -> bool {
        self.invocation.leader_rpc.is_some()
    }

    /// Returns whether one of the `steps` stops a running member. The drain that precedes such a
    /// step checks that the other servers keep a leader.
    pub(super) fn needs_drain(&self, steps: &[RepairStep]) -> bool {
        steps
            .iter()
            .filter_map(RepairStep::stopped_server)
            .any(|id| self.invocation.running.contains_key(id))
    }

    /// Returns the `.replaced-<time>` directories that have newer blocks than the current state,
    /// each with the servers to which that applies.
    pub(super) fn newer_replaced_state(&self) -> BTreeMap<PathBuf, Vec<ServerDir>> {
        let mut found: BTreeMap<PathBuf, Vec<ServerDir>> = BTreeMap::new();
        let position = self.report.find_cluster_position();
        for node in self.nodes {
            if !self.has_finding(&node.id, FindingId::NewerStateReplaced) {
                continue;
            }
            let states = ReplacedState::find(&node.path, &node.id).readable;
            for (_, state) in newer_replaced_states(node, states, position) {
                found
                    .entry(state.point)
                    .or_default()
                    .push(self.server_dir(&node.id));
            }
        }
        found
    }

    /// Returns the inputs of a recovery plan, which are all directories that can hold its head.
    pub(super) fn recovery_inputs(&self) -> Vec<PathBuf> {
        let mut inputs = self.input_dirs.to_vec();
        inputs.extend(self.newer_replaced_state().into_keys());
        inputs
    }

    /// Returns where a recovery of these servers must take its unsafe head from.
    pub(super) fn recovery_head(&self) -> RecoveryHead {
        self.report.recovery_head(self.nodes)
    }

    /// Returns the new address for a member whose address is unreachable, or was never reached.
    pub(super) fn replacement_address(&self, id: &str) -> Option<MemberAddress> {
        let forecast = &self.report.forecast;
        if let Some(member) = forecast
            .unreachable_members
            .iter()
            .find(|member| member.id == id)
        {
            return Some(new_address(member));
        }
        // The address in an uncommitted membership change may be why it was never committed.
        match &forecast.pending_change {
            Some(change) if change.server.id == id => Some(MemberAddress::NeedsReplacement),
            _ => None,
        }
    }

    /// Returns the steps of `plan_steps` under the condition that the `unchecked` servers are lost.
    ///
    /// If a leader has responded, those servers are not lost, and no steps are planned.
    pub(super) fn if_lost(
        &self,
        unchecked: &[String],
        plan_steps: impl FnOnce() -> Vec<RepairStep>,
    ) -> Vec<RepairStep> {
        if self.has_leader() {
            return Vec::new();
        }
        only_if(&condition::servers_lost(unchecked), plan_steps())
    }

    /// Returns two alternatives: `if_available` for when the `unchecked` servers can run, and the
    /// steps of `plan_if_lost` for when they are lost.
    ///
    /// If a leader has responded, or a drain checks for one, only the first alternative remains,
    /// without its condition.
    pub(super) fn branch_on_availability(
        &self,
        unchecked: &[String],
        if_available: Vec<RepairStep>,
        plan_if_lost: impl FnOnce() -> Vec<RepairStep>,
    ) -> Vec<RepairStep> {
        if self.has_leader() || self.needs_drain(&if_available) {
            return if_available;
        }

        // A query to any of these servers shows the operator which alternative applies.
        let mut steps = Vec::new();
        let host = unchecked
            .iter()
            .find_map(|id| host_of(&self.members.server(id)?.address));
        if let Some(host) = host {
            steps.push(step::check_leader(host));
        }
        let available = condition::servers_available(unchecked);
        steps.extend(only_if(&available, if_available));
        steps.extend(self.if_lost(unchecked, plan_if_lost));
        steps
    }
}

/// Returns the address to give an unreachable member: the intended one, if that can be guessed.
pub(super) fn new_address(member: &UnreachableMember) -> MemberAddress {
    match member.intended_address.as_deref() {
        Some(address) => MemberAddress::Known(address.to_owned()),
        None => MemberAddress::NeedsReplacement,
    }
}

/// Returns the host part of a `host:port` address.
pub(super) fn host_of(address: &str) -> Option<&str> {
    address.rsplit_once(':').map(|(host, _port)| host)
}
