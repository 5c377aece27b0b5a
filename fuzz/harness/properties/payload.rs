//! The fuzz target for execution payload envelopes.

use op_conductor_init::payload::{Envelope, Head, PayloadChecker};

use crate::harness::generators::log_entry::{SAMPLE_BLOCKS, generate_block};
use crate::harness::recipe::generated_or_raw;

/// Checks that a decoded envelope encodes to the same bytes, and that hashing it in a batch gives
/// the same result as hashing it alone.
pub fn payload(input: &[u8]) {
    let bytes = generated_or_raw(input, generate_block);
    let is_valid_alone = Envelope::decode(&bytes)
        .and_then(|envelope| envelope.check_hash())
        .is_ok();
    assert_eq!(is_valid_in_batch(&bytes), is_valid_alone);

    let head = Head::peek(&bytes);
    let Ok(envelope) = Envelope::decode(&bytes) else {
        return;
    };
    assert_eq!(head.unwrap(), envelope.head());
    assert_eq!(envelope.encode(), *bytes);
    // The conversion must not panic.
    let _ = envelope.to_json();
    if let Ok(child) = envelope.child() {
        assert!(child.head().sequences_on(&envelope.head()));
    }
}

/// Checks `block` after the valid sample blocks, so that several blocks are hashed at once.
fn is_valid_in_batch(block: &[u8]) -> bool {
    /// The findings for a block that cannot be decoded or has a wrong hash.
    const INVALID_BLOCK_IDS: [&str; 3] = ["PAY-001", "PAY-003", "PAY-012"];

    let mut checker = PayloadChecker::new(true);
    for (index, block) in (1..).zip(SAMPLE_BLOCKS.into_iter().chain([block])) {
        checker.push(index, 1, block);
    }
    let (_, _, findings) = checker.finish();
    !findings
        .iter()
        .any(|finding| INVALID_BLOCK_IDS.contains(&finding.id))
}
