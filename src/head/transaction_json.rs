//! Converts the transactions in a JSON block back to their consensus encoding.
//!
//! Execution clients differ in which extra fields they print, and in whether they omit fields that
//! are zero or false. op-geth and op-erigon print `isSystemTx` only if it is true, and op-reth and
//! Nethermind always print it. op-reth and Nethermind print a `mint` of zero, and op-erigon prints
//! no `yParity`. Therefore a field with a default value is optional, `null` is the same as absent,
//! and unknown fields are ignored. Each encoding is compared with the hash of its transaction.

use std::fmt;

use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::payload::rlp::{Encode, encode_list};
use crate::payload::{Hash, Hex, MAX_TRANSACTIONS, Uint, keccak256};
use crate::text::check_list_size;

type Address = Hex<[u8; 20]>;
type Bytes = Hex<Vec<u8>>;
type U64 = Uint<8>;
type U256 = Uint<32>;

// The transaction types of an OP Stack chain.
const LEGACY: u8 = 0;
const ACCESS_LIST: u8 = 1;
const DYNAMIC_FEE: u8 = 2;
const SET_CODE: u8 = 4;
const POST_EXEC: u8 = 0x7d;
const DEPOSIT: u8 = 0x7e;

/// The transactions of a block or an execution payload, in their consensus encoding. (EIP-2718)
#[derive(Debug, Default)]
pub(super) struct TransactionList {
    pub(super) encoded: Vec<Vec<u8>>,
    /// Whether the list has strings instead of objects. In an execution payload, the strings are
    /// encoded transactions. In a block, they are only hashes.
    pub(super) has_hex_strings: bool,
    /// The transactions whose entries in `encoded` are empty or do not match their hashes.
    pub(super) unencoded: Vec<UnencodedTransaction>,
}

impl TransactionList {
    /// Encodes and appends one element of a JSON list. If the element has a hash, with which its
    /// bytes can be requested, a failure is recorded in `unencoded` instead of being returned.
    fn push(&mut self, json: &str) -> Result<(), TransactionError> {
        self.has_hex_strings |= json.starts_with('"');
        let result = encode_element(json);
        let Ok(TransactionHash { hash }) = serde_json::from_str(json) else {
            self.encoded.push(result?);
            return Ok(());
        };

        let index = self.encoded.len();
        let (encoded, cause) = match result {
            Ok(encoded) if keccak256(&encoded) == hash.0 => (encoded, None),
            Ok(encoded) => (encoded, Some(TransactionError::HashMismatch)),
            Err(error) => (Vec::new(), Some(error)),
        };
        self.encoded.push(encoded);
        if let Some(cause) = cause {
            self.unencoded
                .push(UnencodedTransaction { index, hash, cause });
        }
        Ok(())
    }
}

/// A transaction whose consensus encoding could not be derived from its JSON.
#[derive(Debug)]
pub(super) struct UnencodedTransaction {
    /// The position in the block.
    pub(super) index: usize,
    /// The hash that the JSON states.
    pub(super) hash: Hash,
    pub(super) cause: TransactionError,
}

/// The hash of a transaction, which is decoded separately because the other fields may be invalid.
#[derive(Deserialize)]
struct TransactionHash {
    hash: Hash,
}

/// The fields of all transaction types. Each number has as many bits as Go's encoder accepts.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Transaction {
    r#type: Option<U64>,
    chain_id: Option<U256>,
    nonce: Option<U64>,
    gas: Option<U64>,
    gas_price: Option<U256>,
    max_fee_per_gas: Option<U256>,
    max_priority_fee_per_gas: Option<U256>,
    to: Option<Address>,
    value: Option<U256>,
    input: Option<Bytes>,
    access_list: Option<Vec<AccessListItem>>,
    authorization_list: Option<Vec<Authorization>>,
    y_parity: Option<U256>,
    v: Option<U256>,
    r: Option<U256>,
    s: Option<U256>,
    // Only deposits encode the remaining fields.
    source_hash: Option<Hash>,
    from: Option<Address>,
    mint: Option<U256>,
    is_system_tx: Option<Box<RawValue>>,
}

/// An entry of an access list. (EIP-2930)
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct AccessListItem {
    address: Address,
    storage_keys: Option<Vec<Hash>>,
}

/// An entry of an authorization list. (EIP-7702)
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Authorization {
    chain_id: U256,
    address: Address,
    nonce: U64,
    y_parity: U64,
    r: U256,
    s: U256,
}

/// The reason why an element of a transaction list cannot be encoded.
#[derive(Debug, thiserror::Error)]
pub(super) enum TransactionError {
    #[error("expected a transaction")]
    NotATransaction,
    #[error("not hexadecimal: {0}")]
    InvalidHex(#[from] const_hex::FromHexError),
    #[error(transparent)]
    InvalidField(#[from] serde_json::Error),
    #[error("missing field `{0}`")]
    MissingField(&'static str),
    #[error("isSystemTx: expected true or false")]
    InvalidSystemFlag,
    #[error("the encoding does not match the transaction's hash")]
    HashMismatch,
    #[error("type {0:#x} is not supported")]
    UnsupportedType(u64),
}

/// The fields that have a value whatever the transaction type is.
struct CommonFields<'a> {
    /// The recipient, which is empty if the transaction creates a contract.
    to: &'a [u8],
    value: U256,
    input: &'a Bytes,
    is_system_tx: bool,
}

impl Transaction {
    /// Returns the consensus encoding. (op-geth core/types: tx_legacy.go and its siblings,
    /// deposit_tx.go, post_exec_tx.go)
    fn encode(&self) -> Result<Vec<u8>, TransactionError> {
        let common = CommonFields {
            is_system_tx: self.parse_system_flag()?,
            input: required(self.input.as_ref(), "input")?,
            to: self.to.as_ref().map_or(&[][..], |address| &address.0),
            value: self.value.unwrap_or(U256::ZERO),
        };
        let tx_type = u64::from(self.r#type.unwrap_or(U64::ZERO));
        match u8::try_from(tx_type) {
            Ok(LEGACY) => self.encode_legacy(&common),
            Ok(tx_type @ (ACCESS_LIST | DYNAMIC_FEE | SET_CODE)) => {
                self.encode_typed(tx_type, &common)
            }
            Ok(DEPOSIT) => self.encode_deposit(&common),
            Ok(POST_EXEC) => Ok([&[POST_EXEC], &common.input.0[..]].concat()),
            _ => Err(TransactionError::UnsupportedType(tx_type)),
        }
    }

    /// Parses `isSystemTx`, which clients print as a boolean or as a quantity.
    fn parse_system_flag(&self) -> Result<bool, TransactionError> {
        match self.is_system_tx.as_deref().map(RawValue::get) {
            None | Some("false" | "\"0x0\"") => Ok(false),
            Some("true" | "\"0x1\"") => Ok(true),
            Some(_) => Err(TransactionError::InvalidSystemFlag),
        }
    }

    /// Encodes a legacy transaction, which has no type byte.
    fn encode_legacy(&self, common: &CommonFields<'_>) -> Result<Vec<u8>, TransactionError> {
        let fields: [&dyn Encode; 9] = [
            required(self.nonce.as_ref(), "nonce")?,
            required(self.gas_price.as_ref(), "gasPrice")?,
            required(self.gas.as_ref(), "gas")?,
            &common.to,
            &common.value,
            common.input,
            required(self.v.as_ref(), "v")?,
            required(self.r.as_ref(), "r")?,
            required(self.s.as_ref(), "s")?,
        ];
        let mut encoded = Vec::new();
        encode_list(&fields, &mut encoded);
        Ok(encoded)
    }

    /// Encodes an access list, dynamic fee or set code transaction. These share most of their
    /// fields.
    fn encode_typed(
        &self,
        tx_type: u8,
        common: &CommonFields<'_>,
    ) -> Result<Vec<u8>, TransactionError> {
        let empty_access_list = Vec::new();
        let mut fields: Vec<&dyn Encode> = Vec::with_capacity(13);
        fields.push(required(self.chain_id.as_ref(), "chainId")?);
        fields.push(required(self.nonce.as_ref(), "nonce")?);
        if tx_type == ACCESS_LIST {
            fields.push(required(self.gas_price.as_ref(), "gasPrice")?);
        } else {
            fields.push(required(
                self.max_priority_fee_per_gas.as_ref(),
                "maxPriorityFeePerGas",
            )?);
            fields.push(required(self.max_fee_per_gas.as_ref(), "maxFeePerGas")?);
        }
        fields.push(required(self.gas.as_ref(), "gas")?);
        fields.push(&common.to);
        fields.push(&common.value);
        fields.push(common.input);
        fields.push(self.access_list.as_ref().unwrap_or(&empty_access_list));
        if tx_type == SET_CODE {
            fields.push(required(
                self.authorization_list.as_ref(),
                "authorizationList",
            )?);
        }
        fields.push(required(
            self.y_parity.as_ref().or(self.v.as_ref()),
            "yParity",
        )?);
        fields.push(required(self.r.as_ref(), "r")?);
        fields.push(required(self.s.as_ref(), "s")?);

        let mut encoded = vec![tx_type];
        encode_list(&fields, &mut encoded);
        Ok(encoded)
    }

    /// Encodes a deposit transaction, which has no signature.
    fn encode_deposit(&self, common: &CommonFields<'_>) -> Result<Vec<u8>, TransactionError> {
        let mint = self.mint.unwrap_or(U256::ZERO);
        let fields: [&dyn Encode; 8] = [
            required(self.source_hash.as_ref(), "sourceHash")?,
            required(self.from.as_ref(), "from")?,
            &common.to,
            &mint,
            &common.value,
            required(self.gas.as_ref(), "gas")?,
            &common.is_system_tx,
            common.input,
        ];
        let mut encoded = vec![DEPOSIT];
        encode_list(&fields, &mut encoded);
        Ok(encoded)
    }
}

/// Returns the value of a field, or an error with the field's JSON name if it is missing.
fn required<T>(field: Option<T>, name: &'static str) -> Result<T, TransactionError> {
    field.ok_or(TransactionError::MissingField(name))
}

impl Encode for AccessListItem {
    fn encode(&self, out: &mut Vec<u8>) {
        let no_keys = Vec::new();
        let storage_keys = self.storage_keys.as_ref().unwrap_or(&no_keys);
        encode_list(&[&self.address, storage_keys], out);
    }
}

impl Encode for Authorization {
    fn encode(&self, out: &mut Vec<u8>) {
        let Authorization {
            chain_id,
            address,
            nonce,
            y_parity,
            r,
            s,
        } = self;
        encode_list(&[chain_id, address, nonce, y_parity, r, s], out);
    }
}

/// Returns the bytes of one element of a transaction list, which is a hex string or an object.
fn encode_element(json: &str) -> Result<Vec<u8>, TransactionError> {
    if let Some(hex) = json
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'))
    {
        Ok(const_hex::decode(hex)?)
    } else if json.starts_with('{') {
        serde_json::from_str::<Transaction>(json)?.encode()
    } else {
        Err(TransactionError::NotATransaction)
    }
}

impl<'de> Deserialize<'de> for TransactionList {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<TransactionList, D::Error> {
        deserializer.deserialize_seq(TransactionListVisitor)
    }
}

/// Encodes each transaction as soon as it is parsed, because the JSON is many times larger than the
/// encoding.
struct TransactionListVisitor;

impl<'de> Visitor<'de> for TransactionListVisitor {
    type Value = TransactionList;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of transactions")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<TransactionList, A::Error> {
        let mut list = TransactionList::default();
        let mut json_len = 0;
        while let Some(element) = elements.next_element::<&RawValue>()? {
            let index = list.encoded.len();
            if index == MAX_TRANSACTIONS {
                return Err(A::Error::custom(format_args!(
                    "expected at most {MAX_TRANSACTIONS} transactions"
                )));
            }
            json_len += element.get().len();
            check_list_size::<A::Error>(index, json_len)?;
            list.push(element.get())
                .map_err(|error| A::Error::custom(format_args!("transaction {index}: {error}")))?;
        }
        Ok(list)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Map, Value, json};

    use super::*;

    /// A block from op-geth with one transaction of each type. See tests/vectors/payload/README.md.
    const BLOCK: &str = include_str!("../../tests/vectors/payload/v4-tx-types.block.json");
    /// The same block as an execution payload, which has the encoded transactions.
    const PAYLOAD: &str = include_str!("../../tests/vectors/payload/v4-tx-types.engine.json");

    type TransactionObject = Map<String, Value>;

    fn is_deposit(transaction: &TransactionObject) -> bool {
        transaction["type"] == "0x7e"
    }

    /// Applies `restyle` to each transaction as op-geth prints it, and asserts that the encodings
    /// still match the payload.
    #[track_caller]
    fn assert_encoding_is_unchanged(restyle: impl Fn(&mut TransactionObject)) {
        let mut block: Value = serde_json::from_str(BLOCK).unwrap();
        for transaction in block["transactions"].as_array_mut().unwrap() {
            restyle(transaction.as_object_mut().unwrap());
        }
        let list: TransactionList =
            serde_json::from_str(&block["transactions"].to_string()).unwrap();
        assert!(!list.has_hex_strings);
        assert!(list.unencoded.is_empty(), "{:?}", list.unencoded);

        let encoded: Vec<String> = list
            .encoded
            .iter()
            .map(const_hex::encode_prefixed)
            .collect();
        let payload: Value = serde_json::from_str(PAYLOAD).unwrap();
        assert_eq!(json!(encoded), payload["executionPayload"]["transactions"]);
    }

    fn decoding_error(list: &Value) -> String {
        serde_json::from_str::<TransactionList>(&list.to_string())
            .unwrap_err()
            .to_string()
    }

    #[test]
    fn op_geth_transactions_are_encoded() {
        assert_encoding_is_unchanged(|transaction| {
            transaction.insert("blockTimestamp".into(), json!("0x6553f100"));
        });
    }

    /// (op-alloy rpc-types transaction.rs)
    #[test]
    fn op_reth_transactions_are_encoded() {
        assert_encoding_is_unchanged(|transaction| {
            if is_deposit(transaction) {
                transaction.entry("mint").or_insert(json!("0x0"));
                transaction.entry("isSystemTx").or_insert(json!(false));
                transaction.insert("yParity".into(), json!("0x0"));
                transaction.insert("accessList".into(), Value::Null);
            }
        });
    }

    /// (op-erigon turbo/jsonrpc/eth_api.go newRPCTransaction)
    #[test]
    fn op_erigon_transactions_are_encoded() {
        assert_encoding_is_unchanged(|transaction| {
            transaction.remove("yParity");
            transaction.remove("depositReceiptVersion");
        });
    }

    /// (Nethermind.Optimism DepositTransactionForRpc)
    #[test]
    fn nethermind_transactions_are_encoded() {
        assert_encoding_is_unchanged(|transaction| {
            if is_deposit(transaction) {
                for field in ["v", "r", "s", "gasPrice"] {
                    transaction.remove(field);
                }
                transaction.entry("to").or_insert(Value::Null);
                transaction.entry("isSystemTx").or_insert(json!(false));
            }
        });
    }

    /// The execution-apis specification does not require `v` for typed transactions.
    #[test]
    fn typed_transactions_need_no_v() {
        assert_encoding_is_unchanged(|transaction| {
            if transaction.contains_key("yParity") && !is_deposit(transaction) {
                transaction.remove("v");
            }
        });
    }

    #[test]
    fn null_and_unknown_fields_are_ignored() {
        assert_encoding_is_unchanged(|transaction| {
            for field in [
                "to",
                "mint",
                "isSystemTx",
                "chainId",
                "accessList",
                "authorizationList",
                "blobVersionedHashes",
            ] {
                transaction.entry(field).or_insert(Value::Null);
            }
            transaction.insert("unknown".into(), json!({"a": [1, "b"]}));
        });
    }

    #[test]
    fn invalid_transaction_is_reported_with_its_index() {
        let deposit = json!({"type": "0x7e", "sourceHash": "00".repeat(32), "from": "00".repeat(20), "gas": "0x0", "input": "0x"});
        let blob_error = decoding_error(&json!([deposit, {"type": "0x3", "input": "0x"}]));
        assert!(
            blob_error.starts_with("transaction 1: type 0x3"),
            "{blob_error}"
        );
        assert!(
            decoding_error(&json!([{"input": "0x"}]))
                .starts_with("transaction 0: missing field `nonce`")
        );
        assert!(decoding_error(&json!([{"isSystemTx": "0x2"}])).contains("expected true or false"));
        assert!(decoding_error(&json!([7])).contains("expected a transaction"));
    }

    #[test]
    fn more_transactions_than_go_decodes_are_rejected() {
        let transaction = format!("\"0x{}\",", "00".repeat(28));
        let json = format!("[{}\"0x\"]", transaction.repeat(MAX_TRANSACTIONS));
        let error = serde_json::from_str::<TransactionList>(&json)
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("expected at most 1048576 transactions"),
            "{error}"
        );
    }

    /// (op-geth core/types/post_exec_tx.go)
    #[test]
    fn post_exec_transaction_is_its_type_followed_by_its_input() {
        let list: TransactionList =
            serde_json::from_str(r#"[{"type": "0x7d", "input": "0xc20101"}]"#).unwrap();
        assert_eq!(list.encoded, [vec![0x7d, 0xc2, 1, 1]]);
    }
}
