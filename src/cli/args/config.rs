//! Reads TOML config files, which have a table for each subcommand and a key for each flag.
//!
//! ```toml
//! [gate]
//! target = ["v0.9.3", "v0.9.4"]
//! upgrade = "v0.9.3..v0.9.4"
//! [verify]
//! ignore = ["CLUSTER-006"]
//! ```
//!
//! Values have the same syntax as those of environment variables, except that a `#` inside a string
//! never starts a comment. Flags and environment variables override them.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail};
use toml::{Table, Value};

use crate::cli::failure::Failure;
use crate::durable::read_input;
use crate::text::{TextError, check_toml_size, decode_text, describe_toml_error, trim_pasted};

const MAX_FILE_LEN: u64 = 1 << 20;
/// The maximum length of a key with the names of its tables, which each entry repeats.
const MAX_KEY_LEN: usize = 256;

/// The contents of a config file.
pub(super) struct ConfigFile {
    pub(super) entries: Vec<ConfigEntry>,
    /// The first error. The entries are then incomplete, and only serve to find the reports in
    /// which to record the failure.
    pub(super) failure: Option<Failure>,
}

/// One key of a config file, and its value.
pub(super) struct ConfigEntry {
    /// The key with the names of its tables, such as `gate.target`.
    pub(super) key: String,
    /// The value as text. The items of an array are separated by commas.
    pub(super) value: String,
}

/// Splits a colon-separated list of paths.
pub(super) fn split_paths(list: &OsStr) -> Vec<PathBuf> {
    std::env::split_paths(trim_unless_exists(list))
        .map(|path| trim_unless_exists(path.as_os_str()).into())
        .collect()
}

/// Removes stray quotes and white space around a path, unless a file has exactly that name.
fn trim_unless_exists(path: &OsStr) -> &OsStr {
    match path.to_str() {
        Some(text) if !Path::new(path).exists() => OsStr::new(trim_pasted(text)),
        _ => path,
    }
}

/// Reads a config file, or as much of it as is valid.
pub(super) fn read(path: &Path) -> ConfigFile {
    let mut entries = Vec::new();
    let result = read_entries(path, &mut entries)
        .with_context(|| format!("cannot load the configuration file {}", path.display()));
    ConfigFile {
        entries,
        failure: result.err().map(Failure::new),
    }
}

/// Reads the file into `entries`. If the file is invalid, they are those of its valid lines.
fn read_entries(path: &Path, entries: &mut Vec<ConfigEntry>) -> anyhow::Result<()> {
    let bytes = read_input(path, MAX_FILE_LEN)?;
    let text = match decode_text(&bytes) {
        Err(TextError::Empty) => return Ok(()),
        decoded => decoded?,
    };
    check_toml_size(&text).map_err(|error| anyhow!(describe_toml_error(&error)))?;
    let result = match text.parse() {
        Ok(table) => flatten_table("", &table, entries),
        Err(error) => Err(anyhow!("invalid TOML: {}", describe_toml_error(&error))),
    };
    if result.is_err() {
        *entries = entries_of_valid_lines(&text);
    }
    result
}

/// Returns the entries of the lines that are valid on their own, in a file that is invalid.
fn entries_of_valid_lines(text: &str) -> Vec<ConfigEntry> {
    let mut entries = Vec::new();
    let mut table_header = "";
    for line in text.lines() {
        if line.trim_start().starts_with('[') {
            table_header = line;
        } else if let Ok(table) = format!("{table_header}\n{line}").parse() {
            _ = flatten_table("", &table, &mut entries);
        }
    }
    entries
}

/// Appends the values of `table` and its nested tables to `entries`, with `prefix` before each key.
fn flatten_table(
    prefix: &str,
    table: &Table,
    entries: &mut Vec<ConfigEntry>,
) -> anyhow::Result<()> {
    for (name, value) in table {
        let key = format!("{prefix}{name}");
        if key.len() > MAX_KEY_LEN {
            bail!("a key is longer than {MAX_KEY_LEN} bytes");
        }
        match value {
            Value::Table(nested) => flatten_table(&format!("{key}."), nested, entries)?,
            Value::Array(items) => {
                let items: Vec<String> = items
                    .iter()
                    .map(|item| scalar_to_string(&key, item))
                    .collect::<anyhow::Result<_>>()?;
                entries.push(ConfigEntry {
                    key,
                    value: items.join(","),
                });
            }
            scalar => {
                let value = scalar_to_string(&key, scalar)?;
                entries.push(ConfigEntry { key, value });
            }
        }
    }
    Ok(())
}

fn scalar_to_string(key: &str, value: &Value) -> anyhow::Result<String> {
    match value {
        Value::String(text) => Ok(text.clone()),
        Value::Integer(number) => Ok(number.to_string()),
        Value::Boolean(boolean) => Ok(boolean.to_string()),
        other => bail!(
            "{key}: expected a string, an integer or a boolean, found {}",
            other.type_str()
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the entries of a TOML document as sorted `key=value` strings.
    fn flatten(text: &str) -> anyhow::Result<Vec<String>> {
        let mut entries = Vec::new();
        flatten_table("", &text.parse()?, &mut entries)?;
        let mut lines: Vec<String> = entries
            .iter()
            .map(|entry| format!("{}={}", entry.key, entry.value))
            .collect();
        lines.sort();
        Ok(lines)
    }

    #[test]
    fn list_of_paths_may_be_quoted() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.toml");
        let quoted = format!("\"{}:b.toml\"", path.display());
        assert_eq!(split_paths(quoted.as_ref()), [path, "b.toml".into()]);
    }

    #[test]
    fn file_may_have_a_byte_order_mark_or_be_empty() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.toml");
        let text = "\u{feff}format = 'json'";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for (bytes, entry_count) in [(text.as_bytes(), 1), (&utf16, 1), (b"", 0), (b"\n", 0)] {
            std::fs::write(&path, bytes).unwrap();
            let file = read(&path);
            assert!(file.failure.is_none());
            assert_eq!(file.entries.len(), entry_count);
        }
    }

    #[test]
    fn tables_become_key_prefixes() {
        let text = "state-dir = 'raft-state'\n[gate]\ntarget = ['v0.9.3', 'v0.9.4']\nparallel = \
                    2\n[log.export]\nforce = true";
        assert_eq!(
            flatten(text).unwrap(),
            [
                "gate.parallel=2",
                "gate.target=v0.9.3,v0.9.4",
                "log.export.force=true",
                "state-dir=raft-state"
            ]
        );
    }

    #[test]
    fn nested_array_is_refused_with_its_key() {
        let error = flatten("[gate]\ntarget = [[]]").unwrap_err().to_string();
        assert!(error.starts_with("gate.target: "), "{error}");
    }
}
