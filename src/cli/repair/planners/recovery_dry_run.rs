//! Runs the recovery planner without writing anything, to find the flags that a real plan needs.
//!
//! The dry run cannot see what `salvage` will find. If the newest salvaged log has lost its
//! configuration, the printed plan command fails, and its hint asks for the members.

use super::cluster_file::find_cluster_file;
use crate::cli::repair::RepairContext;
use crate::cli::repair::step::{MemberAddress, PlanClients, PlanFlags, PlanMembers};
use crate::cluster::check_address;
use crate::raft::Configuration;
use crate::recover::{
    self, Error, HeadChoice, Input, MemberChanges, Members, PlanOptions, PlanOutcome, WhichHead,
};
use crate::report::with_sources;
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
    let inputs = match recover::read_inputs(&context.recovery_inputs()) {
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
        removed: members_to_remove(context),
        explicit_members: None,
        chosen_head: None,
        flags: PlanFlags::default(),
    };

    // Each retry sets the members, the initial leader or the head for the first time, so the loop
    // ends.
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
            Ok(planned) => self.finish_with_plan(&planned),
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
        options.leader = self.flags.initial_leader.as_deref();
        recover::plan(self.inputs.clone(), &options)
    }

    /// Ends the dry run with a successful plan, and records the clients that the plan needs.
    fn finish_with_plan(&mut self, planned: &PlanOutcome) -> Attempt {
        // The list is empty if the members are unknown.
        let members = &planned.file.members_before;
        let has_every_log = !members.is_empty()
            && members.iter().all(|member| {
                let node = self.context.node(&member.id);
                node.is_some_and(|node| node.known_log().is_some())
            });
        let may_lack_blocks = !planned.file.coverage.covered_by_inputs && !has_every_log;
        if self.head_source != RecoveryHead::Stored {
            self.flags.clients = PlanClients::SourceOfHead(planned.file.ids());
        } else if may_lack_blocks || self.context.invocation.has_clients {
            self.flags.clients = PlanClients::OfServers(planned.file.ids());
        }
        self.flags.allows_rollback = self.head_source == RecoveryHead::LaggingClient;

        Attempt::Finished(PlannerResult::Planned {
            servers: planned.file.ids(),
            initial_leader: planned.file.leader.clone(),
        })
    }

    /// Adds the option that resolves `error`. If there is none, ends the dry run.
    fn resolve_error(&mut self, error: &Error) -> Attempt {
        match error {
            // The last stored block is not the highest one, so the planner needs a choice.
            Error::AmbiguousHead { .. } if self.chosen_head.is_none() => {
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
            Error::InitialLeaderRequired { .. } if self.flags.initial_leader.is_none() => {
                self.choose_leader()
            }
            Error::NoHead | Error::UnknownHead { .. } | Error::Head { .. } => {
                self.finish_without_head()
            }
            Error::NoEntries => Attempt::NothingToRecover,
            _ => Attempt::Finished(PlannerResult::Failed {
                error: with_sources(error),
            }),
        }
    }

    /// Makes the first voter the initial leader, because no voter's state has survived. Any voter
    /// will do, because the plan gives all of them the same block.
    fn choose_leader(&mut self) -> Attempt {
        let members = self.planned_members();
        let Some(voter) = members.voters().next() else {
            return Attempt::NothingToRecover;
        };
        self.flags.initial_leader = Some(voter.id.clone());
        Attempt::Retry
    }

    /// Returns the members that the plan would have, for when the planner has not got that far.
    fn planned_members(&self) -> Configuration {
        if let Some(explicit) = &self.explicit_members {
            return explicit.configuration.clone();
        }
        let newest = self.inputs.iter().max_by_key(|input| input.facts.last);
        let mut members = newest
            .and_then(|input| input.facts.members())
            .unwrap_or_default();
        members
            .servers
            .retain(|server| !self.removed.contains(&server.id));
        members
    }

    /// Ends the dry run, because the plan needs a block from an execution client.
    fn finish_without_head(&mut self) -> Attempt {
        let members = self.planned_members().servers;
        let servers: Vec<String> = members.iter().map(|server| server.id.clone()).collect();
        self.flags.clients = PlanClients::SourceOfHead(servers.clone());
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
/// That is only a server that was added but never reached. Lost members stay, as in the runbook,
/// because op-conductor stops sequencing if its op-node has too few peers.
pub(super) fn members_to_remove(context: &RepairContext<'_>) -> Vec<String> {
    if let Some(change) = &context.report.forecast.pending_change
        && change.is_addition
        && context.members.server(&change.server.id).is_some()
        && context.node(&change.server.id).is_none()
    {
        return vec![change.server.id.clone()];
    }
    Vec::new()
}
