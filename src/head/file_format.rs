//! Detects the format of a file that contains a block, and decodes the block.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use super::{Error, block_json};
use crate::cluster::strip_kubectl_messages;
use crate::payload::Envelope;
use crate::rpc::{JsonError, decode_object, truncate_message};
use crate::text::{TextError, decode_text, trim_pasted};

/// The object in which `cast --json` wraps its output. (foundry crates/cli/src/json.rs
/// JsonEnvelope)
#[derive(Deserialize)]
struct CastOutput<'a> {
    /// The value is unused, but the key identifies the object.
    #[serde(rename = "schema_version")]
    _schema_version: IgnoredAny,
    success: bool,
    #[serde(borrow)]
    data: Option<&'a RawValue>,
    #[serde(default)]
    errors: Vec<CastError>,
}

#[derive(Deserialize)]
struct CastError {
    message: String,
}

/// Decodes a block that is given as SSZ, as hexadecimal SSZ or as JSON, or as one of these in
/// base64.
pub(super) fn decode_file(bytes: &[u8]) -> Result<Envelope, Error> {
    let decoded_text = match decode_text(bytes) {
        // Binary SSZ can start with any bytes, including those that announce a text encoding.
        Err(TextError::Encoding { .. }) => return Ok(Envelope::decode(bytes)?),
        result => result?,
    };
    let text = trim_pasted(strip_kubectl_messages(&decoded_text));

    if text.is_empty() {
        return Ok(Envelope::decode(bytes)?);
    }
    if text.starts_with(['{', '[']) {
        return decode_json(text);
    }
    if looks_like_hex(text) {
        let digits = remove_whitespace(text).to_ascii_lowercase();
        let ssz = const_hex::decode(digits).map_err(JsonError::Hex)?;
        return Ok(Envelope::decode(&ssz)?);
    }
    if let Some(envelope) = decode_base64(text) {
        return Ok(envelope);
    }
    match Envelope::decode(bytes) {
        Ok(envelope) => Ok(envelope),
        Err(error) if looks_binary(text) => Err(error.into()),
        Err(_) => Err(JsonError::Text {
            first: truncate_message(text),
        }
        .into()),
    }
}

/// Decodes a block in JSON. If the file holds a JSON-RPC error, its message is truncated.
fn decode_json(text: &str) -> Result<Envelope, Error> {
    match block_json::decode_document(unwrap_cast_output(text)?.as_bytes()) {
        Err(Error::Json(JsonError::Answer { code, message })) => {
            Err(Error::Json(JsonError::Answer {
                code,
                message: truncate_message(&message),
            }))
        }
        result => result?.into_envelope(None),
    }
}

/// Returns the data in the output of `cast --json`. Any other JSON is returned unchanged.
fn unwrap_cast_output(json: &str) -> Result<&str, JsonError> {
    let Ok(output) = decode_object::<CastOutput<'_>>(json.as_bytes()) else {
        return Ok(json);
    };
    if !output.success {
        let message = match output.errors.first() {
            Some(error) => truncate_message(&error.message),
            None => "no reason was given".to_owned(),
        };
        return Err(JsonError::CastFailed { message });
    }
    output.data.map(RawValue::get).ok_or(JsonError::NoBlock)
}

/// Decodes a block in base64, which is how Kubernetes Secrets and Go's JSON encoder store bytes.
fn decode_base64(text: &str) -> Option<Envelope> {
    let bytes = BASE64_STANDARD.decode(remove_whitespace(text)).ok()?;
    decode_file(&bytes).ok()
}

/// Removes all white space, because `xxd` and `base64` wrap their output.
fn remove_whitespace(text: &str) -> String {
    text.split_whitespace().collect()
}

fn looks_like_hex(text: &str) -> bool {
    text.starts_with("0x")
        || text.starts_with("0X")
        || text
            .bytes()
            .all(|byte| byte.is_ascii_hexdigit() || byte.is_ascii_whitespace())
}

fn looks_binary(text: &str) -> bool {
    text.contains(|character: char| character.is_control() && !character.is_whitespace())
}
