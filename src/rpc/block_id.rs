//! Identifies the block to request from an execution client.

use std::fmt;
use std::str::FromStr;

use crate::payload::{Hash, Head};

/// Selects a block of an execution client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BlockId {
    /// The latest block, which is the unsafe head.
    Latest,
    /// The block with this number.
    Number(u64),
    /// The block with this hash.
    Hash(Hash),
}

/// The reason why a text is not a valid [`BlockId`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages explain the fields")]
pub enum BlockIdError {
    /// The text is not `latest`, a block number or a block hash.
    #[error(
        "expected latest, a block number (decimal, or hexadecimal with 0x) or a block hash (0x \
         and 64 digits)"
    )]
    Unknown,
    /// The tag is `safe`, `finalized` or `earliest`, whose block is older than the unsafe head.
    #[error(
        "the {tag} block is older than the unsafe head, and op-conductor does not start \
         sequencing if the execution client is ahead of the stored block. Pass latest, or the \
         number or hash of the block at which sequencing stopped"
    )]
    Behind { tag: String },
    /// The tag is `pending`, whose block has no hash yet.
    #[error("the pending block has no hash yet. Pass latest, a block number or a block hash")]
    Pending,
}

impl BlockId {
    /// Returns whether `head` can be the block that this id selects.
    pub(crate) fn matches(&self, head: &Head) -> bool {
        match self {
            BlockId::Latest => true,
            BlockId::Number(number) => *number == head.number,
            BlockId::Hash(hash) => *hash == head.hash,
        }
    }
}

impl fmt::Display for BlockId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BlockId::Latest => f.write_str("latest"),
            BlockId::Number(number) => write!(f, "{number}"),
            BlockId::Hash(hash) => write!(f, "{hash}"),
        }
    }
}

impl FromStr for BlockId {
    type Err = BlockIdError;

    fn from_str(text: &str) -> Result<BlockId, BlockIdError> {
        let text = &text.to_ascii_lowercase();
        match text.as_str() {
            "latest" => return Ok(BlockId::Latest),
            "safe" | "finalized" | "earliest" => {
                return Err(BlockIdError::Behind { tag: text.clone() });
            }
            "pending" => return Err(BlockIdError::Pending),
            _ => {}
        }

        let (digits, radix) = match text.strip_prefix("0x") {
            Some(digits) => (digits, 16),
            None => (text.as_str(), 10),
        };
        if digits.is_empty() || !digits.chars().all(|digit| digit.is_digit(radix)) {
            return Err(BlockIdError::Unknown);
        }
        if radix == 16 && digits.len() == 64 {
            let hash = const_hex::decode_to_array(digits).map_err(|_| BlockIdError::Unknown)?;
            return Ok(BlockId::Hash(Hash(hash)));
        }
        u64::from_str_radix(digits, radix)
            .map(BlockId::Number)
            .map_err(|_| BlockIdError::Unknown)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_numbers_and_hashes_are_accepted() {
        assert_eq!("latest".parse(), Ok(BlockId::Latest));
        assert_eq!("17".parse(), Ok(BlockId::Number(17)));
        assert_eq!("0x11".parse(), Ok(BlockId::Number(17)));
        assert_eq!("0xffffffffffffffff".parse(), Ok(BlockId::Number(u64::MAX)));
        assert_eq!(
            format!("0x{}", "Ab".repeat(32)).parse(),
            Ok(BlockId::Hash(Hash([0xab; 32])))
        );
    }

    #[test]
    fn other_text_is_rejected_with_its_reason() {
        let truncated_hash = format!("0x{}", "ab".repeat(31));
        for text in [
            "newest",
            "",
            "+1",
            "-1",
            "0x",
            "0x+1",
            "1_000",
            "18446744073709551616",
            &truncated_hash,
        ] {
            assert_eq!(
                text.parse::<BlockId>(),
                Err(BlockIdError::Unknown),
                "{text}"
            );
        }
        for text in ["safe", "finalized", "earliest"] {
            assert_eq!(
                text.parse::<BlockId>(),
                Err(BlockIdError::Behind {
                    tag: text.to_owned()
                })
            );
        }
        assert_eq!("pending".parse::<BlockId>(), Err(BlockIdError::Pending));
    }
}
