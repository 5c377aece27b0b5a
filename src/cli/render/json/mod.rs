//! The answers for programs, a function for each verb. docs/schema says what each key means; `output` adds `format_version`.
//!
//! Keys are only ever added. A path that isn't UTF-8 is shown as people see it, with U+FFFD for what isn't text.
#![allow(
    non_camel_case_types,
    reason = "each value of an `object!` has a type of its own, with the name of its key"
)]

mod pages;
mod state;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde_json::Value;

use crate::backup::{
    Listed, NewBackup, Pruned, SkippedBackup, Verified, {self},
};
use crate::cli::failure::{ErrorAnswer, Verdict};
use crate::cluster::ClusterFile;
use crate::generate::Generated;
use crate::handover::{Calls, Done, Step};
use crate::payload::Head;
use crate::plan::{NodePlan, Plan, Role};
use crate::raft::codec::{decode_configuration, decode_log};
use crate::raft::{Index, Log, LogType, Server, Term};
use crate::recover::{Applied, CollectedFile, PlanFile, Planned};
use crate::restore::RestorePlan;
use crate::salvage::{Cut, Salvaged};
use crate::state::Node;
use crate::state::compact::Compacted;
use crate::state::entries::Bounds;
use crate::state::transfer::Imported;

/// An object with these keys, in this order.
macro_rules! object {
    ($($(#[$meta:meta])* $key:ident: $value:expr),+ $(,)?) => {{
        #[derive(Serialize)]
        struct Object<$($key),+> { $($(#[$meta])* $key: $key),+ }
        Object { $($key: $value),+ }
    }};
}

pub(crate) use object;
pub(crate) use pages::{fill, map, metas, page, pages, tree, use_word};
pub(crate) use state::{Row, info, members, snapshot, snapshot_check, snapshots, verify};

/// One of two forms.
#[derive(Serialize)]
#[serde(untagged)]
enum Either<A, B> {
    One(A),
    Other(B),
}

/// A path as a string, whatever bytes it has.
fn shown(path: &Path) -> String {
    path.display().to_string()
}

fn manifest(stored: &backup::Manifest) -> impl Serialize {
    // `directories`, as 0.1.0 called them.
    object! { #[serde(flatten)] stored: stored, folders: &stored.directories }
}

pub(crate) fn backup(made: &NewBackup) -> impl Serialize {
    let left_out: Vec<String> = made.left_out.iter().map(|path| shown(path)).collect();
    object! { backup: shown(&made.path), manifest: manifest(&made.manifest), findings: &made.findings, left_out: left_out }
}

pub(crate) fn backups(backup_dir: &Path, listed: &[Listed]) -> impl Serialize {
    object! { backup_dir: shown(backup_dir), backups: listed }
}

pub(crate) fn verified_backup(
    backup: &Path,
    verified: &Verified,
    verdict: Verdict,
) -> impl Serialize {
    object! {
        backup: shown(backup),
        verdict: verdict,
        counts: verified.report.counts(),
        by_ancestor: verified.backup.by_go_tool(),
        manifest: manifest(verified.backup.manifest()),
        findings: &verified.report.findings,
    }
}

pub(crate) fn pruning(dry_run: bool, pruned: &Pruned) -> impl Serialize {
    object! { dry_run: dry_run, pruned: pruned }
}

/// `status`: "planned", "restored", "refused" or "declined".
pub(crate) fn restore(
    status: &'static str,
    plan: &RestorePlan,
    skipped: &[SkippedBackup],
    replaced: Option<&Path>,
) -> impl Serialize {
    object! { status: status, plan: plan, skipped: skipped, replaced: replaced.map(shown) }
}

pub(crate) fn compaction(files: &[Compacted], replaced: Option<&Path>) -> impl Serialize {
    object! { files: files, replaced: replaced.map(shown) }
}

pub(crate) fn generate(
    plan: &Plan<'_>,
    to: &Path,
    page_size: usize,
    outcome: Option<&Generated>,
) -> impl Serialize {
    let mut changes = outcome
        .into_iter()
        .flat_map(|outcome| outcome.nodes.iter().copied());
    let nodes: Vec<_> = plan
        .nodes()
        .map(|plan| generated(&plan, to, changes.next()))
        .collect();
    let warnings: Vec<String> = plan
        .spec()
        .warnings()
        .iter()
        .map(ToString::to_string)
        .collect();
    object! {
        dry_run: outcome.is_none(),
        output_dir: shown(to),
        cluster: ClusterFile::new(plan.spec(), plan.final_term(), page_size),
        unsafe_head: plan.payload().and_then(|payload| Head::peek(payload).ok()),
        cluster_file: outcome.map(|outcome| outcome.cluster_file),
        nodes: nodes,
        replaced: outcome.and_then(|outcome| outcome.replaced.as_deref()).map(shown),
        foreign: outcome.map(|outcome| outcome.foreign.clone()).unwrap_or_default(),
        warnings: warnings,
    }
}

fn generated(
    plan: &NodePlan<'_>,
    to: &Path,
    change: Option<crate::generate::Change>,
) -> impl Serialize + use<> {
    let (
        stable,
        Server {
            id,
            address,
            suffrage,
        },
    ) = (plan.stable_state(), plan.server);
    let entry = |log: &Log<'_>| {
        let data_len = log.data.as_ref().map_or(0, |data| data.len());
        object! { index: log.index, term: log.term, r#type: log.kind.to_string(), data_len: data_len }
    };
    object! {
        id: id.clone(),
        address: address.clone(),
        suffrage: *suffrage,
        role: match plan.role {
            Role::Leader => "leader",
            Role::Follower(_) => "follower",
            Role::Nonvoter => "nonvoter",
        },
        path: shown(&to.join(id)),
        change: change,
        entries: plan.entries.iter().map(entry).collect::<Vec<_>>(),
        current_term: stable.term(),
        last_vote_term: stable.vote().map(|(term, _)| term),
        last_vote_cand: stable.vote().map(|(_, candidate)| candidate),
    }
}

/// `generate --if-absent` that left all as it was.
pub(crate) fn absent(
    id: &str,
    path: &Path,
    outcome: &'static str,
    node: Option<&Node>,
    leader: Option<&str>,
    notes: &[String],
) -> impl Serialize {
    object! {
        id: id,
        path: shown(path),
        outcome: outcome,
        has_run: node.map(Node::has_run),
        current_term: node.map(|node| node.stable.term()),
        last_index: node.map(|node| node.last().0),
        unsafe_head: node.and_then(|node| node.head).map(|stored| stored.head),
        leader: leader,
        notes: notes,
    }
}

/// `handover`: the calls of a dry run, or the steps and what they came to.
pub(crate) fn handover(
    calls: &Calls,
    steps: &[Step],
    outcome: Option<Result<&Done, ErrorAnswer>>,
) -> impl Serialize {
    let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let done = outcome
        .as_ref()
        .and_then(|outcome| outcome.as_ref().ok().copied());
    let step = |Step {
                    elapsed,
                    url,
                    what,
                    result,
                }: &Step| {
        object! { elapsed_ms: ms(*elapsed), url: url.clone(), what: *what, result: result.clone() }
    };
    let call =
        |(url, method): &(String, &'static str)| object! { url: url.clone(), method: *method };
    object! {
        is_done: done.is_some(),
        first_block: done.map(|done| object! { number: done.block.number, hash: done.block.hash, gap_ms: ms(done.gap) }),
        steps: steps.iter().map(step).collect::<Vec<_>>(),
        calls: calls.iter().map(call).collect::<Vec<_>>(),
        error: outcome.and_then(Result::err),
    }
}

/// An entry: a line of `log` and of `log search`.
#[derive(Serialize)]
pub(crate) struct Entry {
    index: Index,
    term: Term,
    r#type: String,
    appended_at: Option<String>,
    data_len: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    servers: Option<Vec<Arc<Server>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    block: Option<Head>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) payload: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
}

impl Entry {
    pub(crate) fn new(log: &Log<'_>) -> Entry {
        let data = log.data.as_deref().unwrap_or_default();
        let members = (log.kind == LogType::Configuration).then(|| decode_configuration(data));
        let head = (log.kind == LogType::Command).then(|| Head::peek(data));
        let error = members
            .as_ref()
            .and_then(|it| it.as_ref().err().map(ToString::to_string));
        Entry {
            index: log.index,
            term: log.term,
            r#type: log.kind.to_string(),
            appended_at: log.appended_at.timestamp().map(|time| time.to_string()),
            data_len: data.len(),
            error: error.or_else(|| head.and_then(|it| it.err().map(|error| error.to_string()))),
            servers: members.and_then(Result::ok).map(|members| members.servers),
            block: head.and_then(Result::ok),
            payload: None,
        }
    }
}

/// A block that only a snapshot has.
pub(crate) fn in_snapshot(index: u64, term: u64, block: Head) -> impl Serialize {
    object! { snapshot_index: index, snapshot_term: term, block: block }
}

fn range(bounds: Bounds) -> Option<impl Serialize> {
    bounds.map(
        |(first_index, last_index)| object! { first_index: first_index, last_index: last_index },
    )
}

/// Of two logs with their directories: where they are equal, and the first index at which they differ with the bytes of both.
pub(crate) fn diff(
    paths: [&Path; 2],
    bounds: [Bounds; 2],
    equal: Bounds,
    only_in_one: u64,
    differs: Option<&(Index, Vec<u8>, Vec<u8>)>,
) -> impl Serialize {
    let side = |at: usize| object! { path: shown(paths[at]), log: range(bounds[at]) };
    let decoded = |bytes: &[u8]| match decode_log(bytes) {
        Ok(log) => Either::One(Entry::new(&log)),
        Err(error) => Either::Other(object! { error: error.to_string() }),
    };
    let differs =
        differs.map(|(index, a, b)| object! { index: *index, a: decoded(a), b: decoded(b) });
    object! { a: side(0), b: side(1), equal: range(equal), only_in_one: only_in_one, differs: differs }
}

pub(crate) fn import(state_dir: &Path, imported: Imported) -> impl Serialize {
    object! { state_dir: shown(state_dir), imported: imported }
}

pub(crate) fn recover_plan(planned: &Planned, output: Option<&Path>) -> impl Serialize {
    let is_planned = planned.refused_by.is_empty();
    object! {
        status: if is_planned { "planned" } else { "refused" },
        refused_by: &planned.refused_by,
        findings: &planned.findings,
        plan: &planned.file,
        output: output.filter(|_| is_planned).map(shown),
    }
}

pub(crate) fn recover_apply(
    plan: &PlanFile,
    applied: &Applied,
    directory: &Path,
) -> impl Serialize {
    let servers: Vec<_> = applied
        .servers
        .iter()
        .map(|(id, change)| object! { id: id, change: *change })
        .collect();
    let replaced = applied.replaced.as_deref().map(shown);
    object! { directory: shown(directory), leader: &plan.leader, servers: servers, replaced: replaced }
}

pub(crate) fn recover_collect(collected: &CollectedFile, output: &Path) -> impl Serialize {
    let servers: Vec<&str> = collected
        .servers
        .iter()
        .map(|server| server.facts.id.as_str())
        .collect();
    object! { output: shown(output), servers: servers }
}

pub(crate) fn salvage(salvaged: &Salvaged) -> impl Serialize {
    object! {
        id: &salvaged.id,
        nothing_lost: salvaged.nothing_lost,
        directory: salvaged.directory.as_deref().map(shown),
        replaced: salvaged.replaced.as_deref().map(shown),
        entries: &salvaged.entries,
        current_term: salvaged.current_term,
        vote: &salvaged.vote,
        damage: &salvaged.damage,
        doubts: &salvaged.doubts,
    }
}

pub(crate) fn cut(cut: &Cut) -> impl Serialize {
    object! { removed: range(cut.removed), refused: &cut.refused, replaced: cut.replaced.as_deref().map(shown) }
}
