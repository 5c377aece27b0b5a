//! The versions and layouts of a payload. The layout decides whether a release can decode a block.
//!
//! A hard fork can append fields without a new SSZ version, and the public [`Version`] cannot grow.
//! Several layouts can therefore share a version. Match [`Layout`] without a wildcard, so that the
//! compiler lists the code that a new layout affects.

use std::fmt;

use serde::Serialize;

/// The version of an execution payload, which depends on the OP Stack hard fork.
///
/// Programs may match this enum exhaustively, so it gets no further variants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub enum Version {
    /// The original version, from Bedrock.
    V1,
    /// Canyon added withdrawals.
    V2,
    /// Ecotone added blob gas and the parent beacon block root.
    V3,
    /// Isthmus added the withdrawals root. This also stands for any later layout that begins with
    /// the fields of V4. [`Envelope::decode`](super::Envelope::decode) tells the two apart.
    V4,
}

impl Version {
    /// Returns the length of the fixed part, in bytes. (op-service/eth/ssz.go
    /// executionPayloadFixedPart and its successors)
    pub const fn fixed_len(self) -> u32 {
        match self {
            Version::V1 => 508,
            Version::V2 => 512,
            Version::V3 => 528,
            Version::V4 => 560,
        }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// A known layout. Each one begins with the fields of the one before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Layout {
    V1,
    V2,
    V3,
    V4,
}

impl Layout {
    /// All layouts, oldest first.
    pub(super) const ALL: &[Layout] = &[Layout::V1, Layout::V2, Layout::V3, Layout::V4];
    pub(super) const NEWEST: Layout = Layout::ALL[Layout::ALL.len() - 1];

    /// Returns the newest layout that has this version. A release that decodes it decodes every
    /// known block of the version.
    pub(crate) fn newest_with_version(version: Version) -> Layout {
        match version {
            Version::V1 => Layout::V1,
            Version::V2 => Layout::V2,
            Version::V3 => Layout::V3,
            Version::V4 => Layout::NEWEST,
        }
    }

    /// Returns the version that the library and the JSON output report for this layout.
    pub(crate) const fn version(self) -> Version {
        match self {
            Layout::V1 => Version::V1,
            Layout::V2 => Version::V2,
            Layout::V3 => Version::V3,
            Layout::V4 => Version::V4,
        }
    }

    /// Returns the length of the fixed part, in bytes.
    pub(super) const fn fixed_len(self) -> u32 {
        match self {
            Layout::V1 | Layout::V2 | Layout::V3 | Layout::V4 => self.version().fixed_len(),
        }
    }

    /// Returns the layout whose fixed part has `fixed_len` bytes.
    #[inline(always)]
    pub(super) fn from_fixed_len(fixed_len: u32) -> Option<Layout> {
        let mut layouts = Layout::ALL.iter().copied();
        layouts.find(|layout| layout.fixed_len() == fixed_len)
    }
}

impl fmt::Display for Layout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use serde_json::Value;

    use super::*;
    use crate::payload::{Envelope, HashMatch, Release, detect_layout};

    /// Returns the name of a block in tests/vectors/payload, unless op-conductor cannot store the
    /// layout.
    fn go_vector(layout: Layout) -> Option<&'static str> {
        match layout {
            Layout::V1 | Layout::V2 => None,
            Layout::V3 => Some("v3"),
            Layout::V4 => Some("v4"),
        }
    }

    #[test]
    fn last_release_in_the_table_decodes_the_last_layout_in_the_list() {
        let release = Release::all().last().unwrap();
        assert_eq!(release.layouts().last(), Some(Layout::NEWEST));
    }

    #[test]
    fn each_layout_is_decoded_hashed_and_encoded_as_in_go() {
        let vectors = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/vectors/payload");
        for &layout in Layout::ALL {
            let Some(name) = go_vector(layout) else {
                continue;
            };
            let bytes = fs::read(vectors.join(format!("{name}.ssz"))).unwrap();
            assert_eq!(detect_layout(&bytes), Ok(layout));
            let envelope = Envelope::decode(&bytes).unwrap();
            assert_eq!(envelope.check_hash(), Ok(HashMatch::ForAll), "{layout}");
            let child = envelope.child().unwrap().encode();
            assert_eq!(detect_layout(&child), Ok(layout));

            let json = fs::read(vectors.join(format!("{name}.engine.json"))).unwrap();
            let mut go: Value = serde_json::from_slice(&json).unwrap();
            // Go writes null for the fields of other forks.
            let payload = go["executionPayload"].as_object_mut().unwrap();
            payload.retain(|_, value| !value.is_null());
            assert_eq!(
                envelope.to_json().unwrap()["executionPayload"],
                go["executionPayload"]
            );
        }
    }
}
