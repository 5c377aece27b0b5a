//! Steps for a cluster that could not be queried.

use std::path::Path;

use super::{manual_step, step};
use crate::cli::render::actions::{ActionId, RenderedStep};
use crate::cli::render::cluster_status::commands;
use crate::status::observation::ForeignCluster;
use crate::status::observe::NotObserved;

/// Returns the step for a local op-conductor, with the directory `dir` and the process `pid`, whose
/// cluster was not queried.
pub(crate) fn for_unobserved_cluster(
    reason: NotObserved,
    dir: Option<&Path>,
    pid: Option<u32>,
) -> RenderedStep {
    match reason {
        NotObserved::OtherNamespace => run_as_root(),
        NotObserved::PossibleCopy | NotObserved::OtherChain => step(
            ActionId::VerifyStateFiles,
            "Check the state files, which may be a copy or an old state",
            dir.map(|dir| commands::on_directory("verify", dir)),
        ),
        NotObserved::UnreadableState => step(
            ActionId::VerifyStateFiles,
            "Run `status` as root if you have not. Otherwise, check the state files",
            dir.map(|dir| commands::on_directory("verify", dir)),
        ),
        NotObserved::NoThread => step(
            ActionId::EnterNetworkNamespace,
            "Run `status` in the network namespace of op-conductor",
            pid.map(|pid| format!("nsenter -n -t {pid} op-conductor-init status")),
        ),
        NotObserved::Panicked => {
            manual_step(ActionId::ReportCheckFailure, "Report this failure as a bug")
        }
    }
}

/// Returns the step for a members file whose URLs lead to another cluster.
pub(crate) fn for_foreign_cluster(foreign: &ForeignCluster) -> RenderedStep {
    let mut text = foreign.hint();
    if let Some(initial) = text.get_mut(..1) {
        initial.make_ascii_uppercase();
    }
    manual_step(ActionId::CheckRunningCluster, &text)
}

/// Returns the step for a user who may not inspect an op-conductor.
pub(crate) fn run_as_root() -> RenderedStep {
    step(
        ActionId::VerifyAsRoot,
        "Run `status` with all privileges, outside any container, to inspect other processes",
        Some("sudo op-conductor-init status".to_owned()),
    )
}

/// Returns the step for a host without an op-conductor.
pub(crate) fn name_a_target() -> RenderedStep {
    manual_step(
        ActionId::CheckRunningCluster,
        "Run `status` on a sequencer's host, or give it the URL of an op-conductor. To check state \
         files, run `op-conductor-init verify DIR`",
    )
}
