//! The whole envelope, as it is decoded from the bytes in a log, or made from the answer of an execution client.

use std::sync::OnceLock;

use serde_json::{Value, json};

use super::block::Block;
use super::block_hash::{BlockHashes, EMPTY_WITHDRAWALS_ROOT};
use super::{Bytes, Hash, Head, NotAPayload, Version};

/// A parent beacon block root and a payload of Ecotone or later.
#[derive(Debug, Clone)]
pub struct Envelope {
    /// In the form V3 or V4.
    bytes: Vec<u8>,
    head: Head,
    /// Made when somebody asks for them.
    transactions: OnceLock<Vec<Bytes>>,
}

impl PartialEq for Envelope {
    fn eq(&self, other: &Envelope) -> bool {
        self.bytes == other.bytes
    }
}

impl Eq for Envelope {}

/// A block's hash that was recomputed and is right.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RightHash {
    /// It is what op-node recomputes from the payload.
    ForAll,
    /// It is right for an Isthmus block of a chain that never had a withdrawal. Go encodes such a block as if it
    /// were older (op-service/eth/ssz.go inferVersion), and what it reads back has another hash to op-node.
    OnlyAsIsthmus,
}

/// Reasons why bytes are not an envelope, or not the block that they claim to be.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum EnvelopeError {
    #[error(transparent)]
    NotAPayload(#[from] NotAPayload),
    #[error("cannot decode the execution payload: {0}")]
    Undecodable(PayloadError),
    #[error(
        "op-conductor cannot store a pre-Ecotone block ({0}), because it has no parent beacon block root"
    )]
    BeforeEcotone(Version),
    #[error("block {number} has the hash {claimed}, but its content hashes to {computed}")]
    Hash {
        number: u64,
        claimed: Hash,
        computed: Hash,
    },
}

/// Problems with the variable part of a payload.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum PayloadError {
    #[error("the offsets of the {list} are invalid")]
    Offset { list: &'static str },
    #[error("the block has {found} {what}, but the maximum is {most}")]
    TooMany {
        what: &'static str,
        most: usize,
        found: usize,
    },
}

impl Envelope {
    /// Decodes an envelope of Ecotone or later: all that op-conductor decodes, and nothing else.
    pub fn decode(bytes: &[u8]) -> Result<Envelope, EnvelopeError> {
        let head = Block::decode(bytes)?.header.head();
        Ok(Envelope {
            bytes: bytes.to_vec(),
            head,
            transactions: OnceLock::new(),
        })
    }

    /// The bytes as op-conductor's state machine stores them: in the form V3 if nothing was ever withdrawn from the
    /// chain, even of a payload that was decoded as V4. (op-service/eth/ssz.go inferVersion, MarshalSSZ)
    pub fn encode(&self) -> Vec<u8> {
        let mut block = self.block();
        match block.header.withdrawals_root {
            Some(EMPTY_WITHDRAWALS_ROOT) => {
                block.header.withdrawals_root = None;
                block.encode()
            }
            _ => self.bytes.clone(),
        }
    }

    /// The envelope of a block that comes in another form.
    pub(crate) fn new(block: &Block<'_>) -> Result<Envelope, EnvelopeError> {
        Envelope::decode(&block.encode())
    }

    /// An empty block on top of this one, with its hash, for tests and the gate: no chain has executed it.
    pub fn child(&self) -> Result<Envelope, EnvelopeError> {
        let mut block = self.block();
        let header = &mut block.header;
        header.parent_hash = header.hash;
        header.number = u64::from(header.number).saturating_add(1).into();
        header.timestamp = u64::from(header.timestamp).saturating_add(2).into();
        block.transactions.clear();
        // It still claims the hash of its parent.
        if let Err(EnvelopeError::Hash { computed, .. }) = check_hash(block.clone()) {
            block.header.hash = computed;
        }
        Envelope::new(&block)
    }

    /// The JSON that op-conductor's `conductor_commitUnsafePayload` takes. (op-service/eth/types.go
    /// ExecutionPayloadEnvelope)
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
        Ok(json!({"executionPayload": payload, "parentBeaconBlockRoot": header.beacon_root}))
    }

    /// Identity of the block.
    pub fn head(&self) -> Head {
        self.head
    }

    /// The transactions, each encoded.
    pub fn transactions(&self) -> &[Bytes] {
        self.transactions.get_or_init(|| {
            self.block()
                .transactions
                .into_iter()
                .map(|it| Bytes(it.into()))
                .collect()
        })
    }

    /// Recomputes the block's hash from its content and compares it with what it claims.
    pub fn check_hash(&self) -> Result<RightHash, EnvelopeError> {
        check_hash(self.block())
    }

    fn block(&self) -> Block<'_> {
        Block::decode(&self.bytes).expect("each constructor has decoded it")
    }
}

fn check_hash(block: Block<'_>) -> Result<RightHash, EnvelopeError> {
    let mut hashes = BlockHashes::default();
    hashes.add((), block);
    hashes.take().pop().expect("one was added").1
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::payload::{Hex, Number, ROOT_LEN, Withdrawal};

    /// Made by op-service/eth and op-geth; see tests/vectors/payload/README.md.
    const GO: [&[u8]; 6] = [
        include_bytes!("../../tests/vectors/payload/v3.ssz"),
        include_bytes!("../../tests/vectors/payload/v4.ssz"),
        include_bytes!("../../tests/vectors/payload/v4-3-txs.ssz"),
        include_bytes!("../../tests/vectors/payload/v3-no-txs.ssz"),
        include_bytes!("../../tests/vectors/payload/v4-tx-types.ssz"),
        include_bytes!("../../tests/vectors/payload/v4-base-fee.ssz"),
    ];
    /// A block of Isthmus that Go encodes as V3.
    const V3_ISTHMUS: &[u8] = include_bytes!("../../tests/vectors/payload/v3-isthmus.ssz");
    /// Offset at which the fixed parts of V3 and V4 differ.
    const WITHDRAWALS_ROOT: usize = ROOT_LEN + 528;

    /// The same block with the root in it that Go leaves out.
    fn isthmus_as_v4() -> Vec<u8> {
        let mut bytes = V3_ISTHMUS.to_vec();
        bytes.splice(WITHDRAWALS_ROOT..WITHDRAWALS_ROOT, EMPTY_WITHDRAWALS_ROOT.0);
        for offset in [436, 504, 508].map(|at| ROOT_LEN + at) {
            let moved = u32::from_le_bytes(bytes[offset..offset + 4].try_into().unwrap()) + 32;
            bytes[offset..offset + 4].copy_from_slice(&moved.to_le_bytes());
        }
        bytes
    }

    #[test]
    fn a_child_stands_on_its_parent_and_has_its_own_hash() {
        for bytes in GO {
            let parent = Envelope::decode(bytes).unwrap();
            let child = parent.child().unwrap();
            assert_eq!(
                (child.head().number, child.head().parent_hash),
                (parent.head().number + 1, parent.head().hash)
            );
            assert_eq!(
                (child.check_hash(), child.transactions().len()),
                (Ok(RightHash::ForAll), 0)
            );
            assert_eq!(
                child.to_json().unwrap()["executionPayload"]["blockHash"],
                child.head().hash.to_string()
            );
        }
    }

    #[test]
    fn the_json_is_that_of_the_engine_api() {
        let go: [&str; 3] = [
            include_str!("../../tests/vectors/payload/v3.engine.json"),
            include_str!("../../tests/vectors/payload/v4-3-txs.engine.json"),
            include_str!("../../tests/vectors/payload/v4-base-fee.engine.json"),
        ];
        for (bytes, go) in [GO[0], GO[2], GO[5]].into_iter().zip(go) {
            let mut go: Value = serde_json::from_str(go).unwrap();
            // What other forks have.
            go["executionPayload"]
                .as_object_mut()
                .unwrap()
                .retain(|_, value| !value.is_null());
            let ours = Envelope::decode(bytes).unwrap().to_json().unwrap();
            assert_eq!(ours["executionPayload"], go["executionPayload"]);
        }
    }

    #[test]
    fn payloads_of_go_decode_encode_and_have_their_hash() {
        for (bytes, transactions) in GO.into_iter().zip([1, 1, 3, 0, 9, 1]) {
            let envelope = Envelope::decode(bytes).unwrap();
            assert_eq!(envelope.encode(), bytes);
            assert_eq!(envelope.transactions().len(), transactions);
            assert_eq!(envelope.check_hash(), Ok(RightHash::ForAll));
        }
    }

    /// op-service/eth CheckBlockHash finds another hash in these bytes: see the recipe.
    #[test]
    fn an_isthmus_block_without_withdrawals_has_its_hash_though_go_stores_it_as_v3() {
        let envelope = Envelope::decode(V3_ISTHMUS).unwrap();
        assert_eq!(envelope.head().version, Version::V3);
        assert_eq!(envelope.encode(), V3_ISTHMUS);
        assert_eq!(envelope.check_hash(), Ok(RightHash::OnlyAsIsthmus));
    }

    #[test]
    fn v4_with_the_root_of_no_withdrawals_decodes_and_is_encoded_as_v3() {
        let envelope = Envelope::decode(&isthmus_as_v4()).unwrap();
        assert_eq!(envelope.head().version, Version::V4);
        assert_eq!(envelope.check_hash(), Ok(RightHash::ForAll));
        assert_eq!(envelope.encode(), V3_ISTHMUS);
    }

    #[test]
    fn what_go_finds_too_much_is_undecodable() {
        let with = |change: fn(&mut Block<'_>)| {
            let mut block = Block::decode(GO[0]).unwrap();
            change(&mut block);
            Envelope::new(&block).map(|_| ())
        };
        const WITHDRAWAL: Withdrawal = Withdrawal {
            index: Number([1; 8]),
            validator_index: Number([2; 8]),
            address: Hex([3; 20]),
            amount: Number([4; 8]),
        };
        let too_many = |what, most, found| {
            Err(EnvelopeError::Undecodable(PayloadError::TooMany {
                what,
                most,
                found,
            }))
        };
        assert_eq!(
            with(|block| block.header.extra_data = Hex(vec![1; 32])),
            Ok(())
        );
        assert_eq!(
            with(|block| block.header.extra_data = Hex(vec![1; 33])),
            too_many("bytes of extra data", 32, 33)
        );
        assert_eq!(
            with(|block| block.withdrawals = vec![WITHDRAWAL; 16]),
            Ok(())
        );
        assert_eq!(
            with(|block| block.withdrawals = vec![WITHDRAWAL; 17]),
            too_many("withdrawals", 16, 17)
        );
    }

    #[test]
    fn a_changed_block_has_another_hash() {
        let mut bytes = GO[0].to_vec();
        bytes[ROOT_LEN + 404] ^= 1;
        let error = Envelope::decode(&bytes).unwrap().check_hash().unwrap_err();
        assert!(
            matches!(error, EnvelopeError::Hash { number: 101, .. }),
            "{error}"
        );
    }

    #[test]
    fn blocks_before_ecotone_are_refused() {
        let mut bytes = GO[0].to_vec();
        bytes[468..472].copy_from_slice(&512_u32.to_le_bytes());
        assert_eq!(
            Envelope::decode(&bytes),
            Err(EnvelopeError::BeforeEcotone(Version::V2))
        );
    }

    proptest! {
        #[test]
        fn damaged_payloads_never_panic(which in 0..GO.len(), at in any::<usize>(), byte in any::<u8>(), cut in any::<usize>()) {
            let mut bytes = GO[which].to_vec();
            let at = at % bytes.len();
            let changed = bytes[at] != byte;
            bytes[at] = byte;
            let passes = Envelope::decode(&bytes).and_then(|envelope| envelope.check_hash()).is_ok();
            prop_assert_eq!(passes, !changed, "byte {} of {}", at, which);
            bytes.truncate(cut % bytes.len());
            prop_assert!(Envelope::decode(&bytes).is_err());
        }
    }
}
