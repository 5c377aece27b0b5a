//! The library refuses the inputs that the command line refuses.

use std::fs;

use op_conductor_init::testing::recover::corruption_ids;
use op_conductor_init::{recover, state, verify};

use crate::fixtures::cluster::{block_chain, identical_servers, patched};
use crate::fixtures::hard_fork::FIXED_LEN_OFFSET;

#[test]
fn two_directories_of_one_server_are_refused() {
    let cluster = identical_servers(&block_chain(1));
    let result = verify::verify_all(&[cluster.path(), &cluster.path().join("a")], None, &());
    assert!(matches!(result, Err(state::Error::DuplicateServer { .. })));
}

#[test]
fn recovery_does_not_leave_out_a_renamed_database() {
    let cluster = identical_servers(&block_chain(1));
    let renamed = cluster.path().join("b.db");
    fs::copy(cluster.path().join("b/raft-log.db"), &renamed).unwrap();
    let result = recover::read_inputs(&[cluster.path().join("a"), renamed]);
    assert!(
        matches!(result, Err(recover::Error::UnreadState { .. })),
        "{result:?}"
    );
}

#[test]
fn recovery_counts_a_last_block_with_a_damaged_header_as_corruption() {
    let mut entries = block_chain(1);
    let (_, (_, block)) = &mut entries[1];
    *block = patched(block, FIXED_LEN_OFFSET, &[0; 4]);
    let cluster = identical_servers(&entries);
    let inputs = recover::read_inputs(&[cluster.path()]).unwrap();
    assert_eq!(corruption_ids(&inputs.list[0])[0], "PAY-001");
}
