//! `generate --if-absent`, which is safe for init containers that run at every start of their pod.

mod text;

use std::path::{Path, PathBuf};

use anyhow::anyhow;
use clap::Args;

use self::text::SkipMessage;
use super::{Options, report_findings, unknown_server_failure};
use crate::cli::args::secret::{self, Secret};
use crate::cli::failure::Failure;
use crate::cli::render::json::generate::{IfAbsentOutput, SkipReason};
use crate::cli::render::output::{error_if_quiet, notice};
use crate::cli::render::replacement_notices::report_interrupted_replacement;
use crate::clients::ClientAddress;
use crate::cluster::{ClusterSpec, check_id};
use crate::durable::Root;
use crate::generate::{
    self, ChangedInput, ClusterSearch, ClusterSearchError, EmptyServer, EmptyServerDecision,
    ExistingState, HeadOptions, PeerLocations, check_first_start, inspect_existing_state,
};
use crate::head::Endpoint;
use crate::payload::Head;
use crate::report::{Finding, with_sources};
use crate::state::Node;

#[derive(Debug, Args)]
#[command(next_help_heading = "Init containers")]
pub(crate) struct IfAbsentOptions {
    /// Generate the state of the server named by --only, unless that server already has state. The
    /// server's own valid state is kept. Corrupt state and the state of another server are refused,
    /// and so is the initial leader's unused state if the chain has left its unsafe head
    #[arg(long, requires = "only", conflicts_with = "force")]
    pub(crate) if_absent: bool,

    /// RPC URL of another op-conductor in the cluster, or @FILE with one URL per line. If this
    /// server has no state and the cluster has a leader, nothing is generated, and the leader
    /// replicates its log to this server. Repeatable
    #[arg(
        long,
        value_name = "URL",
        value_delimiter = ',',
        requires = "if_absent"
    )]
    peer_rpc: Vec<Secret>,

    /// State directory of another server, or a parent of such directories. If that state has been
    /// used, this server's state is not generated. Repeatable
    #[arg(
        long,
        value_name = "DIR",
        value_delimiter = ',',
        requires = "if_absent"
    )]
    peer_state: Vec<PathBuf>,

    /// Confirm that the cluster has never run, so that --if-absent generates the server's state
    /// even if no other server responds. If the cluster has already run, this flag can cause the
    /// loss of blocks
    #[arg(long)]
    first_start: bool,
}

/// The result of `--if-absent` for a server whose state is not generated.
pub(super) struct SkippedServer {
    reason: SkipReason,
    /// The existing state of the server.
    node: Option<Box<Node>>,
    /// The id of the leader, if another server reported one.
    leader: Option<String>,
    message: SkipMessage,
}

impl Options {
    /// Checks whether the server `id` has state or belongs to an existing cluster. Returns `None`
    /// if its state must be generated.
    pub(super) fn check_if_absent(
        &self,
        id: &str,
        spec: &ClusterSpec,
        op_nodes: &[ClientAddress],
    ) -> Result<Option<SkippedServer>, Failure> {
        // The id becomes part of a path.
        check_id(id).map_err(|error| Failure::new(anyhow!("--only: {id:?} {error}")))?;
        let members = spec.configuration();

        let empty_node = match self.inspect_server(id, spec)? {
            ExistingState::Own(node) => {
                if node.is_freshly_generated() {
                    check_first_start(id, members, &self.output_dir)?;
                }
                let changed = generate::find_changed_inputs(&node, spec, || self.head_to_compare());
                let warnings = self.compare_stored_head(&node, spec, op_nodes, &changed)?;
                report_findings(&warnings);
                if let Some(warning) = text::changed_inputs_warning(&changed) {
                    error_if_quiet(format_args!("warning: {warning}"));
                }
                let message = text::kept_message(&node, members, &self.init_container, &changed)
                    .with_reported(&warnings);
                return Ok(Some(SkippedServer {
                    reason: SkipReason::Kept,
                    node: Some(node),
                    leader: None,
                    message,
                }));
            }
            ExistingState::EmptyLog(node) => Some(node),
            ExistingState::Absent | ExistingState::Interrupted => None,
        };

        // The other servers are queried only if this one has no state of its own.
        let server = EmptyServer {
            id,
            members,
            root: &self.output_dir,
            is_first_start: self.init_container.first_start,
        };
        let search = self.init_container.find_cluster(&server)?;
        match server.decide(search, empty_node) {
            EmptyServerDecision::Generate => {
                check_first_start(id, members, &self.output_dir)?;
                Ok(None)
            }
            EmptyServerDecision::Join { join, node } => {
                // The other servers may have elected their first leader without this one.
                if server.is_first_start {
                    check_first_start(id, members, &self.output_dir)?;
                }
                let message = text::joining_message(&join, id, members);
                Ok(Some(SkippedServer {
                    reason: SkipReason::Empty,
                    node,
                    leader: join.leader,
                    message,
                }))
            }
            EmptyServerDecision::WaitForLeader(node) => Ok(Some(SkippedServer {
                reason: SkipReason::Waiting,
                node: Some(node),
                leader: None,
                message: text::waiting_message(id),
            })),
            EmptyServerDecision::StartedTooEarly(node) => Err(started_too_early(&node.path)),
            EmptyServerDecision::NotAMember => Err(unknown_server_failure(id).hint(
                "--nodes must list all servers for the first start. To add a server to a \
                 running cluster, pass --peer-rpc URL, and then run `member add`",
            )),
        }
    }

    /// Compares the head of `node` with the clients and the `changed` inputs if that server is about
    /// to hold the cluster's first election, and returns the warnings.
    fn compare_stored_head(
        &self,
        node: &Node,
        spec: &ClusterSpec,
        op_nodes: &[ClientAddress],
        changed: &[ChangedInput],
    ) -> Result<Vec<Finding>, Failure> {
        let Some(head) = generate::head_of_first_election(node) else {
            return Ok(Vec::new());
        };
        let clients = self.list_clients(spec, op_nodes)?;
        let mut options = HeadOptions::new(&clients);
        options.allow = &self.allow;
        let saved_head = changed.iter().find_map(|input| match input {
            ChangedInput::UnsafeHead(saved) => Some(saved),
            ChangedInput::Members => None,
        });
        let result = generate::check_postponed_start(node, &head, saved_head, &options);

        // A running op-conductor may have started the chain while the clients were queried.
        if result.is_err()
            && let Ok(ExistingState::Own(current)) = self.inspect_server(&node.id, spec)
            && current.has_been_used()
        {
            return Ok(Vec::new());
        }
        Ok(result?)
    }

    /// Returns the block in the file of `--unsafe-head`. A server that has its state does not need
    /// that file, so an unreadable file only causes a note.
    fn head_to_compare(&self) -> Option<Head> {
        self.head.read_file_head().unwrap_or_else(|error| {
            notice(format_args!(
                "note: the state was not compared with {}: {}",
                self.head.describe_source(),
                with_sources(&error)
            ));
            None
        })
    }

    /// Reports that the state of the server `id` was not generated.
    pub(super) fn print_skipped(&self, id: &str, skipped: &SkippedServer) -> Result<(), Failure> {
        let path = self.output_dir.join(id);
        let node = skipped.node.as_deref();
        let notes = skipped.message.notes();
        self.format.print(
            || skipped.message.render(&path, node),
            || {
                IfAbsentOutput::new(
                    id,
                    &path,
                    skipped.reason,
                    node,
                    skipped.leader.as_deref(),
                    &notes,
                )
            },
        )
    }

    /// Inspects the directory of the server `id`. An interrupted `generate` is finished first,
    /// except in a dry run.
    fn inspect_server(
        &self,
        id: &str,
        spec: &ClusterSpec,
    ) -> Result<ExistingState, generate::Error> {
        let existing = inspect_existing_state(id, spec, &self.output_dir)?;
        if !matches!(existing, ExistingState::Interrupted) || self.dry_run {
            return Ok(existing);
        }

        let root = Root::open(&self.output_dir, self.owner.get(), self.lock_timeout.get())?;
        for recovery in &generate::recover_interrupted(root, self.lock_timeout.get())? {
            report_interrupted_replacement(recovery);
        }
        inspect_existing_state(id, spec, &self.output_dir)
    }
}

impl IfAbsentOptions {
    /// Searches for the cluster of `server` at `--peer-rpc` and `--peer-state`.
    fn find_cluster(&self, server: &EmptyServer<'_>) -> Result<ClusterSearch, Failure> {
        let endpoints = self.peer_endpoints()?;
        let peers = PeerLocations {
            endpoints: if self.peer_rpc.is_empty() {
                None
            } else {
                Some(&endpoints)
            },
            state_dirs: &self.peer_state,
        };
        let search = server.find_cluster(peers).map_err(|error| match error {
            ClusterSearchError::PeerState(error) => Failure::new(error).context("--peer-state"),
            ClusterSearchError::Other(error) => error.into(),
        })?;

        // A misspelled directory would look like a first start, so missing state is reported.
        if let ClusterSearch::NotFound { missing_state } = &search {
            for error in missing_state {
                notice(format_args!("note: --peer-state: {error}"));
            }
        }
        Ok(search)
    }

    /// Returns the endpoints of `--peer-rpc`, including those that are listed in files.
    fn peer_endpoints(&self) -> Result<Vec<Endpoint>, Failure> {
        let mut urls = Vec::new();
        for value in &self.peer_rpc {
            urls.extend(secret::resolve_all("--peer-rpc", value.expose())?);
        }
        urls.iter()
            .map(|url| {
                Endpoint::new(url.trim(), [])
                    .map_err(|error| Failure::new(error).context("--peer-rpc"))
            })
            .collect()
    }
}

/// Returns the refusal for a first start on a directory that op-conductor has already initialized.
fn started_too_early(directory: &Path) -> Failure {
    let error = anyhow!(
        "{} contains empty databases, because op-conductor was started before `generate`",
        directory.display()
    );
    Failure::refused(error).hint("move the directory elsewhere, then run this command again")
}
