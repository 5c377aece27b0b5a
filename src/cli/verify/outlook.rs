//! The outlook in words: one line for each step of a start.

use crate::cli::text::{count, filled, listed};
use crate::report::shortened;
use crate::verify::{Lead, Needed, OneLost, Outlook, Sequence, Start};

/// Of many servers these are named, and the others counted.
const MOST_NAMED: usize = 3;

pub(super) fn text(outlook: &Outlook) -> String {
    let lines = lines(outlook).map(|(name, text)| filled(&format!("  {name:<10}"), 12, &text));
    format!("Outlook:\n{}", lines.concat())
}

/// Each step with what will happen.
pub(in crate::cli) fn lines(outlook: &Outlook) -> [(&'static str, String); 5] {
    [
        ("Start", start(outlook)),
        ("Reach", reach(outlook)),
        ("Lead", lead(outlook)),
        ("Sequence", sequence(outlook)),
        ("One lost", one_lost(outlook)),
    ]
}

/// The first few, as `a, b and 7 more`.
fn few(ids: &[String]) -> String {
    match ids.len().saturating_sub(MOST_NAMED) {
        0 => listed(ids),
        more => format!("{} and {more} more", listed(&ids[..MOST_NAMED])),
    }
}

/// `a, b or c`.
fn one_of(ids: &[String]) -> String {
    match ids {
        [others @ .., last] if !others.is_empty() && ids.len() <= MOST_NAMED => format!("{} or {last}", listed(others)),
        ids => few(ids),
    }
}

fn start(outlook: &Outlook) -> String {
    let failing = || outlook.start.iter().filter_map(|server| Some((&server.id, server.obstacle.as_ref()?)));
    match failing().next() {
        None if outlook.is_of_one => "it starts".to_owned(),
        None => format!("{} start", count(outlook.start.len() as u64, "server", "servers")),
        Some((id, reason)) => match failing().count() - 1 {
            0 => format!("{id} doesn't: {reason}"),
            more => format!("{id} and {more} more don't: {reason}"),
        },
    }
}

fn reach(outlook: &Outlook) -> String {
    match outlook.reach.as_slice() {
        [] if outlook.one_lost.voters == 0 => "nothing here says who the members are".to_owned(),
        [] => "the addresses are well-formed".to_owned(),
        [one] => match &one.twin {
            Some(twin) => format!("only one of {twin} and {} is reached at {}", one.id, shortened(&one.address, 40)),
            None => format!("{} is not reached at {}", one.id, shortened(&one.address, 40)),
        },
        several => {
            let ids: Vec<String> = several.iter().map(|member| member.ids().collect::<Vec<_>>().join(" or ")).collect();
            format!("{} are not reached at their addresses", few(&ids))
        }
    }
}

fn lead(outlook: &Outlook) -> String {
    match &outlook.lead {
        Lead::Nobody if outlook.one_lost.voters == 0 => "unknown".to_owned(),
        Lead::One(ids) => match ids.as_slice() {
            [only] if outlook.one_lost.voters > 1 => format!("only {only} can win the next election"),
            ids => one_of(ids),
        },
        Lead::Turns(ids) => format!("nobody for long: whoever leads reaches itself as {}", one_of(ids)),
        Lead::Votes(needed) => votes(needed, outlook.is_of_one),
        Lead::Elsewhere(ids) if outlook.is_of_one => format!("{}, not this server", one_of(ids)),
        Lead::Elsewhere(ids) => format!("no server that is here, only {}", one_of(ids)),
        Lead::Nobody => "nobody".to_owned(),
    }
}

/// `no server that is here, unless n1 votes for n2`.
fn votes(needed: &[Needed], is_of_one: bool) -> String {
    let Some(Needed { candidate, voters, count, .. }) = needed.first() else { return "nobody".to_owned() };
    let whose = match (*count, voters.len()) {
        (1, _) => one_of(voters),
        (count, all) if count == all => few(voters),
        (count, _) => format!("{count} of {}", few(voters)),
    };
    let verb = if *count == 1 { "votes" } else { "vote" };
    match is_of_one {
        true => format!("{candidate} can, if {whose} {verb} for it"),
        false => format!("no server that is here, unless {whose} {verb} for {candidate}"),
    }
}

fn sequence(outlook: &Outlook) -> String {
    match &outlook.sequence {
        Sequence::On { head } if let Some(lowest) = outlook.lowest => {
            format!("on block {}, or on {} if another server leads", head.number, lowest.number)
        }
        Sequence::On { head } => format!("on block {}, if its client is there or at the parent", head.number),
        Sequence::WentBack { head, last } => {
            format!("not on block {}, if the clients are at {}, the log's last one", head.number, last.number)
        }
        Sequence::Unread { head } => format!("never on block {}: this release can't read it", head.number),
        Sequence::NoHead => "not by itself: no head is stored".to_owned(),
        Sequence::Crashes => "never: op-conductor crashes at each snapshot without a head".to_owned(),
        Sequence::Apart { head, clients } => {
            let at = clients.first().map_or(0, |client| client.latest.number);
            format!("not on block {}: an execution client is at block {at}", head.number)
        }
    }
}

/// Says which servers can sequence, where execution clients leave at most one.
fn sequencers(outlook: &Outlook) -> String {
    let able: Vec<&Start> =
        outlook.start.iter().filter(|server| outlook.capabilities.can_sequence(&server.id)).collect();
    match able.as_slice() {
        [only] => format!("only {} can sequence", only.id),
        _ => "too few execution clients are at the unsafe head".to_owned(),
    }
}

fn one_lost(outlook: &Outlook) -> String {
    let OneLost { spare, quorum, voters, first, only_on, .. } = &outlook.one_lost;
    if let Some(only) = only_on {
        return match only.first == only.last {
            true => format!("entry {} goes with {}", only.first, only.id),
            false => format!("entries {} to {} go with {}", only.first, only.last, only.id),
        };
    }
    let is_led = !matches!(outlook.lead, Lead::Nobody | Lead::Turns(_));
    match (first, spare) {
        _ if !is_led && *voters > 1 => "nobody leads before that, either".to_owned(),
        (_, 0) if outlook.is_limited_by_clients() => format!("fault tolerance 0: {}", sequencers(outlook)),
        // Without a voter to spare, any other loss is as bad; a leader that is elsewhere may be one to spare.
        (Some(first), _) if *spare > 0 || matches!(outlook.lead, Lead::Elsewhere(_)) => {
            format!("before {first} has led once, nobody leads without it")
        }
        _ if *voters == 0 => "unknown".to_owned(),
        // It has nobody to hand the lead to. (op-conductor conductor/service.go transferLeader)
        _ if *voters == 1 => "op-conductor stops for good without its only peer; run op-node alone".to_owned(),
        _ if outlook.is_of_one => format!("a leader needs {quorum} of {voters} voters"),
        (_, 0) => format!("nobody leads: that needs {quorum} of {voters} voters"),
        (_, _) => "the others go on".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_few_enough_for_a_line() {
        let ids = |count: usize| (1..=count).map(|number| format!("n{number}")).collect::<Vec<_>>();
        let said = [1, 2, 3, 5].map(|count| one_of(&ids(count)));
        assert_eq!(said, ["n1", "n1 or n2", "n1, n2 or n3", "n1, n2, n3 and 2 more"]);
    }
}
