//! The watchers, the replaced blocks and the risky flags of a cluster, as text, JSON and gauges.

use serde::Serialize;

use super::ClusterReport;
use super::watchers::watcher_lines;
use crate::cli::render::prometheus::Gauge;
use crate::cli::render::server_lists::join_with_and;
use crate::cli::render::text::{pluralize, wrap};
use crate::cli::render::verbosity::Verbosity;
use crate::cli::render::watcher::WatcherJson;
use crate::report::FindingId;
use crate::status::cluster_status::ClusterStatus;
use crate::status::durability::{WatcherState, WatcherStatus};
use crate::status::problem::Age;

const DISPLACED_LOG_WARNING: &str = "changes of leader can push the execution clients' lost blocks \
    out of the Raft logs in as little as 90 seconds, and no watcher is seen to save them. Act now, \
    or pause every op-conductor, run `replay`, and resume them.";

fn needs_operator(report: &ClusterReport, watcher: &WatcherStatus) -> Option<bool> {
    let outlook = report.durability.halt_outlook(watcher, report.status()?)?;
    outlook.needs_operator()
}

/// Renders the watchers, the replaced blocks, and the warnings.
pub(super) fn durability_lines(
    report: &ClusterReport,
    status: &ClusterStatus,
    verbosity: Verbosity,
) -> String {
    let durability = &report.durability;
    let mut text = watcher_lines(durability, status, verbosity);
    // The logs of one cluster have the same entries.
    if let Some(replacement) = durability.logs.iter().find_map(|log| log.replacement) {
        let line = format!(
            "{} from number {} on, {} ago. For the possible causes, run `explain PAY-004`.",
            pluralize(
                replacement.blocks.count(),
                "committed block",
                "committed blocks"
            ),
            replacement.blocks.first,
            Age(replacement.age_seconds)
        );
        text += &wrap("Replaced: ", 2, &line);
    } else if status.problems.is_empty() && !durability.unsearched_servers.is_empty() {
        let servers = join_with_and(&durability.unsearched_servers);
        let reason = if durability.compacted_servers == durability.unsearched_servers {
            "is too short"
        } else {
            "cannot be read"
        };
        let line = format!("not checked, because the Raft log of {servers} {reason}");
        text += &wrap("Replaced blocks: ", 2, &line);
    }
    let mut watchers = durability.watchers.iter();
    if status.is_log_being_displaced() && !watchers.any(|watcher| watcher.state.saves_blocks()) {
        text += &wrap("Warning: ", 2, DISPLACED_LOG_WARNING);
    }
    if let Some(warning) = bootstrap_warning(&durability.bootstrap_servers) {
        text += &wrap("Warning: ", 2, &warning.message);
    }
    // In an incident, this advice would push the next step off the screen.
    if (status.problems.is_empty() || matches!(verbosity, Verbosity::Verbose))
        && let Some(note) = long_interval_note(&durability.long_interval_servers)
    {
        text += &wrap("Note: ", 2, &note.message);
    }
    text
}

/// A risk that changes neither the state nor the exit status.
#[derive(Serialize)]
struct Warning<'a> {
    id: &'static str,
    servers: &'a [String],
    message: String,
}

fn bootstrap_warning(servers: &[String]) -> Option<Warning<'_>> {
    if servers.is_empty() {
        return None;
    }
    let id = FindingId::BootstrapFlagSet.code();
    let message = format!(
        "remove --raft.bootstrap from {}; see `explain {id}`",
        join_with_and(servers)
    );
    Some(Warning {
        id,
        servers,
        message,
    })
}

fn long_interval_note(servers: &[String]) -> Option<Warning<'_>> {
    if servers.is_empty() {
        return None;
    }
    let id = FindingId::UnsafeIntervalTooLong.code();
    let message = format!(
        "the --healthcheck.unsafe-interval of {} is longer than recommended, so a crash of the \
         leader's execution client can replace published blocks, unless op-node stops with its \
         client; see `explain {id}`",
        join_with_and(servers)
    );
    Some(Warning {
        id,
        servers,
        message,
    })
}

/// The keys that the JSON of a cluster has for its watchers, its replaced blocks and its warnings.
#[derive(Serialize)]
pub(super) struct DurabilityJson<'a> {
    watchers: Vec<ClusterWatcherJson<'a>>,
    replaced_blocks: Option<Vec<ReplacedBlocksJson<'a>>>,
    warnings: Vec<Warning<'a>>,
}

#[derive(Serialize)]
struct ClusterWatcherJson<'a> {
    #[serde(flatten)]
    watcher: WatcherJson<'a>,
    needs_operator: Option<bool>,
}

#[derive(Serialize)]
struct ReplacedBlocksJson<'a> {
    server: &'a str,
    first_block: u64,
    last_block: u64,
    age_seconds: u64,
}

pub(super) fn durability_json(report: &ClusterReport) -> DurabilityJson<'_> {
    let durability = &report.durability;
    let watchers = durability
        .watchers
        .iter()
        .map(|watcher| ClusterWatcherJson {
            watcher: WatcherJson::new(watcher),
            needs_operator: needs_operator(report, watcher),
        });
    let replaced_blocks = durability.logs.iter().filter_map(|log| {
        let replacement = log.replacement?;
        Some(ReplacedBlocksJson {
            server: &log.server,
            first_block: replacement.blocks.first,
            last_block: replacement.blocks.last,
            age_seconds: replacement.age_seconds,
        })
    });
    DurabilityJson {
        watchers: watchers.collect(),
        replaced_blocks: durability
            .is_search_conclusive()
            .then(|| replaced_blocks.collect()),
        warnings: bootstrap_warning(&durability.bootstrap_servers)
            .into_iter()
            .chain(long_interval_note(&durability.long_interval_servers))
            .collect(),
    }
}

pub(super) fn durability_gauges(reports: &[ClusterReport]) -> [Gauge; 4] {
    let mut states = Gauge::new(
        "watcher_state",
        "State of the server's watcher: 1 for the current state, and 0 for the others.",
    );
    let mut reasons = Gauge::new(
        "watcher_reason",
        "Always 1. The id is the reason why the server is not protected.",
    );
    let mut operator_needed = Gauge::new(
        "watcher_needs_operator",
        "In a halt, 0 if blocks are being replayed, and 1 if an operator must act.",
    );
    let mut replaced = Gauge::new(
        "replaced_blocks",
        "Number of committed blocks that were recently replaced in the server's Raft log.",
    );
    for report in reports {
        let cluster = ("cluster", report.name.as_str());
        for watcher in &report.durability.watchers {
            let server = ("server", watcher.server.as_str());
            for state in WatcherState::ALL {
                let labels = [cluster, server, ("state", state.id())];
                states.set(&labels, u8::from(state == watcher.state));
            }
            if let Some(reason) = &watcher.reason {
                reasons.set(&[cluster, ("id", reason.id()), server], 1);
            }
            if let Some(is_needed) = needs_operator(report, watcher) {
                operator_needed.set(&[cluster, server], u8::from(is_needed));
            }
        }
        for log in &report.durability.logs {
            let count = log.replacement.map_or(0, |recent| recent.blocks.count());
            replaced.set(&[cluster, ("server", &log.server)], count);
        }
    }
    [states, reasons, operator_needed, replaced]
}
