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

use super::failure::Failure;
use crate::durable::read_given;
use crate::report::{TextError, decode_text, describe_toml_error, plain};

/// More than anybody would write.
const MAX_LEN: u64 = 1 << 20;

/// The paths of a list, with colons between them. One that exists is meant, whatever it is called.
pub(super) fn paths(list: &OsStr) -> Vec<PathBuf> {
    let meant = |path: &OsStr| -> OsString {
        path.to_str().filter(|_| !Path::new(path).exists()).map_or(path, |text| plain(text).as_ref()).to_owned()
    };
    std::env::split_paths(&meant(list)).map(|path| meant(path.as_os_str()).into()).collect()
}

/// Keys with the names of their tables, as in `gate.target`, and their values.
pub(super) fn read(path: &Path) -> Result<Vec<(String, String)>, Failure> {
    let values = || {
        let bytes = read_given(path, MAX_LEN)?;
        let text = match decode_text(&bytes) {
            // It sets nothing.
            Err(TextError::Empty) => return Ok(Vec::new()),
            text => text?,
        };
        let mut values = Vec::new();
        add("", &text.parse().map_err(|error| anyhow!("not TOML: {}", describe_toml_error(&error)))?, &mut values)?;
        anyhow::Ok(values)
    };
    values().with_context(|| format!("the configuration file {}", path.display())).map_err(Failure::unable)
}

fn add(above: &str, table: &Table, values: &mut Vec<(String, String)>) -> anyhow::Result<()> {
    for (key, value) in table {
        let key = format!("{above}{key}");
        match value {
            Value::Table(below) => add(&format!("{key}."), below, values)?,
            Value::Array(items) => {
                let items: anyhow::Result<Vec<String>> = items.iter().map(|item| text(&key, item)).collect();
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
        other => bail!("{key}: expected text, a number, true or false, found {}", other.type_str()),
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
            assert_eq!(read(&path).unwrap().len(), keys);
        }
    }

    #[test]
    fn a_table_is_a_verb_and_a_key_its_flag() {
        let text =
            "state-dir = 'raft-state'\n[gate]\ntarget = ['v0.9.3', 'v0.9.4']\nparallel = 2\n[log.export]\nforce = true";
        let expected = [
            ("gate.parallel", "2"),
            ("gate.target", "v0.9.3,v0.9.4"),
            ("log.export.force", "true"),
            ("state-dir", "raft-state"),
        ];
        let mut found = values(text).unwrap();
        found.sort();
        assert_eq!(found, expected.map(|(name, value)| (name.to_owned(), value.to_owned())));
        assert_eq!(
            values("[gate]\ntarget = [[]]").unwrap_err().to_string(),
            "gate.target: expected text, a number, true or false, found array"
        );
    }
}
