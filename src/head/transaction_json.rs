//! A transaction of `eth_getBlockByNumber`, encoded again as the block holds it.
//!
//! Clients differ in what they print beside the fields that are encoded, and in whether they leave
//! out what is zero or false: op-geth and op-erigon print `isSystemTx` only if it is true, op-reth
//! and Nethermind always; op-reth and Nethermind print a `mint` of zero, op-erigon no `yParity`. So
//! nothing is required that has a value by default, null is the same as absent, and other fields
//! are not looked at. A wrong guess would show in the block's hash.

use std::fmt;

use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::payload::rlp::{Encode, encode_list};
use crate::payload::{Hash, Hex, MAX_TRANSACTIONS, Number};

type Address = Hex<[u8; 20]>;
type Bytes = Hex<Vec<u8>>;
type U64 = Number<8>;
type U256 = Number<32>;

/// The transactions of a block or of a payload, encoded as the block has them. (EIP-2718)
#[derive(Debug, Default)]
pub(super) struct Transactions {
    pub(super) encoded: Vec<Vec<u8>>,
    /// They came as text and not as objects: in a payload they are so encoded, in a block these
    /// are only hashes.
    pub(super) are_text: bool,
}

/// Numbers are quantities of up to 256 bits: as many as Go's encoder takes.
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
    access_list: Option<Vec<Access>>,
    authorization_list: Option<Vec<Authorization>>,
    y_parity: Option<U256>,
    v: Option<U256>,
    r: Option<U256>,
    s: Option<U256>,
    // Of deposits.
    source_hash: Option<Hash>,
    from: Option<Address>,
    mint: Option<U256>,
    is_system_tx: Option<Box<RawValue>>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Access {
    address: Address,
    storage_keys: Option<Vec<Hash>>,
}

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

impl Transaction {
    /// (op-geth core/types: tx_legacy.go and its siblings, deposit_tx.go, post_exec_tx.go)
    fn encode(&self) -> Result<Vec<u8>, String> {
        let (zero, no_list) = (U256::ZERO, Vec::new());
        // A transaction that creates a contract has an empty string there.
        let to = self.to.as_ref().map_or(&[][..], |to| &to.0);
        let is_system = match self.is_system_tx.as_deref().map_or("false", RawValue::get) {
            "false" | "\"0x0\"" => false,
            "true" | "\"0x1\"" => true,
            _ => return Err("isSystemTx: expected true or false".to_owned()),
        };
        let data = self.input.as_ref().ok_or("missing field `input`")?;
        let [value, mint] =
            [&self.value, &self.mint].map(|number| number.as_ref().unwrap_or(&zero));
        let access_list = self.access_list.as_ref().unwrap_or(&no_list);
        let given: [&dyn Encode; 6] = [&to, data, &is_system, value, mint, access_list];
        let [to, input, is_system, value, mint, access_list] = given.map(Ok);
        let (chain, nonce, gas) = (
            need(&self.chain_id, "chainId"),
            need(&self.nonce, "nonce"),
            need(&self.gas, "gas"),
        );
        let (price, most) = (
            need(&self.gas_price, "gasPrice"),
            need(&self.max_fee_per_gas, "maxFeePerGas"),
        );
        let tip = need(&self.max_priority_fee_per_gas, "maxPriorityFeePerGas");
        let (v, r, s) = (need(&self.v, "v"), need(&self.r, "r"), need(&self.s, "s"));
        let parity = need(&self.y_parity, "yParity").or_else(|name| v.or(Err(name)));
        let authorizations = need(&self.authorization_list, "authorizationList");
        let (source, from) = (
            need(&self.source_hash, "sourceHash"),
            need(&self.from, "from"),
        );
        let (kind, fields) = match u64::from(self.r#type.unwrap_or(U64::ZERO)) {
            0 => (None, vec![nonce, price, gas, to, value, input, v, r, s]),
            1 => (
                Some(1),
                vec![
                    chain,
                    nonce,
                    price,
                    gas,
                    to,
                    value,
                    input,
                    access_list,
                    parity,
                    r,
                    s,
                ],
            ),
            2 => (
                Some(2),
                vec![
                    chain,
                    nonce,
                    tip,
                    most,
                    gas,
                    to,
                    value,
                    input,
                    access_list,
                    parity,
                    r,
                    s,
                ],
            ),
            4 => (
                Some(4),
                vec![
                    chain,
                    nonce,
                    tip,
                    most,
                    gas,
                    to,
                    value,
                    input,
                    access_list,
                    authorizations,
                    parity,
                    r,
                    s,
                ],
            ),
            0x7e => (
                Some(0x7e),
                vec![source, from, to, mint, value, gas, is_system, input],
            ),
            0x7d => return Ok([&[0x7d], &data.0[..]].concat()),
            other => {
                let way = "pass the block as an SSZ envelope or as a response of engine_getPayload, because both contain encoded transactions";
                return Err(format!(
                    "type {other:#x} is not supported. To work around this, {way}"
                ));
            }
        };
        let fields: Result<Vec<_>, _> = fields.into_iter().collect();
        let mut bytes = Vec::from_iter(kind);
        encode_list(
            &fields.map_err(|name| format!("missing field `{name}`"))?,
            &mut bytes,
        );
        Ok(bytes)
    }
}

/// A field, or the name of the one that is missing.
#[expect(clippy::ref_option, reason = "it takes fields")]
fn need<'a>(
    field: &'a Option<impl Encode>,
    name: &'static str,
) -> Result<&'a dyn Encode, &'static str> {
    field.as_ref().map(|field| field as _).ok_or(name)
}

impl Encode for Access {
    fn encode(&self, out: &mut Vec<u8>) {
        let no_keys = Vec::new();
        encode_list(
            &[
                &self.address,
                self.storage_keys.as_ref().unwrap_or(&no_keys),
            ],
            out,
        );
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

/// Each is encoded as soon as it is read: the JSON of a block is many times as long as the block.
impl<'de> Deserialize<'de> for Transactions {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Transactions, D::Error> {
        deserializer.deserialize_seq(Transactions::default())
    }
}

impl<'de> Visitor<'de> for Transactions {
    type Value = Transactions;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of transactions")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<Transactions, A::Error> {
        while let Some(json) = list.next_element::<&RawValue>()?.map(RawValue::get) {
            let number = self.encoded.len();
            if number == MAX_TRANSACTIONS {
                return Err(A::Error::custom(format_args!(
                    "expected at most {MAX_TRANSACTIONS} transactions"
                )));
            }
            let encoded = match json
                .strip_prefix('"')
                .and_then(|text| text.strip_suffix('"'))
            {
                Some(text) => {
                    const_hex::decode(text).map_err(|error| format!("not hexadecimal: {error}"))
                }
                None if !json.starts_with('{') => Err("expected a transaction".to_owned()),
                None => serde_json::from_str::<Transaction>(json)
                    .map_err(|it| it.to_string())
                    .and_then(|it| it.encode()),
            };
            self.encoded.push(encoded.map_err(|error| {
                A::Error::custom(format_args!("transaction {number}: {error}"))
            })?);
            self.are_text |= json.starts_with('"');
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// One transaction of each type, by op-geth; see tests/vectors/payload/README.md.
    const BLOCK: &str = include_str!("../../tests/vectors/payload/v4-tx-types.block.json");
    const PAYLOAD: &str = include_str!("../../tests/vectors/payload/v4-tx-types.engine.json");

    fn set(transaction: &mut Value, fields: &Value) {
        transaction
            .as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
    }

    fn remove(transaction: &mut Value, fields: &[&str]) {
        transaction
            .as_object_mut()
            .unwrap()
            .retain(|name, _| !fields.contains(&name.as_str()));
    }

    /// The transactions as `print` changes what op-geth prints, encoded.
    fn encoded(print: impl Fn(&mut Value, bool)) -> Vec<Value> {
        let mut block: Value = serde_json::from_str(BLOCK).unwrap();
        let list = &mut block["transactions"];
        for transaction in list.as_array_mut().unwrap() {
            let is_deposit = transaction["type"] == "0x7e";
            print(transaction, is_deposit);
        }
        let transactions: Transactions = serde_json::from_str(&list.to_string()).unwrap();
        assert!(!transactions.are_text);
        transactions
            .encoded
            .iter()
            .map(|bytes| json!(const_hex::encode_prefixed(bytes)))
            .collect()
    }

    #[test]
    fn what_each_client_prints_is_encoded_as_the_payload_has_it() {
        let payload: Value = serde_json::from_str(PAYLOAD).unwrap();
        let go = payload["executionPayload"]["transactions"]
            .as_array()
            .unwrap();
        let is_system = |transaction: &Value| transaction["isSystemTx"] == true;
        let geth =
            encoded(|transaction, _| set(transaction, &json!({"blockTimestamp": "0x6553f100"})));
        assert_eq!(&geth, go);
        // alloy: op-alloy rpc-types transaction.rs, as op-reth prints it.
        let reth = encoded(|transaction, is_deposit| {
            if is_deposit {
                let mint = transaction.get("mint").cloned().unwrap_or(json!("0x0"));
                let flag = is_system(transaction);
                set(
                    transaction,
                    &json!({"mint": mint, "isSystemTx": flag, "yParity": "0x0", "accessList": null}),
                );
            }
        });
        assert_eq!(&reth, go);
        // op-erigon: turbo/jsonrpc/eth_api.go newRPCTransaction.
        let erigon =
            encoded(|transaction, _| remove(transaction, &["yParity", "depositReceiptVersion"]));
        assert_eq!(&erigon, go);
        // execution-apis has no v of typed transactions any more.
        let without_v = encoded(|transaction, is_deposit| {
            if transaction.get("yParity").is_some() && !is_deposit {
                remove(transaction, &["v"]);
            }
        });
        assert_eq!(&without_v, go);
        // Nethermind: Nethermind.Optimism DepositTransactionForRpc.
        let nethermind = encoded(|transaction, is_deposit| {
            if is_deposit {
                let to = transaction["to"].clone();
                let flag = is_system(transaction);
                remove(transaction, &["v", "r", "s", "gasPrice"]);
                set(transaction, &json!({"to": to, "isSystemTx": flag}));
            }
        });
        assert_eq!(&nethermind, go);
        let with_nulls = encoded(|transaction, _| {
            for field in [
                "to",
                "mint",
                "isSystemTx",
                "chainId",
                "accessList",
                "authorizationList",
                "blobVersionedHashes",
            ] {
                if transaction.get(field).is_none() {
                    transaction[field] = Value::Null;
                }
            }
            set(transaction, &json!({"unknown": {"a": [1, "b"]}}));
        });
        assert_eq!(&with_nulls, go);
    }

    #[test]
    fn a_transaction_that_no_block_of_an_op_stack_chain_has_is_named() {
        let error = |json: Value| {
            serde_json::from_str::<Transactions>(&json.to_string())
                .unwrap_err()
                .to_string()
        };
        let blob = error(
            json!([{"type": "0x7e", "sourceHash": "00".repeat(32), "from": "00".repeat(20), "gas": "0x0", "input": "0x"},
            {"type": "0x3", "input": "0x"}]),
        );
        assert!(blob.starts_with("transaction 1: type 0x3"), "{blob}");
        assert!(
            error(json!([{"input": "0x"}])).starts_with("transaction 0: missing field `nonce`")
        );
        assert!(error(json!([{"isSystemTx": "0x2"}])).contains("expected true or false"));
        assert!(error(json!([7])).contains("expected a transaction"));
    }

    #[test]
    fn more_transactions_than_go_decodes_are_refused() {
        let json = format!("[{}\"0x\"]", "\"0x\",".repeat(MAX_TRANSACTIONS));
        let error = serde_json::from_str::<Transactions>(&json)
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("expected at most 1048576 transactions"),
            "{error}"
        );
    }

    /// Its data is its encoding. (op-geth core/types/post_exec_tx.go)
    #[test]
    fn a_post_exec_transaction_is_its_input_behind_its_type() {
        let transactions: Transactions =
            serde_json::from_str(r#"[{"type": "0x7d", "input": "0xc20101"}]"#).unwrap();
        assert_eq!(transactions.encoded, [vec![0x7d, 0xc2, 1, 1]]);
    }
}
