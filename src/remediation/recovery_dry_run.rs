//! Runs the recovery planner without writing anything, to find the flags that a real plan needs.

use std::sync::Arc;

use super::cluster_file::find_cluster_file;
use super::{MemberAddress, PlanFlags, PlanMembers, RepairContext};
use crate::cluster::check_address;
use crate::raft::{Configuration, Server, Suffrage};
use crate::recover::{
    self, Error, HeadChoice, Input, MemberChanges, Members, PlanOptions, PlanOutcome, WhichHead,
};
use crate::report::{FindingId, with_sources};
use crate::verify::RecoveryHead;

/// The flags that a recovery plan needs, and what the plan would do.
pub(super) struct DryRunOutcome {
    pub flags: PlanFlags,
    /// The ids of the members that the plan removes.
    pub removed: Vec<String>,
    pub result: PlannerResult,
}

/// How far the planner got with all the flags that a dry run can supply.
pub(super) enum PlannerResult {
    /// The plan writes the state of `servers`, and `initial_leader` wins the first election.
    Planned {
        servers: Vec<String>,
        initial_leader: String,
    },
    /// The planner needs a block from an execution client, which a dry run does not query. The plan
    /// would write the state of `servers`.
    NeedsExecutionClient { servers: Vec<String> },
    /// No flag resolves the planner's `error`.
    Failed { error: String },
}

impl PlannerResult {
    /// Returns the ids of the servers whose state the plan writes, as far as they are known.
    pub(super) fn servers(&self) -> &[String] {
        match self {
            PlannerResult::Planned { servers, .. }
            | PlannerResult::NeedsExecutionClient { servers } => servers,
            PlannerResult::Failed { .. } => &[],
        }
    }
}

/// Returns the flags that a recovery of the checked servers needs. This reads their state again.
pub(super) fn find_flags_by_dry_run(context: &RepairContext<'_>) -> PlanFlags {
    dry_run_recovery(context.recovery_head(), context)
        .map(|outcome| outcome.flags)
        .unwrap_or_default()
}

/// Reads the checked servers again, and plans their recovery. Returns `None` if they have nothing
/// to recover.
pub(super) fn dry_run_recovery(
    head_source: RecoveryHead,
    context: &RepairContext<'_>,
) -> Option<DryRunOutcome> {
    let inputs = match recover::read_inputs(context.input_dirs) {
        Ok(inputs) => inputs.list,
        Err(error) => {
            return Some(DryRunOutcome {
                flags: PlanFlags::default(),
                removed: Vec::new(),
                result: PlannerResult::Failed {
                    error: with_sources(&error),
                },
            });
        }
    };
    let mut dry_run = DryRun {
        context,
        head_source,
        inputs,
        removed: Vec::new(),
        explicit_members: None,
        chosen_leader: None,
        chosen_head: None,
        flags: PlanFlags::default(),
    };

    // Each retry sets `removed`, `explicit_members`, `chosen_leader` or `chosen_head` for the first
    // time, so the loop ends.
    loop {
        match dry_run.attempt() {
            Attempt::Retry => {}
            Attempt::Finished(result) => return Some(dry_run.into_outcome(result)),
            Attempt::NothingToRecover => return None,
        }
    }
}

/// A dry run in progress, with the options that earlier attempts have shown to be necessary.
struct DryRun<'a> {
    context: &'a RepairContext<'a>,
    head_source: RecoveryHead,
    inputs: Vec<Input>,
    /// The ids of the members to remove from the recorded ones.
    removed: Vec<String>,
    /// The members to use instead of the recorded ones.
    explicit_members: Option<ExplicitMembers>,
    chosen_leader: Option<String>,
    chosen_head: Option<WhichHead>,
    /// The flags for the operator, except those about the members.
    flags: PlanFlags,
}

/// A complete list of members, and the way in which the operator passes it to `recover plan`.
struct ExplicitMembers {
    configuration: Configuration,
    argument: PlanMembers,
}

/// The result of running the planner once.
enum Attempt {
    /// An option was added, so the planner must run again.
    Retry,
    Finished(PlannerResult),
    NothingToRecover,
}

impl DryRun<'_> {
    /// Runs the planner once, and records the option that it lacked or the plan that it made.
    fn attempt(&mut self) -> Attempt {
        match self.run_planner() {
            Ok(planned) => {
                let lost = self.members_left_to_remove(&planned.file.members);
                if lost.is_empty() {
                    return self.finish_with_plan(&planned);
                }
                self.removed = lost;
                Attempt::Retry
            }
            Err(error) => self.resolve_error(&error),
        }
    }

    fn run_planner(&self) -> Result<PlanOutcome, Error> {
        let members = match &self.explicit_members {
            Some(explicit) => Members::List(explicit.configuration.clone()),
            None => Members::Changed(planner_changes(&self.removed, self.context)),
        };
        // The head comes from the source server's log, because a dry run queries no client.
        let head = HeadChoice::Base(self.chosen_head);
        let mut options = PlanOptions::new(&members, &head);
        options.leader = self.chosen_leader.as_deref();
        recover::plan(self.inputs.clone(), &options)
    }

    /// Returns the ids of the `members` that the plan must remove, unless its members are already
    /// chosen.
    fn members_left_to_remove(&self, members: &[Arc<Server>]) -> Vec<String> {
        let are_members_chosen = self.explicit_members.is_some() || !self.removed.is_empty();
        if are_members_chosen {
            return Vec::new();
        }
        members_to_remove(members, self.context)
    }

    /// Ends the dry run with a successful plan, and records the risks that the operator must
    /// accept.
    fn finish_with_plan(&mut self, planned: &PlanOutcome) -> Attempt {
        let flags = &mut self.flags;
        flags.needs_execution_client = self.head_source != RecoveryHead::Stored;
        if self.head_source == RecoveryHead::ExecutionClient {
            flags
                .allowed_risks
                .push(FindingId::RecoveryChangesHead.code());
        }
        flags
            .allowed_risks
            .extend(recover::suggested_overrides(&planned.refused_by));

        Attempt::Finished(PlannerResult::Planned {
            servers: planned.file.ids(),
            initial_leader: planned.file.leader.clone(),
        })
    }

    /// Adds the option that resolves `error`. If there is none, ends the dry run.
    fn resolve_error(&mut self, error: &Error) -> Attempt {
        match error {
            // The last stored block is not the highest one, so the planner needs a choice.
            Error::UnclearHead { .. } if self.chosen_head.is_none() => {
                self.chosen_head = Some(WhichHead::Highest);
                // With a head from an execution client, the real plan does not face this choice.
                self.flags.uses_highest_block = self.head_source == RecoveryHead::Stored;
                Attempt::Retry
            }
            // No log lists the members, but a cluster.json may.
            Error::NoConfiguration
                if self.explicit_members.is_none()
                    && let Some(file) = find_cluster_file(self.context.input_dirs) =>
            {
                self.explicit_members = Some(ExplicitMembers {
                    configuration: file.members,
                    argument: PlanMembers::FromFile(file.path),
                });
                Attempt::Retry
            }
            Error::NoLeader { .. } if self.chosen_leader.is_none() => self.promote_survivors(),
            Error::NoHead | Error::Head { .. } => self.finish_without_head(),
            Error::NoEntries => Attempt::NothingToRecover,
            _ => Attempt::Finished(PlannerResult::Failed {
                error: with_sources(error),
            }),
        }
    }

    /// Makes the surviving members the voters of the plan, because all recorded voters are lost.
    fn promote_survivors(&mut self) -> Attempt {
        let Some((configuration, leader)) = surviving_members(&self.inputs) else {
            return Attempt::NothingToRecover;
        };
        let argument = PlanMembers::Listed {
            servers: configuration.servers.clone(),
            leader: leader.clone(),
        };
        self.explicit_members = Some(ExplicitMembers {
            configuration,
            argument,
        });
        self.chosen_leader = Some(leader);
        Attempt::Retry
    }

    /// Ends the dry run, because the plan needs a block from an execution client. The members are
    /// then taken from the newest input.
    fn finish_without_head(&mut self) -> Attempt {
        let Some(newest) = newest_input(&self.inputs) else {
            return Attempt::NothingToRecover;
        };
        let recorded = newest.facts.members().unwrap_or_default().servers.clone();
        let lost = self.members_left_to_remove(&recorded);
        self.removed.extend(lost);
        self.flags.needs_execution_client = true;

        let members = match &self.explicit_members {
            Some(explicit) => &explicit.configuration.servers,
            None => &recorded,
        };
        let servers = members
            .iter()
            .map(|server| server.id.clone())
            .filter(|id| !self.removed.contains(id))
            .collect();
        Attempt::Finished(PlannerResult::NeedsExecutionClient { servers })
    }

    fn into_outcome(self, result: PlannerResult) -> DryRunOutcome {
        let members = match self.explicit_members {
            Some(explicit) => explicit.argument,
            None => changed_members(&self.removed, self.context),
        };
        DryRunOutcome {
            flags: PlanFlags {
                members,
                ..self.flags
            },
            removed: self.removed,
            result,
        }
    }
}

/// Returns the recorded members without the `removed` ones, and with unusable addresses replaced.
pub(super) fn changed_members(removed: &[String], context: &RepairContext<'_>) -> PlanMembers {
    PlanMembers::Changed {
        new_addresses: new_addresses(removed, context),
        removed: removed.to_vec(),
    }
}

/// Returns the changes of [`changed_members`] in the form that the planner takes.
fn planner_changes(removed: &[String], context: &RepairContext<'_>) -> MemberChanges {
    let mut changes = MemberChanges {
        remove: removed.to_vec(),
        ..MemberChanges::default()
    };
    for (id, address) in new_addresses(removed, context) {
        let address = match address {
            MemberAddress::Known(address) => address,
            // Any well-formed and unique address can stand in for the operator's choice.
            MemberAddress::NeedsReplacement | MemberAddress::NotRecorded => {
                format!("{id}.invalid:50050")
            }
        };
        changes.set.push((id, address));
    }
    changes
}

/// Returns the id and the new address of each remaining member whose address is unusable.
fn new_addresses(removed: &[String], context: &RepairContext<'_>) -> Vec<(String, MemberAddress)> {
    let mut addresses = Vec::new();
    for server in &context.members.servers {
        if removed.contains(&server.id) {
            continue;
        }
        if let Some(address) = context.replacement_address(&server.id) {
            addresses.push((server.id.clone(), address));
        } else if check_address(&server.address).is_err() {
            // The only voter is never dialled, but a plan refuses a malformed address even then.
            addresses.push((server.id.clone(), MemberAddress::NeedsReplacement));
        }
    }
    addresses
}

/// Returns the ids of the members that a recovery plan must remove.
///
/// If the surviving voters are fewer than a quorum, a plan that kept the missing members could not
/// elect a leader until their hosts are back. If no voter survives, removing members does not help.
pub(super) fn members_to_remove(
    members: &[Arc<Server>],
    context: &RepairContext<'_>,
) -> Vec<String> {
    let voters: Vec<_> = members
        .iter()
        .filter(|server| server.suffrage == Suffrage::Voter)
        .collect();
    let quorum = voters.len() / 2 + 1;
    let surviving_voters = voters
        .iter()
        .filter(|server| context.node(&server.id).is_some())
        .count();

    if surviving_voters == 0 || surviving_voters >= quorum {
        return Vec::new();
    }
    members
        .iter()
        .filter(|server| context.node(&server.id).is_none())
        .map(|server| server.id.clone())
        .collect()
}

/// Returns the input whose last log entry has the highest term, and then the highest index.
fn newest_input(inputs: &[Input]) -> Option<&Input> {
    inputs.iter().max_by_key(|input| input.facts.last_log_id())
}

/// Returns the members whose state is among the `inputs`, all as voters, and their initial leader.
///
/// If no input is a member, the only remaining log is that of a removed server. In that case, all
/// members are returned, because each of them gets that log.
fn surviving_members(inputs: &[Input]) -> Option<(Configuration, String)> {
    let newest = &newest_input(inputs)?.facts;
    let recorded = &newest.configuration.as_ref()?.servers;

    let mut survivors: Vec<&Arc<Server>> = recorded
        .iter()
        .filter(|server| inputs.iter().any(|input| input.facts.id == server.id))
        .collect();
    if survivors.is_empty() {
        survivors = recorded.iter().collect();
    }
    let members: Configuration = survivors
        .into_iter()
        .map(|server| Server {
            suffrage: Suffrage::Voter,
            ..Server::clone(server)
        })
        .collect();

    // The server with the newest log is preferred, if it is a member.
    let leader = members
        .server(&newest.id)
        .or(members.voters().next())?
        .id
        .clone();
    Some((members, leader))
}
