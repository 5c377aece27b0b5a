//! A deterministic pseudorandom number generator, so that every test run is reproducible.
#![allow(dead_code, reason = "each test binary uses only some of the methods")]

/// The splitmix64 generator, constructed from its seed. The oracle's `puts` subcommand uses the
/// same algorithm, so a seed gives the same bytes in Go and in Rust.
pub(crate) struct SplitMix(pub(crate) u64);

impl SplitMix {
    /// Returns the next 64 random bits.
    pub(crate) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    /// Returns a uniformly distributed number in `0..bound`.
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.next() % bound
    }

    /// Returns a uniformly distributed index into a slice of length `len`.
    pub(crate) fn index(&mut self, len: usize) -> usize {
        usize::try_from(self.below(len as u64)).unwrap()
    }

    /// Returns true with a probability of 1 in `count`.
    pub(crate) fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    /// Returns a number in `0..=max` that is skewed towards small values, because its number of
    /// bits is chosen first.
    pub(crate) fn skewed(&mut self, max: usize) -> usize {
        let max_bits = u64::from(usize::BITS - max.leading_zeros());
        let bits = self.below(max_bits + 1);
        self.index((1 << bits).min(max) + 1).min(max)
    }

    /// Returns `len` random bytes.
    pub(crate) fn bytes(&mut self, len: usize) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(len + 8);
        while bytes.len() < len {
            bytes.extend_from_slice(&self.next().to_le_bytes());
        }
        bytes.truncate(len);
        bytes
    }
}
