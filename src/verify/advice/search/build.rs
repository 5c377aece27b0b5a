//! The advice for a move: what the operator must know of the cluster to make it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{Cluster, HeadProblem, Move, Unchecked, has_error, ids, is_named_after, named};
use crate::raft::{Server, Term};
use crate::report::{FindingId, Severity};
use crate::state::Node;
use crate::verify::advice::{Advice, Newest, Unseen};
use crate::verify::cluster::{ahead, members, rank, recorded_vote, went_on_after};
use crate::verify::forked::{known, renamed};
use crate::verify::outlook::{Lead, Unreached};
use crate::verify::{Report, go_tool, heads};

impl Cluster<'_> {
    /// Advice for directories that have no member's name, and never had, while members have none:
    /// they are copies with other names.
    pub(super) fn name_by_id(&self) -> Option<Advice> {
        let was_member =
            |node: &Node| known(node).any(|(_, members)| members.server(&node.id).is_some());
        let of_absent = |node: &Node| {
            self.absent
                .iter()
                .filter(|it| is_named_after(&node.id, &it.id))
                .count()
                == 1
        };
        let mut copies: Vec<&Node> = self
            .report
            .kin()
            .into_iter()
            .filter(|node| !was_member(node))
            .collect();
        // One that was added and removed later may be unknown, too, and one without an entry may be
        // new.
        if copies.len() < self.report.nodes.len() {
            let has_named = copies.iter().any(|node| of_absent(node));
            copies.retain(|node| {
                if has_named {
                    of_absent(node)
                } else {
                    node.members().is_some()
                }
            });
        }
        let is_needed = !self.absent.is_empty()
            && !copies.is_empty()
            && self.sound.len() < self.members.quorum();
        let members = self.absent.iter().map(|server| server.id.clone()).collect();
        is_needed.then(|| Advice::NameById {
            directories: ids(copies),
            members,
        })
    }

    /// Advice that comes before moves that take something from a server: whose state is it, and is
    /// a recovery under way?
    pub(super) fn identify(&self, best: Move) -> Option<Advice> {
        let Report { nodes, .. } = self.report;
        if best < Move::AddAgain {
            return None;
        }
        // Recovered servers wait for one leader, and have confirmed nothing yet.
        let is_waiting = |node: &&Node| node.is_recovered() && !self.unfit.contains(&node.id);
        if nodes.iter().filter(is_waiting).count() >= self.members.quorum()
            && !self.unfit.is_empty()
        {
            return Some(Advice::ApplyPlan {
                servers: self.unfit.clone(),
                outside: Vec::new(),
            });
        }
        let strangers = named(self.report, FindingId::ConfigurationsDiffer);
        let renamed = if strangers.is_empty() {
            Vec::new()
        } else {
            renamed(nodes)
        };
        let (others, some): (Vec<&Node>, Vec<&Node>) =
            nodes.iter().partition(|node| renamed.contains(&node.id));
        // Where one side has run on since, the other one lacks what was confirmed there.
        let newest = |side: &[&Node]| side.iter().map(|node| rank(node)).max();
        if !renamed.is_empty() && newest(&others) == newest(&some) {
            let some = ids(some);
            return Some(Advice::RestoreAll {
                some,
                others: renamed,
            });
        }
        self.add_or_save()
            .or_else(|| self.separate(strangers))
            .or_else(|| self.half_recovered())
    }

    /// Advice for when nothing here says who the members are.
    fn add_or_save(&self) -> Option<Advice> {
        let is_alone = self.report.nodes.len() == 1
            && !named(self.report, FindingId::BootstrappedAlone).is_empty();
        let is_unknown =
            !self.report.nodes.is_empty() && (self.members.servers.is_empty() || is_alone);
        let (servers, damaged, may_be_new) = (
            ids(&self.report.nodes),
            salvageable(&self.report.nodes),
            self.unfit.is_empty(),
        );
        is_unknown.then_some(Advice::AddOrSave {
            servers,
            damaged,
            may_be_new,
        })
    }

    /// Advice for several clusters, unless the strangers are only in the way of a quorum that has
    /// the latest block.
    fn separate(&self, strangers: Vec<String>) -> Option<Advice> {
        let latest = |of_strangers: bool| {
            let these = self
                .report
                .nodes
                .iter()
                .filter(|node| strangers.contains(&node.id) == of_strangers);
            heads::latest(these).map(|head| (head.timestamp, head.number))
        };
        // One that isn't a member here has run elsewhere, as a voter.
        let runs_apart = |node: &Node| {
            let votes = || {
                node.members()
                    .is_some_and(|at| at.configuration.voters().any(|voter| voter.id == node.id))
            };
            strangers.contains(&node.id)
                && self.members.server(&node.id).is_none()
                && node.has_run()
                && votes()
        };
        let is_open = self.sound.len() < self.members.quorum()
            || latest(true) > latest(false)
            || self.report.nodes.iter().any(runs_apart);
        let others = ids(self.report.kin());
        (!strangers.is_empty() && is_open).then_some(Advice::Separate { strangers, others })
    }

    /// Advice for servers with recovered state beside others with older state. None when these went
    /// on without the recovered ones.
    fn half_recovered(&self) -> Option<Advice> {
        let kin = self.report.kin();
        let (recovered, ran): (Vec<&Node>, Vec<&Node>) = kin
            .into_iter()
            .filter(|node| node.is_recovered() || node.has_run())
            .partition(|node| node.is_recovered());
        let has_gone_on = |ran: &&Node| {
            recovered
                .iter()
                .any(|recovered| went_on_after(ran, recovered))
        };
        let is_reported = self
            .report
            .findings
            .iter()
            .any(|it| it.is(FindingId::FreshServerInUsedCluster));
        if !is_reported || recovered.is_empty() || ran.is_empty() || ran.iter().any(has_gone_on) {
            return None;
        }
        let members = members(recovered.iter().copied()).map(|at| at.configuration);
        let is_kept = |node: &&Node| {
            members
                .as_ref()
                .is_none_or(|members| members.server(&node.id).is_some())
        };
        let (others, outside): (Vec<&Node>, Vec<&Node>) = ran.into_iter().partition(is_kept);
        Some(match others.is_empty() {
            true => Advice::ApplyPlan {
                servers: Vec::new(),
                outside: ids(outside),
            },
            false => Advice::FinishRecovery {
                recovered: ids(recovered),
                others: ids(others),
            },
        })
    }

    /// Returns the advice for servers that all have state of the early Go tool, or none.
    pub(super) fn replace_go_tool_state(&self) -> Option<Advice> {
        let affected = named(self.report, FindingId::EarlyGoToolState);
        let nodes = &self.report.nodes;
        if self.may_have_run
            || !nodes
                .iter()
                .all(|node| affected.contains(&node.id) || node.is_empty())
        {
            return None;
        }
        let members = nodes.iter().find_map(go_tool::intended_members)?;
        // The Go tool recorded a vote on the initial leader only, and by id.
        let votes = nodes.iter().filter_map(|node| node.known_stable()?.vote());
        let mut candidates =
            votes.filter_map(|(_, id)| members.voters().find(|voter| voter.id == id));
        let leader = candidates
            .next()
            .or_else(|| members.voters().next())?
            .id
            .clone();
        Some(Advice::Generate {
            servers: members.servers.clone(),
            leader,
            has_head: false,
        })
    }

    /// Returns the advice for a membership change that cost the quorum, if nothing else is wrong.
    pub(super) fn resolve_pending_change(&self, best: Move) -> Option<Advice> {
        let Report {
            findings, outlook, ..
        } = self.report;
        let change = outlook.pending_change.as_ref()?;
        let is_reported = findings
            .iter()
            .any(|finding| finding.is(FindingId::MembershipChangePending));
        let mut awaited = self.reachable_absent_voters();
        let is_only_fault = match best {
            Move::Start => findings
                .iter()
                .all(|finding| finding.severity < Severity::Error),
            // With another voter that may run, the leader can correct the address instead.
            Move::Address => {
                awaited.is_empty()
                    && outlook
                        .reach
                        .iter()
                        .all(|member| member.id == change.server.id)
                    && !has_error(self.report, FindingId::QuorumNotPresent)
            }
            Move::Generate | Move::Head | Move::AddAgain | Move::Recover => false,
        };
        if !is_reported || !is_only_fault {
            return None;
        }
        if outlook.capabilities.is_reachable(&change.server.id)
            && !awaited.contains(&change.server.id)
        {
            awaited.push(change.server.id.clone());
        }
        let cut_from = if change.is_last_entry {
            change.holders.clone()
        } else {
            Vec::new()
        };
        Some(Advice::ResolveMembershipChange {
            index: change.index,
            server: change.server.clone(),
            awaited,
            cut_from,
        })
    }

    pub(super) fn start(&self) -> Advice {
        let Report {
            nodes,
            findings,
            outlook,
            ..
        } = self.report;
        let has = |severity| findings.iter().any(|it| it.severity == severity);
        if has(Severity::Error) {
            return self
                .releases_that_read_heads()
                .map_or(Advice::Compare, |readers| Advice::OtherRelease { readers });
        }
        let leftovers = named(self.report, FindingId::LeftoverCopy);
        if let Some(newest) = ahead(nodes)
            && !leftovers.is_empty()
        {
            return Advice::CheckRunningCluster {
                server: newest.id.clone(),
                leftovers,
            };
        }
        if let Some(advice) = self.add_or_save() {
            return advice;
        }
        let absent = self
            .absent
            .iter()
            .filter(|_| !self.never_ran)
            .cloned()
            .collect();
        let unseen = Unseen {
            servers: absent,
            others: self.sound.clone(),
        };
        let is_too_few = findings.iter().any(|it| it.is(FindingId::QuorumNotPresent));
        if is_too_few && let Some(server) = self.removed_alone() {
            let ([first, rest, strangers, copied], unseen) = (
                Default::default(),
                Unseen {
                    servers: Vec::new(),
                    ..unseen
                },
            );
            return Advice::ReadWarnings {
                first,
                rest,
                removed: vec![server],
                strangers,
                copied,
                unseen,
            };
        }
        if is_too_few && outlook.is_of_one {
            let server = ids(nodes).into_iter().next().unwrap_or_default();
            return Advice::Alone {
                server,
                others: self.absent_voters(),
                has_warnings: has(Severity::Warning),
            };
        }
        if is_too_few
            || (!self.never_ran && matches!(outlook.lead, Lead::Votes(_) | Lead::Elsewhere(_)))
        {
            return Advice::LookAtOthers {
                absent: self.absent.iter().map(|server| server.id.clone()).collect(),
            };
        }
        if !has(Severity::Warning) {
            return Advice::Nothing {
                newest: Newest::of(&self.report.kin(), outlook.sequence.head()),
                unseen,
            };
        }
        let (first, rest) = self.order();
        let is_member = |id: &String| self.members.server(id).is_some();
        // Who was only demoted is reached by the leader.
        let mut removed = named(self.report, FindingId::MembershipOutdated);
        removed.retain(|id| !is_member(id));
        let mut copied = named(self.report, FindingId::DirectoryOfOtherServer);
        copied.retain(is_member);
        let mut strangers = if self.members.servers.is_empty() {
            Vec::new()
        } else {
            ids(nodes)
        };
        strangers.retain(|id| !is_member(id) && !removed.contains(id) && !self.may_stay(id));
        Advice::ReadWarnings {
            first,
            rest,
            removed,
            strangers,
            copied,
            unseen,
        }
    }

    /// The servers to start first, and the others: one has entries that a leader elected without it
    /// would lack. A quorum with it elects no other.
    fn order(&self) -> (Vec<String>, Vec<String>) {
        let Some(holder) = named(self.report, FindingId::LogEndUnderReplicated)
            .into_iter()
            .next()
        else {
            return Default::default();
        };
        let is_voter = |node: &&Node| {
            self.members
                .voters()
                .any(|voter| voter.id == node.id && voter.id != holder)
        };
        let mut others: Vec<&Node> = self.report.nodes.iter().filter(is_voter).collect();
        others.sort_by_key(|node| (!self.sound.contains(&node.id), Reverse(rank(node))));
        let rest = others.split_off(others.len().min(self.members.quorum().saturating_sub(1)));
        ([vec![holder], ids(others)].concat(), ids(rest))
    }

    /// The only server that was looked at, when its own log says that it was removed.
    fn removed_alone(&self) -> Option<String> {
        let [node] = self.report.nodes.as_slice() else {
            return None;
        };
        let was_member = node
            .log
            .first_configuration
            .as_ref()?
            .configuration
            .server(&node.id)
            .is_some();
        (was_member && node.members()?.configuration.server(&node.id).is_none())
            .then(|| node.id.clone())
    }

    /// Whether fewer than a quorum of the members have the entry that removed this server: if it
    /// isn't confirmed, another leader drops it.
    fn may_stay(&self, id: &str) -> bool {
        let own = self
            .report
            .nodes
            .iter()
            .filter_map(|node| Some((&node.id, node.latest_configuration()?.configuration)));
        let (with, without): (Vec<_>, Vec<_>) =
            own.partition(|(_, members)| members.server(id).is_some());
        let Some((_, members)) = with.iter().find(|(other, _)| *other != id) else {
            return false;
        };
        members
            .voters()
            .filter(|it| without.iter().any(|(id, _)| **id == it.id))
            .count()
            < members.quorum()
    }

    pub(super) fn give_addresses(&self) -> Advice {
        let by_leader = self.can_commit(Unchecked::Running);
        let (members, servers) = (
            self.report.outlook.reach.clone(),
            self.members.servers.clone(),
        );
        Advice::GiveAddresses {
            members,
            servers,
            by_leader,
            absent: self.absent_voters(),
        }
    }

    pub(super) fn give_head(&self) -> Advice {
        let stored = self.report.outlook.sequence.head().map(|head| head.number);
        let may_catch_up = self.head_problem == Some(HeadProblem::ClientsLag);
        Advice::GiveHead {
            stored,
            may_catch_up,
            absent: self.absent_voters(),
        }
    }

    /// All servers again: the leader is the one that most of the state names, or the only one that
    /// could have led.
    pub(super) fn generate(&self) -> Advice {
        let mut votes: BTreeMap<String, usize> = BTreeMap::new();
        let planned = self
            .report
            .nodes
            .iter()
            .filter(|node| node.is_planned())
            .filter_map(recorded_vote);
        planned.for_each(|(id, _)| *votes.entry(id).or_default() += 1);
        let named = votes
            .into_iter()
            .max_by_key(|(_, count)| *count)
            .map(|(id, _)| id);
        let only = self.report.winners.as_deref().and_then(|ids| {
            if let [only] = ids {
                Some(only.clone())
            } else {
                None
            }
        });
        let first = || self.members.voters().next().map(|voter| voter.id.clone());
        let leader = named
            .filter(|id| self.members.server(id).is_some())
            .or(only)
            .or_else(first)
            .unwrap_or_default();
        let reached = |server: &Arc<Server>| {
            let unreached = self
                .report
                .outlook
                .reach
                .iter()
                .find(|it| it.ids().any(|id| id == server.id));
            let address =
                |it: &Unreached| it.meant.clone().unwrap_or_else(|| "HOST:PORT".to_owned());
            unreached.map_or_else(
                || server.clone(),
                |it| {
                    Arc::new(Server {
                        address: address(it),
                        ..Server::clone(server)
                    })
                },
            )
        };
        let has_head = self.report.nodes.iter().any(|node| node.head.is_some());
        Advice::Generate {
            servers: self.members.servers.iter().map(reached).collect(),
            leader,
            has_head,
        }
    }

    pub(super) fn add_again(&self) -> Advice {
        let is_unfit = |server: &&Arc<Server>| self.unfit.contains(&server.id);
        let servers: Vec<Arc<Server>> = self
            .members
            .servers
            .iter()
            .filter(is_unfit)
            .cloned()
            .collect();
        let (sound, quorum, damaged) = (
            self.sound.clone(),
            self.members.quorum(),
            salvageable(&self.report.nodes),
        );
        match (servers.is_empty(), sound.len()) {
            (true, _) => Advice::MoveAway {
                servers: self.unfit.clone(),
            },
            (_, here) if here >= quorum => Advice::AddAgain {
                servers,
                sound,
                quorum,
                shared: named(self.report, FindingId::DirectoryOfOtherServer),
            },
            (_, 0) => Advice::AddAgainElsewhere {
                servers,
                absent: self.absent_voters(),
                damaged,
            },
            _ => Advice::AddAgainWith {
                servers,
                absent: self.absent_voters(),
                sound,
                damaged,
            },
        }
    }

    pub(super) fn recover(&self) -> Advice {
        let (nodes, kin) = (&self.report.nodes, self.report.kin());
        let empty = nodes
            .iter()
            .filter(|node| node.is_empty())
            .map(|node| node.id.as_str());
        let mut rolled_back: BTreeSet<String> = self
            .report
            .set_back()
            .chain(empty)
            .map(str::to_owned)
            .collect();
        rolled_back.retain(|id| !self.unfit.contains(id));
        let remembers = |node: &&Node| {
            node.known_log().is_some() && !(self.may_have_run && node.is_untouched())
        };
        let newest = kin
            .into_iter()
            .filter(remembers)
            .max_by_key(|node| (rank(node), !self.unfit.contains(&node.id)));
        let may_lead_elsewhere = matches!(
            self.report.outlook.lead,
            Lead::Votes(_) | Lead::Elsewhere(_)
        );
        Advice::Recover {
            readable: ids(nodes
                .iter()
                .filter(|node| node.known_log().is_some() && node.known_stable().is_some())),
            broken: self.unfit.clone(),
            absent: self.absent.iter().map(|server| server.id.clone()).collect(),
            newest: newest.map(|node| node.id.clone()),
            may_run_elsewhere: self.absent_voters().len() >= self.members.quorum()
                || (may_lead_elsewhere && self.unfit.is_empty()),
            damaged: salvageable(&self.report.nodes),
            rolled_back: rolled_back.into_iter().collect(),
        }
    }
}

/// Returns the servers with a partly unreadable log in which `salvage` may find newer entries.
pub(super) fn salvageable(nodes: &[Node]) -> Vec<String> {
    let newest_term = nodes
        .iter()
        .map(|node| node.last().1)
        .max()
        .unwrap_or_default();
    ids(nodes.iter().filter(|node| {
        let is_unreadable = node.known_log().is_none()
            || node
                .findings
                .iter()
                .any(|finding| finding.is(FindingId::EntryUndecodable));
        // A server that never voted and never saw the newest term has nothing newer.
        let is_older = node.known_stable().is_some_and(|stable| {
            stable.vote().is_none() && (Term(1)..newest_term).contains(&stable.term())
        });
        is_unreadable && node.log_store.file_len > Some(0) && !is_older
    }))
}
