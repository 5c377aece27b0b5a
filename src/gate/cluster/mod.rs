//! The clusters that the gate starts in containers, and the calls that it makes to their servers.

pub(super) mod conductor_cluster;
pub(super) mod conductor_image;
pub(super) mod exit;
pub(super) mod host_fault;
pub(super) mod node_spec;
pub(super) mod raft_containers;
pub(super) mod raft_node_event;
pub(super) mod reported_member;
mod rpc;
pub(super) mod sequencer_containers;
pub(super) mod stub_control;
pub(super) mod trial_run;
