//! Generates Raft log entries, and the configurations and blocks that they contain.

use op_conductor_init::raft::codec::{encode_configuration, encode_log, encode_peers};
use op_conductor_init::raft::{
    AppendedAt, Configuration, Index, Log, LogType, Server, Suffrage, Term,
};

use super::msgpack::encode_in_any_form;
use crate::harness::recipe::Recipe;

/// Valid execution payload envelopes of each supported version.
pub(crate) const SAMPLE_BLOCKS: [&[u8]; 6] = [
    include_bytes!("../../../tests/vectors/payload/v3.ssz"),
    include_bytes!("../../../tests/vectors/payload/v3-no-txs.ssz"),
    include_bytes!("../../../tests/vectors/payload/v4.ssz"),
    include_bytes!("../../../tests/vectors/payload/v3-isthmus.ssz"),
    include_bytes!("../../../tests/vectors/payload/v4-3-txs.ssz"),
    include_bytes!("../../../tests/vectors/payload/v4-tx-types.ssz"),
];
/// The offset of the block number in an encoded envelope.
const BLOCK_NUMBER_OFFSET: usize = 436;
/// Four valid server ids, followed by two invalid ones.
const SERVER_IDS: [&str; 6] = ["a", "b", "c", "d", "", "é/.."];
const VALID_ID_COUNT: usize = 4;

/// Generates a configuration, which is usually valid.
pub(crate) fn generate_configuration(recipe: &mut Recipe<'_>) -> Configuration {
    let server_count = recipe.one_of(&[3, 1, 2, 4, 0, 5]);
    (0..server_count)
        .map(|position| generate_server(position, recipe))
        .collect()
}

/// Generates the server at `position` of a configuration. High recipe bytes select an unusual id or
/// port.
fn generate_server(position: usize, recipe: &mut Recipe<'_>) -> Server {
    /// Mostly voters, and also a nonvoter, a staging server and an unknown suffrage.
    const SUFFRAGE_BYTES: [u8; 7] = [0, 0, 0, 0, 1, 2, 9];

    let choice = usize::from(recipe.byte());
    let id = if choice < 240 {
        SERVER_IDS[position % VALID_ID_COUNT]
    } else {
        SERVER_IDS[choice % SERVER_IDS.len()]
    };
    let port = if choice < 200 { 1 } else { choice };
    Server {
        suffrage: Suffrage::from_byte(SUFFRAGE_BYTES[choice % SUFFRAGE_BYTES.len()]),
        id: id.to_owned(),
        address: format!("{id}:{port}"),
    }
}

/// Returns a sample block, which is corrupted in half of the cases.
pub(crate) fn generate_block(recipe: &mut Recipe<'_>) -> Vec<u8> {
    let mut block = recipe.one_of(&SAMPLE_BLOCKS).to_vec();
    match recipe.below(8) {
        0..4 => {}
        4 => block[BLOCK_NUMBER_OFFSET] = recipe.byte(),
        5 => block.truncate(recipe.below(1200)),
        6 => block.extend(recipe.bytes()),
        _ => {
            // SSZ offsets have four bytes, so overwrite that many at a time.
            for _ in 0..recipe.below(4) {
                let start = recipe.below(block.len());
                let end = (start + 4).min(block.len());
                block[start..end].copy_from_slice(&recipe.number().to_le_bytes()[..end - start]);
            }
        }
    }
    block
}

/// Encodes a valid command entry that holds `data`.
pub(crate) fn encode_command(index: u64, term: u64, data: &[u8]) -> Vec<u8> {
    let log = Log {
        index: Index(index),
        term: Term(term),
        kind: LogType::Command,
        data: Some(data.into()),
        extensions: None,
        appended_at: AppendedAt::ZERO,
    };
    let mut bytes = Vec::new();
    encode_log(&log, &mut bytes);
    bytes
}

/// Generates an encoded log entry of any type, which may be unusual or corrupt.
pub(crate) fn generate_entry(index: u64, term: u64, recipe: &mut Recipe<'_>) -> Vec<u8> {
    let (kind, data) = generate_content(recipe);

    // The bits of one byte select all the irregularities, so that each of them is rare.
    let flags = recipe.byte();
    let has_wrong_index = flags == 0xff;
    let has_extensions = flags & 0xf0 == 0xe0;
    let has_unusual_encoding = flags & 0x1c == 0x1c;
    let is_corrupt = flags & 0xc0 == 0xc0;

    let log = Log {
        index: Index(if has_wrong_index {
            recipe.number()
        } else {
            index
        }),
        term: Term(term),
        kind,
        data: data.map(Into::into),
        extensions: if has_extensions {
            Some(recipe.bytes().into())
        } else {
            None
        },
        appended_at: match flags & 0x03 {
            0 => AppendedAt::ZERO,
            1 => AppendedAt::from_unix(1_700_000_000 + i64::from(flags), 5),
            _ => AppendedAt::from_unix(recipe.number().cast_signed(), 5),
        },
    };

    let mut bytes = Vec::new();
    if has_unusual_encoding {
        encode_in_any_form(&log, recipe, &mut bytes);
    } else {
        encode_log(&log, &mut bytes);
    }
    if is_corrupt {
        recipe.mutate_bytes(&mut bytes);
    }
    bytes
}

/// Chooses the type of an entry, and generates data that is usually valid for that type.
fn generate_content(recipe: &mut Recipe<'_>) -> (LogType, Option<Vec<u8>>) {
    match recipe.below(10) {
        0..=2 => (LogType::Command, Some(generate_block(recipe))),
        3 => (LogType::Noop, None),
        4 | 5 => {
            let mut data = Vec::new();
            encode_configuration(&generate_configuration(recipe), &mut data);
            (LogType::Configuration, Some(data))
        }
        6 => {
            let mut data = Vec::new();
            encode_peers(&generate_configuration(recipe), &mut data);
            let kind = recipe.one_of(&[LogType::AddPeerDeprecated, LogType::RemovePeerDeprecated]);
            (kind, Some(data))
        }
        7 => (LogType::Command, Some(recipe.bytes().to_vec())),
        8 => (LogType::Configuration, Some(recipe.bytes().to_vec())),
        _ => (LogType::from_byte(recipe.byte()), Some(Vec::new())),
    }
}
