//! Tells a block of a later hard fork from a corrupt one, and lists the releases, with the items that 0.8.0 introduced.

use std::error::Error;
use std::path::PathBuf;

use op_conductor_init::backup;
use op_conductor_init::payload::{Envelope, EnvelopeError, RELEASES, Release};

const BLOCK: &[u8] = include_bytes!("../../../vectors/payload/v4.ssz");
const ALL_RELEASES: &[Release] = Release::all();
/// The position of the offset of the extra data, which is also the length of the fixed-size part.
const EXTRA_DATA_OFFSET: usize = 468;
const STATE_ROOT: usize = 84;

pub fn main() -> Result<(), Box<dyn Error>> {
    let mut bytes = BLOCK.to_vec();
    bytes[EXTRA_DATA_OFFSET] += 8;
    assert!(matches!(Envelope::decode(&bytes), Err(EnvelopeError::CorruptLayout { number: 101_u64 })));
    bytes[STATE_ROOT] ^= 1;
    assert!(matches!(Envelope::decode(&bytes), Err(EnvelopeError::NewerLayout { number: 101_u64, fixed_len: 568_usize })));

    assert!(RELEASES.iter().all(|old| ALL_RELEASES.iter().any(|release| release.name == old.name)));

    let backups = vec![("raft-backup-1".to_owned(), "a.example:50050".to_owned())];
    let error = backup::Error::AmbiguousCluster { path: PathBuf::from("backups"), backups };
    assert!(error.is_refusal() && error.hint().is_some());
    Ok(())
}
