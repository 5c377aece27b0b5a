//! Runs the recovery planner without writing anything, to find the flags that a real plan needs.

use std::path::PathBuf;
use std::sync::Arc;

use super::{MemberAddress, PlanFlags, PlanMembers, RepairContext};
use crate::cluster::{CLUSTER_FILE, MembersFile, check_address};
use crate::durable::{parent, read_file};
use crate::raft::{Configuration, Server, Suffrage};
use crate::recover::{
    self, Error, HeadChoice, Input, MemberChanges, Members, PlanOptions, PlanOutcome, WhichHead,
};
use crate::report::{FindingId, decode_text, with_sources};
use crate::verify::RecoveryHead;

/// Maximum number of times that the planner is run. Each failure reveals one missing flag.
const MAX_ATTEMPTS: usize = 5;
/// Maximum size of a cluster.json that is read.
const MAX_CLUSTER_FILE_LEN: u64 = 16 << 20;

/// The flags that a recovery plan needs, and what the plan would do.
#[derive(Default)]
pub(super) struct DryRunOutcome {
    pub flags: PlanFlags,
    /// The server that wins the first election, if it is known.
    pub initial_leader: Option<String>,
    /// The ids of the servers whose state the plan writes.
    pub servers: Vec<String>,
    /// The ids of the members that the plan removes.
    pub removed: Vec<String>,
    /// The planner's error, if no flag resolves it.
    pub error: Option<String>,
    /// Whether the planner stopped early, because it needs a block from an execution client.
    pub is_incomplete: bool,
}

/// Plans a recovery of the checked servers. Returns `None` if they have nothing to recover.
pub(super) fn dry_run_recovery(
    head_source: RecoveryHead,
    context: &RepairContext<'_>,
) -> Option<DryRunOutcome> {
    let inputs = match recover::read_inputs(context.input_dirs) {
        Ok(inputs) => inputs.list,
        Err(error) => {
            return Some(DryRunOutcome {
                error: Some(with_sources(&error)),
                ..DryRunOutcome::default()
            });
        }
    };
    let mut dry_run = DryRun {
        context,
        head_source,
        inputs,
        explicit_members: None,
        chosen_leader: None,
        chosen_head: None,
        outcome: DryRunOutcome::default(),
    };

    for _ in 0..MAX_ATTEMPTS {
        match dry_run.attempt() {
            Attempt::Retry => {}
            Attempt::Finished => break,
            Attempt::NothingToRecover => return None,
        }
    }
    Some(dry_run.into_outcome())
}

/// A dry run in progress, with the options that earlier attempts have shown to be necessary.
struct DryRun<'a> {
    context: &'a RepairContext<'a>,
    head_source: RecoveryHead,
    inputs: Vec<Input>,
    /// The members to use instead of the recorded ones.
    explicit_members: Option<ExplicitMembers>,
    chosen_leader: Option<String>,
    chosen_head: Option<WhichHead>,
    outcome: DryRunOutcome,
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
    Finished,
    NothingToRecover,
}

impl DryRun<'_> {
    /// Runs the planner once, and records the option that it lacked or the plan that it made.
    fn attempt(&mut self) -> Attempt {
        let result = self.run_planner();
        let Some(members) = self.planned_members(&result) else {
            return Attempt::NothingToRecover;
        };

        if self.explicit_members.is_none() && self.outcome.removed.is_empty() {
            self.outcome.removed = members_to_remove(&members, self.context);
            if result.is_ok() && !self.outcome.removed.is_empty() {
                return Attempt::Retry;
            }
        }

        match result {
            Ok(planned) => {
                self.record_plan(&planned);
                Attempt::Finished
            }
            Err(error) => self.resolve_error(&error, &members),
        }
    }

    fn run_planner(&self) -> Result<PlanOutcome, Error> {
        let members = match &self.explicit_members {
            Some(explicit) => Members::List(explicit.configuration.clone()),
            None => Members::Changed(planner_changes(&self.outcome.removed, self.context)),
        };
        let head = HeadChoice::Base(self.chosen_head);
        let mut options = PlanOptions::new(&members, &head);
        options.leader = self.chosen_leader.as_deref();
        recover::plan(self.inputs.clone(), &options)
    }

    /// Returns the members that the plan has, or would have if it had an unsafe head.
    ///
    /// The list is empty if the planner failed for another reason, and `None` if there is no input.
    fn planned_members(&self, result: &Result<PlanOutcome, Error>) -> Option<Vec<Arc<Server>>> {
        match result {
            Ok(planned) => Some(planned.file.members.clone()),
            Err(Error::NoHead | Error::Head { .. }) => {
                let newest = newest_input(&self.inputs)?;
                Some(newest.facts.members().unwrap_or_default().servers.clone())
            }
            Err(_) => Some(Vec::new()),
        }
    }

    /// Records the servers of a successful plan, and the risks that the operator must accept.
    fn record_plan(&mut self, planned: &PlanOutcome) {
        let flags = &mut self.outcome.flags;
        flags.needs_execution_client = self.head_source != RecoveryHead::Stored;
        if self.head_source == RecoveryHead::ExecutionClient {
            flags
                .allowed_risks
                .push(FindingId::RecoveryChangesHead.code());
        }
        flags
            .allowed_risks
            .extend(recover::suggested_overrides(&planned.refused_by));

        self.outcome.initial_leader = Some(planned.file.leader.clone());
        self.outcome.servers = planned.file.ids();
    }

    /// Adds the option that resolves `error`. If there is none, ends the dry run.
    fn resolve_error(&mut self, error: &Error, members: &[Arc<Server>]) -> Attempt {
        match error {
            Error::UnclearHead { .. } if self.chosen_head.is_none() => {
                self.chosen_head = Some(WhichHead::Highest);
                // With a head from an execution client, the real plan does not face this choice.
                self.outcome.flags.uses_highest_block = self.head_source == RecoveryHead::Stored;
                Attempt::Retry
            }
            Error::NoConfiguration
                if let Some(file) = find_cluster_file(self.context.input_dirs) =>
            {
                self.explicit_members = Some(ExplicitMembers {
                    configuration: file.members,
                    argument: PlanMembers::FromFile(file.path),
                });
                Attempt::Retry
            }
            Error::NoLeader { .. } if self.chosen_leader.is_none() => self.promote_survivors(),
            Error::NoHead | Error::Head { .. } => {
                self.record_missing_head(members);
                Attempt::Finished
            }
            Error::NoEntries => Attempt::NothingToRecover,
            _ => {
                self.outcome.error = Some(with_sources(error));
                Attempt::Finished
            }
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

    /// Records that the plan needs an execution client, which a dry run does not query.
    fn record_missing_head(&mut self, recorded_members: &[Arc<Server>]) {
        let members = match &self.explicit_members {
            Some(explicit) => &explicit.configuration.servers,
            None => recorded_members,
        };
        let outcome = &mut self.outcome;
        outcome.flags.needs_execution_client = true;
        outcome.is_incomplete = true;
        outcome.servers = members
            .iter()
            .map(|server| server.id.clone())
            .filter(|id| !outcome.removed.contains(id))
            .collect();
    }

    fn into_outcome(mut self) -> DryRunOutcome {
        self.outcome.flags.members = match self.explicit_members {
            Some(explicit) => explicit.argument,
            None => changed_members(&self.outcome.removed, self.context),
        };
        self.outcome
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

    let leader = members
        .server(&newest.id)
        .or(members.voters().next())?
        .id
        .clone();
    Some((members, leader))
}

/// A cluster.json, and the members that it lists.
pub(super) struct LocatedClusterFile {
    pub path: PathBuf,
    pub members: Configuration,
}

/// Reads the first cluster.json that is in or beside one of the `dirs`.
pub(super) fn find_cluster_file(dirs: &[PathBuf]) -> Option<LocatedClusterFile> {
    let path = dirs
        .iter()
        .flat_map(|dir| [dir, parent(dir)])
        .map(|dir| dir.join(CLUSTER_FILE))
        .find(|path| path.exists())?;

    let bytes = read_file(&path, MAX_CLUSTER_FILE_LEN).ok()?;
    let file = MembersFile::parse(&decode_text(&bytes).ok()?).ok()?;
    let servers = file.list_of_network(None).ok()?.servers.clone();
    Some(LocatedClusterFile {
        path,
        members: Configuration { servers },
    })
}
