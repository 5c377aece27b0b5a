//! The JSON output of `recover plan`, `recover apply` and `recover collect`.

use std::path::Path;

use serde::Serialize;

use super::path_string;
use crate::backup::SkippedBackup;
use crate::cli::render::logged_warnings::logged_warnings;
use crate::clients::{ClientFit, ClientKind, ObservedClient};
use crate::payload::Hash;
use crate::recover::{ApplyOutcome, CollectedFile, Inputs, PlanFile, PlanOutcome, ServerOutcome};
use crate::report::Finding;
use crate::state::RunMode;

/// The output of `recover plan`.
#[derive(Serialize)]
pub(crate) struct PlanOutput<'a> {
    /// Either "planned" or "refused".
    status: &'static str,
    /// The ids of the safety checks that refused the plan.
    refused_by: &'a [&'static str],
    findings: &'a [Finding],
    clients: Vec<ClientOutput<'a>>,
    /// The backups in a directory of backups that are not among the plan's inputs.
    skipped: &'a [SkippedBackup],
    /// The files among the arguments that hold no Raft state.
    ignored_files: Vec<String>,
    plan: &'a PlanFile,
    /// The file that the plan was written to.
    output: Option<String>,
}

impl<'a> PlanOutput<'a> {
    pub(crate) fn new(planned: &'a PlanOutcome, inputs: &'a Inputs, output: Option<&Path>) -> Self {
        let is_refused = !planned.refused_by.is_empty();
        PlanOutput {
            status: if is_refused { "refused" } else { "planned" },
            refused_by: &planned.refused_by,
            findings: &planned.findings,
            clients: planned.clients.iter().map(ClientOutput::new).collect(),
            skipped: &inputs.skipped_backups,
            ignored_files: inputs
                .ignored_files
                .iter()
                .map(|path| path_string(path))
                .collect(),
            plan: &planned.file,
            output: if is_refused {
                None
            } else {
                output.map(path_string)
            },
        }
    }
}

/// A client that was compared with a plan, and its latest block.
#[derive(Serialize)]
pub(super) struct ClientOutput<'a> {
    server: Option<&'a str>,
    kind: ClientKind,
    status: ClientFit,
    number: Option<u64>,
    hash: Option<Hash>,
}

impl<'a> ClientOutput<'a> {
    pub(super) fn new((client, fit): &'a (ObservedClient, ClientFit)) -> Self {
        let latest = client.latest.as_ref().ok();
        ClientOutput {
            server: client.server.as_deref(),
            kind: client.kind,
            status: *fit,
            number: latest.map(|block| block.number),
            hash: latest.map(|block| block.hash),
        }
    }
}

/// The output of `recover apply`.
#[derive(Serialize)]
pub(crate) struct ApplyOutput<'a> {
    dry_run: bool,
    directory: String,
    /// The id of the initial leader.
    leader: &'a str,
    servers: Vec<ServerChange<'a>>,
    /// The directory that holds the old state, if any was replaced.
    replaced: Option<String>,
    findings: &'a [Finding],
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

impl<'a> ApplyOutput<'a> {
    pub(crate) fn new(
        plan: &'a PlanFile,
        applied: &'a ApplyOutcome,
        directory: &Path,
        mode: RunMode,
    ) -> Self {
        ApplyOutput {
            dry_run: mode == RunMode::DryRun,
            findings: &applied.findings,
            directory: path_string(directory),
            leader: &plan.leader,
            servers: applied
                .servers
                .iter()
                .map(|(id, change)| ServerChange {
                    id,
                    change: *change,
                })
                .collect(),
            replaced: applied.replaced_dirs.first().map(|dir| path_string(dir)),
            warnings: logged_warnings(),
        }
    }
}

/// The effect of `recover apply` on one server.
#[derive(Serialize)]
struct ServerChange<'a> {
    id: &'a str,
    change: ServerOutcome,
}

/// The output of `recover collect`.
#[derive(Serialize)]
pub(crate) struct CollectOutput<'a> {
    /// The file that was written.
    output: String,
    /// The ids of the servers in that file.
    servers: Vec<&'a str>,
}

impl<'a> CollectOutput<'a> {
    pub(crate) fn new(collected: &'a CollectedFile, output: &Path) -> Self {
        CollectOutput {
            output: path_string(output),
            servers: collected
                .servers
                .iter()
                .map(|server| server.facts.id.as_str())
                .collect(),
        }
    }
}
