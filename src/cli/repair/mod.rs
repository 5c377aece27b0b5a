//! Turns the advice of [`crate::verify`] into an ordered list of steps for the operator.
//!
//! `verify` decides which kind of repair loses the least. The `planners` arrange the steps that
//! carry out that repair: on which servers, in which order, and under which conditions. They
//! change nothing, and contain neither prose nor shell syntax, which are in `situation`, `step` and
//! `condition`.
//!
//! The steps take all findings into account, and rely only on servers that can vote. If a step
//! depends on a server that was not checked, the step states this as a condition. `verify` queries
//! the cluster only if a local op-conductor is using the directory. Otherwise it cannot know the
//! leader, so the printed commands address all other voters. If the drain of a running member would
//! be refused, for example while another voter is down, the steps say to run `status` instead.
//!
//! Start at [`plan_repair`], which returns a [`RepairPlan`]. Each `plan_*` function returns such a
//! list of steps. A *recovery plan* is something else: the file that `recover plan` writes.
//!
//! Some steps need facts that the report lacks, so the planners read files: `recovery_dry_run`
//! reads the servers' state again, and `cluster_file` reads cluster.json.

mod condition;
mod context;
mod planners;
mod repair_plan;
mod situation;
mod step;

pub(crate) use context::Invocation;
use context::RepairContext;
pub(crate) use planners::{Diagnosis, plan_for_empty_directory, plan_repair};

use repair_plan::RepairPlan;

pub(crate) use step::{VerifyCommand, origin_name};
