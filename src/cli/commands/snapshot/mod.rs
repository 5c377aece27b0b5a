//! `snapshot`: the snapshots of one server.

use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use clap::{Args, Subcommand};

use super::info::members_text;
use super::log::one_server;
use crate::cli::args::shared::FormatOption;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::findings::{finding_text, summarize_for_quiet};
use crate::cli::render::json as answer;
use crate::cli::render::text::{
    ResultWord, bytes, count, fields, or_dash, paragraph, result_line, table,
};
use crate::raft::SnapshotMeta;
use crate::report::{Finding, Severity};
use crate::state::dir::SNAPSHOTS_DIR;
use crate::state::snapshots::{
    Ignored, Snapshots, StateFile, numbers_in, {self},
};

/// Times that the snapshots of a running server are listed before what is gone counts as missing.
const ATTEMPTS: u32 = 10;

const HELP: &str = "\
Examples:
  op-conductor-init snapshot --state-dir ./raft-state/sequencer-1
  op-conductor-init snapshot check --state-dir ./raft-state/sequencer-1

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
    verb: Option<Verb>,

    /// Directory of one server (<storage dir>/<server id>)
    #[arg(long, value_name = "DIR", global = true)]
    state_dir: Option<PathBuf>,

    #[command(flatten)]
    format: FormatOption,
}

#[derive(Debug, Subcommand)]
enum Verb {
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
        let state_dir = self
            .state_dir
            .as_deref()
            .ok_or_else(|| Failure::unable(anyhow!("--state-dir is required")))?;
        one_server("--state-dir", state_dir)?;
        let directory = &state_dir.join(SNAPSHOTS_DIR);
        let state = |meta: &SnapshotMeta| StateFile::read(&directory.join(&meta.directory)).ok();
        if let Some(Verb::Check) = self.verb {
            let (snapshots, findings) =
                steady(directory, |it| snapshots::check_all(directory, &it.listed))?;
            return self.check(&snapshots, findings);
        }
        let (snapshots, states) = steady(directory, |it| {
            it.listed.iter().map(state).collect::<Vec<_>>()
        })?;
        match &self.verb {
            Some(Verb::Show { id }) => self.show(directory, &snapshots, &states, id.as_deref()),
            _ => self.list(&snapshots, &states),
        }
    }

    fn list(
        &self,
        snapshots: &Snapshots,
        states: &[Option<StateFile>],
    ) -> Result<Verdict, Failure> {
        let listed = || snapshots.listed.iter().zip(states);
        let json = || {
            let list = listed().map(|(meta, state)| answer::snapshot(meta, *state));
            let ignored = snapshots
                .ignored
                .iter()
                .map(|(name, why)| (name.clone(), why.to_string()));
            answer::snapshots(list.collect(), ignored)
        };
        self.format.print(|| list_text(snapshots, states), json)?;
        Ok(Verdict::Fine)
    }

    fn show(
        &self,
        directory: &Path,
        snapshots: &Snapshots,
        states: &[Option<StateFile>],
        id: Option<&str>,
    ) -> Result<Verdict, Failure> {
        let is_asked_for =
            |meta: &SnapshotMeta| id.is_none_or(|id| meta.directory == id || meta.id == id);
        let Some((meta, state)) = snapshots
            .listed
            .iter()
            .zip(states)
            .find(|(meta, _)| is_asked_for(meta))
        else {
            let names: Vec<&str> = snapshots
                .listed
                .iter()
                .map(|meta| meta.directory.as_str())
                .collect();
            let error = match id {
                Some(id) => anyhow!("snapshot {id} was not found in {}", directory.display()),
                None => anyhow!("no snapshots were found in {}", directory.display()),
            };
            let hint = (!names.is_empty())
                .then(|| format!("pass one of these snapshot ids: {}", names.join(", ")));
            return Err(Failure::unable(error).with_hint(hint));
        };
        self.format
            .print(|| text(meta, *state), || answer::snapshot(meta, *state))?;
        Ok(Verdict::Fine)
    }

    fn check(&self, snapshots: &Snapshots, mut findings: Vec<Finding>) -> Result<Verdict, Failure> {
        let (mut is_newest_ignored, newest) = (
            false,
            snapshots
                .listed
                .first()
                .map(|meta| (meta.term.0, meta.index.0)),
        );
        for (name, reason) in &snapshots.ignored {
            match reason {
                Ignored::Unfinished => continue,
                Ignored::Unreadable(error) if error.source.kind() != io::ErrorKind::NotFound => {
                    return Err(Failure::unable(anyhow!("{error}")));
                }
                _ => {}
            }
            findings.push(reason.finding(name));
            is_newest_ignored |= numbers_in(name).map(|[term, index, _]| (term, index)) > newest;
        }
        let is_bad = is_newest_ignored
            || findings
                .iter()
                .any(|finding| finding.severity == Severity::Error);
        let verdict = if is_bad { Verdict::Bad } else { Verdict::Fine };
        let result = check_result_line(verdict, snapshots.listed.len(), &findings);
        summarize_for_quiet(&findings, &result);
        let mut text = result;
        for finding in &findings {
            text.push('\n');
            text += finding_text(finding).trim_end();
            text.push('\n');
        }
        self.format.print(
            || text.clone(),
            || answer::snapshot_check(verdict, snapshots.listed.len(), &findings),
        )?;
        Ok(verdict)
    }
}

/// The snapshots and the result of `read` for them; read once more when a running server has
/// removed one of them meanwhile.
fn steady<T>(directory: &Path, read: impl Fn(&Snapshots) -> T) -> Result<(Snapshots, T), Failure> {
    let mut attempt = 1;
    loop {
        let listed = snapshots::list(directory).with_context(|| directory.display().to_string());
        let snapshots = listed.map_err(Failure::unable)?;
        let found = read(&snapshots);
        if attempt == ATTEMPTS
            || snapshots
                .listed
                .iter()
                .all(|meta| directory.join(&meta.directory).is_dir())
        {
            return Ok((snapshots, found));
        }
        attempt += 1;
    }
}

fn check_result_line(verdict: Verdict, snapshot_count: usize, findings: &[Finding]) -> String {
    let checked = count(snapshot_count as u64, "snapshot", "snapshots");
    let problems = count(findings.len() as u64, "problem", "problems");
    if verdict == Verdict::Bad {
        result_line(
            ResultWord::Failed,
            &format!("the latest snapshot is unusable ({checked} checked, {problems} found)"),
        )
    } else if findings.is_empty() {
        result_line(
            ResultWord::Ok,
            &format!("{checked} checked, no problems found"),
        )
    } else {
        result_line(
            ResultWord::Warning,
            &format!("{checked} checked, {problems} found"),
        )
    }
}

fn list_text(snapshots: &Snapshots, states: &[Option<StateFile>]) -> String {
    let mut text = if snapshots.listed.is_empty() {
        "No snapshots found.\n".to_owned()
    } else {
        let rows = snapshots
            .listed
            .iter()
            .zip(states)
            .map(|(meta, state)| list_row(meta, *state));
        table(
            &[
                "ID", "INDEX", "TERM", "SIZE", "BLOCK", "MEMBERS", "CHECKSUM",
            ],
            rows,
        )
    };
    for (name, reason) in &snapshots.ignored {
        text.push('\n');
        text += &paragraph(&format!("Raft ignores {name}: {reason}"));
    }
    text
}

fn list_row(meta: &SnapshotMeta, state: Option<StateFile>) -> Vec<String> {
    let head = state.and_then(|state| state.head.ok());
    let checksum = match state {
        None => "UNREADABLE",
        Some(state) if meta.crc == state.crc.to_be_bytes() => "ok",
        Some(_) => "MISMATCH",
    };
    vec![
        meta.id.clone(),
        meta.index.to_string(),
        meta.term.to_string(),
        bytes(meta.size),
        or_dash(head.map(|head| head.number)),
        meta.configuration.servers.len().to_string(),
        checksum.to_owned(),
    ]
}

fn text(meta: &SnapshotMeta, state: Option<StateFile>) -> String {
    let expected = const_hex::encode(&meta.crc);
    let checksum = match state {
        None => "not checked, because state.bin cannot be read".to_owned(),
        Some(state) if meta.crc == state.crc.to_be_bytes() => format!("{expected} (ok)"),
        Some(state) => format!("MISMATCH (expected {expected}, found {:016x})", state.crc),
    };
    let mut details = vec![
        ("Snapshot", meta.id.clone()),
        ("Index", meta.index.to_string()),
        ("Term", meta.term.to_string()),
        ("Size", bytes(meta.size)),
        ("Checksum", checksum),
    ];
    match state.map(|state| state.head) {
        None => details.push(("Unsafe head", "unknown".to_owned())),
        Some(Err(error)) => details.push(("Unsafe head", error.to_string())),
        Some(Ok(head)) => {
            details.push((
                "Unsafe head",
                format!("{} (payload {})", head.number, head.version),
            ));
            details.push(("Block hash", head.hash.to_string()));
            details.push(("Block time", or_dash(head.time())));
        }
    }
    fields(&details) + &members_text(meta.configuration_index, &meta.configuration)
}
