//! The safety checks that can refuse a recovery plan.

pub(super) mod client_checks;
pub(super) mod foreign_inputs;
pub(super) mod lost_blocks;
pub(super) mod networks;
pub(super) mod safety_checks;
mod split_brain;
