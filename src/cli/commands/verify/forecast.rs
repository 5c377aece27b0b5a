//! The startup forecast as text: what happens when op-conductor starts on the checked state.

use crate::cli::render::text::{count, filled, listed};
use crate::report::shortened;
use crate::verify::{Lead, Needed, OneLost, Outlook, Sequence};

/// Maximum number of servers that one line names. The others are counted.
const MAX_NAMED: usize = 3;
/// Maximum length of an address in a line.
const MAX_ADDRESS_LEN: usize = 40;

pub(crate) fn text(outlook: &Outlook) -> String {
    let lines = lines(outlook)
        .map(|(label, text)| filled(&format!("  {:<13}", format!("{label}:")), 15, &text));
    format!("Startup forecast:\n{}", lines.concat())
}

/// Returns a label and a forecast for each stage of a start.
pub(crate) fn lines(outlook: &Outlook) -> [(&'static str, String); 5] {
    [
        ("Startup", startup(outlook)),
        ("Addresses", addresses(outlook)),
        ("Election", election(outlook)),
        ("Sequencing", sequencing(outlook)),
        ("Failover", failover(outlook)),
    ]
}

/// Lists the first few ids, as in `a, b, c and 7 more`.
fn first_few(ids: &[String]) -> String {
    match ids.len().saturating_sub(MAX_NAMED) {
        0 => listed(ids),
        more => format!("{} and {more} more", listed(&ids[..MAX_NAMED])),
    }
}

/// Lists alternatives, as in `a, b or c`.
fn one_of(ids: &[String]) -> String {
    match ids {
        [others @ .., last] if !others.is_empty() && ids.len() <= MAX_NAMED => {
            format!("{} or {last}", listed(others))
        }
        ids => first_few(ids),
    }
}

fn startup(outlook: &Outlook) -> String {
    let capabilities = &outlook.capabilities;
    let mut failing = Vec::new();
    let mut unsafe_to_start = Vec::new();
    for server in &outlook.start {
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
            first_few(&failing)
        ));
    }
    if !unsafe_to_start.is_empty() {
        problems.push(format!(
            "it is unsafe to start {}",
            first_few(&unsafe_to_start)
        ));
    }
    if problems.is_empty() {
        return format!(
            "{} can start",
            count(outlook.start.len() as u64, "server", "servers")
        );
    }
    problems.join(", and ")
}

fn addresses(outlook: &Outlook) -> String {
    match outlook.reach.as_slice() {
        [] if outlook.one_lost.voters == 0 => {
            "unknown, because no list of members could be read".to_owned()
        }
        [] => "all addresses are well-formed (no connection was attempted)".to_owned(),
        [member] => {
            let address = shortened(&member.address, MAX_ADDRESS_LEN);
            match &member.twin {
                Some(twin) => format!(
                    "{twin} and {} share {address}, so only one of them is reachable",
                    member.id
                ),
                None => format!("the other servers cannot reach {} at {address}", member.id),
            }
        }
        members => {
            let ids: Vec<String> = members
                .iter()
                .map(|member| member.ids().collect::<Vec<_>>().join(" or "))
                .collect();
            format!("{} are unreachable at their addresses", first_few(&ids))
        }
    }
}

fn election(outlook: &Outlook) -> String {
    match &outlook.lead {
        Lead::Nobody if outlook.one_lost.voters == 0 => "unknown".to_owned(),
        Lead::One(ids) => match ids.as_slice() {
            [only] => format!("only {only} can win the next election"),
            ids => format!("{} can win the next election", one_of(ids)),
        },
        Lead::Turns(ids) => {
            format!(
                "no leader is stable, because each leader reaches itself at the address of {}",
                one_of(ids)
            )
        }
        Lead::Votes(needed) => needed_votes(needed),
        Lead::Elsewhere(ids) => format!(
            "no checked server can win the next election, only {}",
            one_of(ids)
        ),
        Lead::Nobody => "no server can win an election".to_owned(),
    }
}

/// Describes the votes that the best candidate needs from servers that were not checked.
fn needed_votes(needed: &[Needed]) -> String {
    let Some(Needed {
        candidate,
        voters,
        count,
        ..
    }) = needed.first()
    else {
        return "no server can win an election".to_owned();
    };
    let votes = match *count {
        1 => format!("the vote of {}", one_of(voters)),
        count if count == voters.len() => format!("the votes of {}", first_few(voters)),
        count => format!("{count} votes from {}", first_few(voters)),
    };
    format!("{candidate} can win only with {votes} (not checked)")
}

fn sequencing(outlook: &Outlook) -> String {
    match &outlook.sequence {
        Sequence::On { head } if let Some(lowest) = outlook.lowest => {
            format!("continues from block {} or block {}, depending on the leader", head.number, lowest.number)
        }
        Sequence::On { head } => format!(
            "continues from block {}, if the leader's execution client is at that block or its parent",
            head.number
        ),
        Sequence::WentBack { head, last } => format!(
            "cannot continue from block {} if the execution clients are at block {}, the last one in the log",
            head.number, last.number
        ),
        Sequence::Unread { head } => {
            format!("does not start, because this release cannot read the unsafe head (block {})", head.number)
        }
        Sequence::NoHead => "does not start automatically, because no unsafe head is stored".to_owned(),
        Sequence::Crashes => {
            "does not start, because no unsafe head is stored and op-conductor crashes at each snapshot".to_owned()
        }
        Sequence::Apart { head, clients } => {
            let latest = clients.first().map_or(0, |client| client.latest.number);
            format!("cannot continue from block {}, because an execution client is at block {latest}", head.number)
        }
    }
}

/// Says which servers can sequence, when the execution clients leave at most one.
fn sequencers(outlook: &Outlook) -> String {
    let able: Vec<_> = outlook
        .start
        .iter()
        .filter(|server| outlook.capabilities.can_sequence(&server.id))
        .collect();
    match able.as_slice() {
        [only] => format!("only {} can sequence", only.id),
        _ => "too few execution clients are at the unsafe head".to_owned(),
    }
}

/// Describes what happens if one more server fails.
fn failover(outlook: &Outlook) -> String {
    let OneLost {
        spare,
        quorum,
        voters,
        first,
        only_on,
        ..
    } = &outlook.one_lost;
    if let Some(holder) = only_on {
        if holder.first == holder.last {
            return format!("if {} fails, entry {} is lost", holder.id, holder.first);
        }
        return format!(
            "if {} fails, entries {} to {} are lost",
            holder.id, holder.first, holder.last
        );
    }
    let has_leader = !matches!(outlook.lead, Lead::Nobody | Lead::Turns(_));
    match (first, spare) {
        _ if !has_leader && *voters > 1 => "not possible, because the cluster cannot keep a leader".to_owned(),
        (_, 0) if outlook.is_limited_by_clients() => format!("not possible, because {}", sequencers(outlook)),
        // Without a spare voter, the loss of any other server is just as bad. An unchecked leader may be the spare one.
        (Some(first), _) if *spare > 0 || matches!(outlook.lead, Lead::Elsewhere(_)) => {
            format!("not possible until {first} has won an election")
        }
        _ if *voters == 0 => "unknown".to_owned(),
        // There is no server to transfer leadership to. (op-conductor conductor/service.go transferLeader)
        _ if *voters == 1 => {
            "not possible with one voter. If op-node loses its only peer, op-conductor stops sequencing permanently, so run op-node without op-conductor instead".to_owned()
        }
        _ if outlook.is_of_one => format!("not checked (a new leader requires {quorum} of {voters} voters)"),
        (_, 0) => format!("not possible, because a new leader requires {quorum} of {voters} voters"),
        (_, _) => "if one server fails, the others continue".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_list_of_alternatives_is_abridged() {
        let ids: Vec<String> = (1..=5).map(|number| format!("n{number}")).collect();
        let lists = [1, 2, 3, 5].map(|count| one_of(&ids[..count]));
        assert_eq!(
            lists,
            ["n1", "n1 or n2", "n1, n2 or n3", "n1, n2, n3 and 2 more"]
        );
    }
}
