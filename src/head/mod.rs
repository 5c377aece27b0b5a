//! Sources of an unsafe head: a file, standard input, or an execution client.

mod block_id;
mod block_json;
mod forward;
mod proxy;
mod resolver;
mod rpc;
mod secrets;
mod transaction_json;
mod trust;

use std::borrow::Cow;
use std::path::{Path, PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine};
pub use block_id::{BlockId, BlockIdError};
pub use block_json::JsonError;
use block_json::first_words;
pub(crate) use resolver::new_agent;
pub use rpc::{Endpoint, ExchangeError, RpcError};

use crate::cluster::answer_in;
use crate::durable::{ReadError, read_given};
use crate::payload::{Envelope, EnvelopeError, Head, RightHash};
use crate::report::{TextError, decode_text, plain};

/// More bytes than this aren't read. The largest blocks have a few MiB, and as JSON ten times as
/// many.
const MAX_LEN: u64 = 256 << 20;

/// Source of a block.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "a command has one or two")]
pub enum Source {
    /// A file in one of the known forms.
    File(PathBuf),
    /// The same from standard input.
    Stdin,
    /// An execution client's JSON-RPC.
    Rpc(Endpoint, BlockId),
}

/// Reasons why the head can't be loaded. The caller adds the name of the file.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum Error {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Json(#[from] JsonError),
    #[error(transparent)]
    Text(#[from] TextError),
    #[error(transparent)]
    Rpc(#[from] RpcError),
    #[error(transparent)]
    Envelope(#[from] EnvelopeError),
}

/// An unsafe head, encoded as op-conductor's log holds it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnsafeHead {
    /// The envelope's bytes.
    pub bytes: Vec<u8>,
    /// Identity of the block.
    pub head: Head,
    /// Result of recomputing its hash, unless that was not wanted.
    pub hash: Option<RightHash>,
}

/// Loads the block, once, and checks its hash if `check_hash` is set.
pub fn load(source: &Source, check_hash: bool) -> Result<UnsafeHead, Error> {
    let envelope = match source {
        Source::File(path) => decode(&read_given(path, MAX_LEN)?)?,
        Source::Stdin => decode(&read_given(Path::new("-"), MAX_LEN)?)?,
        Source::Rpc(endpoint, block) => endpoint.block(*block)?,
    };
    let hash = if check_hash {
        Some(envelope.check_hash()?)
    } else {
        None
    };
    let bytes = envelope.encode();
    // Encoding can change the form.
    let head = Head::peek(&bytes).map_err(EnvelopeError::from)?;
    Ok(UnsafeHead { bytes, head, hash })
}

/// SSZ, SSZ as hexadecimal text, JSON, or one of these in base64.
fn decode(bytes: &[u8]) -> Result<Envelope, Error> {
    let text = match decode_text(bytes) {
        // A block's first bytes can be anything.
        Err(TextError::Encoding { .. }) => Cow::default(),
        text => text?,
    };
    match plain(answer_in(&text)) {
        text if text.starts_with(['{', '[']) => {
            block_json::envelope(text.as_bytes()).map_err(|error| match error {
                Error::Json(JsonError::Answer { code, message }) => JsonError::Answer {
                    code,
                    message: first_words(&message),
                }
                .into(),
                other => other,
            })
        }
        text if text.starts_with("0x") || text.starts_with("0X") || is_hex(text) => {
            Ok(Envelope::decode(
                &const_hex::decode(joined(text).to_ascii_lowercase()).map_err(JsonError::Hex)?,
            )?)
        }
        "" => Ok(Envelope::decode(bytes)?),
        // As a Secret has it, and as Go writes bytes in JSON.
        text if let Some(envelope) = BASE64_STANDARD
            .decode(joined(text))
            .ok()
            .and_then(|bytes| decode(&bytes).ok()) =>
        {
            Ok(envelope)
        }
        text => Envelope::decode(bytes).map_err(|error| {
            match text.contains(|letter: char| letter.is_control() && !letter.is_whitespace()) {
                true => error.into(),
                false => JsonError::Text {
                    first: first_words(text),
                }
                .into(),
            }
        }),
    }
}

/// xxd and base64 break their lines.
fn joined(text: &str) -> String {
    text.split_whitespace().collect()
}

fn is_hex(text: &str) -> bool {
    !text.is_empty()
        && text
            .bytes()
            .all(|byte| byte.is_ascii_hexdigit() || byte.is_ascii_whitespace())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::Version;

    fn vector(name: &str) -> PathBuf {
        PathBuf::from(env!("CARGO_MANIFEST_DIR"))
            .join("tests/vectors/payload")
            .join(name)
    }

    fn from_file(name: &str) -> Result<UnsafeHead, Error> {
        load(&Source::File(vector(name)), true)
    }

    /// The three forms of each block were made by op-service/eth and op-geth; see
    /// tests/vectors/payload/README.md.
    #[test]
    fn every_form_of_a_block_gives_the_bytes_of_go() {
        for block in [
            "v3",
            "v4",
            "v4-3-txs",
            "v3-no-txs",
            "v3-isthmus",
            "v4-tx-types",
            "v4-base-fee",
        ] {
            let ssz = std::fs::read(vector(&format!("{block}.ssz"))).unwrap();
            for form in ["ssz", "engine.json", "block.json"] {
                let head = from_file(&format!("{block}.{form}"))
                    .unwrap_or_else(|error| panic!("{block}.{form}: {error}"));
                assert_eq!(head.bytes, ssz, "{block}.{form}");
            }
            let digits = const_hex::encode(&ssz);
            let lines: Vec<&str> = digits
                .as_bytes()
                .chunks(60)
                .map(|line| str::from_utf8(line).unwrap())
                .collect();
            for hex in [
                format!("0x{digits}\n"),
                format!("\"0x{digits}\""),
                lines.join("\n"),
            ] {
                assert_eq!(
                    decode(hex.as_bytes()).unwrap().encode(),
                    ssz,
                    "{block} as hex"
                );
            }
            let json = std::fs::read_to_string(vector(&format!("{block}.block.json"))).unwrap();
            let utf16: Vec<u8> = format!("\u{feff}{json}")
                .encode_utf16()
                .flat_map(u16::to_le_bytes)
                .collect();
            assert_eq!(decode(&utf16).unwrap().encode(), ssz, "{block} in UTF-16");
        }
    }

    #[test]
    fn blocks_before_ecotone_are_refused_with_the_reason() {
        for form in ["engine.json", "block.json"] {
            let error = from_file(&format!("v2.{form}")).unwrap_err();
            assert!(
                matches!(error, Error::Envelope(EnvelopeError::BeforeEcotone(_))),
                "{form}: {error}"
            );
        }
        let mut block: serde_json::Value =
            serde_json::from_slice(&std::fs::read(vector("v2.block.json")).unwrap()).unwrap();
        let version = |block: &serde_json::Value| match decode(block.to_string().as_bytes()) {
            Err(Error::Envelope(EnvelopeError::BeforeEcotone(version))) => version,
            other => panic!("{other:?}"),
        };
        assert_eq!(version(&block), Version::V2);
        block
            .as_object_mut()
            .unwrap()
            .retain(|name, _| !name.starts_with("withdrawals"));
        assert_eq!(
            version(&block),
            Version::V1,
            "without withdrawals it is older"
        );
    }

    #[test]
    fn a_block_with_another_hash_is_refused_unless_told_otherwise() {
        let text = std::fs::read_to_string(vector("v3.block.json")).unwrap();
        let changed = text.replace("\"gasUsed\": \"0xb741\"", "\"gasUsed\": \"0xb742\"");
        assert_ne!(text, changed);
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("block.json");
        std::fs::write(&path, changed).unwrap();
        let error = load(&Source::File(path.clone()), true).unwrap_err();
        assert!(
            matches!(
                error,
                Error::Envelope(EnvelopeError::Hash { number: 100, .. })
            ),
            "{error}"
        );
        assert!(load(&Source::File(path), false).is_ok());
    }

    #[test]
    fn what_is_no_block_is_named() {
        let inputs = [
            "hello",
            "{",
            "{\"a\": 1}",
            "0xzz",
            r#"{"jsonrpc":"2.0","id":1,"result":null}"#,
            r#"{"jsonrpc":"2.0","id":1,"error":{"code":-32000,"message":"boom"}}"#,
        ];
        insta::assert_snapshot!(
            inputs
                .map(|text| decode(text.as_bytes()).unwrap_err().to_string())
                .join("\n")
        );
    }

    #[test]
    fn a_block_with_hashes_only_says_what_to_ask_for() {
        let text = std::fs::read_to_string(vector("v3.block.json")).unwrap();
        let mut block: serde_json::Value = serde_json::from_str(&text).unwrap();
        block["transactions"] = serde_json::json!([block["transactions"][0]["hash"]]);
        let error = decode(block.to_string().as_bytes()).unwrap_err();
        assert!(
            matches!(error, Error::Json(JsonError::HashesOnly)),
            "{error}"
        );
    }
}
