//! Restarts a cluster that lost its quorum, its addresses or its head, and reports first what may be lost.
//!
//! ```text
//! directories, backups, collected facts -> Input -> Base, Coverage, head -> PlanFile -> apply, anywhere -> check
//! ```
//!
//! 1. [`read_inputs`] reads what is left of the servers: nothing is changed. [`collect()`] does it on another machine.
//! 2. [`plan()`] decides once, for all servers: the base, what that covers, the members, the leader and the head. What
//!    speaks against it is reported as findings, RECOVER-001 to -008 and -012, and each can be allowed.
//! 3. [`apply()`] writes the servers' state of a [`PlanFile`], which has everything needed: the same bytes on any machine.
//! 4. [`compare`] says whether servers have the planned state, or have run since.
//!
//! The reasons for what is written, and why it is safe, are in [`crate::plan::recovered`].

mod apply;
mod base;
mod checksums;
mod collect;
mod compare;
mod coverage;
mod descent;
mod error;
mod facts;
mod file;
mod guard;
mod head;
mod input;
mod members;
mod planning;
mod provenance;
mod sources;
#[cfg(test)]
mod tests;
mod witnesses;

pub(crate) use apply::apply_by_volume;
pub use apply::{Applied, ApplyOptions, Change, Destination, apply};
pub use base::Base;
pub use collect::{CollectedFile, collect};
pub use compare::compare;
pub use coverage::{Coverage, Uncounted};
#[doc(hidden)]
pub use descent::{AppliedState, applied_state};
pub use error::{Difference, Error, FormatError, Inconsistency};
pub use facts::{Damage, Facts, History, Position};
pub use file::{PlanFile, PlannedHead, PlannedInput, PlannedServer};
#[doc(hidden)]
pub use guard::GUARDS;
pub(crate) use guard::{never_sequences, proposed};
pub use head::{Client, HeadChoice, WhichHead};
pub use input::{Input, Origin};
pub use members::{MemberChanges, Members};
pub(crate) use planning::{Assessment, assess};
pub use planning::{PlanOptions, Planned, plan};
pub use sources::{Inputs, read_inputs};

// Here in 0.2.0.
#[doc(hidden)]
pub use crate::raft::{ConfigurationAt as MembersAt, Vote};
