//! Phrases that the messages of several checks share.

use crate::raft::{Configuration, Server};

/// Returns `ids` as the subject of a sentence, followed by the `singular` or `plural` predicate:
/// "a is", or "a, b and c are".
pub(super) fn servers_with_verb(ids: &[&str], singular: &str, plural: &str) -> String {
    match ids {
        [] => format!("none {plural}"),
        [only] => format!("{only} {singular}"),
        [others @ .., last] => format!("{} and {last} {plural}", others.join(", ")),
    }
}

/// Describes the first member in which this server's configuration differs from another server's.
pub(super) fn describe_member_difference(own: &Configuration, other: &Configuration) -> String {
    match (
        describe_extra_member(own, other),
        describe_extra_member(other, own),
    ) {
        (Some(own), Some(other)) => format!("this server lists {own}, and the other lists {other}"),
        (Some(own), None) => format!("only this server lists {own}"),
        (None, other) => format!("only the other server lists {}", other.unwrap_or_default()),
    }
}

/// Describes the first of `members` that is missing from `other`.
fn describe_extra_member(members: &Configuration, other: &Configuration) -> Option<String> {
    let extra = members
        .servers
        .iter()
        .find(|server| !other.servers.contains(server))?;
    let Server {
        suffrage,
        id,
        address,
    } = extra.as_ref();
    Some(format!("{suffrage} {id} at {address}"))
}
