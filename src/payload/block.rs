//! A block as SSZ has it in an envelope: its parts are found in the bytes without a copy of the transactions.

use serde::{Deserialize, Serialize};

use super::{EnvelopeError, Hash, Head, Hex, Number, PayloadError, ROOT_LEN, Version, le_u32};

/// The most that Go decodes. (op-service/eth/ssz.go UnmarshalSSZ, maxTransactionsPerPayload, maxWithdrawalsPerPayload)
const MAX_EXTRA_DATA_LEN: usize = 32;
pub(crate) const MAX_TRANSACTIONS: usize = 1 << 20;
const MAX_WITHDRAWALS: usize = 16;

/// Places of the offsets of extra data, transactions and withdrawals.
const OFFSETS: [usize; 3] = [ROOT_LEN + 436, ROOT_LEN + 504, ROOT_LEN + 508];

/// A block of Ecotone or later, and its parent beacon block root.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Block<'a> {
    pub(crate) header: Header,
    /// Each of them encoded.
    pub(crate) transactions: Vec<&'a [u8]>,
    pub(crate) withdrawals: Vec<Withdrawal>,
}

/// The fields of a payload that are no long lists, in the order of SSZ. JSON has them by their names in the engine API, and some by
/// others in `eth_getBlockByNumber`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Header {
    /// JSON has it elsewhere.
    #[serde(skip)]
    pub(crate) beacon_root: Hash,
    pub(crate) parent_hash: Hash,
    #[serde(alias = "miner")]
    pub(crate) fee_recipient: Hex<[u8; 20]>,
    pub(crate) state_root: Hash,
    pub(crate) receipts_root: Hash,
    pub(crate) logs_bloom: Hex<[u8; 256]>,
    #[serde(alias = "mixHash")]
    pub(crate) prev_randao: Hash,
    #[serde(rename = "blockNumber", alias = "number")]
    pub(crate) number: Number<8>,
    pub(crate) gas_limit: Number<8>,
    pub(crate) gas_used: Number<8>,
    pub(crate) timestamp: Number<8>,
    pub(crate) extra_data: Hex<Vec<u8>>,
    #[serde(rename = "baseFeePerGas")]
    pub(crate) base_fee: Number<32>,
    #[serde(rename = "blockHash", alias = "hash")]
    pub(crate) hash: Hash,
    pub(crate) blob_gas_used: Number<8>,
    pub(crate) excess_blob_gas: Number<8>,
    /// Since Isthmus.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) withdrawals_root: Option<Hash>,
}

/// A withdrawal from the beacon chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Withdrawal {
    pub(crate) index: Number<8>,
    pub(crate) validator_index: Number<8>,
    pub(crate) address: Hex<[u8; 20]>,
    /// In Gwei.
    pub(crate) amount: Number<8>,
}

impl<'a> Block<'a> {
    /// Decodes an envelope: all that op-conductor decodes, and nothing else.
    /// (op-service/eth/ssz.go ExecutionPayloadEnvelope.UnmarshalSSZ)
    pub(crate) fn decode(bytes: &'a [u8]) -> Result<Block<'a>, EnvelopeError> {
        let version = Head::peek(bytes)?.version;
        if matches!(version, Version::V1 | Version::V2) {
            return Err(EnvelopeError::BeforeEcotone(version));
        }
        let part = |list, start: usize, end: usize| bytes.get(start..end).ok_or(misfit(list));
        let [extra_data, transactions, withdrawals] =
            OFFSETS.map(|at| ROOT_LEN + le_u32(bytes, at) as usize);
        let extra_data = part("bytes of extra data", extra_data, transactions)?;
        let transactions = decode_list(part("transactions", transactions, withdrawals)?)?;
        let withdrawals = decode_withdrawals(part("withdrawals", withdrawals, bytes.len())?)?;
        at_most("bytes of extra data", extra_data.len(), MAX_EXTRA_DATA_LEN)?;
        at_most("transactions", transactions.len(), MAX_TRANSACTIONS)?;
        at_most("withdrawals", withdrawals.len(), MAX_WITHDRAWALS)?;

        let mut fixed = Fixed(bytes);
        let header = Header {
            beacon_root: fixed.hash(),
            parent_hash: fixed.hash(),
            fee_recipient: Hex(fixed.bytes()),
            state_root: fixed.hash(),
            receipts_root: fixed.hash(),
            logs_bloom: Hex(fixed.bytes()),
            prev_randao: fixed.hash(),
            number: fixed.number(),
            gas_limit: fixed.number(),
            gas_used: fixed.number(),
            timestamp: fixed.number(),
            extra_data: Hex(extra_data.to_vec()),
            base_fee: fixed.after_offsets(1).number(),
            hash: fixed.hash(),
            blob_gas_used: fixed.after_offsets(2).number(),
            excess_blob_gas: fixed.number(),
            withdrawals_root: (version == Version::V4).then(|| fixed.hash()),
        };
        Ok(Block {
            header,
            transactions,
            withdrawals,
        })
    }

    /// The bytes of its envelope: in the form V4 if there is a withdrawals root.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let header = &self.header;
        let extra_data = header.head().version.fixed_len();
        let transactions = extra_data + len(header.extra_data.0.len());
        let listed = self
            .transactions
            .iter()
            .fold(0, |sum: u32, item| sum.saturating_add(4 + len(item.len())));
        let withdrawals = transactions.saturating_add(listed);
        let mut bytes = [
            &header.beacon_root.0[..],
            &header.parent_hash.0,
            &header.fee_recipient.0,
            &header.state_root.0,
            &header.receipts_root.0,
            &header.logs_bloom.0,
            &header.prev_randao.0,
            &header.number.to_le(),
            &header.gas_limit.to_le(),
            &header.gas_used.to_le(),
            &header.timestamp.to_le(),
            &extra_data.to_le_bytes(),
            &header.base_fee.to_le(),
            &header.hash.0,
            &transactions.to_le_bytes(),
            &withdrawals.to_le_bytes(),
            &header.blob_gas_used.to_le(),
            &header.excess_blob_gas.to_le(),
            header
                .withdrawals_root
                .as_ref()
                .map_or(&[][..], |root| &root.0),
            &header.extra_data.0,
        ]
        .concat();
        let mut start = 4 * len(self.transactions.len());
        for transaction in &self.transactions {
            bytes.extend_from_slice(&start.to_le_bytes());
            start = start.saturating_add(len(transaction.len()));
        }
        self.transactions
            .iter()
            .for_each(|transaction| bytes.extend_from_slice(transaction));
        for Withdrawal {
            index,
            validator_index,
            address,
            amount,
        } in &self.withdrawals
        {
            bytes.extend([index.to_le(), validator_index.to_le()].as_flattened());
            bytes.extend(address.0);
            bytes.extend(amount.to_le());
        }
        bytes
    }
}

impl Header {
    /// Identity of the block.
    pub(crate) fn head(&self) -> Head {
        Head {
            version: if self.withdrawals_root.is_some() {
                Version::V4
            } else {
                Version::V3
            },
            number: self.number.into(),
            hash: self.hash,
            parent_hash: self.parent_hash,
            timestamp: self.timestamp.into(),
        }
    }
}

/// The rest of fields whose length was checked.
struct Fixed<'a>(&'a [u8]);

impl Fixed<'_> {
    fn bytes<const LEN: usize>(&mut self) -> [u8; LEN] {
        let (bytes, rest) = self.0.split_first_chunk().expect("the fixed part is whole");
        self.0 = rest;
        *bytes
    }

    fn after_offsets(&mut self, count: usize) -> &mut Self {
        self.0 = &self.0[4 * count..];
        self
    }

    fn hash(&mut self) -> Hash {
        Hash(self.bytes())
    }

    fn number<const LEN: usize>(&mut self) -> Number<LEN> {
        Number::from_le(self.bytes())
    }
}

/// The items of a list: an offset of 4 bytes for each, then their bytes without gaps.
fn decode_list(bytes: &[u8]) -> Result<Vec<&[u8]>, EnvelopeError> {
    const WRONG: EnvelopeError = misfit("transactions");
    let Some((first, _)) = bytes.split_first_chunk() else {
        return if bytes.is_empty() {
            Ok(Vec::new())
        } else {
            Err(WRONG)
        };
    };
    let (offsets, rest) = bytes
        .get(..u32::from_le_bytes(*first) as usize)
        .ok_or(WRONG)?
        .as_chunks();
    if offsets.is_empty() || !rest.is_empty() {
        return Err(WRONG);
    }
    let starts = offsets
        .iter()
        .map(|offset| u32::from_le_bytes(*offset) as usize);
    let ends = starts.clone().skip(1).chain([bytes.len()]);
    starts
        .zip(ends)
        .map(|(start, end)| bytes.get(start..end).ok_or(WRONG))
        .collect()
}

fn decode_withdrawals(bytes: &[u8]) -> Result<Vec<Withdrawal>, EnvelopeError> {
    let (withdrawals, rest) = bytes.as_chunks::<44>();
    let decode = |bytes: &[u8; 44]| {
        let mut fixed = Fixed(bytes);
        Withdrawal {
            index: fixed.number(),
            validator_index: fixed.number(),
            address: Hex(fixed.bytes()),
            amount: fixed.number(),
        }
    };
    match rest {
        [] => Ok(withdrawals.iter().map(decode).collect()),
        _ => Err(misfit("withdrawals")),
    }
}

const fn misfit(list: &'static str) -> EnvelopeError {
    EnvelopeError::Undecodable(PayloadError::Offset { list })
}

fn at_most(what: &'static str, found: usize, most: usize) -> Result<(), EnvelopeError> {
    match found <= most {
        true => Ok(()),
        false => Err(EnvelopeError::Undecodable(PayloadError::TooMany {
            what,
            most,
            found,
        })),
    }
}

/// A length as SSZ has it. Blocks of 4 GiB don't come in: what is read has less.
fn len(len: usize) -> u32 {
    u32::try_from(len).unwrap_or(u32::MAX)
}
