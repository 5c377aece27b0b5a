//! SHA-256 digests as hexadecimal strings.

use std::fmt;

use ring::digest::{Context, SHA256, digest};

/// An incremental SHA-256 hasher.
#[derive(Clone)]
pub(crate) struct Sha256(Context);

impl Default for Sha256 {
    fn default() -> Sha256 {
        Sha256(Context::new(&SHA256))
    }
}

impl fmt::Debug for Sha256 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sha256").finish_non_exhaustive()
    }
}

impl Sha256 {
    /// Adds `bytes` to the hashed data.
    pub(crate) fn update(&mut self, bytes: impl AsRef<[u8]>) {
        self.0.update(bytes.as_ref());
    }

    /// Returns the digest as 64 lowercase hexadecimal digits.
    pub(crate) fn finish(self) -> String {
        const_hex::encode(self.0.finish())
    }
}

/// Returns the digest of `bytes` as 64 lowercase hexadecimal digits.
pub(crate) fn sha256(bytes: impl AsRef<[u8]>) -> String {
    const_hex::encode(digest(&SHA256, bytes.as_ref()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The test vector is from FIPS 180-2, appendix B.2.
    #[test]
    fn one_shot_and_incremental_digests_match_test_vector() {
        let text = "abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq";
        let expected = "248d6a61d20638b8e5c026930c3e6039a33ce45964ff2167f6ecedd419db06c1";
        let mut hasher = Sha256::default();
        for chunk in text.as_bytes().chunks(9) {
            hasher.update(chunk);
        }
        assert_eq!(sha256(text), expected);
        assert_eq!(hasher.finish(), expected);
    }
}
