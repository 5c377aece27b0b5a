//! Log entries, members and blocks by recipe, in all forms that go-msgpack reads.

use op_conductor_init::raft::codec::{encode_configuration, encode_log, encode_peers};
use op_conductor_init::raft::{
    AppendedAt, Configuration, Index, Log, LogType, Server, Suffrage, Term,
};

use super::recipe::Recipe;

pub(crate) const BLOCKS: [&[u8]; 6] = [
    include_bytes!("../../tests/vectors/payload/v3.ssz"),
    include_bytes!("../../tests/vectors/payload/v3-no-txs.ssz"),
    include_bytes!("../../tests/vectors/payload/v4.ssz"),
    include_bytes!("../../tests/vectors/payload/v3-isthmus.ssz"),
    include_bytes!("../../tests/vectors/payload/v4-3-txs.ssz"),
    include_bytes!("../../tests/vectors/payload/v4-tx-types.ssz"),
];
/// Offset of the block's number in an envelope.
const NUMBER_AT: usize = 436;
const IDS: [&str; 6] = ["a", "b", "c", "d", "", "é/.."];

/// The members that a recipe has; mostly such as a cluster can have.
pub(crate) fn members(recipe: &mut Recipe<'_>) -> Configuration {
    let count = [3, 1, 2, 4, 0, 5][usize::from(recipe.byte()) % 6];
    let server = |at: usize| {
        let choice = usize::from(recipe.byte());
        let id = if choice < 240 {
            IDS[at % 4]
        } else {
            IDS[choice % IDS.len()]
        };
        let port = if choice < 200 { 1 } else { choice };
        Server {
            suffrage: Suffrage::from_byte([0, 0, 0, 0, 1, 2, 9][choice % 7]),
            id: id.to_owned(),
            address: format!("{id}:{port}"),
        }
    };
    (0..count).map(server).collect()
}

/// A block, perhaps with another number or other bytes.
pub(crate) fn block(recipe: &mut Recipe<'_>) -> Vec<u8> {
    let mut bytes = recipe.one_of(&BLOCKS).to_vec();
    match recipe.below(8) {
        0..4 => {}
        4 => bytes[NUMBER_AT] = recipe.byte(),
        5 => bytes.truncate(recipe.below(1200)),
        6 => bytes.extend(recipe.bytes()),
        _ => {
            for _ in 0..recipe.below(4) {
                let at = recipe.below(bytes.len());
                let end = (at + 4).min(bytes.len());
                let new = recipe.number().to_le_bytes();
                bytes[at..end].copy_from_slice(&new[..end - at]);
            }
        }
    }
    bytes
}

/// An entry with this data.
pub(crate) fn command(index: u64, term: u64, data: &[u8]) -> Vec<u8> {
    let (index, term, kind) = (Index(index), Term(term), LogType::Command);
    let (data, extensions, appended_at) = (Some(data.into()), None, AppendedAt::ZERO);
    let mut bytes = Vec::new();
    encode_log(
        &Log {
            index,
            term,
            kind,
            data,
            extensions,
            appended_at,
        },
        &mut bytes,
    );
    bytes
}

/// The bytes of an entry.
pub(crate) fn entry(index: u64, term: u64, recipe: &mut Recipe<'_>) -> Vec<u8> {
    let (kind, data) = match recipe.below(10) {
        0..=2 => (LogType::Command, Some(block(recipe))),
        3 => (LogType::Noop, None),
        4 | 5 => {
            let mut data = Vec::new();
            encode_configuration(&members(recipe), &mut data);
            (LogType::Configuration, Some(data))
        }
        6 => {
            let mut data = Vec::new();
            encode_peers(&members(recipe), &mut data);
            (
                recipe.one_of(&[LogType::AddPeerDeprecated, LogType::RemovePeerDeprecated]),
                Some(data),
            )
        }
        7 => (LogType::Command, Some(recipe.bytes().to_vec())),
        8 => (LogType::Configuration, Some(recipe.bytes().to_vec())),
        _ => (LogType::from_byte(recipe.byte()), Some(Vec::new())),
    };
    let details = recipe.byte();
    let log = Log {
        index: Index(if details == 0xff {
            recipe.number()
        } else {
            index
        }),
        term: Term(term),
        kind,
        data: data.map(Into::into),
        extensions: (details & 0xf0 == 0xe0).then(|| recipe.bytes().into()),
        appended_at: match details & 3 {
            0 => AppendedAt::ZERO,
            1 => AppendedAt::from_unix(1_700_000_000 + i64::from(details), 5),
            _ => AppendedAt::from_unix(recipe.number().cast_signed(), 5),
        },
    };
    let mut bytes = Vec::new();
    match details & 0x1c {
        0x1c => any_form(&log, recipe, &mut bytes),
        _ => encode_log(&log, &mut bytes),
    }
    if details & 0xc0 == 0xc0 {
        bend(&mut bytes, recipe);
    }
    bytes
}

/// Changes bytes, and what msgpack makes of those after them.
pub(crate) fn bend(bytes: &mut Vec<u8>, recipe: &mut Recipe<'_>) {
    for _ in 0..recipe.below(4) {
        let at = recipe.below(bytes.len() + 1);
        match (recipe.below(4), bytes.get_mut(at)) {
            (0, Some(byte)) => *byte = recipe.byte(),
            (1, Some(byte)) => *byte ^= 1 << recipe.below(8),
            (2, _) => bytes.truncate(at),
            _ => drop(bytes.splice(at..at, recipe.bytes().iter().copied())),
        }
    }
}

/// An entry in any form: a map in any order or an array, numbers and bytes of all kinds, keys that
/// nobody knows.
fn any_form(log: &Log<'_>, recipe: &mut Recipe<'_>, out: &mut Vec<u8>) {
    // In the order of Go's declaration.
    const NAMES: [&str; 6] = ["Index", "Term", "Type", "Data", "Extensions", "AppendedAt"];
    let value = |field: usize, recipe: &mut Recipe<'_>, out: &mut Vec<u8>| match field % 6 {
        0 => number(log.index.0, recipe, out),
        1 => number(log.term.0, recipe, out),
        2 => number(log.kind.to_byte().into(), recipe, out),
        3 => data(log.data.as_deref(), recipe, out),
        4 => data(log.extensions.as_deref(), recipe, out),
        _ => time(log.appended_at, recipe, out),
    };
    let shape = recipe.byte();
    if shape & 1 == 1 {
        let count = if shape < 200 { 6 } else { recipe.byte() % 16 };
        out.push(0x90 | count);
        return (0..count).for_each(|field| value(field.into(), recipe, out));
    }
    let (first, count) = (
        recipe.below(6),
        if shape < 200 { 6 } else { recipe.byte() % 16 },
    );
    out.push(0x80 | count);
    for field in first..first + usize::from(count) {
        let name = if shape & 0x60 == 0x60 {
            recipe.one_of(&["index", "New", ""])
        } else {
            NAMES[field % 6]
        };
        data(Some(name.as_bytes()), recipe, out);
        value(field, recipe, out);
    }
}

fn number(number: u64, recipe: &mut Recipe<'_>, out: &mut Vec<u8>) {
    // From u8 to u64, from i8 to i64, and floats.
    let marker = recipe.one_of(&[
        0xcf, 0xcc, 0xcd, 0xce, 0xd0, 0xd1, 0xd2, 0xd3, 0xca, 0xcb, 0xc0,
    ]);
    let len = match marker {
        0xcc | 0xd0 => 1,
        0xcd | 0xd1 => 2,
        0xce | 0xd2 | 0xca => 4,
        0xc0 => 0,
        _ => 8,
    };
    out.push(marker);
    out.extend(&number.to_be_bytes()[8 - len..]);
}

fn data(bytes: Option<&[u8]>, recipe: &mut Recipe<'_>, out: &mut Vec<u8>) {
    let Some(bytes) = bytes else {
        return out.push(0xc0);
    };
    let marker = recipe.one_of(&[0xda, 0xd9, 0xdb, 0xc4, 0xc5, 0xc6, 0xdc, 0xa0]);
    let len = match marker {
        0xd9 | 0xc4 => 1,
        0xda | 0xc5 | 0xdc => 2,
        0xa0 => 0,
        _ => 4,
    };
    out.push(if len == 0 {
        marker | (bytes.len() % 32).to_le_bytes()[0]
    } else {
        marker
    });
    out.extend(&(bytes.len() as u64).to_be_bytes()[8 - len..]);
    match marker {
        // An array of numbers.
        0xdc => bytes.iter().for_each(|byte| out.extend([0xcc, *byte])),
        _ => out.extend(bytes),
    }
}

/// `MarshalBinary` in any kind of bytes, or msgpack's own times of 4, 8 and 12 bytes.
fn time(time: AppendedAt, recipe: &mut Recipe<'_>, out: &mut Vec<u8>) {
    let mut binary = vec![1];
    binary.extend(time.seconds.to_be_bytes());
    binary.extend(time.nanos.to_be_bytes());
    binary.extend(time.zone.to_be_bytes());
    match recipe.below(8) {
        0 => {
            out.push(0xaf);
            out.extend(binary);
        }
        1 => {
            out.extend([0xb0, 2]);
            out.extend(&binary[1..]);
            out.push(0);
        }
        2 => out.push(0xc0),
        3 => data(Some(&binary), recipe, out),
        // Extension -1, fixed or with a length.
        4 => out.extend([0xd6, 0xff, 1, 2, 3, 4]),
        5 => out.extend([0xd7, recipe.one_of(&[0xff, 5]), 1, 2, 3, 4, 5, 6, 7, 8]),
        6 => out.extend([0xc7, 12, 0xff, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]),
        _ => {
            let len = recipe.one_of(&[4, 8, 12, 5]);
            data(Some(&binary[..len]), recipe, out);
        }
    }
}
