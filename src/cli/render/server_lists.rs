//! Lists of server ids as parts of a sentence. Every id is escaped.

use super::text::{name_list, wrap};
use crate::report::{SharedMessage, group_by_key};
use crate::text::one_line;

/// Maximum number of ids that are joined with "and". A longer list is abridged.
const MAX_JOINED_IDS: usize = 20;

/// Joins ids as in `a, b and c`.
pub(crate) fn join_with_and(ids: &[impl AsRef<str>]) -> String {
    match ids {
        [others @ .., last] if !others.is_empty() && ids.len() <= MAX_JOINED_IDS => {
            format!("{} and {}", name_list(others), one_line(last.as_ref()))
        }
        _ => name_list(ids),
    }
}

/// Joins ids as in `a or b or c`.
pub(crate) fn join_with_or(ids: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let escaped: Vec<String> = ids.into_iter().map(|id| one_line(id.as_ref())).collect();
    escaped.join(" or ")
}

/// Returns the ids after the noun that agrees with them: `server a`, or `servers a and b`.
pub(crate) fn ids_with_noun(ids: &[impl AsRef<str>]) -> String {
    let noun = if ids.len() == 1 { "server" } else { "servers" };
    format!("{noun} {}", join_with_and(ids))
}

/// Returns the ids followed by the verb that agrees with them: `a is`, or `a and b are`.
pub(crate) fn ids_with_verb(ids: &[impl AsRef<str>], singular: &str, plural: &str) -> String {
    let predicate = if ids.len() == 1 { singular } else { plural };
    format!("{} {predicate}", join_with_and(ids))
}

/// Renders the statement that `messages` share after `prefix`. If the messages have details, the
/// lines with those details name the servers.
pub(crate) fn shared_message_text(prefix: &str, messages: &[&SharedMessage]) -> String {
    let Some(SharedMessage { statement, .. }) = messages.first() else {
        return String::new();
    };
    let details = detail_lines(
        messages
            .iter()
            .filter_map(|message| Some((message.server.as_str(), message.detail.clone()?))),
    );
    let servers = if details.is_empty() {
        let ids: Vec<&String> = messages.iter().map(|message| &message.server).collect();
        format!("servers {}", name_list(&ids))
    } else {
        format!("{} servers", messages.len())
    };
    wrap("", 2, &format!("{prefix}{servers}: {statement}")) + &details
}

/// Renders pairs of a server id and a detail as a list. Servers with the same detail share a line.
pub(crate) fn detail_lines<'a>(details: impl IntoIterator<Item = (&'a str, String)>) -> String {
    group_by_key(details.into_iter().map(|(id, detail)| (detail, id)))
        .iter()
        .map(|(detail, ids)| wrap("  - ", 4, &format!("{}: {detail}", ids.join(", "))))
        .collect()
}
