//! Takes results apart field by field, and makes some by hand, as the tests of a program do.

use std::error::Error;
use std::time::Duration;

use op_conductor_init::handover::nodes::Block;
use op_conductor_init::handover::{self, Done};
use op_conductor_init::payload::{Hash, Head, Version};
use op_conductor_init::recover::{self, Inconsistency};
use op_conductor_init::restore::RestorePlan;

fn head_in_plan(error: &recover::Error) -> Option<Head> {
    match error {
        recover::Error::Inconsistent(Inconsistency::OtherHead { number: _, hash: _, found }) => Some(*found),
        _ => None,
    }
}

pub fn main() -> Result<(), Box<dyn Error>> {
    let hash = Hash([7; 32]);
    let found = Head { version: Version::V3, number: 5, hash, parent_hash: hash, timestamp: 0 };
    let other = Inconsistency::OtherHead { number: 4, hash: hash.to_string(), found };
    assert_eq!(head_in_plan(&other.into()), Some(found));

    let both = handover::Error::BothActive { from: "http://a".to_owned(), to: "http://b".to_owned() };
    let hint = both.hint().ok_or("no hint")?;
    assert!(hint.contains("http://a") && hint.contains("http://b") && !both.is_refusal());

    let done = Done { block: Block { number: 5, hash }, gap: Duration::ZERO, is_cluster: true, is_moved: true };
    assert!(format!("{done:?}").contains("is_moved: true"));

    let RestorePlan { backup: _, root: _, nodes, files: _, left_out: _, findings: _, refused_by, owner: _ } =
        RestorePlan::default();
    assert!(nodes.is_empty() && refused_by.is_empty());
    Ok(())
}
