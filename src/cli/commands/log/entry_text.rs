//! One entry, as a line for people or for programs.

use serde_json::Value;

use crate::cli::render::text::bytes;
use crate::payload::{Envelope, Head};
use crate::raft::codec::decode_configuration;
use crate::raft::{Configuration, Index, Log, LogType, Suffrage};

/// Columns of a table whose rows come one after the other: their widths are known before.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Columns {
    index: usize,
}

impl Columns {
    /// For indexes up to `last`.
    pub(crate) fn up_to(last: Index) -> Columns {
        Columns {
            index: last.0.to_string().len().max(5),
        }
    }

    pub(crate) fn header(self) -> String {
        let index = self.index;
        format!(
            "{:>index$}  {:>4}  {:<13}  {:>7}  {:<19}  CONTENT",
            "INDEX", "TERM", "TYPE", "SIZE", "APPENDED (UTC)"
        )
    }

    pub(crate) fn row(self, log: &Log<'_>) -> String {
        let index = self.index;
        let data = log.data.as_deref().unwrap_or_default();
        let time = log.appended_at.timestamp();
        let time = time.map_or_else(
            || "-".to_owned(),
            |time| time.strftime("%Y-%m-%d %H:%M:%S").to_string(),
        );
        let row = format!(
            "{:>index$}  {:>4}  {:<13}  {:>7}  {time:<19}  {}",
            log.index,
            log.term,
            type_name(log.kind),
            bytes(data.len() as u64),
            content(log.kind, data)
        );
        row.trim_end().to_owned()
    }
}

/// Returns the name of an entry type in lower case, as `--type` accepts it.
pub(crate) fn type_name(kind: LogType) -> String {
    kind.to_string().to_lowercase()
}

/// What an entry carries, in a few words.
pub(crate) fn content(kind: LogType, data: &[u8]) -> String {
    match kind {
        LogType::Configuration => {
            decode_configuration(data).map_or_else(|error| error.to_string(), |it| members(&it))
        }
        LogType::Command => Head::peek(data).map_or_else(
            |error| error.to_string(),
            |head| format!("block {} {:.10}..", head.number, head.hash.to_string()),
        ),
        _ => String::new(),
    }
}

fn members(configuration: &Configuration) -> String {
    let mut names = Vec::new();
    for server in &configuration.servers {
        names.push(match server.suffrage {
            Suffrage::Voter => server.id.clone(),
            other => format!("{} ({})", server.id, other.to_string().to_lowercase()),
        });
    }
    names.join(", ")
}

/// The block in full, as the engine API writes it.
pub(crate) fn whole(data: &[u8]) -> Result<Value, String> {
    let envelope = Envelope::decode(data).map_err(|error| error.to_string())?;
    envelope.to_json().map_err(|error| error.to_string())
}
