//! A validated execution payload envelope, decoded from a log entry or built from an execution
//! client's response.

use std::sync::OnceLock;

use serde_json::{Value, json};

use super::block::Block;
use super::block_hash::EMPTY_WITHDRAWALS_ROOT;
use super::{Bytes, Hash, Head, Layout, NotAPayload, Version};

/// A parent beacon block root and a payload of Ecotone or later.
#[derive(Debug, Clone)]
pub struct Envelope {
    /// The encoded envelope, in version V3 or V4.
    bytes: Vec<u8>,
    head: Head,
    /// Copies of the transactions, created on first use.
    transactions: OnceLock<Vec<Bytes>>,
}

impl PartialEq for Envelope {
    fn eq(&self, other: &Envelope) -> bool {
        self.bytes == other.bytes
    }
}

impl Eq for Envelope {}

/// Describes under which rules the recomputed hash of a block matches its stored hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HashMatch {
    /// The hash matches for all readers, including op-node, which computes it from the stored
    /// version.
    ForAll,
    /// The hash matches only if the block is treated as an Isthmus block of a chain that never had
    /// a withdrawal.
    ///
    /// Go encodes such a block as V3 (op-service/eth/ssz.go inferVersion), so op-node computes a
    /// different hash after it decodes the block again.
    OnlyAsIsthmus,
}

/// The reason why bytes are not a valid envelope, or do not match their block hash.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "names and messages explain the rest")]
pub enum EnvelopeError {
    #[error(transparent)]
    NotAPayload(#[from] NotAPayload),
    #[error("cannot decode the execution payload: {0}")]
    Undecodable(PayloadError),
    #[error(
        "op-conductor cannot store a pre-Ecotone block ({0}), because it has no parent beacon \
         block root"
    )]
    BeforeEcotone(Version),
    /// The block's content does not match its block hash.
    #[error("block {number} has the hash {claimed}, but its content hashes to {computed}")]
    Hash {
        number: u64,
        claimed: Hash,
        computed: Hash,
    },
    /// The payload's fixed-size part is longer than in any layout that this release knows.
    #[error(
        "block {number} has a longer layout than this release of op-conductor-init knows (its \
         fixed-size part has {fixed_len} bytes)"
    )]
    NewerLayout { number: u64, fixed_len: usize },
    /// The payload declares a wrong length for its fixed-size part.
    #[error("block {number} declares a wrong length for its fixed-size part")]
    CorruptLayout { number: u64 },
}

/// An error in the variable part of a payload.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages explain the fields")]
pub enum PayloadError {
    /// The SSZ offsets of the named `list` are invalid.
    #[error("the offsets of the {list} are invalid")]
    Offset { list: &'static str },
    /// The block has more than `most` of the items that `what` names.
    #[error("the block has {found} {what}, but the maximum is {most}")]
    TooMany {
        what: &'static str,
        most: usize,
        found: usize,
    },
}

impl Envelope {
    /// Decodes an envelope of Ecotone or later. It accepts exactly what op-conductor accepts, and
    /// does not check the block hash.
    pub fn decode(bytes: &[u8]) -> Result<Envelope, EnvelopeError> {
        let head = Block::decode(bytes)?.header.head();
        Ok(Envelope {
            bytes: bytes.to_vec(),
            head,
            transactions: OnceLock::new(),
        })
    }

    /// Encodes the envelope as op-conductor's state machine stores it.
    ///
    /// If the withdrawals root is empty, the result is V3 even if the envelope was decoded from V4.
    /// (op-service/eth/ssz.go inferVersion, MarshalSSZ)
    pub fn encode(&self) -> Vec<u8> {
        let mut block = self.block();
        match block.header.layout() {
            Layout::V4 if block.header.withdrawals_root == Some(EMPTY_WITHDRAWALS_ROOT) => {
                block.header.withdrawals_root = None;
                block.encode()
            }
            Layout::V1 | Layout::V2 | Layout::V3 | Layout::V4 => self.bytes.clone(),
        }
    }

    /// Creates the envelope of `block`, which must be within op-conductor's limits.
    pub(crate) fn new(block: &Block<'_>) -> Result<Envelope, EnvelopeError> {
        Envelope::decode(&block.encode())
    }

    /// Returns an empty child of this block with a valid hash, for tests and `gate`. No execution
    /// client has executed it.
    pub fn child(&self) -> Result<Envelope, EnvelopeError> {
        self.child_with_transactions(&[])
    }

    /// Returns a child like [`Envelope::child`] that contains these encoded transactions.
    pub(crate) fn child_with_transactions(
        &self,
        transactions: &[&[u8]],
    ) -> Result<Envelope, EnvelopeError> {
        let mut block = self.block();
        let header = &mut block.header;
        header.parent_hash = header.hash;
        header.number = u64::from(header.number).saturating_add(1).into();
        header.timestamp = u64::from(header.timestamp).saturating_add(2).into();
        block.transactions = transactions.to_vec();
        // The block still has its parent's hash, so the check fails and reports the correct one.
        if let Err(EnvelopeError::Hash { computed, .. }) = block.clone().check_hash() {
            block.header.hash = computed;
        }
        Envelope::new(&block)
    }

    /// Returns the JSON form that the RPC `conductor_commitUnsafePayload` accepts.
    /// (op-service/eth/types.go ExecutionPayloadEnvelope)
    pub fn to_json(&self) -> serde_json::Result<Value> {
        let Block {
            header,
            transactions,
            withdrawals,
        } = self.block();
        let mut payload = serde_json::to_value(&header)?;
        payload["transactions"] = transactions
            .into_iter()
            .map(const_hex::encode_prefixed)
            .collect();
        payload["withdrawals"] = serde_json::to_value(withdrawals)?;
        // `json!` would copy the payload with all its transactions.
        Ok(Value::from_iter([
            ("executionPayload", payload),
            ("parentBeaconBlockRoot", json!(header.beacon_root)),
        ]))
    }

    /// Returns the fields that identify the block.
    pub fn head(&self) -> Head {
        self.head
    }

    /// Returns the transactions, each in its binary encoding.
    pub fn transactions(&self) -> &[Bytes] {
        self.transactions.get_or_init(|| {
            self.block()
                .transactions
                .into_iter()
                .map(|transaction| Bytes(transaction.into()))
                .collect()
        })
    }

    /// Recomputes the block's hash from its content and compares it with the stored hash.
    pub fn check_hash(&self) -> Result<HashMatch, EnvelopeError> {
        self.block().check_hash()
    }

    fn block(&self) -> Block<'_> {
        Block::decode(&self.bytes).expect("the constructor validated the bytes")
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::payload::head::ROOT_LEN;
    use crate::payload::{Hex, Uint, Withdrawal};

    /// These were written by op-service/eth and op-geth. See tests/vectors/payload/README.md.
    const GO_ENVELOPES: [&[u8]; 6] = [
        include_bytes!("../../tests/vectors/payload/v3.ssz"),
        include_bytes!("../../tests/vectors/payload/v4.ssz"),
        include_bytes!("../../tests/vectors/payload/v4-3-txs.ssz"),
        include_bytes!("../../tests/vectors/payload/v3-no-txs.ssz"),
        include_bytes!("../../tests/vectors/payload/v4-tx-types.ssz"),
        include_bytes!("../../tests/vectors/payload/v4-base-fee.ssz"),
    ];
    /// A block of Isthmus that Go encodes as V3.
    const V3_ISTHMUS: &[u8] = include_bytes!("../../tests/vectors/payload/v3-isthmus.ssz");
    /// The offset of the field that V4 adds to the fixed part.
    const WITHDRAWALS_ROOT_OFFSET: usize = ROOT_LEN + 528;

    /// Returns `V3_ISTHMUS` as V4, by inserting the empty withdrawals root that Go omits.
    fn isthmus_as_v4() -> Vec<u8> {
        let mut bytes = V3_ISTHMUS.to_vec();
        bytes.splice(
            WITHDRAWALS_ROOT_OFFSET..WITHDRAWALS_ROOT_OFFSET,
            EMPTY_WITHDRAWALS_ROOT.0,
        );
        for offset in [436, 504, 508].map(|field| ROOT_LEN + field) {
            let moved = u32::from_le_bytes(bytes[offset..offset + 4].try_into().unwrap()) + 32;
            bytes[offset..offset + 4].copy_from_slice(&moved.to_le_bytes());
        }
        bytes
    }

    #[test]
    fn child_extends_its_parent_and_has_a_valid_hash() {
        for bytes in GO_ENVELOPES {
            let parent = Envelope::decode(bytes).unwrap();
            let child = parent.child().unwrap();
            assert_eq!(
                (child.head().number, child.head().parent_hash),
                (parent.head().number + 1, parent.head().hash)
            );
            assert_eq!(
                (child.check_hash(), child.transactions().len()),
                (Ok(HashMatch::ForAll), 0)
            );
            assert_eq!(
                child.to_json().unwrap()["executionPayload"]["blockHash"],
                child.head().hash.to_string()
            );
        }
    }

    #[test]
    fn json_matches_the_engine_api() {
        let go: [&str; 3] = [
            include_str!("../../tests/vectors/payload/v3.engine.json"),
            include_str!("../../tests/vectors/payload/v4-3-txs.engine.json"),
            include_str!("../../tests/vectors/payload/v4-base-fee.engine.json"),
        ];
        for (bytes, go) in [GO_ENVELOPES[0], GO_ENVELOPES[2], GO_ENVELOPES[5]]
            .into_iter()
            .zip(go)
        {
            let mut go: Value = serde_json::from_str(go).unwrap();
            // Go writes null for the fields of other forks.
            go["executionPayload"]
                .as_object_mut()
                .unwrap()
                .retain(|_, value| !value.is_null());
            let ours = Envelope::decode(bytes).unwrap().to_json().unwrap();
            assert_eq!(ours["executionPayload"], go["executionPayload"]);
        }
    }

    #[test]
    fn envelopes_from_go_round_trip_and_have_valid_hashes() {
        for (bytes, transactions) in GO_ENVELOPES.into_iter().zip([1, 1, 3, 0, 9, 1]) {
            let envelope = Envelope::decode(bytes).unwrap();
            assert_eq!(envelope.encode(), bytes);
            assert_eq!(envelope.transactions().len(), transactions);
            assert_eq!(envelope.check_hash(), Ok(HashMatch::ForAll));
        }
    }

    /// Go's CheckBlockHash computes a different hash for these bytes. See
    /// tests/vectors/payload/README.md.
    #[test]
    fn isthmus_block_stored_as_v3_matches_only_as_isthmus() {
        let envelope = Envelope::decode(V3_ISTHMUS).unwrap();
        assert_eq!(envelope.head().version, Version::V3);
        assert_eq!(envelope.encode(), V3_ISTHMUS);
        assert_eq!(envelope.check_hash(), Ok(HashMatch::OnlyAsIsthmus));
    }

    #[test]
    fn v4_with_an_empty_withdrawals_root_is_encoded_as_v3() {
        let envelope = Envelope::decode(&isthmus_as_v4()).unwrap();
        assert_eq!(envelope.head().version, Version::V4);
        assert_eq!(envelope.check_hash(), Ok(HashMatch::ForAll));
        assert_eq!(envelope.encode(), V3_ISTHMUS);
    }

    /// Applies `change` to a valid block, and returns whether the result can be encoded and
    /// decoded.
    fn decode_with(change: fn(&mut Block<'_>)) -> Result<(), EnvelopeError> {
        let mut block = Block::decode(GO_ENVELOPES[0]).unwrap();
        change(&mut block);
        Envelope::new(&block).map(|_| ())
    }

    fn too_many(what: &'static str, most: usize, found: usize) -> Result<(), EnvelopeError> {
        Err(EnvelopeError::Undecodable(PayloadError::TooMany {
            what,
            most,
            found,
        }))
    }

    #[test]
    fn limits_on_extra_data_and_withdrawals_match_go() {
        const WITHDRAWAL: Withdrawal = Withdrawal {
            index: Uint([1; 8]),
            validator_index: Uint([2; 8]),
            address: Hex([3; 20]),
            amount: Uint([4; 8]),
        };
        assert_eq!(
            decode_with(|block| block.header.extra_data = Hex(vec![1; 32])),
            Ok(())
        );
        assert_eq!(
            decode_with(|block| block.header.extra_data = Hex(vec![1; 33])),
            too_many("bytes of extra data", 32, 33)
        );
        assert_eq!(
            decode_with(|block| block.withdrawals = vec![WITHDRAWAL; 16]),
            Ok(())
        );
        assert_eq!(
            decode_with(|block| block.withdrawals = vec![WITHDRAWAL; 17]),
            too_many("withdrawals", 16, 17)
        );
    }

    #[test]
    fn modified_block_fails_the_hash_check() {
        let mut bytes = GO_ENVELOPES[0].to_vec();
        bytes[ROOT_LEN + 404] ^= 1;
        let error = Envelope::decode(&bytes).unwrap().check_hash().unwrap_err();
        assert!(
            matches!(error, EnvelopeError::Hash { number: 101, .. }),
            "{error}"
        );
    }

    #[test]
    fn blocks_before_ecotone_are_refused() {
        let mut bytes = GO_ENVELOPES[0].to_vec();
        bytes[468..472].copy_from_slice(&512_u32.to_le_bytes());
        assert_eq!(
            Envelope::decode(&bytes),
            Err(EnvelopeError::BeforeEcotone(Version::V2))
        );
    }

    proptest! {
        #[test]
        fn any_changed_byte_or_truncation_is_detected(
            which in 0..GO_ENVELOPES.len(),
            offset in any::<usize>(),
            byte in any::<u8>(),
            truncated_len in any::<usize>(),
        ) {
            let mut bytes = GO_ENVELOPES[which].to_vec();
            let offset = offset % bytes.len();
            let changed = bytes[offset] != byte;
            bytes[offset] = byte;
            let passes = Envelope::decode(&bytes).and_then(|envelope| envelope.check_hash()).is_ok();
            prop_assert_eq!(passes, !changed, "byte {} of {}", offset, which);
            bytes.truncate(truncated_len % bytes.len());
            prop_assert!(Envelope::decode(&bytes).is_err());
        }
    }
}
