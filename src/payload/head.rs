//! Reads the version and the identity of a block from the fixed part of its envelope.

use std::fmt;

use serde::Serialize;

use super::{Hash, Layout, Version};

/// The length of the parent beacon block root, which precedes the payload.
pub(super) const ROOT_LEN: usize = 32;

// The offsets of fields in the envelope. (op-service/eth/ssz.go)
const PARENT_HASH_OFFSET: usize = ROOT_LEN;
pub(crate) const BLOCK_NUMBER_OFFSET: usize = ROOT_LEN + 404;
const TIMESTAMP_OFFSET: usize = ROOT_LEN + 428;
/// This field holds the position of the extra data, which equals the length of the fixed part.
pub(super) const EXTRA_DATA_OFFSET: usize = ROOT_LEN + 436;
const BLOCK_HASH_OFFSET: usize = ROOT_LEN + 472;
// These fields hold the positions of the two lists.
pub(super) const TRANSACTIONS_OFFSET: usize = ROOT_LEN + 504;
pub(super) const WITHDRAWALS_OFFSET: usize = ROOT_LEN + 508;

/// The limit that Go enforces when it decodes. (op-service/eth/ssz.go UnmarshalSSZ)
pub(super) const MAX_EXTRA_DATA_LEN: usize = 32;
/// A generous limit for the fixed part of a future layout. A run of equal bytes is not a layout.
const MAX_FIXED_END: usize = 1 << 16;

/// The length of an envelope with the shortest fixed part.
pub(super) const MIN_LEN: usize = ROOT_LEN + 508;

/// The fields that identify a block and its place in the chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Head {
    /// The version of the payload.
    pub version: Version,
    /// The block number.
    pub number: u64,
    /// The block hash as stored. [`Envelope::check_hash`](super::Envelope::check_hash) validates
    /// it.
    pub hash: Hash,
    /// The hash of the parent block.
    pub parent_hash: Hash,
    /// The time of the block, in seconds since the Unix epoch.
    pub timestamp: u64,
}

/// The reason why bytes are not an execution payload envelope.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages explain the fields")]
pub enum NotAPayload {
    /// The data is too short for an execution payload of any version.
    #[error("the data is too short for an execution payload ({len} bytes, minimum {MIN_LEN})")]
    Short { len: usize },
    /// The declared length of the fixed-size part matches no known payload version.
    #[error(
        "the data is not an execution payload, because its fixed-size part has {found} bytes \
         instead of {} (read at offset 468)",
        known_fixed_lens()
    )]
    FixedLen { found: u32 },
    /// The payload is truncated to `len` bytes, but its `version` needs at least `end`.
    #[error("the execution payload is truncated ({len} bytes, but {version} needs at least {end})")]
    Cut {
        len: usize,
        version: Version,
        end: usize,
    },
    /// The payload starts with a version byte, an early format that no current op-conductor release
    /// can read.
    #[error(
        "the execution payload starts with a version byte, a format that op-conductor used before \
         2024-01-20 and that no current release can read"
    )]
    VersionByte,
}

/// Lists the lengths of the known fixed parts, as in `508, 512 or 528`.
fn known_fixed_lens() -> String {
    let older = Layout::ALL
        .iter()
        .filter(|layout| **layout != Layout::NEWEST);
    let lens: Vec<String> = older.map(|layout| layout.fixed_len().to_string()).collect();
    format!("{} or {}", lens.join(", "), Layout::NEWEST.fixed_len())
}

impl Head {
    /// Returns whether op-conductor starts sequencing if this block is its unsafe head and `latest`
    /// is the execution client's latest block.
    ///
    /// `latest` must be the same block, or its parent. In the second case op-conductor first posts
    /// this block to op-node. (op-conductor conductor/service.go startSequencer)
    pub fn sequences_on(&self, latest: &Head) -> bool {
        let is_same = latest.number == self.number && latest.hash == self.hash;
        let is_parent =
            latest.number.checked_add(1) == Some(self.number) && latest.hash == self.parent_hash;
        is_same || is_parent
    }

    /// Reads the number, hashes and timestamp from an encoded envelope. The variable part and the
    /// block hash are not validated.
    ///
    /// Hard forks only append fields, so this also reads a layout that is newer than this crate.
    #[inline]
    pub fn peek(bytes: &[u8]) -> Result<Head, NotAPayload> {
        let version = detect_layout(bytes)?.version();
        let end = ROOT_LEN + version.fixed_len() as usize;
        if bytes.len() < end {
            return Err(NotAPayload::Cut {
                len: bytes.len(),
                version,
                end,
            });
        }
        Ok(Head {
            version,
            number: u64::from_le_bytes(array_at(bytes, BLOCK_NUMBER_OFFSET)),
            hash: Hash(array_at(bytes, BLOCK_HASH_OFFSET)),
            parent_hash: Hash(array_at(bytes, PARENT_HASH_OFFSET)),
            timestamp: u64::from_le_bytes(array_at(bytes, TIMESTAMP_OFFSET)),
        })
    }

    /// Returns the block's timestamp as a date and time, or `None` if it is out of range.
    pub fn time(&self) -> Option<jiff::Timestamp> {
        jiff::Timestamp::from_second(i64::try_from(self.timestamp).ok()?).ok()
    }
}

impl fmt::Display for Head {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "block {} {} ({})", self.number, self.hash, self.version)?;
        if let Some(time) = self.time() {
            write!(f, " of {time}")?;
        }
        Ok(())
    }
}

/// Determines the layout of an envelope from the length of its fixed part. An unknown, longer layout
/// counts as the newest one. `bytes` may be only the start of the envelope.
#[inline(always)]
pub(crate) fn detect_layout(bytes: &[u8]) -> Result<Layout, NotAPayload> {
    if bytes.len() < MIN_LEN {
        return Err(NotAPayload::Short { len: bytes.len() });
    }
    let fixed_len = declared_fixed_len(bytes);
    match Layout::from_fixed_len(fixed_len) {
        Some(layout) => Ok(layout),
        None if has_longer_layout(bytes) => Ok(Layout::NEWEST),
        None if has_version_byte(bytes) => Err(NotAPayload::VersionByte),
        None => Err(NotAPayload::FixedLen { found: fixed_len }),
    }
}

/// Returns the length of the fixed part. The caller must have checked the length of `bytes`.
fn declared_fixed_len(bytes: &[u8]) -> u32 {
    u32::from_le_bytes(array_at(bytes, EXTRA_DATA_OFFSET))
}

/// Returns whether an envelope has an unknown fixed part that is longer than that of V4, and the
/// positions of its variable fields agree with that length. `bytes` may be only the start of the
/// envelope.
pub(crate) fn has_longer_layout(bytes: &[u8]) -> bool {
    let known_end = ROOT_LEN + Version::V4.fixed_len() as usize;
    if bytes.len() < known_end || Layout::from_fixed_len(declared_fixed_len(bytes)).is_some() {
        return false;
    }
    let extra_data_start = position_at(bytes, EXTRA_DATA_OFFSET);
    let transactions_start = position_at(bytes, TRANSACTIONS_OFFSET);
    let extra_data_len = transactions_start.checked_sub(extra_data_start);
    (known_end + 1..=MAX_FIXED_END).contains(&extra_data_start)
        && extra_data_len.is_some_and(|len| len <= MAX_EXTRA_DATA_LEN)
        && transactions_start <= position_at(bytes, WITHDRAWALS_OFFSET)
}

/// Returns the position in the envelope to which the field at `offset` points. The caller must have
/// checked the length of `bytes`.
pub(super) fn position_at(bytes: &[u8], offset: usize) -> usize {
    ROOT_LEN.saturating_add(u32::from_le_bytes(array_at(bytes, offset)) as usize)
}

/// Detects op-conductor's earliest format, which had a version byte in place of the beacon root.
fn has_version_byte(bytes: &[u8]) -> bool {
    let fixed_len = u32::from_le_bytes(array_at(bytes, EXTRA_DATA_OFFSET - ROOT_LEN + 1));
    match bytes[0] {
        0 => fixed_len == Version::V1.fixed_len(),
        1 => fixed_len == Version::V2.fixed_len(),
        _ => false,
    }
}

/// Returns the `LEN` bytes at `offset`. The caller must have checked the length of `bytes`.
fn array_at<const LEN: usize>(bytes: &[u8], offset: usize) -> [u8; LEN] {
    bytes[offset..offset + LEN]
        .try_into()
        .expect("the range has LEN bytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// These were written by op-service/eth and op-geth. See tests/vectors/payload/README.md.
    const V3: &[u8] = include_bytes!("../../tests/vectors/payload/v3.ssz");
    const V4: &[u8] = include_bytes!("../../tests/vectors/payload/v4.ssz");

    #[test]
    fn peek_reads_the_identity_of_the_block() {
        let head = Head::peek(V3).unwrap();
        assert_eq!(
            (head.version, head.number, head.timestamp),
            (Version::V3, 100, 0x6553_f100)
        );
        assert_eq!(
            head.hash.to_string(),
            "0xe3ce35f52438d7c1d40f27a23745c2e694d07a2a4f2dc074b9682f41e339f96d"
        );
        assert_eq!(head.time().unwrap().to_string(), "2023-11-14T22:13:20Z");
        let child = Head::peek(V4).unwrap();
        assert_eq!(
            (child.version, child.number, child.parent_hash),
            (Version::V4, 101, head.hash)
        );
    }

    #[test]
    fn peek_reports_why_bytes_are_not_a_payload() {
        assert_eq!(Head::peek(b"counter+1"), Err(NotAPayload::Short { len: 9 }));
        let mut other = V3.to_vec();
        other[EXTRA_DATA_OFFSET..EXTRA_DATA_OFFSET + 4].copy_from_slice(&680_u32.to_le_bytes());
        assert_eq!(
            Head::peek(&other),
            Err(NotAPayload::FixedLen { found: 680 })
        );
        let truncated = NotAPayload::Cut {
            len: 559,
            version: Version::V3,
            end: 560,
        };
        assert_eq!(Head::peek(&V3[..559]), Err(truncated));
        let mut old = vec![0; 600];
        old[437..441].copy_from_slice(&508_u32.to_le_bytes());
        assert_eq!(Head::peek(&old), Err(NotAPayload::VersionByte));
    }
}
