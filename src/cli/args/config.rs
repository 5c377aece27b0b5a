//! A file with flags, for those who run the same checks in many places: a table for each verb, a key for each flag.
//!
//! ```toml
//! [gate]
//! target = ["v0.9.3", "v0.9.4"]
//! upgrade = "v0.9.3..v0.9.4"
//! [verify]
//! ignore = ["CLUSTER-006"]
//! ```
//!
//! Values are as those of variables. A flag counts more, and a variable too.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail};
use toml::{Table, Value};

use crate::cli::failure::Failure;
use crate::durable::read_given;
use crate::report::{TextError, decode_text, describe_toml_error, plain};

/// More than anybody would write.
const MAX_LEN: u64 = 1 << 20;

/// The paths of a list, with colons between them. One that exists is meant, whatever it is called.
pub(crate) fn paths(list: &OsStr) -> Vec<PathBuf> {
    let meant = |path: &OsStr| -> OsString {
        path.to_str()
            .filter(|_| !Path::new(path).exists())
            .map_or(path, |text| plain(text).as_ref())
            .to_owned()
    };
    std::env::split_paths(&meant(list))
        .map(|path| meant(path.as_os_str()).into())
        .collect()
}

/// The contents of a configuration file.
pub(crate) struct ConfigFile {
    /// Keys with the names of their tables, as in `gate.target`, and their values.
    pub values: Vec<(String, String)>,
    /// The first error. The values are then incomplete, and only serve to find the reports in which to record the failure.
    pub failure: Option<Failure>,
}

/// Reads a configuration file, or as much of it as is valid.
pub(crate) fn read(path: &Path) -> ConfigFile {
    let mut values = Vec::new();
    let result = read_into(path, &mut values)
        .with_context(|| format!("cannot load the configuration file {}", path.display()));
    ConfigFile {
        values,
        failure: result.err().map(Failure::unable),
    }
}

fn read_into(path: &Path, values: &mut Vec<(String, String)>) -> anyhow::Result<()> {
    let bytes = read_given(path, MAX_LEN)?;
    let text = match decode_text(&bytes) {
        // An empty file sets nothing.
        Err(TextError::Empty) => return Ok(()),
        text => text?,
    };
    let result = match text.parse() {
        Ok(table) => add("", &table, values),
        Err(error) => Err(anyhow!("invalid TOML: {}", describe_toml_error(&error))),
    };
    if result.is_err() {
        *values = values_of_valid_lines(&text);
    }
    result
}

/// Returns the values of the lines that are valid on their own, in a file that is not valid as a whole.
fn values_of_valid_lines(text: &str) -> Vec<(String, String)> {
    let mut values = Vec::new();
    let mut table_header = "";
    for line in text.lines() {
        if line.trim_start().starts_with('[') {
            table_header = line;
        } else if let Ok(table) = format!("{table_header}\n{line}").parse() {
            _ = add("", &table, &mut values);
        }
    }
    values
}

fn add(above: &str, table: &Table, values: &mut Vec<(String, String)>) -> anyhow::Result<()> {
    for (key, value) in table {
        let key = format!("{above}{key}");
        match value {
            Value::Table(below) => add(&format!("{key}."), below, values)?,
            Value::Array(items) => {
                let items: anyhow::Result<Vec<String>> =
                    items.iter().map(|item| text(&key, item)).collect();
                values.push((key, items?.join(",")));
            }
            value => values.push((key.clone(), text(&key, value)?)),
        }
    }
    Ok(())
}

fn text(key: &str, value: &Value) -> anyhow::Result<String> {
    Ok(match value {
        Value::String(text) => text.clone(),
        Value::Integer(number) => number.to_string(),
        Value::Boolean(yes) => yes.to_string(),
        other => bail!(
            "{key}: expected a string, an integer or a boolean, found {}",
            other.type_str()
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(text: &str) -> anyhow::Result<Vec<(String, String)>> {
        let mut values = Vec::new();
        add("", &text.parse()?, &mut values).map(|()| values)
    }

    #[test]
    fn a_file_is_read_as_editors_save_it_and_found_by_a_name_in_quotes() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.toml");
        let text = "\u{feff}format = 'json'";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let quoted = OsString::from(format!("\"{}:b.toml\"", path.display()));
        assert_eq!(paths(&quoted), [path.clone(), "b.toml".into()]);
        for (bytes, keys) in [(text.as_bytes(), 1), (&utf16, 1), (b"", 0), (b"\n", 0)] {
            std::fs::write(&path, bytes).unwrap();
            let file = read(&path);
            assert_eq!((file.values.len(), file.failure.is_none()), (keys, true));
        }
    }

    #[test]
    fn a_table_is_a_verb_and_a_key_its_flag() {
        let text = "state-dir = 'raft-state'\n[gate]\ntarget = ['v0.9.3', 'v0.9.4']\nparallel = 2\n[log.export]\nforce = true";
        let expected = [
            ("gate.parallel", "2"),
            ("gate.target", "v0.9.3,v0.9.4"),
            ("log.export.force", "true"),
            ("state-dir", "raft-state"),
        ];
        let mut found = values(text).unwrap();
        found.sort();
        assert_eq!(
            found,
            expected.map(|(name, value)| (name.to_owned(), value.to_owned()))
        );
        assert!(
            values("[gate]\ntarget = [[]]")
                .unwrap_err()
                .to_string()
                .starts_with("gate.target: ")
        );
    }
}
