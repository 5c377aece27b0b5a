//! The `snapshot` subcommand, which lists, shows and checks the snapshots of one server.

mod text;

use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use clap::{Args, Subcommand};

use super::log::open::ensure_single_server;
use crate::cli::args::shared::FormatOption;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::findings::set_quiet_findings;
use crate::cli::render::json::snapshot::{SnapshotCheckOutput, SnapshotJson, SnapshotListOutput};
use crate::state::dir::SNAPSHOTS_DIR;
use crate::state::snapshots::{self, Snapshots, StateFile};

const HELP: &str = "\
Examples:
  op-conductor-init snapshot ./raft-state/sequencer-1
  op-conductor-init snapshot check ./raft-state/sequencer-1

op-conductor keeps only one snapshot, and does not start if it cannot load that
snapshot.

Exit status:
  0  success
  1  `snapshot check` found that Raft cannot load the latest snapshot, or
     ignores it
  2  the directory or the snapshot does not exist, or an I/O error occurred";

/// List, show or check a server's Raft snapshots
#[derive(Debug, Args)]
#[command(after_help = HELP, mut_arg("format", |arg| arg.global(true)))]
pub(crate) struct Options {
    #[command(subcommand)]
    command: Option<SnapshotCommand>,

    /// Directory of one server (<storage dir>/<server id>)
    #[arg(long, value_name = "DIR", global = true)]
    state_dir: Option<PathBuf>,

    #[command(flatten)]
    format: FormatOption,
}

#[derive(Debug, Subcommand)]
enum SnapshotCommand {
    /// List all snapshots, latest first (default)
    List,
    /// Show the members, unsafe head and checksum of one snapshot
    Show {
        /// Id of the snapshot to show [default: the latest]
        id: Option<String>,
    },
    /// Check that Raft and op-conductor can load the snapshots
    Check,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let Some(state_dir) = &self.state_dir else {
            return Err(Failure::new(anyhow!(
                "the directory of a server is required"
            )));
        };
        ensure_single_server(state_dir)?;

        let directory = state_dir.join(SNAPSHOTS_DIR);
        match &self.command {
            None | Some(SnapshotCommand::List) => self.list(&directory),
            Some(SnapshotCommand::Show { id }) => self.show(&directory, id.as_deref()),
            Some(SnapshotCommand::Check) => self.check(&directory),
        }
    }

    fn list(&self, directory: &Path) -> Result<Verdict, Failure> {
        let (snapshots, states) = read_snapshots(directory, read_state_files)?;
        self.format.print(
            || text::render_list(&snapshots, &states),
            || SnapshotListOutput::new(&snapshots, &states),
        )?;
        Ok(Verdict::Passed)
    }

    /// Shows the snapshot with this id or directory name, or by default the latest one.
    fn show(&self, directory: &Path, id: Option<&str>) -> Result<Verdict, Failure> {
        let (snapshots, states) = read_snapshots(directory, read_state_files)?;
        let selected = snapshots
            .listed
            .iter()
            .zip(states)
            .find(|(meta, _)| id.is_none_or(|id| meta.directory == id || meta.id == id));
        let Some((meta, state)) = selected else {
            return Err(not_found(directory, &snapshots, id));
        };
        self.format.print(
            || text::render_snapshot(meta, state),
            || SnapshotJson::new(meta, state),
        )?;
        Ok(Verdict::Passed)
    }

    /// Checks the snapshots that Raft lists, and reports those that it ignores.
    fn check(&self, directory: &Path) -> Result<Verdict, Failure> {
        let (snapshots, mut findings) = read_snapshots(directory, |directory, snapshots| {
            snapshots::check_all(directory, &snapshots.listed)
        })?;
        let ignored = snapshots
            .findings_for_ignored()
            .map_err(|error| Failure::new(anyhow!("{error}")))?;
        findings.extend(ignored);
        let verdict = if snapshots.is_latest_unusable(&findings) {
            Verdict::Failed
        } else {
            Verdict::Passed
        };

        let snapshot_count = snapshots.listed.len();
        let result = text::check_result_line(verdict, snapshot_count, &findings);
        set_quiet_findings(&findings, &result);
        self.format.print(
            || text::render_check(&result, &findings),
            || SnapshotCheckOutput {
                verdict,
                snapshot_count,
                findings: &findings,
            },
        )?;
        Ok(verdict)
    }
}

/// Lists the snapshots in `directory`, and calls `read` on them.
fn read_snapshots<T>(
    directory: &Path,
    read: impl Fn(&Path, &Snapshots) -> T,
) -> Result<(Snapshots, T), Failure> {
    snapshots::read_consistently(directory, |snapshots| read(directory, snapshots))
        .with_context(|| directory.display().to_string())
        .map_err(Failure::new)
}

/// Reads the state.bin of each listed snapshot. An unreadable file gives `None`.
fn read_state_files(directory: &Path, snapshots: &Snapshots) -> Vec<Option<StateFile>> {
    snapshots
        .listed
        .iter()
        .map(|meta| StateFile::read(&directory.join(&meta.directory)).ok())
        .collect()
}

/// Returns the failure for a snapshot that does not exist. The hint lists those that do.
fn not_found(directory: &Path, snapshots: &Snapshots, id: Option<&str>) -> Failure {
    let directory = directory.display();
    let failure = Failure::new(match id {
        Some(id) => anyhow!("snapshot {id} was not found in {directory}"),
        None => anyhow!("no snapshots were found in {directory}"),
    });
    if snapshots.listed.is_empty() {
        return failure;
    }
    let names: Vec<String> = snapshots
        .listed
        .iter()
        .map(|meta| meta.directory.clone())
        .collect();
    failure.hint(format!(
        "pass one of these snapshot ids: {}",
        names.join(", ")
    ))
}
