//! Detects the format of a file that contains a block, and decodes the block.

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use super::{Error, block_json};
use crate::payload::Envelope;
use crate::rpc::{JsonError, decode_object, truncate_message};
use crate::text::{TextError, check_json_size, decode_text, trim_pasted};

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
    #[serde(borrow)]
    errors: Option<&'a RawValue>,
}

#[derive(Deserialize)]
struct CastError {
    message: String,
}

/// Decodes a block that is given as SSZ, as hexadecimal SSZ or as JSON.
pub(super) fn decode_file(bytes: &[u8]) -> Result<Envelope, Error> {
    let text = match decode_text(bytes) {
        // Binary SSZ is never text, because its offsets contain zero bytes.
        Err(TextError::Encoding { .. }) if bytes.windows(2).any(|pair| pair == [0, 0]) => {
            return Ok(Envelope::decode(bytes)?);
        }
        result => result?,
    };

    let content = trim_pasted(&text);
    if looks_like_hex(content) {
        // `xxd -p` wraps its output.
        let mut digits: String = content.split_whitespace().collect();
        digits.make_ascii_lowercase();
        let ssz = const_hex::decode(digits).map_err(JsonError::Hex)?;
        return Ok(Envelope::decode(&ssz)?);
    }
    // The parser counts the lines from the start of its text, so only a pasted block is trimmed.
    if text.trim() == content {
        decode_json(&text)
    } else {
        decode_json(content)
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
        let message = output
            .errors
            .and_then(first_cast_error)
            .unwrap_or_else(|| "no reason was given".to_owned());
        return Err(JsonError::CastFailed { message });
    }
    output.data.map(RawValue::get).ok_or(JsonError::NoBlock)
}

/// Returns the truncated message of the first element in cast's list of errors.
fn first_cast_error(errors: &RawValue) -> Option<String> {
    check_json_size(errors.get().as_bytes()).ok()?;
    let errors: Vec<CastError> = serde_json::from_str(errors.get()).ok()?;
    Some(truncate_message(&errors.first()?.message))
}

fn looks_like_hex(text: &str) -> bool {
    text.starts_with("0x")
        || text.starts_with("0X")
        || text
            .bytes()
            .all(|byte| byte.is_ascii_hexdigit() || byte.is_ascii_whitespace())
}
