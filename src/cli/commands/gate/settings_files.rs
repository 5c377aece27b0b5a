//! Reads the settings files and the rollup configuration, and refuses those on which no
//! release could be tested.

use std::path::Path;

use anyhow::anyhow;
use encoding_rs::Encoding;
use serde_json::Value;

use crate::cli::failure::{Failure, Message};
use crate::durable::read_input;
use crate::gate::{
    ImageError, Settings, SettingsError, SettingsFile, SettingsInput, Target, Untested, sha256,
};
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

/// A flag that names a settings file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SettingsFlag {
    New,
    Old,
}

impl SettingsFlag {
    const fn name(self) -> &'static str {
        match self {
            SettingsFlag::New => "--conductor-settings",
            SettingsFlag::Old => "--old-conductor-settings",
        }
    }
}

/// Returns the settings that the file at `path` adds to the rest of the `input`.
pub(super) fn read_settings(
    flag: SettingsFlag,
    path: Option<&Path>,
    input: SettingsInput<'_>,
) -> Result<Settings, Failure> {
    let file = path.map(read_marked_text).transpose();
    let file = file.map_err(|error| Failure::new(error).context(flag.name()))?;
    let source = path.zip(file.as_ref()).map(|(path, file)| SettingsFile {
        path: path.display().to_string(),
        is_old: flag == SettingsFlag::Old,
        sha256: file.sha256.clone(),
    });
    let input = SettingsInput {
        file: file.as_ref().map(|file| file.text.as_str()),
        source,
        ..input
    };
    Settings::new(input).map_err(|error| describe_refusal(flag, &error))
}

/// Returns the image that the `settings` of `flag` name. Its name is never taken for a release.
pub(super) fn deployed_target(flag: SettingsFlag, settings: &Settings) -> Result<Target, Failure> {
    let error = match settings.image() {
        Ok(name) => return Ok(Target::Image(name.to_owned())),
        Err(error) => error,
    };
    let name_target = "name what to test with --target or --upgrade";
    let hint = match error {
        ImageError::Missing | ImageError::Differs { .. } => name_target.to_owned(),
        ImageError::Untagged { .. } => format!(
            "add the tag to the file, or pass the output of `kubectl kustomize` if that sets it, or \
             {name_target}"
        ),
        ImageError::Placeholder { .. } => format!(
            "pass the rendered file, such as the output of `kubectl kustomize` or of `docker \
             compose config`, or {name_target}"
        ),
    };
    Err(Failure::new(error).context(flag.name()).hint(hint))
}

/// Returns the failure for a settings file that cannot be tested, with the ways forward.
fn describe_refusal(flag: SettingsFlag, error: &SettingsError) -> Failure {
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
    Failure::new(message).context(flag.name()).hint(hint)
}

/// Returns the content of a rollup configuration, in the encoding that op-conductor reads.
pub(super) fn read_rollup_config(path: &Path) -> Result<Vec<u8>, Failure> {
    let file =
        read_marked_text(path).map_err(|error| Failure::new(error).context("--rollup-config"))?;
    let text = file.text.trim_start_matches('\u{feff}');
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

struct TextFile {
    /// The text. It begins with a byte order mark if the file does, because that breaks a script.
    text: String,
    sha256: String,
}

/// Reads a text file that must not be empty. A failed `<(helm template ...)` leaves an empty one.
fn read_marked_text(path: &Path) -> anyhow::Result<TextFile> {
    let bytes = read_input(path, MAX_FILE_LEN)?;
    let text = decode_text(&bytes).map_err(|error| anyhow!("{}: {error}", path.display()))?;
    if text.trim().is_empty() {
        return Err(anyhow!(
            "{}: the file is empty; check the command that wrote it",
            path.display()
        ));
    }
    let mark = Encoding::for_bom(&bytes).map_or("", |_| "\u{feff}");
    Ok(TextFile {
        text: format!("{mark}{text}"),
        sha256: sha256(&bytes),
    })
}
