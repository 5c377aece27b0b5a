//! The JSON output of `gate`.

use std::borrow::Cow;
use std::sync::Arc;

use jiff::Timestamp;
use serde::Serialize;

use crate::cli::failure::ErrorJson;
use crate::gate::{BackupUse, MovedServer, Status, TargetReport};
use crate::payload::Head;
use crate::raft::Server;
use crate::report::Finding;

/// The output of `gate`.
#[derive(Serialize)]
pub(crate) struct GateOutput<'a> {
    /// The version of this program.
    pub(crate) program_version: &'static str,
    /// The overall status of all targets.
    pub(crate) outcome: Status,
    /// The state directory, or `None` if the state was generated for this run.
    pub(crate) state_dir: Option<Cow<'a, str>>,
    /// A description of the tested state, such as "the sample cluster".
    pub(crate) state: String,
    /// The network that the state records.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) network: Option<&'a str>,
    /// How the state was built, if the latest backup lacks a voter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) built_from: Option<&'a BackupUse>,
    /// The time at which the tested backup was created, if the state is from a backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) backup_created: Option<Timestamp>,
    /// The age of that backup when the run began.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) backup_age_seconds: Option<i64>,
    /// All members of the cluster.
    pub(crate) servers: &'a [Arc<Server>],
    /// The ids of the servers that have state and were started.
    pub(crate) started: &'a [String],
    /// The ids of the servers that can win the first election.
    pub(crate) first_leaders: &'a [String],
    pub(crate) unsafe_head: Option<&'a Head>,
    pub(crate) warnings: &'a [Finding],
    /// The servers whose addresses were replaced in the test copy.
    pub(crate) moved: &'a [MovedServer],
    /// The result in one sentence.
    pub(crate) verdict: String,
    /// Commands that test releases which this run did not test.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    pub(crate) next: &'a [String],
    pub(crate) targets: &'a [TargetReport],
    /// The error of a run that a signal interrupted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<ErrorJson>,
}
