//! SHA-256 in hexadecimal digits.

use std::fmt;

use ring::digest::{Context, SHA256, digest};

/// The hash of bytes that come in parts.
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
    pub(crate) fn update(&mut self, bytes: impl AsRef<[u8]>) {
        self.0.update(bytes.as_ref());
    }

    /// 64 digits.
    pub(crate) fn finish(self) -> String {
        const_hex::encode(self.0.finish())
    }
}

/// The hash of `bytes`, 64 digits.
pub(crate) fn sha256(bytes: impl AsRef<[u8]>) -> String {
    const_hex::encode(digest(&SHA256, bytes.as_ref()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// FIPS 180-2, appendix B.2.
    #[test]
    fn the_hash_is_that_of_the_standard_whole_and_in_parts() {
        let text = "abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq";
        let expected = "248d6a61d20638b8e5c026930c3e6039a33ce45964ff2167f6ecedd419db06c1";
        let mut parts = Sha256::default();
        text.as_bytes()
            .chunks(9)
            .for_each(|part| parts.update(part));
        assert_eq!([sha256(text), parts.finish()], [expected; 2]);
    }
}
