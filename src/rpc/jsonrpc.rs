//! Encodes JSON-RPC 2.0 requests, and decodes their responses.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use serde_json::error::Category;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::error::JsonError;
use crate::text::check_json_size;

/// The code that is reported for an `error` member that is not a JSON-RPC error object.
const MALFORMED_ERROR_CODE: i64 = 0;

/// A response whose result and error are not decoded yet.
#[derive(Deserialize)]
struct RawResponse<'a> {
    #[serde(borrow)]
    error: Option<&'a RawValue>,
    #[serde(borrow, default, deserialize_with = "keep_null")]
    result: Option<&'a RawValue>,
}

/// The error object of a response.
#[derive(Deserialize)]
struct ErrorObject {
    code: i64,
    message: String,
}

/// Returns the body of a request with a single call.
pub(crate) fn encode_request(method: &str, params: &Value) -> String {
    request_object(1, method, params).to_string()
}

/// Returns one call, for use alone or in a batch.
pub(super) fn request_object(id: usize, method: &str, params: &Value) -> Value {
    json!({"jsonrpc": "2.0", "id": id, "method": method, "params": params})
}

/// Decodes the result of a response. A missing result is decoded as `null`.
pub(super) fn decode_result<T: DeserializeOwned>(body: &[u8]) -> Result<T, JsonError> {
    let response: RawResponse<'_> = decode_object(body)?;
    if let Some(error) = response.error {
        return Err(decode_unredacted_error(error));
    }
    let part = "the result";
    let result = response.result.map_or("null", RawValue::get).as_bytes();
    check_json_size(result).map_err(|cause| JsonError::Part { part, cause })?;
    decode_part(part, result)
}

/// Returns the unredacted message of the JSON-RPC error in `body`, if `body` has a valid one.
pub(super) fn find_error_message(body: &[u8]) -> Option<String> {
    let response: RawResponse<'_> = decode_object(body).ok()?;
    let error: ErrorObject = serde_json::from_str(response.error?.get()).ok()?;
    Some(error.message)
}

/// Returns whether any call in `body`, which is one response or a batch, has failed with `code`.
pub(super) fn has_error_code(body: &[u8], code: i64) -> bool {
    // Nearly all responses lack the digits, and need not be decoded twice.
    let has_digits = str::from_utf8(body).is_ok_and(|text| text.contains(&code.to_string()));
    if !has_digits || check_json_size(body).is_err() {
        return false;
    }
    let responses: Vec<RawResponse<'_>> = match decode_object(body) {
        Ok(response) => vec![response],
        Err(_) => serde_json::from_slice(body).unwrap_or_default(),
    };
    let mut errors = responses.iter().filter_map(|response| response.error);
    errors.any(|error| {
        serde_json::from_str(error.get()).is_ok_and(|error: ErrorObject| error.code == code)
    })
}

/// Decodes the `error` member of a response. If it is malformed, its JSON text becomes the message.
///
/// The message is complete. The caller must redact it first, and then truncate it.
pub(crate) fn decode_unredacted_error(error: &RawValue) -> JsonError {
    match serde_json::from_str(error.get()) {
        Ok(ErrorObject { code, message }) => JsonError::Answer { code, message },
        Err(_) => JsonError::Answer {
            code: MALFORMED_ERROR_CODE,
            message: error.get().to_owned(),
        },
    }
}

/// Decodes a JSON object. Any other JSON value is reported as [`JsonError::Unknown`].
pub(crate) fn decode_object<'a, T: Deserialize<'a>>(json: &'a [u8]) -> Result<T, JsonError> {
    // serde would accept an array for a struct, with one element for each field.
    if json.trim_ascii_start().starts_with(b"[") {
        return Err(JsonError::Unknown);
    }
    serde_json::from_slice(json).map_err(|error| match error.classify() {
        Category::Syntax | Category::Eof => JsonError::Syntax(error),
        Category::Data | Category::Io => JsonError::Unknown,
    })
}

/// Decodes a part of a document. An error message calls that part `part`.
pub(crate) fn decode_part<'a, T: Deserialize<'a>>(
    part: &'static str,
    json: &'a [u8],
) -> Result<T, JsonError> {
    serde_json::from_slice(json).map_err(|cause| JsonError::Part { part, cause })
}

/// Deserializes an optional field so that `null` is `Some`, and only a missing field is `None`.
pub(crate) fn keep_null<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<&'de RawValue>, D::Error> {
    <&RawValue>::deserialize(deserializer).map(Some)
}
