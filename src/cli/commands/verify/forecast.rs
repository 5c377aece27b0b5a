//! The startup forecast as text: what happens when op-conductor starts on the checked state.

use crate::cli::render::server_lists::join_with_or;
use crate::cli::render::text::{name_list, pluralize, wrap};
use crate::text::truncate_with_ellipsis;
use crate::verify::{
    ElectionOutcome, Sequencing, StartupForecast, UnderReplicatedEntries, VotesNeeded,
};

/// Maximum number of servers that one line names. The others are counted.
const MAX_NAMED_SERVERS: usize = 3;
/// Maximum length of an address in a line.
const MAX_ADDRESS_LEN: usize = 40;
/// The width to which the label of a line is padded.
const LABEL_WIDTH: usize = 13;
/// The column at which a prediction starts, after the indentation and the label.
const PREDICTION_COLUMN: usize = "  ".len() + LABEL_WIDTH;

/// Renders the forecast as a section of the text report.
pub(super) fn forecast_text(forecast: &StartupForecast) -> String {
    let mut text = "Startup forecast:\n".to_owned();
    for (label, prediction) in forecast_lines(forecast) {
        let label = format!("{label}:");
        text += &wrap(
            &format!("  {label:<LABEL_WIDTH$}"),
            PREDICTION_COLUMN,
            &prediction,
        );
    }
    text
}

/// Returns a label and a prediction for each stage of a start.
fn forecast_lines(forecast: &StartupForecast) -> [(&'static str, String); 5] {
    [
        ("Startup", describe_startup(forecast)),
        ("Addresses", describe_addresses(forecast)),
        ("Election", describe_election(forecast)),
        ("Sequencing", describe_sequencing(forecast)),
        ("Failover", describe_failover(forecast)),
    ]
}

/// Lists the first few ids, as in `a, b, c and 7 more`.
fn list_abridged(ids: &[String]) -> String {
    match ids.len().saturating_sub(MAX_NAMED_SERVERS) {
        0 => name_list(ids),
        more => format!("{} and {more} more", name_list(&ids[..MAX_NAMED_SERVERS])),
    }
}

/// Lists alternatives, as in `a, b or c`.
fn list_alternatives(ids: &[String]) -> String {
    match ids {
        [others @ .., last] if !others.is_empty() && ids.len() <= MAX_NAMED_SERVERS => {
            format!("{} or {last}", name_list(others))
        }
        ids => list_abridged(ids),
    }
}

/// Names the servers that fail to start or are unsafe to start, or counts those that can start.
fn describe_startup(forecast: &StartupForecast) -> String {
    let capabilities = &forecast.capabilities;
    let mut failing = Vec::new();
    let mut unsafe_to_start = Vec::new();
    for server in &forecast.server_starts {
        let id = &server.id;
        if let Some(obstacle) = &server.obstacle {
            failing.push(format!("{id} ({obstacle})"));
        } else if !capabilities.can_vote(id)
            && capabilities.is_reachable(id)
            && !capabilities.cannot_append(id)
        {
            unsafe_to_start.push(id.clone());
        }
    }
    let mut problems = Vec::new();
    if !failing.is_empty() {
        problems.push(format!(
            "op-conductor fails to start on {}",
            list_abridged(&failing)
        ));
    }
    if !unsafe_to_start.is_empty() {
        problems.push(format!(
            "it is unsafe to start {}",
            list_abridged(&unsafe_to_start)
        ));
    }
    if problems.is_empty() {
        return format!(
            "{} can start",
            pluralize(forecast.server_starts.len() as u64, "server", "servers")
        );
    }
    problems.join(", and ")
}

/// Names the members that the other servers cannot reach.
fn describe_addresses(forecast: &StartupForecast) -> String {
    match forecast.unreachable_members.as_slice() {
        [] if forecast.voter_count == 0 => {
            "unknown, because no list of members could be read".to_owned()
        }
        [] => "all addresses are well-formed (no connection was attempted)".to_owned(),
        [member] => {
            let address = truncate_with_ellipsis(&member.address, MAX_ADDRESS_LEN);
            let id = &member.id;
            match &member.shares_address_with {
                Some(other_id) => {
                    format!("{other_id} and {id} share {address}, so only one of them is reachable")
                }
                None => format!("the other servers cannot reach {id} at {address}"),
            }
        }
        members => {
            let ids: Vec<String> = members
                .iter()
                .map(|member| join_with_or(member.ids()))
                .collect();
            format!("{} are unreachable at their addresses", list_abridged(&ids))
        }
    }
}

/// Names the servers that can win the next election.
fn describe_election(forecast: &StartupForecast) -> String {
    match &forecast.election {
        ElectionOutcome::Impossible if forecast.voter_count == 0 => "unknown".to_owned(),
        ElectionOutcome::CheckedServer(ids) => match ids.as_slice() {
            [only] => format!("only {only} can win the next election"),
            ids => format!("{} can win the next election", list_alternatives(ids)),
        },
        ElectionOutcome::Unstable(ids) => {
            format!(
                "no leader is stable, because each leader reaches itself at the address of {}",
                list_alternatives(ids)
            )
        }
        ElectionOutcome::NeedsVotes(needed) => describe_needed_votes(needed),
        ElectionOutcome::UncheckedServer(ids) => format!(
            "no checked server can win the next election, only {}",
            list_alternatives(ids)
        ),
        ElectionOutcome::Impossible => "no server can win an election".to_owned(),
    }
}

/// Describes the votes that the best candidate needs from servers that were not checked.
fn describe_needed_votes(needed: &[VotesNeeded]) -> String {
    let Some(VotesNeeded {
        candidate,
        voters,
        count,
        ..
    }) = needed.first()
    else {
        return "no server can win an election".to_owned();
    };
    let votes = match *count {
        1 => format!("the vote of {}", list_alternatives(voters)),
        count if count == voters.len() => format!("the votes of {}", list_abridged(voters)),
        count => format!("{count} votes from {}", list_abridged(voters)),
    };
    format!("{candidate} can win only with {votes} (not checked)")
}

/// Describes whether the next leader starts sequencing, and from which block.
fn describe_sequencing(forecast: &StartupForecast) -> String {
    match &forecast.sequencing {
        Sequencing::Continues { head } if let Some(lowest) = forecast.lowest_head => {
            format!(
                "continues from block {} or block {}, depending on the leader",
                head.number, lowest.number
            )
        }
        Sequencing::Continues { head } => format!(
            "continues from block {}, if the leader's execution client is at that block or its \
             parent",
            head.number
        ),
        Sequencing::Reorged { head, last } => format!(
            "cannot continue from block {} if the execution clients are at block {}, the last one \
             in the log",
            head.number, last.number
        ),
        Sequencing::UndecodableHead { head } => {
            format!(
                "does not start, because this release cannot read the unsafe head (block {})",
                head.number
            )
        }
        Sequencing::NoHead => {
            "does not start automatically, because no unsafe head is stored".to_owned()
        }
        Sequencing::CrashesAtSnapshot => {
            "does not start, because no unsafe head is stored and op-conductor crashes at each \
             snapshot"
                .to_owned()
        }
        Sequencing::UnknownHead => {
            "unknown, because the state has blocks in an unknown format".to_owned()
        }
        Sequencing::ClientMismatch { head, clients } => {
            let latest = clients.first().map_or(0, |client| client.latest.number);
            format!(
                "cannot continue from block {}, because an execution client is at block {latest}",
                head.number
            )
        }
    }
}

/// Describes which servers can sequence, when the execution clients leave at most one.
fn describe_available_sequencers(forecast: &StartupForecast) -> String {
    let able: Vec<_> = forecast
        .server_starts
        .iter()
        .filter(|server| forecast.capabilities.can_sequence(&server.id))
        .collect();
    match able.as_slice() {
        [only] => format!("only {} can sequence", only.id),
        _ => "too few execution clients are at the unsafe head".to_owned(),
    }
}

/// Describes what happens if one more server fails.
fn describe_failover(forecast: &StartupForecast) -> String {
    let tolerance = forecast.fault_tolerance;
    let quorum = forecast.quorum;
    let voters = forecast.voter_count;
    if let Some(entries) = &forecast.under_replicated_entries {
        return describe_unreplicated_entries(entries);
    }
    if voters > 1 && forecast.election.lacks_stable_leader() {
        return "not possible, because the cluster cannot keep a leader".to_owned();
    }
    if tolerance == 0 && forecast.is_limited_by_clients() {
        return format!(
            "not possible, because {}",
            describe_available_sequencers(forecast)
        );
    }
    // Without a spare voter, the loss of any other server is just as bad as that of the initial
    // leader. If that leader was not checked, it may be the spare voter.
    if let Some(initial_leader) = forecast.required_first_leader.as_deref()
        && (tolerance > 0 || matches!(forecast.election, ElectionOutcome::UncheckedServer(_)))
    {
        return format!("not possible until {initial_leader} has won an election");
    }

    match voters {
        0 => "unknown".to_owned(),
        // There is no server to transfer leadership to (op-conductor, conductor/service.go,
        // transferLeader).
        1 => "not possible with one voter. If op-node loses its only peer, op-conductor stops \
              sequencing permanently, so run op-node without op-conductor instead"
            .to_owned(),
        _ if forecast.is_single_server => {
            format!("not checked (a new leader requires {quorum} of {voters} voters)")
        }
        _ if tolerance == 0 => {
            format!("not possible, because a new leader requires {quorum} of {voters} voters")
        }
        _ => "if one server fails, the others continue".to_owned(),
    }
}

/// Describes the entries that are lost if the server that holds them fails.
fn describe_unreplicated_entries(entries: &UnderReplicatedEntries) -> String {
    let id = &entries.id;
    if entries.first == entries.last {
        format!("if {id} fails, entry {} is lost", entries.first)
    } else {
        format!(
            "if {id} fails, entries {} to {} are lost",
            entries.first, entries.last
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_list_of_alternatives_is_abridged() {
        let ids: Vec<String> = (1..=5).map(|number| format!("n{number}")).collect();
        let lists = [1, 2, 3, 5].map(|count| list_alternatives(&ids[..count]));
        assert_eq!(
            lists,
            ["n1", "n1 or n2", "n1, n2 or n3", "n1, n2, n3 and 2 more"]
        );
    }
}
