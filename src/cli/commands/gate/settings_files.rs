//! Reads the files of `--conductor-settings` and `--rollup-config`, and refuses those on which no
//! release could be tested.

use std::path::Path;

use anyhow::anyhow;
use encoding_rs::Encoding;
use serde_json::Value;

use crate::cli::failure::{Failure, Message};
use crate::durable::read_input;
use crate::gate::{SettingsError, Untested};
use crate::text::{check_json_size, decode_text};

/// The maximum size of either file.
const MAX_FILE_LEN: u64 = 16 << 20;

/// The fields without which every release exits. (op-node/rollup/types.go Config.Check)
const REQUIRED_FIELDS: [&str; 10] = [
    "/genesis/l1/hash",
    "/genesis/l2/hash",
    "/genesis/l2_time",
    "/genesis/system_config",
    "/block_time",
    "/seq_window_size",
    "/l1_chain_id",
    "/l2_chain_id",
    "/batch_inbox_address",
    "/deposit_contract_address",
];

const ROLLUP_CONFIG_HINT: &str =
    "pass the chain's rollup.json, or the result of op-node's optimism_rollupConfig";

/// Returns the text of a settings file. A byte order mark stays, because it breaks a script.
pub(super) fn read_settings(path: &Path) -> Result<String, Failure> {
    read_marked_text(path).map_err(|error| Failure::new(error).context("--conductor-settings"))
}

/// Returns the failure for a settings file that cannot be tested, with the ways forward.
pub(super) fn describe_refusal(error: &SettingsError) -> Failure {
    let mut hint = Message::with_command(
        "to get the list of a running op-conductor, see",
        "op-conductor-init explain guides/upgrade-testing#settings-of-a-running-op-conductor",
    );
    let items: &[Untested] = match error {
        SettingsError::NoSettings { items } => items,
        SettingsError::Untested { items, accept_flag } => {
            hint = hint.followed_by(Message::with_command(
                "hint: to run the test without these items, pass",
                accept_flag,
            ));
            items
        }
        SettingsError::File(_) => &[],
    };
    let mut message = Message::from(error.to_string());
    for item in items {
        message = message.followed_by(format!("  {item}").into());
    }
    Failure::new(message)
        .context("--conductor-settings")
        .hint(hint)
}

/// Returns the content of a rollup configuration, in the encoding that op-conductor reads.
pub(super) fn read_rollup_config(path: &Path) -> Result<Vec<u8>, Failure> {
    let text =
        read_marked_text(path).map_err(|error| Failure::new(error).context("--rollup-config"))?;
    let text = text.trim_start_matches('\u{feff}');
    let parsed =
        check_json_size(text.as_bytes()).and_then(|()| serde_json::from_str::<Value>(text));
    let (problem, hint) = match parsed {
        Ok(response) if response["result"]["genesis"].is_object() => (
            "found a JSON-RPC response".to_owned(),
            "extract the configuration with `jq .result`",
        ),
        Ok(config) => match REQUIRED_FIELDS
            .iter()
            .find(|field| config.pointer(field).is_none())
        {
            None => return Ok(text.into()),
            Some(field) => (format!("found JSON without {field}"), ROLLUP_CONFIG_HINT),
        },
        Err(error) => (format!("found no JSON: {error}"), ROLLUP_CONFIG_HINT),
    };
    let error = anyhow!(
        "{}: expected a rollup configuration, {problem}",
        path.display()
    );
    Err(Failure::new(error).context("--rollup-config").hint(hint))
}

/// Reads a text file that must not be empty. A failed `<(helm template ...)` leaves an empty one.
/// The text begins with a byte order mark if the file does.
fn read_marked_text(path: &Path) -> anyhow::Result<String> {
    let bytes = read_input(path, MAX_FILE_LEN)?;
    let text = decode_text(&bytes).map_err(|error| anyhow!("{}: {error}", path.display()))?;
    if text.trim().is_empty() {
        return Err(anyhow!(
            "{}: the file is empty; check the command that wrote it",
            path.display()
        ));
    }
    if Encoding::for_bom(&bytes).is_some() {
        return Ok(format!("\u{feff}{text}"));
    }
    Ok(text.into_owned())
}
