//! Refuses a document that would take far more memory than its text, before a parser reads it.
//!
//! A limit on the length of a file does not bound the memory: `{"":0},` has seven bytes, and takes
//! about 700 as a `serde_json::Value`. The checks here estimate that memory from the punctuation.
//! The estimate may be a few times the length of the text, plus a fixed allowance. That allowance is
//! enough for the members of the largest cluster, which are small values too.
//!
//! Each check also counts the punctuation of invalid text, and leaves syntax errors to the parser.
//!
//! The limit on the length of each input is a constant in the module that reads it. The limit of a
//! compressed file applies after decompression.

use serde::de::Error;

/// The memory, in bytes, that any JSON document may take. A list of 2,000 servers takes 2.4 MB.
const JSON_ALLOWANCE: usize = 8 << 20;
/// The estimated memory that a TOML document may take. The estimate for 2,000 sequencers with long
/// host names is 19 MB, which is three times what they need.
const TOML_ALLOWANCE: usize = 24 << 20;

/// The memory, in bytes, of the parts of a JSON document in one parsed form.
struct JsonCosts {
    /// The cost of an object or a list, with its first value.
    container: usize,
    /// The cost of each further value.
    value: usize,
    /// The memory that each byte of the text adds to the allowance.
    allowed_per_byte: usize,
}

/// The costs in a `serde_json::Value`, where each object has a B-tree node for 11 entries. The longest
/// real list, which has the transaction hashes of a block, has 69 bytes for each value.
const TREE_COSTS: JsonCosts = JsonCosts {
    container: 660,
    value: 180,
    allowed_per_byte: 3,
};

/// The costs in serde's buffer for `flatten` and for tagged and untagged enums. An indented server,
/// which is the densest part of our own files, costs 490 bytes and has at least 80.
const STORED_COSTS: JsonCosts = JsonCosts {
    container: 280,
    value: 70,
    allowed_per_byte: 7,
};

/// Fails if `json` has too many values to be parsed into a `serde_json::Value`.
pub(crate) fn check_json_size(json: &[u8]) -> Result<(), serde_json::Error> {
    TREE_COSTS.check(TREE_COSTS.estimate(json), json.len())
}

/// Fails if a file of this program, such as a manifest or a plan, has too many values to be decoded
/// into its struct.
pub(crate) fn check_stored_json_size(json: &[u8]) -> Result<(), serde_json::Error> {
    STORED_COSTS.check(STORED_COSTS.estimate(json), json.len())
}

/// Fails if `value_count` elements of a list are too many for their `json_len` bytes of text.
pub(crate) fn check_list_size<E: Error>(value_count: usize, json_len: usize) -> Result<(), E> {
    TREE_COSTS.check(value_count.saturating_mul(TREE_COSTS.value), json_len)
}

impl JsonCosts {
    fn estimate(&self, json: &[u8]) -> usize {
        let mut memory: usize = 0;
        let mut is_in_string = false;
        let mut bytes = json.iter();
        while let Some(byte) = bytes.next() {
            match byte {
                b'"' => is_in_string = !is_in_string,
                b'\\' => _ = bytes.next(),
                _ if is_in_string => {}
                b'{' | b'[' => memory = memory.saturating_add(self.container),
                b',' => memory = memory.saturating_add(self.value),
                _ => {}
            }
        }
        memory
    }

    fn check<E: Error>(&self, memory: usize, json_len: usize) -> Result<(), E> {
        let proportional = json_len.saturating_mul(self.allowed_per_byte);
        if memory.saturating_sub(proportional) > JSON_ALLOWANCE {
            return Err(too_many_values(JSON_ALLOWANCE.saturating_add(proportional)));
        }
        Ok(())
    }
}

/// Fails if `toml` has too many values to be parsed.
///
/// The parser stores every token, even a line break. Strings and comments are counted like other
/// text, because only the parser knows where they end.
pub(crate) fn check_toml_size(toml: &str) -> Result<(), toml::de::Error> {
    const TOKEN_COST: usize = 100;
    const VALUE_COST: usize = 300;
    const TABLE_COST: usize = 1800;

    let mut memory = 0;
    let mut previous = "";
    for part in toml.split_inclusive(['"', '\'', '\n']) {
        // Each dot in a key makes a table, but those in a host name do not. In valid TOML, a letter
        // or a digit never follows the quotation mark that ends a string.
        let is_string = previous
            .strip_suffix(['"', '\''])
            .is_some_and(|before| before.trim_end().ends_with(['=', ',', '[']))
            && part.starts_with(char::is_alphanumeric);
        for byte in part.bytes() {
            memory += match byte {
                b'.' if is_string => TOKEN_COST,
                b'.' | b'{' | b'[' => TABLE_COST,
                b'=' | b',' => VALUE_COST,
                b'}' | b']' | b'"' | b'\'' | b'#' | b' ' | b'\t' | b'\r' | b'\n' => TOKEN_COST,
                _ => 0,
            };
            if memory > TOML_ALLOWANCE {
                return Err(too_many_values(TOML_ALLOWANCE));
            }
        }
        previous = part;
    }
    Ok(())
}

fn too_many_values<E: Error>(limit: usize) -> E {
    E::custom(format_args!(
        "too many values for the memory limit of {} MiB",
        limit >> 20
    ))
}

/// Formats a size limit in the largest unit of which it is a multiple, as in `16 MiB`.
pub(crate) fn format_limit(len: u64) -> String {
    for (unit_len, unit) in [(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")] {
        if len.is_multiple_of(unit_len) {
            return format!("{} {unit}", len / unit_len);
        }
    }
    format!("{len} bytes")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn list_of(element: &str, count: usize) -> String {
        format!("[{}]", vec![element; count].join(","))
    }

    #[test]
    fn many_small_values_are_refused() {
        for element in ["0", "\"\"", "[]", "{}", r#""\\""#] {
            let list = list_of(element, 300_000);
            assert!(check_json_size(list.as_bytes()).is_err(), "{element}");
            assert!(
                check_stored_json_size(list.as_bytes()).is_err(),
                "{element}"
            );
            assert!(check_toml_size(&format!("a={list}")).is_err(), "{element}");
        }
        assert!(check_toml_size(&"\n".repeat(300_000)).is_err());
        assert!(check_toml_size(&"a.b.c.d.e.f=0\n".repeat(5_000)).is_err());
    }

    #[test]
    fn punctuation_in_a_json_string_is_not_counted() {
        let text = json!(["\"{[,".repeat(300_000)]).to_string();
        check_json_size(text.as_bytes()).unwrap();
    }

    #[test]
    fn long_lists_of_real_values_are_accepted() {
        let hashes = list_of(&format!("\"0x{}\"", "0".repeat(64)), 500_000);
        check_json_size(hashes.as_bytes()).unwrap();

        let server = json!({"suffrage": "voter", "id": "a", "address": "a:1"});
        let stored = serde_json::to_vec_pretty(&json!({"servers": vec![server; 200_000]}));
        check_stored_json_size(&stored.unwrap()).unwrap();
    }

    #[test]
    fn limit_is_formatted_without_rounding() {
        assert_eq!(
            [1 << 30, 16 << 20, 64 << 10, 1000].map(format_limit),
            ["1 GiB", "16 MiB", "64 KiB", "1000 bytes"]
        );
    }
}
