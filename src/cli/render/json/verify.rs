//! The JSON output of `verify`.

use std::path::Path;

use serde::Serialize;

use super::path_string;
use super::server::{ConfigurationJson, ServerState};
use crate::bolt::PageCounts;
use crate::cli::failure::Verdict;
use crate::payload::{Hash, Head, Release, Version};
use crate::raft::Index;
use crate::report::Finding;
use crate::state::Node;
use crate::status::cluster_status::{ClusterStatus, State};
use crate::verify::{
    Counts, ElectionOutcome, Report, Sequencing, ServerStart, StartupForecast, UnreachableMember,
    VolumeForecast, VotesNeeded,
};

/// The output of `verify`.
#[derive(Serialize)]
pub(crate) struct VerifyOutput<'a, Steps, Status> {
    state_dir: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    network: Option<&'a str>,
    verdict: Verdict,
    counts: Counts,
    /// The number of findings that `--ignore` removed.
    ignored: usize,
    /// The ids of the servers that can win the next election.
    next_leaders: Option<&'a [String]>,
    checked_for: Option<CheckedRelease>,
    configuration: Option<ConfigurationJson>,
    nodes: Vec<VerifiedServer<'a>>,
    volumes: Option<Vec<VolumeJson<'a>>>,
    outlook: ForecastJson<'a>,
    findings: &'a [Finding],
    /// The next steps for the operator.
    what_to_do: &'a Steps,
    /// The status of the running cluster.
    live: &'a Status,
}

/// Builds the output of `verify` from its report.
pub(crate) fn verify_output<'a, Steps: Serialize, Status: Serialize>(
    state_dir: &Path,
    report: &'a Report,
    volumes: Option<&'a [VolumeForecast]>,
    ignored_count: usize,
    what_to_do: &'a Steps,
    live: &'a Status,
    verdict: Verdict,
) -> VerifyOutput<'a, Steps, Status> {
    VerifyOutput {
        state_dir: path_string(state_dir),
        network: report.network.as_deref(),
        verdict,
        counts: report.counts(),
        ignored: ignored_count,
        next_leaders: report.winners.as_deref(),
        checked_for: report
            .release
            .map(|release| CheckedRelease::new(&release, report)),
        configuration: report.members().as_ref().map(ConfigurationJson::new),
        nodes: report.nodes.iter().map(VerifiedServer::new).collect(),
        volumes: volumes.map(|volumes| volumes.iter().map(VolumeJson::new).collect()),
        outlook: ForecastJson::new(&report.forecast),
        findings: &report.findings,
        what_to_do,
        live,
    }
}

impl<'a, Steps, Status> VerifyOutput<'a, Steps, Status> {
    /// Replaces the forecast of the report.
    pub(crate) fn with_forecast(mut self, forecast: &'a StartupForecast) -> Self {
        self.outlook = ForecastJson::new(forecast);
        self
    }

    /// Replaces the forecast with a summary of a running cluster. Without state files, the forecast
    /// would report that no leader can be elected, even for a healthy cluster.
    pub(crate) fn with_running_outlook(mut self, status: &'a ClusterStatus) -> Self {
        let outlook = &mut self.outlook;
        outlook.good = status.state == State::Healthy && self.verdict == Verdict::Passed;
        if status.leader.is_some() {
            outlook.lead = ElectionJson::with_leaders("one", status.leader.as_slice());
        }
        if let Some(head) = status.head {
            outlook.sequence.how = "on_block";
            outlook.sequence.block = Some(BlockId {
                number: head.number,
                hash: head.hash,
            });
        }
        if let Some(quorum) = status.quorum {
            outlook.one_lost.spare = quorum.fault_tolerance.unwrap_or(0);
            outlook.one_lost.quorum = quorum.required;
            outlook.one_lost.voters = quorum.voters;
        }
        self
    }
}

/// The op-conductor release that the state was checked for.
#[derive(Serialize)]
struct CheckedRelease {
    release: &'static str,
    /// The payload versions that the release can decode.
    reads: &'static [Version],
    /// Whether `reads` and `store` come from other releases, and not from this one's source.
    inferred: bool,
    /// The closest release that `gate` can build, unless it can build this one.
    like: Option<&'static str>,
    /// The version of bbolt that the release uses.
    store: &'static str,
    /// Whether the release can read the databases of these servers.
    reads_stores: Option<bool>,
}

impl CheckedRelease {
    fn new(release: &Release, report: &Report) -> Self {
        CheckedRelease {
            release: release.name,
            reads: release.reads,
            inferred: release.is_inferred(),
            like: release.test_status.stand_in(),
            store: release.store,
            reads_stores: report.stores_are_read(),
        }
    }
}

/// The state of a server, and the page counts of its databases.
#[derive(Serialize)]
struct VerifiedServer<'a> {
    #[serde(flatten)]
    state: ServerState<'a>,
    log_pages: PageCounts,
    stable_pages: PageCounts,
}

impl<'a> VerifiedServer<'a> {
    fn new(node: &'a Node) -> Self {
        VerifiedServer {
            state: ServerState::new(node),
            log_pages: node.log_store.pages,
            stable_pages: node.stable_store.pages,
        }
    }
}

/// The free space of a volume, and the rate at which the logs on it grow.
#[derive(Serialize)]
struct VolumeJson<'a> {
    /// The ids of the servers on the volume.
    nodes: &'a [String],
    file_system: Option<&'a str>,
    free_bytes: u64,
    bytes_per_hour: Option<u64>,
    hours_to_fill: Option<u64>,
}

impl<'a> VolumeJson<'a> {
    fn new(forecast: &'a VolumeForecast) -> Self {
        let volume = &forecast.volume;
        VolumeJson {
            nodes: &forecast.nodes,
            file_system: volume.file_system.as_deref(),
            free_bytes: volume.reported_free().unwrap_or(0),
            bytes_per_hour: forecast.growth.map(|growth| growth.bytes_per_hour),
            hours_to_fill: forecast
                .growth
                .and_then(|growth| growth.hours_to_fill(volume.reported_free()?)),
        }
    }
}

/// The startup forecast, which predicts what happens when the servers start on this state.
#[derive(Serialize)]
struct ForecastJson<'a> {
    good: bool,
    /// Whether the forecast is based on the state of a single server.
    of_one_server: bool,
    start: Vec<StartupJson<'a>>,
    reach: Vec<UnreachableServerJson<'a>>,
    lead: ElectionJson<'a>,
    sequence: SequencingJson,
    one_lost: FaultToleranceJson<'a>,
}

impl<'a> ForecastJson<'a> {
    fn new(forecast: &'a StartupForecast) -> Self {
        ForecastJson {
            good: forecast.is_good(),
            of_one_server: forecast.is_single_server,
            start: forecast
                .server_starts
                .iter()
                .map(StartupJson::new)
                .collect(),
            reach: forecast
                .unreachable_members
                .iter()
                .map(UnreachableServerJson::new)
                .collect(),
            lead: ElectionJson::new(&forecast.election),
            sequence: SequencingJson::new(forecast),
            one_lost: FaultToleranceJson::new(forecast),
        }
    }
}

/// Whether a server starts, and the reason if it does not.
#[derive(Serialize)]
struct StartupJson<'a> {
    id: &'a str,
    starts: bool,
    reason: Option<&'a str>,
}

impl<'a> StartupJson<'a> {
    fn new(startup: &'a ServerStart) -> Self {
        StartupJson {
            id: &startup.id,
            starts: startup.obstacle.is_none(),
            reason: startup.obstacle.as_deref(),
        }
    }
}

/// A server that the other servers cannot reach at its stored address.
#[derive(Serialize)]
struct UnreachableServerJson<'a> {
    id: &'a str,
    address: &'a str,
    reason: &'a str,
    /// The address that was probably intended.
    probably_meant: Option<&'a str>,
}

impl<'a> UnreachableServerJson<'a> {
    fn new(server: &'a UnreachableMember) -> Self {
        UnreachableServerJson {
            id: &server.id,
            address: &server.address,
            reason: &server.reason,
            probably_meant: server.intended_address.as_deref(),
        }
    }
}

/// The predicted outcome of the next election.
#[derive(Serialize)]
struct ElectionJson<'a> {
    /// The kind of outcome, with one value for each variant of [`ElectionOutcome`].
    who: &'static str,
    /// The ids of the possible leaders.
    ids: &'a [String],
    /// The votes that each candidate needs from servers that were not inspected.
    needs: Vec<VotesNeededJson<'a>>,
}

impl<'a> ElectionJson<'a> {
    fn new(outcome: &'a ElectionOutcome) -> Self {
        match outcome {
            ElectionOutcome::CheckedServer(ids) => ElectionJson::with_leaders("one", ids),
            ElectionOutcome::Unstable(ids) => ElectionJson::with_leaders("in_turns", ids),
            ElectionOutcome::UncheckedServer(ids) => ElectionJson::with_leaders("elsewhere", ids),
            ElectionOutcome::Impossible => ElectionJson::with_leaders("nobody", &[]),
            ElectionOutcome::NeedsVotes(needed) => ElectionJson {
                who: "with_votes",
                ids: &[],
                needs: needed.iter().map(VotesNeededJson::new).collect(),
            },
        }
    }

    fn with_leaders(who: &'static str, ids: &'a [String]) -> Self {
        ElectionJson {
            who,
            ids,
            needs: Vec::new(),
        }
    }
}

/// The number of votes that a candidate still needs, and the voters that can grant them.
#[derive(Serialize)]
struct VotesNeededJson<'a> {
    id: &'a str,
    votes: usize,
    of: &'a [String],
}

impl<'a> VotesNeededJson<'a> {
    fn new(needed: &'a VotesNeeded) -> Self {
        VotesNeededJson {
            id: &needed.candidate,
            votes: needed.count,
            of: &needed.voters,
        }
    }
}

/// Whether the leader can sequence, and on which block.
#[derive(Serialize)]
struct SequencingJson {
    /// The kind of outcome, with one value for each variant of [`Sequencing`].
    how: &'static str,
    block: Option<BlockId>,
    lowest_block: Option<BlockId>,
}

impl SequencingJson {
    fn new(forecast: &StartupForecast) -> Self {
        let how = match &forecast.sequencing {
            Sequencing::Continues { .. } => "on_block",
            Sequencing::Reorged { .. } => "went_back",
            Sequencing::ClientMismatch { .. } => "client_elsewhere",
            Sequencing::UndecodableHead { .. } => "unread",
            Sequencing::NoHead => "no_head",
            Sequencing::CrashesAtSnapshot => "crashes",
            Sequencing::UnknownHead => "unknown_head",
        };
        SequencingJson {
            how,
            block: forecast.sequencing.head().map(BlockId::new),
            lowest_block: forecast.lowest_head.map(BlockId::new),
        }
    }
}

/// The number and hash of a block.
#[derive(Serialize)]
struct BlockId {
    number: u64,
    hash: Hash,
}

impl BlockId {
    fn new(head: Head) -> Self {
        BlockId {
            number: head.number,
            hash: head.hash,
        }
    }
}

/// The fault tolerance of the cluster.
#[derive(Serialize)]
struct FaultToleranceJson<'a> {
    /// The number of voters that can fail without the loss of the quorum.
    spare: usize,
    quorum: usize,
    voters: usize,
    /// The server that must be running for the first election.
    first_leader: Option<&'a str>,
    only_on: Option<UnreplicatedEntriesJson<'a>>,
}

impl<'a> FaultToleranceJson<'a> {
    fn new(forecast: &'a StartupForecast) -> Self {
        let only_on =
            forecast
                .under_replicated_entries
                .as_ref()
                .map(|entries| UnreplicatedEntriesJson {
                    id: &entries.id,
                    first_index: entries.first,
                    last_index: entries.last,
                });
        FaultToleranceJson {
            spare: forecast.fault_tolerance,
            quorum: forecast.quorum,
            voters: forecast.voter_count,
            first_leader: forecast.required_first_leader.as_deref(),
            only_on,
        }
    }
}

/// A range of entries that exist on only one server.
#[derive(Serialize)]
struct UnreplicatedEntriesJson<'a> {
    id: &'a str,
    first_index: Index,
    last_index: Index,
}
