//! Shares the library's types between threads and uses them inside `catch_unwind`, as a long-running service does.

use std::error::Error;
use std::panic::{RefUnwindSafe, UnwindSafe};

use op_conductor_init::handover::Nodes;
use op_conductor_init::handover::nodes::{Conductor, OpNode};
use op_conductor_init::head::{Endpoint, Source};
use op_conductor_init::payload::PayloadChecker;

/// Compiles only if `T` implements all auto traits.
fn assert_auto_traits<T: Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}

pub fn main() -> Result<(), Box<dyn Error>> {
    assert_auto_traits::<PayloadChecker>();
    assert_auto_traits::<Source>();
    assert_auto_traits::<Endpoint>();
    assert_auto_traits::<Nodes>();
    assert_auto_traits::<OpNode>();
    assert_auto_traits::<Conductor>();
    Ok(())
}
