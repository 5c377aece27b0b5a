//! Turns the advice of [`crate::verify`] into an ordered list of typed actions for the operator.
//!
//! `verify` decides which kind of repair loses the least. This module decides which steps carry
//! out that repair, on which servers, in which order, and under which conditions. It changes
//! nothing, and its planners contain neither prose nor shell syntax, which are in `wording`
//! and, for the repairs of directories, in `directory_steps`.
//!
//! Start at [`plan_repair`], which returns a [`RepairPlan`]. Each `plan_*` function returns such a
//! list of steps. A *recovery plan* is something else: the file that `recover plan` writes.
//!
//! Some steps need facts that the report lacks, so planning them reads files: `recovery_dry_run`
//! reads the servers' state again, and `cluster_file` reads cluster.json.

mod action;
mod addresses;
mod cluster_file;
mod condition;
mod context;
mod directories;
mod dispatch;
mod healthy_state;
mod host_problems;
mod membership;
mod mixed_clusters;
mod recovery;
mod recovery_dry_run;
mod rejoin;
mod repair_plan;
mod situation;
mod step;
mod unfinished_recovery;
mod unsafe_head;

pub(crate) use action::{
    AddPurpose, ApplyScope, GenerateTarget, HostAction, Inspection, LeaderRpc, MemberAddress,
    MembershipAction, PlanClients, PlanFlags, PlanMembers, ProcessAction, RecoveryAction,
    RecoveryProposal, RenamedFields, RepairAction, SequencingAction, ServerDir, StateOrigin,
    StopReason,
};
pub(crate) use condition::Condition;
use context::RepairContext;
pub(crate) use context::{DEFAULT_RPC_PORT, Invocation};
pub(crate) use dispatch::{Diagnosis, plan_repair};
pub(crate) use rejoin::plan_for_empty_directory;
use repair_plan::only_if;
pub(crate) use repair_plan::{RepairPlan, RepairStep};
pub(crate) use situation::{KeptCluster, NewestLogs, Situation};
use step::directory::{self as directory_steps, MoveReason};
pub(crate) use step::{VerifyCommand, origin_name, render_plan};
