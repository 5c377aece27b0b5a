//! Encodes and decodes a block in the SSZ format of an envelope. Transactions are borrowed, not
//! copied.

use serde::{Deserialize, Serialize};

use super::head::{
    EXTRA_DATA_OFFSET, MAX_EXTRA_DATA_LEN, ROOT_LEN, TRANSACTIONS_OFFSET, WITHDRAWALS_OFFSET,
    detect_layout, has_longer_layout, position_at,
};
use super::{EnvelopeError, Hash, Head, Hex, Layout, PayloadError, Uint, Version};

// The limits that Go enforces when it decodes. (op-service/eth/ssz.go UnmarshalSSZ,
// maxTransactionsPerPayload, maxWithdrawalsPerPayload)
pub(crate) const MAX_TRANSACTIONS: usize = 1 << 20;
const MAX_WITHDRAWALS: usize = 16;

/// The size of a field that holds a position in SSZ.
const POSITION_LEN: usize = 4;
/// The size of an encoded withdrawal.
const WITHDRAWAL_LEN: usize = 44;

/// A decoded block of Ecotone or later.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Block<'a> {
    pub(crate) header: Header,
    /// The transactions, each in its binary encoding.
    pub(crate) transactions: Vec<&'a [u8]>,
    pub(crate) withdrawals: Vec<Withdrawal>,
}

/// All fields of a payload except its two lists, in SSZ order.
///
/// The JSON names are those of the engine API. The aliases are those of `eth_getBlockByNumber`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Header {
    /// The parent beacon block root. In JSON it is outside the payload.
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
    pub(crate) number: Uint<8>,
    pub(crate) gas_limit: Uint<8>,
    pub(crate) gas_used: Uint<8>,
    pub(crate) timestamp: Uint<8>,
    pub(crate) extra_data: Hex<Vec<u8>>,
    #[serde(rename = "baseFeePerGas")]
    pub(crate) base_fee: Uint<32>,
    #[serde(rename = "blockHash", alias = "hash")]
    pub(crate) hash: Hash,
    pub(crate) blob_gas_used: Uint<8>,
    pub(crate) excess_blob_gas: Uint<8>,
    /// Present since Isthmus.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) withdrawals_root: Option<Hash>,
}

/// A withdrawal from the beacon chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Withdrawal {
    pub(crate) index: Uint<8>,
    pub(crate) validator_index: Uint<8>,
    pub(crate) address: Hex<[u8; 20]>,
    /// The amount in Gwei.
    pub(crate) amount: Uint<8>,
}

impl<'a> Block<'a> {
    /// Decodes an envelope. It accepts exactly what op-conductor accepts. (op-service/eth/ssz.go
    /// ExecutionPayloadEnvelope.UnmarshalSSZ)
    pub(crate) fn decode(bytes: &'a [u8]) -> Result<Block<'a>, EnvelopeError> {
        let Head {
            version, number, ..
        } = Head::peek(bytes)?;
        if matches!(version, Version::V1 | Version::V2) {
            return Err(EnvelopeError::BeforeEcotone(version));
        }
        if has_longer_layout(bytes) {
            return Err(classify_longer_layout(bytes, number));
        }
        Block::decode_as(bytes, detect_layout(bytes)?)
    }

    /// Checks that the fields of an envelope can be located, also in an unknown, longer layout.
    /// Unlike [`Block::decode`], this never computes a hash.
    pub(crate) fn check_offsets(bytes: &[u8]) -> Result<(), EnvelopeError> {
        if has_longer_layout(bytes) {
            read_transactions(bytes)?;
        } else {
            Block::decode(bytes)?;
        }
        Ok(())
    }

    /// Decodes an envelope in `layout`, whatever length it declares for its fixed part. The caller
    /// must have checked that `bytes` hold the positions of the variable fields.
    fn decode_as(bytes: &'a [u8], layout: Layout) -> Result<Block<'a>, EnvelopeError> {
        // The three variable fields follow each other, so each one ends where the next one starts.
        let extra_data_start = ROOT_LEN + layout.fixed_len() as usize;
        let extra_data = bytes
            .get(extra_data_start..position_at(bytes, TRANSACTIONS_OFFSET))
            .ok_or(invalid_offsets("bytes of extra data"))?;
        let transactions = read_transactions(bytes)?;
        let withdrawals = bytes
            .get(position_at(bytes, WITHDRAWALS_OFFSET)..)
            .and_then(decode_withdrawals)
            .ok_or(invalid_offsets("withdrawals"))?;

        check_count("bytes of extra data", extra_data.len(), MAX_EXTRA_DATA_LEN)?;
        check_count("transactions", transactions.len(), MAX_TRANSACTIONS)?;
        check_count("withdrawals", withdrawals.len(), MAX_WITHDRAWALS)?;
        Ok(Block {
            header: decode_header(bytes, layout, extra_data),
            transactions,
            withdrawals,
        })
    }

    /// Encodes the block as an envelope, in the [layout of its header](Header::layout).
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = self.encode_fixed_part();
        bytes.extend(&self.header.extra_data.0);

        // A list of variable-length items starts with the position of each item.
        let mut item_position = POSITION_LEN * self.transactions.len();
        for transaction in &self.transactions {
            bytes.extend(encode_position(item_position));
            item_position += transaction.len();
        }
        for transaction in &self.transactions {
            bytes.extend_from_slice(transaction);
        }

        for withdrawal in &self.withdrawals {
            bytes.extend(withdrawal.index.to_le());
            bytes.extend(withdrawal.validator_index.to_le());
            bytes.extend(withdrawal.address.0);
            bytes.extend(withdrawal.amount.to_le());
        }
        bytes
    }

    /// Encodes the beacon root and the fixed part, which has the positions of the variable fields.
    fn encode_fixed_part(&self) -> Vec<u8> {
        let header = &self.header;
        let transactions_len: usize = self
            .transactions
            .iter()
            .map(|transaction| POSITION_LEN + transaction.len())
            .sum();
        let extra_data_position = header.layout().fixed_len() as usize;
        let transactions_position = extra_data_position + header.extra_data.0.len();
        let withdrawals_position = transactions_position + transactions_len;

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
            &encode_position(extra_data_position),
            &header.base_fee.to_le(),
            &header.hash.0,
            &encode_position(transactions_position),
            &encode_position(withdrawals_position),
            &header.blob_gas_used.to_le(),
            &header.excess_blob_gas.to_le(),
        ]
        .concat();
        if let Some(root) = header.withdrawals_root {
            bytes.extend(root.0);
        }
        debug_assert_eq!(bytes.len(), ROOT_LEN + extra_data_position);
        bytes
    }
}

impl Header {
    /// Returns the oldest layout that has all fields of this header.
    pub(super) fn layout(&self) -> Layout {
        if self.withdrawals_root.is_some() {
            Layout::V4
        } else {
            Layout::V3
        }
    }

    /// Returns the fields that identify the block.
    pub(crate) fn head(&self) -> Head {
        Head {
            version: self.layout().version(),
            number: self.number.into(),
            hash: self.hash,
            parent_hash: self.parent_hash,
            timestamp: self.timestamp.into(),
        }
    }
}

/// Returns the error for block `number`, whose fixed part has an unknown length. The error
/// says whether the envelope is corrupt, or may belong to a later hard fork.
fn classify_longer_layout(bytes: &[u8], number: u64) -> EnvelopeError {
    // The withdrawals are not checked, because new variable fields may follow them.
    if let Err(error) = read_transactions(bytes) {
        return error;
    }
    // One flipped bit can turn a part of the extra data into fixed fields.
    for &layout in Layout::ALL.iter().filter(|layout| **layout >= Layout::V4) {
        if Block::decode_as(bytes, layout)
            .and_then(Block::check_hash)
            .is_ok()
        {
            return EnvelopeError::CorruptLayout { number };
        }
    }
    EnvelopeError::NewerLayout {
        number,
        fixed_len: position_at(bytes, EXTRA_DATA_OFFSET) - ROOT_LEN,
    }
}

/// Returns the transactions of an envelope. The caller must have checked the length of its fixed
/// part.
fn read_transactions(bytes: &[u8]) -> Result<Vec<&[u8]>, EnvelopeError> {
    bytes
        .get(position_at(bytes, TRANSACTIONS_OFFSET)..position_at(bytes, WITHDRAWALS_OFFSET))
        .and_then(decode_transactions)
        .ok_or(invalid_offsets("transactions"))
}

/// Decodes the beacon root and the fixed part. The caller must have checked their length.
fn decode_header(bytes: &[u8], layout: Layout, extra_data: &[u8]) -> Header {
    let mut reader = FieldReader(bytes);
    Header {
        beacon_root: reader.hash(),
        parent_hash: reader.hash(),
        fee_recipient: Hex(reader.bytes()),
        state_root: reader.hash(),
        receipts_root: reader.hash(),
        logs_bloom: Hex(reader.bytes()),
        prev_randao: reader.hash(),
        number: reader.uint(),
        gas_limit: reader.uint(),
        gas_used: reader.uint(),
        timestamp: reader.uint(),
        extra_data: Hex(extra_data.to_vec()),
        base_fee: reader.skip_positions(1).uint(),
        hash: reader.hash(),
        blob_gas_used: reader.skip_positions(2).uint(),
        excess_blob_gas: reader.uint(),
        withdrawals_root: match layout {
            Layout::V1 | Layout::V2 | Layout::V3 => None,
            Layout::V4 => Some(reader.hash()),
        },
    }
}

/// Reads consecutive fixed-size fields from bytes whose length has already been checked.
struct FieldReader<'a>(&'a [u8]);

impl FieldReader<'_> {
    fn bytes<const LEN: usize>(&mut self) -> [u8; LEN] {
        let (field, rest) = self.0.split_first_chunk().expect("the length was checked");
        self.0 = rest;
        *field
    }

    /// Skips `count` fields that hold the positions of variable fields.
    fn skip_positions(&mut self, count: usize) -> &mut Self {
        self.0 = &self.0[POSITION_LEN * count..];
        self
    }

    fn hash(&mut self) -> Hash {
        Hash(self.bytes())
    }

    fn uint<const LEN: usize>(&mut self) -> Uint<LEN> {
        Uint::from_le(self.bytes())
    }
}

/// Splits an SSZ list into its items. Returns `None` if their positions are invalid.
///
/// The list starts with the position of each item, so the first position is also the length of that
/// table.
fn decode_transactions(list: &[u8]) -> Option<Vec<&[u8]>> {
    if list.is_empty() {
        return Some(Vec::new());
    }
    let table_len = u32::from_le_bytes(*list.first_chunk()?) as usize;
    let (positions, remainder) = list.get(..table_len)?.as_chunks::<POSITION_LEN>();
    if positions.is_empty() || !remainder.is_empty() {
        return None;
    }

    let starts = positions
        .iter()
        .map(|position| u32::from_le_bytes(*position) as usize);
    let ends = starts.clone().skip(1).chain([list.len()]);
    starts
        .zip(ends)
        .map(|(start, end)| list.get(start..end))
        .collect()
}

/// Decodes a list of withdrawals. Returns `None` if it ends with an incomplete one.
fn decode_withdrawals(list: &[u8]) -> Option<Vec<Withdrawal>> {
    let (items, remainder) = list.as_chunks::<WITHDRAWAL_LEN>();
    if !remainder.is_empty() {
        return None;
    }
    Some(items.iter().map(decode_withdrawal).collect())
}

fn decode_withdrawal(bytes: &[u8; WITHDRAWAL_LEN]) -> Withdrawal {
    let mut reader = FieldReader(bytes);
    Withdrawal {
        index: reader.uint(),
        validator_index: reader.uint(),
        address: Hex(reader.bytes()),
        amount: reader.uint(),
    }
}

const fn invalid_offsets(list: &'static str) -> EnvelopeError {
    EnvelopeError::Undecodable(PayloadError::Offset { list })
}

/// Fails if a block has more than `max` of the items that `what` names.
fn check_count(what: &'static str, found: usize, max: usize) -> Result<(), EnvelopeError> {
    if found > max {
        return Err(EnvelopeError::Undecodable(PayloadError::TooMany {
            what,
            most: max,
            found,
        }));
    }
    Ok(())
}

/// Encodes a position for SSZ. It cannot saturate in practice, because all inputs are limited to
/// less than 4 GiB.
fn encode_position(position: usize) -> [u8; POSITION_LEN] {
    u32::try_from(position).unwrap_or(u32::MAX).to_le_bytes()
}
