//! Names the type of each public array, and matches every payload version. Neither compiles once an element or a variant is added.

use std::error::Error;

use op_conductor_init::payload::{RELEASES, Release, Version};
use op_conductor_init::{recover, restore, salvage};

pub fn main() -> Result<(), Box<dyn Error>> {
    let _: [Release; 10] = RELEASES;
    let restore_guards: [&str; 13] = restore::GUARDS;
    let recover_guards: [&str; 11] = recover::GUARDS;
    let cut_guards: [&str; 1] = salvage::CUT_GUARDS;
    assert!(restore_guards.contains(&"GUARD-004"));
    assert!(recover_guards.contains(&"RECOVER-020"));
    assert_eq!(cut_guards, ["CUT-001"]);

    for version in [Version::V1, Version::V2, Version::V3, Version::V4] {
        let fixed_len = match version {
            Version::V1 => 508,
            Version::V2 => 512,
            Version::V3 => 528,
            Version::V4 => 560,
        };
        assert_eq!(version.fixed_len(), fixed_len);
    }
    Ok(())
}
