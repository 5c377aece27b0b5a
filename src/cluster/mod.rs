//! Describes the members of a cluster: their ids and addresses, and the files that list them.
//!
//! [`ClusterSpec`] is a validated description of a cluster to generate. [`MembersFile`] parses the
//! member lists that operators keep, and [`ClusterFile`] is the `cluster.json` that is stored with
//! generated state. This module does no I/O.

mod address;
mod cluster_file;
mod compat;
mod kubectl_output;
mod members_file;
mod name_error;
mod reachability;
mod server_id;
mod spec;

pub(crate) use address::canonical_address;
#[doc(hidden)]
pub use address::check_address;
pub use cluster_file::{CLUSTER_FILE, ClusterFile};
#[doc(hidden)]
pub use compat::{AddressError, Flag, IdError};
pub(crate) use kubectl_output::strip_kubectl_messages;
pub(crate) use members_file::ClusterSettings;
pub use members_file::{MemberList, MembersError, MembersFile};
pub use name_error::NameError;
pub(crate) use reachability::{
    Unreachable, describe_mixed_zones, describe_rpc_ports, is_local_address, is_same_endpoint,
    suggest_address, unreachable_members,
};
#[doc(hidden)]
pub use server_id::check_id;
pub(crate) use server_id::{check_new_id, find_member_id, have_common_member};
pub use spec::{ClusterSpec, Election, SpecError, SpecErrors, SpecField, SpecText, SpecWarning};

#[deprecated(since = "TEMP", note = "renamed to `ClusterSettings`")]
pub(crate) type Described = ClusterSettings;
#[deprecated(since = "TEMP", note = "renamed to `strip_kubectl_messages`")]
pub(crate) fn answer_in(text: &str) -> &str {
    strip_kubectl_messages(text)
}
#[deprecated(since = "TEMP", note = "renamed to `find_member_id`")]
pub(crate) fn member_meant<'a>(word: &str, ids: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    find_member_id(word, ids)
}
#[deprecated(since = "TEMP", note = "renamed to `is_local_address`")]
pub(crate) fn is_own_machine(a: &str) -> bool {
    is_local_address(a)
}
#[deprecated(since = "TEMP", note = "renamed to `is_same_endpoint`")]
pub(crate) fn is_same_place(a: &str, b: &str) -> bool {
    is_same_endpoint(a, b)
}
#[deprecated(since = "TEMP", note = "renamed to `describe_rpc_ports`")]
pub(crate) fn ports_of_others(m: &crate::raft::Configuration) -> Option<String> {
    describe_rpc_ports(m)
}
#[deprecated(since = "TEMP", note = "renamed to `describe_mixed_zones`")]
pub(crate) fn several_zones(m: &crate::raft::Configuration) -> Option<String> {
    describe_mixed_zones(m)
}
#[deprecated(since = "TEMP", note = "renamed to `suggest_address`")]
pub(crate) fn probably_meant(a: &str) -> Option<String> {
    suggest_address(a)
}
#[deprecated(since = "TEMP", note = "renamed to `unreachable_members`")]
pub(crate) fn unreachable(
    m: &crate::raft::Configuration,
) -> impl Iterator<Item = (&crate::raft::Server, Unreachable<'_>)> {
    unreachable_members(m)
}
