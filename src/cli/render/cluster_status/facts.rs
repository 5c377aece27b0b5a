//! The labelled facts by which a report identifies its chain, its blocks and its time.

use jiff::Timestamp;

use crate::cli::render::html::escape;
use crate::cli::render::text::wrap_lines;
use crate::payload::Hash;
use crate::status::observation::ChainObservation;

/// A label and its value, which can have several lines.
pub(super) struct Fact {
    label: &'static str,
    lines: Vec<String>,
}

impl Fact {
    pub(super) fn new(label: &'static str, lines: impl IntoIterator<Item = String>) -> Fact {
        Fact {
            label,
            lines: lines.into_iter().collect(),
        }
    }

    /// Returns the chain of the cluster `name`.
    pub(super) fn for_chain(name: &str, chain: &ChainObservation) -> Fact {
        let mut line = name.to_owned();
        if let Some(id) = chain.chain_id {
            line += &format!(", chain id {id}");
        }
        match chain.genesis_hash {
            Some(hash) => Fact::new("Chain", [line + ", genesis block", hash.to_string()]),
            None => Fact::new("Chain", [line + ", genesis block not seen"]),
        }
    }

    /// Returns a block with this number and hash, if one was seen.
    pub(super) fn for_block(label: &'static str, block: Option<(u64, Hash)>) -> Fact {
        match block {
            Some((number, hash)) => Fact::new(label, [number.to_string(), hash.to_string()]),
            None => Fact::new(label, ["not seen".to_owned()]),
        }
    }
}

pub(super) fn facts_as_text(facts: &[Fact]) -> String {
    let lines = facts
        .iter()
        .map(|fact| wrap_lines(&format!("{}: ", fact.label), 2, &fact.lines));
    lines.collect()
}

pub(super) fn facts_as_html(facts: &[Fact]) -> String {
    let mut list = "<dl>\n".to_owned();
    for fact in facts {
        let lines: Vec<String> = fact.lines.iter().map(|line| escape(line)).collect();
        list += &format!("<dt>{}</dt><dd>{}</dd>\n", fact.label, lines.join("<br>"));
    }
    list + "</dl>\n"
}

/// Renders a time with its date, such as `2027-01-10 02:11:03 UTC`.
pub(super) fn format_date(time: Timestamp) -> String {
    time.strftime("%Y-%m-%d %H:%M:%S UTC").to_string()
}
