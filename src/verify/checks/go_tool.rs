//! State written by releases 0.1.0 to 0.1.3 of the Go tool, on which no server can ever have led.
//!
//! Up to 0.1.2 the only log entry is not msgpack. In 0.1.3 it is, but has the type Noop, so Raft
//! finds no configuration. These releases also wrote a `FirstIndex` key, which raft-boltdb never
//! does.

use crate::raft::codec::{decode_configuration, decode_log};
use crate::raft::{CONF_BUCKET, Configuration, Index, LOGS_BUCKET, Server, Suffrage};
use crate::report::{Finding, FindingId};
use crate::state::dir::LOG_FILE;
use crate::state::{Node, read_committed};

const MARKER_KEY: &[u8] = b"FirstIndex";
/// Bytes before the servers in an entry of 0.1.0 to 0.1.2: term, index, type and a version.
const LEGACY_HEADER_LEN: usize = 18;

/// Reports a server whose state is from one of these releases.
pub(crate) fn check(node: &Node) -> Option<Finding> {
    let is_from_go_tool = read_go_tool_entry(node).is_some();
    if !is_from_go_tool {
        return None;
    }
    let message = "this state was written by release 0.1.3 or earlier of the Go tool. Raft cannot \
                   read the members from it, so no leader was ever elected on this state";
    let hint = "generate the state of all servers again. If the other servers already have a \
                leader, remove and re-add this server instead";
    Some(
        Finding::error(FindingId::EarlyGoToolState, message)
            .in_node(&node.id)
            .in_file(LOG_FILE)
            .hint(hint),
    )
}

/// Returns the members that the Go tool meant to write.
pub(crate) fn intended_members(node: &Node) -> Option<Configuration> {
    let entry = read_go_tool_entry(node)?;
    let members = match decode_log(&entry) {
        Ok(log) => decode_configuration(log.data.as_deref()?).ok()?,
        // Releases up to 0.1.2 did not encode the entry with msgpack.
        Err(_) => decode_legacy_servers(entry.get(LEGACY_HEADER_LEN..)?)?,
    };
    members.check().ok()?;
    Some(members)
}

/// Returns the encoded entry, if the log is unused, has no configuration and has the Go tool's key.
fn read_go_tool_entry(node: &Node) -> Option<Vec<u8>> {
    let has_one_unused_entry = node.is_freshly_generated() && node.log.count == 1;
    if !has_one_unused_entry || node.latest_configuration().is_some() {
        return None;
    }
    let entry = read_committed(&node.path.join(LOG_FILE), |database| {
        let (Some(conf), Some(logs)) =
            (database.bucket(CONF_BUCKET)?, database.bucket(LOGS_BUCKET)?)
        else {
            return Ok(None);
        };
        if conf.get(MARKER_KEY)?.is_none() {
            return Ok(None);
        }
        logs.get(&Index(1).to_key())
    });
    entry.ok()?
}

/// Decodes a sequence of servers, each a suffrage byte followed by its id and its address.
fn decode_legacy_servers(mut bytes: &[u8]) -> Option<Configuration> {
    let mut servers = Vec::new();
    while let Some((&suffrage, rest)) = bytes.split_first() {
        let (id, rest) = split_string(rest)?;
        let (address, rest) = split_string(rest)?;
        servers.push(Server {
            suffrage: Suffrage::from_byte(suffrage),
            id,
            address,
        });
        bytes = rest;
    }
    Some(servers.into_iter().collect())
}

/// Splits off a string that is prefixed with its length as a big-endian `u64`.
fn split_string(bytes: &[u8]) -> Option<(String, &[u8])> {
    let (len, rest) = bytes.split_first_chunk::<8>()?;
    let len = usize::try_from(u64::from_be_bytes(*len)).ok()?;
    let (text, rest) = rest.split_at_checked(len)?;
    Some((str::from_utf8(text).ok()?.to_owned(), rest))
}
