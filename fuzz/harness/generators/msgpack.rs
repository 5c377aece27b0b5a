//! Encodes a log entry in the unusual MessagePack forms that go-msgpack reads but never writes.

use op_conductor_init::raft::{AppendedAt, Log};

use crate::harness::recipe::Recipe;

/// The fields of Go's `raft.Log`, in the order of their declaration.
const FIELD_NAMES: [&str; 6] = ["Index", "Term", "Type", "Data", "Extensions", "AppendedAt"];

const FIXMAP: u8 = 0x80;
const FIXARRAY: u8 = 0x90;
const FIXSTR: u8 = 0xa0;
const NIL: u8 = 0xc0;
const UINT8: u8 = 0xcc;
const ARRAY16: u8 = 0xdc;

/// The markers of the numeric types, each with the length of its value.
const NUMBER_FORMATS: [(u8, usize); 11] = [
    (0xcf, 8), // uint 64
    (UINT8, 1),
    (0xcd, 2), // uint 16
    (0xce, 4), // uint 32
    (0xd0, 1), // int 8
    (0xd1, 2), // int 16
    (0xd2, 4), // int 32
    (0xd3, 8), // int 64
    (0xca, 4), // float 32
    (0xcb, 8), // float 64
    (NIL, 0),
];
/// The markers of the types that can hold bytes, each with the size of its length field.
const BYTES_FORMATS: [(u8, usize); 8] = [
    (0xda, 2), // str 16
    (0xd9, 1), // str 8
    (0xdb, 4), // str 32
    (0xc4, 1), // bin 8
    (0xc5, 2), // bin 16
    (0xc6, 4), // bin 32
    (ARRAY16, 2),
    (FIXSTR, 0),
];

/// Encodes `log` as an array or as a map. Fields may be reordered, missing, repeated or unknown.
pub(super) fn encode_in_any_form(log: &Log<'_>, recipe: &mut Recipe<'_>, out: &mut Vec<u8>) {
    let flags = recipe.byte();
    let is_array = flags & 1 == 1;
    let has_unknown_names = flags & 0x60 == 0x60;
    let first_field = if is_array {
        0
    } else {
        recipe.below(FIELD_NAMES.len())
    };
    let field_count = if flags < 200 { 6 } else { recipe.byte() % 16 };

    let marker = if is_array { FIXARRAY } else { FIXMAP };
    out.push(marker | field_count);
    for field in FIELD_NAMES
        .into_iter()
        .cycle()
        .skip(first_field)
        .take(field_count.into())
    {
        if !is_array {
            let name = if has_unknown_names {
                recipe.one_of(&["index", "New", ""])
            } else {
                field
            };
            encode_bytes(Some(name.as_bytes()), recipe, out);
        }
        match field {
            "Index" => encode_number(log.index.0, recipe, out),
            "Term" => encode_number(log.term.0, recipe, out),
            "Type" => encode_number(log.kind.to_byte().into(), recipe, out),
            "Data" => encode_bytes(log.data.as_deref(), recipe, out),
            "Extensions" => encode_bytes(log.extensions.as_deref(), recipe, out),
            _ => encode_time(log.appended_at, recipe, out),
        }
    }
}

/// Encodes `number` in any numeric type, and drops the high bytes that do not fit.
fn encode_number(number: u64, recipe: &mut Recipe<'_>, out: &mut Vec<u8>) {
    let (marker, len) = recipe.one_of(&NUMBER_FORMATS);
    out.push(marker);
    out.extend(&number.to_be_bytes()[8 - len..]);
}

/// Encodes `bytes` as a string, as binary data or as an array of numbers. `None` becomes nil.
fn encode_bytes(bytes: Option<&[u8]>, recipe: &mut Recipe<'_>, out: &mut Vec<u8>) {
    let Some(bytes) = bytes else {
        out.push(NIL);
        return;
    };

    let (marker, length_size) = recipe.one_of(&BYTES_FORMATS);
    if marker == FIXSTR {
        out.push(FIXSTR | u8::try_from(bytes.len() % 32).unwrap());
    } else {
        out.push(marker);
        out.extend(&(bytes.len() as u64).to_be_bytes()[8 - length_size..]);
    }

    if marker == ARRAY16 {
        out.extend(bytes.iter().flat_map(|byte| [UINT8, *byte]));
    } else {
        out.extend(bytes);
    }
}

/// Encodes `time` as the bytes of Go's `Time.MarshalBinary`, or writes a MessagePack timestamp
/// instead.
fn encode_time(time: AppendedAt, recipe: &mut Recipe<'_>, out: &mut Vec<u8>) {
    // Version 1 of Go's binary format has 15 bytes.
    let mut binary = vec![1];
    binary.extend(time.seconds.to_be_bytes());
    binary.extend(time.nanos.to_be_bytes());
    binary.extend(time.zone.to_be_bytes());

    match recipe.below(8) {
        0 => {
            out.push(FIXSTR | 15);
            out.extend(binary);
        }
        1 => {
            // Version 2 has one more byte, for the seconds of the zone offset.
            out.extend([FIXSTR | 16, 2]);
            out.extend(&binary[1..]);
            out.push(0);
        }
        2 => out.push(NIL),
        3 => encode_bytes(Some(&binary), recipe, out),
        // The timestamp extension (type 0xff) has 4, 8 or 12 bytes. Type 5 is not a timestamp.
        4 => out.extend([0xd6, 0xff, 1, 2, 3, 4]),
        5 => out.extend([0xd7, recipe.one_of(&[0xff, 5]), 1, 2, 3, 4, 5, 6, 7, 8]),
        6 => out.extend([0xc7, 12, 0xff, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]),
        _ => {
            let truncated_len = recipe.one_of(&[4, 8, 12, 5]);
            encode_bytes(Some(&binary[..truncated_len]), recipe, out);
        }
    }
}
