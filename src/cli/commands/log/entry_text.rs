//! Renders log entries as table rows and short descriptions, and decodes their payloads.

use std::io::{self, IsTerminal};

use serde_json::Value;

use crate::cli::render::text::{format_bytes, wrap};
use crate::payload::{Envelope, Head};
use crate::raft::codec::decode_configuration;
use crate::raft::{Configuration, Index, Log, LogType, Suffrage};
use crate::text::one_line;

/// The layout of a table of entries. Rows are printed as they are read, so the column widths are
/// fixed in advance. The row of a block fits 80 columns if its index and its number have at most
/// nine digits.
#[derive(Debug, Clone, Copy)]
pub(super) struct EntryTable {
    index_width: usize,
}

impl EntryTable {
    /// Returns a layout that fits all indexes up to `last_index`.
    pub(super) fn new(last_index: Index) -> EntryTable {
        EntryTable {
            index_width: last_index.0.to_string().len().max("INDEX".len()),
        }
    }

    pub(super) fn header(self) -> String {
        let index_width = self.index_width;
        format!(
            "{:>index_width$}  {:>4}  {:<7}  {:>7}  {:<19}  BLOCK OR MEMBERS",
            "INDEX", "TERM", "TYPE", "SIZE", "APPENDED (UTC)"
        )
    }

    pub(super) fn row(self, log: &Log<'_>) -> String {
        let index_width = self.index_width;
        let data = log.data.as_deref().unwrap_or_default();
        let time = match log.appended_at.timestamp() {
            Some(time) => time.strftime("%Y-%m-%d %H:%M:%S").to_string(),
            None => "-".to_owned(),
        };
        let mut kind = type_name(log.kind);
        let content = match log.kind {
            LogType::Configuration => {
                kind.truncate("config".len());
                // Only a configuration contains server ids, which may need escaping.
                one_line(&describe_data(log.kind, data))
            }
            LogType::Command => {
                Head::peek(data).map_or_else(|error| error.to_string(), |head| short_block(&head))
            }
            _ => String::new(),
        };
        let columns = format!(
            "{:>index_width$}  {:>4}  {:<7}  {:>7}  {time:<19}  ",
            log.index,
            log.term,
            kind,
            format_bytes(data.len() as u64)
        );
        // A terminal would break a long row inside a server id. Other readers get one line for each
        // entry.
        if log.kind == LogType::Configuration && io::stdout().is_terminal() {
            return wrap(&columns, columns.len(), &content)
                .trim_end()
                .to_owned();
        }
        (columns + &content).trim_end().to_owned()
    }
}

/// Returns the name of an entry type in lower case, as `--type` accepts it.
pub(super) fn type_name(kind: LogType) -> String {
    kind.to_string().to_lowercase()
}

/// Describes the members or the block in an entry. Other entry types give an empty string.
pub(crate) fn describe_data(kind: LogType, data: &[u8]) -> String {
    match kind {
        LogType::Configuration => match decode_configuration(data) {
            Ok(configuration) => describe_members(&configuration),
            Err(error) => error.to_string(),
        },
        LogType::Command => match Head::peek(data) {
            Ok(head) => format!("block {}", short_block(&head)),
            Err(error) => error.to_string(),
        },
        _ => String::new(),
    }
}

/// Returns the number of a block and the start of its hash.
fn short_block(head: &Head) -> String {
    format!("{} {:.10}..", head.number, head.hash.to_string())
}

/// Lists the member ids, with the suffrage of each member that is not a voter.
fn describe_members(configuration: &Configuration) -> String {
    let mut names = Vec::new();
    for server in &configuration.servers {
        names.push(match server.suffrage {
            Suffrage::Voter => server.id.clone(),
            other => format!("{} ({})", server.id, other.to_string().to_lowercase()),
        });
    }
    names.join(", ")
}

/// Decodes the block in a command entry into the JSON of the Engine API.
pub(super) fn payload_json(log: &Log<'_>) -> Result<Value, String> {
    let data = log.data.as_deref().unwrap_or_default();
    let envelope = Envelope::decode(data).map_err(|error| error.to_string())?;
    envelope.to_json().map_err(|error| error.to_string())
}
