//! The status of running clusters as text: a headline, a table of the servers, the remaining
//! problems, the quorum and the next step.

use super::durability::durability_lines;
use super::steps::lowercase_initial;
use super::voting::voting_lines;
use super::{CheckOutcome, ClusterReport};
use crate::cli::render::actions::RenderedStep;
use crate::cli::render::server_lists::{ids_with_verb, join_with_and};
use crate::cli::render::text::{narrow_table, paragraph, pluralize, wrap};
use crate::cli::render::verbosity::Verbosity;
use crate::report::group_by_key;
use crate::status::cluster_status::{
    BlockProduction, ClassifiedServer, ClusterStatus, ConductorState, MemberKind, NotChecked,
    OptionalCheck, Quorum, RaftRole, State,
};
use crate::status::cluster_view::ClusterView;
use crate::status::notes::find_notes;
use crate::status::observation::{Identity, NoResponse, Observations, ServerObservation};
use crate::status::problem::{Age, Problem, ProblemCause};
use crate::text::one_line;

/// The number of problems that are listed below the table without `--verbose`.
const MAX_LISTED_PROBLEMS: usize = 2;
/// The cell for a value that is not known from here.
pub(super) const UNKNOWN: &str = "?";

/// Renders each cluster with its next step.
pub(crate) fn render_text(reports: &[ClusterReport], verbosity: Verbosity) -> String {
    let mut sections = Vec::new();
    for report in reports {
        sections.extend(status_sections(report, reports.len(), verbosity));
        sections.extend(report.step.as_ref().map(step_section));
    }
    sections.join("\n")
}

/// Renders the clusters that could be queried, for output that has next steps of its own.
pub(crate) fn render_text_without_steps(reports: &[ClusterReport], verbosity: Verbosity) -> String {
    let mut sections = Vec::new();
    for report in reports.iter().filter(|report| report.status().is_some()) {
        sections.extend(status_sections(report, reports.len(), verbosity));
    }
    sections.join("\n")
}

/// Renders a cluster in one line, if its only problems are those of servers that the output has
/// already reported.
pub(crate) fn render_one_line(report: &ClusterReport, reported_ids: &[&str]) -> Option<String> {
    let status = report.status()?;
    // The status does not show errors in the files of a running server, so its word would mislead.
    if status.state == State::Healthy && !reported_ids.is_empty() {
        let production = describe_production(status);
        return Some(paragraph(&format!("The chain is {production}.")));
    }
    if !status.is_degraded_only_by(reported_ids) {
        return None;
    }
    let quorum = status.quorum.map(|quorum| {
        format!(
            " ({} of {} voters ready, {} required)",
            quorum.ready, quorum.voters, quorum.required
        )
    });
    Some(paragraph(&format!(
        "The chain is producing blocks{}.",
        quorum.unwrap_or_default()
    )))
}

/// Returns the sections that precede the next step. A cluster is named only if there are several.
fn status_sections(
    report: &ClusterReport,
    cluster_count: usize,
    verbosity: Verbosity,
) -> Vec<String> {
    let name_line = if cluster_count > 1 {
        wrap("Cluster: ", 2, &report.name)
    } else {
        String::new()
    };
    let (status, observations) = match &report.outcome {
        CheckOutcome::Checked {
            status,
            observations,
        } => (status, observations),
        CheckOutcome::Unchecked { .. } => return vec![paragraph(&headline(report)) + &name_line],
    };

    let (_, other_problems) = summarize(status, observations);
    let mut details = problem_lines(&other_problems, verbosity)
        + &connection_lines(status, observations, verbosity)
        + &op_node_lines(status, observations)
        + &voting_lines(&report.voting_mismatches);
    for note in find_notes(observations, status) {
        details += &wrap("Note: ", 2, &note.to_string());
    }
    details.extend(
        status
            .quorum
            .map(|quorum| quorum_line(quorum, status, observations)),
    );
    // During an incident, the problems matter more than the limits of the check.
    if (status.problems.is_empty() && !observations.is_empty()) || verbosity == Verbosity::Verbose {
        let mut not_checked = status.not_checked.clone();
        // The quorum's line and the table already show that those op-nodes were not seen.
        if verbosity == Verbosity::Normal && !assumed_ready(status, observations).is_empty() {
            not_checked.retain(|entry| entry.check != OptionalCheck::Sequencing);
        }
        details += &not_checked_line(&not_checked);
        details += &private_rpc_line(status, observations);
    } else {
        // An unseen fork changes what the next step discards, and the kind of transfer changes the
        // fault tolerance.
        let mut essential = status.not_checked.clone();
        essential.retain(|entry| {
            matches!(
                entry.check,
                OptionalCheck::Branch | OptionalCheck::TransferKind
            )
        });
        details += &not_checked_line(&essential);
    }

    details += &durability_lines(report, status, verbosity);

    let mut sections = vec![
        paragraph(&headline(report)) + &name_line,
        server_table(&status.servers, verbosity),
        details,
    ];
    sections.retain(|section| !section.is_empty());
    sections
}

/// Returns the state of a cluster, and the clause that sums it up.
pub(super) fn headline(report: &ClusterReport) -> String {
    let summary = match &report.outcome {
        CheckOutcome::Checked {
            status,
            observations,
        } => &summarize(status, observations).0,
        CheckOutcome::Unchecked { reason } => reason,
    };
    format!("{}: {summary}", state_word(report.state()))
}

pub(super) fn state_word(state: State) -> &'static str {
    match state {
        State::Healthy => "HEALTHY",
        State::Degraded => "DEGRADED",
        State::Halted => "HALTED",
        State::SplitBrain => "SPLIT BRAIN",
        State::Standby => "STANDBY",
        State::Unknown => "UNKNOWN",
    }
}

/// Returns the headline after its first word, and the problems that the headline does not name.
fn summarize<'a>(
    status: &'a ClusterStatus,
    observations: &Observations,
) -> (String, Vec<&'a Problem>) {
    if let Some(foreign) = &observations.foreign_cluster {
        return (foreign.to_string(), Vec::new());
    }
    if observations.is_empty() {
        return (describe_silence(observations), Vec::new());
    }
    let (halts, mut problems): (Vec<&Problem>, Vec<&Problem>) = status
        .problems
        .iter()
        .partition(|problem| matches!(problem.cause, ProblemCause::ChainHalted { .. }));
    let production = halts
        .first()
        .map_or_else(|| describe_production(status), ToString::to_string);
    if problems.is_empty() {
        let mut summary = production + &head_suffix(status, &halts);
        let tolerance = status.quorum.and_then(|quorum| quorum.fault_tolerance);
        if status.state == State::Healthy && tolerance == Some(0) {
            summary += ", without fault tolerance";
        }
        return (summary, problems);
    }

    let first = problems.remove(0);
    let summary = match (status.state, status.production) {
        (State::SplitBrain, _) => {
            // Several sequencers matter more than the halt, which moves to the list below.
            problems.extend(halts);
            first.to_string()
        }
        (_, BlockProduction::Producing | BlockProduction::BeforeGenesis { .. }) => {
            format!("{production}, but {first}")
        }
        (_, BlockProduction::External) if first.cause == ProblemCause::ExternalSequencer => {
            first.to_string()
        }
        _ => format!("{production}, and {first}"),
    };
    (summary, problems)
}

fn describe_silence(observations: &Observations) -> String {
    let has_other_response = observations.all_servers().any(|server| {
        matches!(
            server.conductor,
            Err(NoResponse::InvalidResponse | NoResponse::HttpStatus(_))
        )
    });
    match observations.all_servers().count() {
        1 if has_other_response => "the server responds, but not as an op-conductor".to_owned(),
        count if has_other_response => {
            format!("none of the {count} servers responds as an op-conductor")
        }
        1 => "the server does not respond".to_owned(),
        count => format!("none of the {count} servers responds"),
    }
}

fn describe_production(status: &ClusterStatus) -> String {
    match status.production {
        BlockProduction::Producing => "producing blocks".to_owned(),
        BlockProduction::External => {
            "a sequencer outside this cluster is producing blocks".to_owned()
        }
        BlockProduction::BeforeGenesis { seconds_left } => {
            format!("waiting for genesis, which is in {}", Age(seconds_left))
        }
        BlockProduction::Halted => "no new blocks".to_owned(),
        BlockProduction::Unknown => "block production cannot be confirmed from here".to_owned(),
    }
}

/// Returns the number and the age of the unsafe head, unless one of the `halts` already has them.
fn head_suffix(status: &ClusterStatus, halts: &[&Problem]) -> String {
    let is_before_genesis = matches!(status.production, BlockProduction::BeforeGenesis { .. });
    match status.head {
        Some(head) if halts.is_empty() && !is_before_genesis => {
            let age = Age(u64::try_from(head.age_seconds).unwrap_or(0));
            format!(" (unsafe head {}, {age} old)", head.number)
        }
        _ => String::new(),
    }
}

fn server_table(servers: &[ClassifiedServer], verbosity: Verbosity) -> String {
    if servers.is_empty() {
        return String::new();
    }
    let mut header = vec!["SERVER", "ROLE", "CONDUCTOR", "HEALTHY", "SEQUENCING"];
    let has_version = servers.iter().any(|server| server.version.is_some());
    if has_version {
        header.push("VERSION");
    }
    if verbosity == Verbosity::Verbose {
        header.push("ADDRESS");
    }

    let has_local_server = servers.iter().any(|server| server.is_local);
    let mut rows = Vec::new();
    // Raft lists a server that was re-added last.
    let mut servers: Vec<&ClassifiedServer> = servers.iter().collect();
    servers.sort_by_key(|server| &server.id);
    for server in servers {
        let marker = match (server.is_local, has_local_server) {
            (true, _) => "* ",
            (false, true) => "  ",
            (false, false) => "",
        };
        let mut row = vec![
            format!("{marker}{}", server.id),
            role_cell(server),
            conductor_cell(server.conductor).to_owned(),
            flag_cell(server.is_healthy).to_owned(),
            flag_cell(server.is_sequencing).to_owned(),
        ];
        if has_version {
            row.push(one_line(server.version.as_deref().unwrap_or(UNKNOWN)).to_string());
        }
        if verbosity == Verbosity::Verbose {
            row.push(server.address.as_deref().unwrap_or("-").to_owned());
        }
        rows.push(row);
    }
    narrow_table(&header, rows)
}

fn role_cell(server: &ClassifiedServer) -> String {
    let role = match server.role {
        RaftRole::Leader => "leader",
        RaftRole::Follower => "follower",
        RaftRole::NoLeader => "no leader",
        RaftRole::Overridden => "overridden",
        RaftRole::Unknown => UNKNOWN,
    };
    match (server.membership, server.role) {
        (MemberKind::Voter | MemberKind::Unknown, _) => role.to_owned(),
        (MemberKind::Nonvoter, RaftRole::Follower | RaftRole::Unknown) => "nonvoter".to_owned(),
        (MemberKind::Nonvoter, _) => format!("nonvoter, {role}"),
        (MemberKind::NotAMember, _) => "not a member".to_owned(),
    }
}

fn conductor_cell(state: ConductorState) -> &'static str {
    match state {
        ConductorState::Active => "active",
        ConductorState::Paused => "paused",
        ConductorState::Stopped => "stopped",
        ConductorState::RaftPortOpen => "Raft port open",
        ConductorState::InOtherCluster => "other cluster",
        ConductorState::Down => "down",
        ConductorState::Unreachable => "unreachable",
        ConductorState::Unmanaged => "unmanaged",
    }
}

fn flag_cell(flag: Option<bool>) -> &'static str {
    match flag {
        Some(true) => "yes",
        Some(false) => "no",
        None => UNKNOWN,
    }
}

/// Renders a line for each of the first `problems`, and counts the others.
fn problem_lines(problems: &[&Problem], verbosity: Verbosity) -> String {
    // The line that counts one omitted problem would be no shorter than that problem.
    let shows_all = verbosity == Verbosity::Verbose || problems.len() <= MAX_LISTED_PROBLEMS + 1;
    let shown_count = if shows_all {
        problems.len()
    } else {
        MAX_LISTED_PROBLEMS
    };

    let mut text = String::new();
    for problem in &problems[..shown_count] {
        text += &wrap("Also: ", 2, &problem.to_string());
    }
    if !shows_all {
        let omitted = pluralize(
            (problems.len() - shown_count) as u64,
            "more problem",
            "more problems",
        );
        text += &format!("Add --verbose to see {omitted}.\n");
    }
    text
}

/// Renders the addresses that gave no response, and the URLs whose server is not certain.
fn connection_lines(
    status: &ClusterStatus,
    observations: &Observations,
    verbosity: Verbosity,
) -> String {
    let mut guessed = Vec::new();
    let mut silent = Vec::new();
    for server in observations.all_servers() {
        if server.identity == Identity::Guessed && server.rpc.is_derived {
            guessed.push(describe_endpoint(server));
        }
        let conductor = status.server(&server.key()).map(|server| server.conductor);
        let is_unreachable = matches!(conductor, None | Some(ConductorState::Unreachable));
        if let Err(reason) = &server.conductor
            && *reason != NoResponse::NotQueried
            && !server.is_in_other_cluster()
            && (is_unreachable || verbosity == Verbosity::Verbose)
        {
            silent.push((reason.to_string(), describe_endpoint(server)));
        }
    }

    let mut text = String::new();
    if !guessed.is_empty() {
        let line = format!(
            "The port of {} is a guess. It may be another op-conductor's.",
            join_with_and(&guessed)
        );
        text += &wrap("", 2, &line);
    }
    text += &reason_lines("No response from", silent);

    let renamed: Vec<String> = observations
        .servers
        .iter()
        .filter_map(|server| Some(format!("{} is {}", server.listed_as.as_ref()?, server.id)))
        .collect();
    if !renamed.is_empty() {
        text += &wrap(
            "",
            2,
            &format!(
                "The names in the members file are not the Raft ids: {}",
                join_with_and(&renamed)
            ),
        );
    }

    let assumed: Vec<String> = observations
        .servers
        .iter()
        .filter(|server| server.identity == Identity::Assumed)
        .map(describe_endpoint)
        .collect();
    if !assumed.is_empty() && (!status.problems.is_empty() || verbosity == Verbosity::Verbose) {
        text += &wrap(
            "",
            2,
            &format!(
                "Assumed, because followers do not report their ids: {}",
                join_with_and(&assumed)
            ),
        );
    }
    let unmatched: Vec<&String> = observations
        .unidentified
        .iter()
        .filter(|server| server.conductor.is_ok())
        .map(|server| &server.rpc.display)
        .collect();
    if !unmatched.is_empty() {
        let subject = ids_with_verb(&unmatched, "responds", "respond");
        text += &wrap(
            "",
            2,
            &format!("{subject}, but cannot be matched to a member."),
        );
    }
    text
}

/// Renders pairs of a reason and an endpoint, in one line for each reason.
fn reason_lines(introduction: &str, failures: Vec<(String, String)>) -> String {
    let mut text = String::new();
    for (reason, endpoints) in group_by_key(failures) {
        let line = format!("{introduction} {}: {reason}", join_with_and(&endpoints));
        text += &wrap("", 2, &line);
    }
    text
}

/// Renders why the op-node URLs that are listed as not checked gave no result.
fn op_node_lines(status: &ClusterStatus, observations: &Observations) -> String {
    let entries = status.not_checked.iter();
    let ids = entries
        .filter(|entry| entry.check == OptionalCheck::OpNodeRpc)
        .flat_map(|entry| &entry.servers);
    let mut failures = Vec::new();
    for server in ids.filter_map(|id| observations.server(id)) {
        if let (Some(rpc), Some(reason)) = (&server.op_node_rpc, &server.op_node_rpc_failure) {
            failures.push((
                reason.to_string(),
                format!("{} at {}", server.id, rpc.display),
            ));
        }
    }
    reason_lines("No result from the op-node of", failures)
}

/// Names a server together with the address at which it was queried.
fn describe_endpoint(server: &ServerObservation) -> String {
    if server.id == server.rpc.display {
        server.id.clone()
    } else {
        format!("{} at {}", server.id, server.rpc.display)
    }
}

/// Renders the RPC addresses that were tried for the servers of which only the Raft port responds.
fn private_rpc_line(status: &ClusterStatus, observations: &Observations) -> String {
    let addresses: Vec<String> = status
        .servers
        .iter()
        .filter(|server| server.conductor == ConductorState::RaftPortOpen)
        .filter_map(|server| observations.find(&server.key))
        .map(|server| server.rpc.display.clone())
        .collect();
    if addresses.is_empty() {
        return String::new();
    }
    let text = format!(
        "No RPC response at {}. If the servers use other RPC ports, give `status` the URL of \
         every server.",
        join_with_and(&addresses)
    );
    wrap("", 2, &text)
}

/// Renders the quorum. Unchecked voters are counted too, so that they do not appear to have failed.
fn quorum_line(quorum: Quorum, status: &ClusterStatus, observations: &Observations) -> String {
    let unchecked = status
        .not_checked
        .iter()
        .find(|entry| entry.check == OptionalCheck::ConductorState)
        .map(|entry| {
            let servers = entry
                .servers
                .iter()
                .filter_map(|id| observations.server(id));
            servers.filter(|server| server.is_voter()).count()
        })
        .filter(|count| *count > 0)
        .map(|count| format!(", {count} not checked"))
        .unwrap_or_default();
    let voters = pluralize(quorum.voters as u64, "voter", "voters");
    let tolerance = quorum
        .fault_tolerance
        .map_or_else(|| "unknown".to_owned(), |count| count.to_string());
    // A paused or unhealthy voter is not ready, but still votes. Too few ready voters must therefore
    // not read as a lost quorum.
    let has_quorum = ClusterView::new(observations).has_leader_with_quorum();
    let remark = if has_quorum && quorum.ready < quorum.required && unchecked.is_empty() {
        "but Raft has a leader".to_owned()
    } else {
        format!("{} required", quorum.required)
    };
    let line = format!(
        "Quorum: {} of {voters} ready{unchecked}, {remark}. Fault tolerance: {tolerance}",
        quorum.ready
    );

    let unseen_followers = assumed_ready(status, observations);
    if unseen_followers.is_empty() {
        return line + "\n";
    }
    let advice = how_to_see_op_nodes(&unseen_followers, observations);
    line + ", if the followers'\n" + &wrap("  ", 2, &format!("op-nodes are ready.{advice}"))
}

/// Returns the voters that add to the fault tolerance although their op-nodes were not seen.
fn assumed_ready<'a>(
    status: &ClusterStatus,
    observations: &'a Observations,
) -> Vec<&'a ServerObservation> {
    let tolerance = status.quorum.and_then(|quorum| quorum.fault_tolerance);
    if tolerance.unwrap_or(0) == 0 {
        return Vec::new();
    }
    status
        .servers
        .iter()
        .filter(|server| server.is_ready && server.membership == MemberKind::Voter)
        .filter(|server| server.is_sequencing.is_none())
        .filter_map(|server| observations.find(&server.key))
        .collect()
}

/// Returns a space and the sentence that says how to make the op-nodes of `servers` visible, unless
/// their URLs have been given.
fn how_to_see_op_nodes(servers: &[&ServerObservation], observations: &Observations) -> String {
    if !observations.all_servers().any(|server| server.is_listed) {
        return " To check them, use `status --members`.".to_owned();
    }
    let missing: Vec<&String> = servers
        .iter()
        .filter(|server| server.op_node_rpc.is_none())
        .map(|server| &server.id)
        .collect();
    if missing.is_empty() {
        return String::new();
    }
    format!(
        " The members file has no node_rpc_url for {}.",
        join_with_and(&missing)
    )
}

fn not_checked_line(not_checked: &[NotChecked]) -> String {
    if not_checked.is_empty() {
        return String::new();
    }
    let checks: Vec<String> = not_checked.iter().map(describe_check).collect();
    wrap("Not checked: ", 2, &checks.join("; "))
}

fn describe_check(not_checked: &NotChecked) -> String {
    let servers = &not_checked.servers;
    match not_checked.check {
        OptionalCheck::ConductorState => {
            format!("the state of op-conductor on {}", join_with_and(servers))
        }
        OptionalCheck::Sequencing => {
            format!("whether {} sequencing", ids_with_verb(servers, "is", "are"))
        }
        OptionalCheck::Identity => {
            format!("whether the URLs really lead to {}", join_with_and(servers))
        }
        OptionalCheck::Branch => "whether the op-nodes are on one branch".to_owned(),
        OptionalCheck::L1 => format!("whether L1 blocks reach {}", join_with_and(servers)),
        OptionalCheck::OpNodeRpc => {
            format!(
                "the flags and the peers of op-node on {}",
                join_with_and(servers)
            )
        }
        OptionalCheck::ExecutionClient => {
            format!("the execution client of {}", join_with_and(servers))
        }
        OptionalCheck::OtherRaftLogs => format!("the Raft log on {}", join_with_and(servers)),
        OptionalCheck::TransferKind => {
            "whether op-conductor has --raft.round-robin-leader-transfer (the fault tolerance \
             assumes that it does not)"
                .to_owned()
        }
        OptionalCheck::RaftLog => "the Raft logs, which cannot be read from here".to_owned(),
        OptionalCheck::DiskSpeed => "disk speed".to_owned(),
    }
}

/// Renders a step, whose text starts with a capitalized verb, and its command.
pub(super) fn step_section(step: &RenderedStep) -> String {
    wrap("Next step: ", 0, &lowercase_initial(&step.text)) + &step.command_lines(2)
}
