//! The choices that a plan makes for the recovered cluster: its unsafe head, its members, and the
//! position of its snapshot.

pub(super) mod head_choice;
pub(super) mod members;
pub(super) mod snapshot_position;
