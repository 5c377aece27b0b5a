//! Deprecated names from earlier releases.

#![allow(deprecated)]

use super::{
    ClientHead, FaultTolerance, HostEnvironment, NewestEntry, ServerStart, StartupForecast,
    TermHistory, UncheckedMembers, UnderReplicatedEntries, UnreachableMember, User, VotesNeeded,
    compare_members,
};
use crate::cluster::{MembersError, MembersFile};
use crate::durable::IoError;
use crate::report::Finding;
use crate::state::Node;

/// The former name of [`ClientHead`].
#[deprecated(since = "0.5.0", note = "renamed to `ClientHead`")]
pub type Client = ClientHead;

/// The former name of [`TermHistory`].
#[deprecated(since = "0.5.0", note = "renamed to `TermHistory`")]
pub type Course = TermHistory;

/// The former name of [`VotesNeeded`].
#[deprecated(since = "0.5.0", note = "renamed to `VotesNeeded`")]
pub type Needed = VotesNeeded;

/// The former name of [`NewestEntry`].
#[deprecated(since = "0.5.0", note = "renamed to `NewestEntry`")]
pub type Newest = NewestEntry;

/// The former name of [`FaultTolerance`].
#[deprecated(since = "0.5.0", note = "renamed to `FaultTolerance`")]
pub type OneLost = FaultTolerance;

/// The former name of [`UnderReplicatedEntries`].
#[deprecated(since = "0.5.0", note = "renamed to `UnderReplicatedEntries`")]
pub type OnlyOn = UnderReplicatedEntries;

/// The former name of [`StartupForecast`].
#[deprecated(since = "0.5.0", note = "renamed to `StartupForecast`")]
pub type Outlook = StartupForecast;

/// The former name of [`HostEnvironment`].
#[deprecated(since = "0.5.0", note = "renamed to `HostEnvironment`")]
pub type Site = HostEnvironment;

/// The former name of [`ServerStart`].
#[deprecated(since = "0.5.0", note = "renamed to `ServerStart`")]
pub type Start = ServerStart;

/// The former name of [`UnreachableMember`].
#[deprecated(since = "0.5.0", note = "renamed to `UnreachableMember`")]
pub type Unreached = UnreachableMember;

/// The former name of [`UncheckedMembers`].
#[deprecated(since = "0.5.0", note = "renamed to `UncheckedMembers`")]
pub type Unseen = UncheckedMembers;

impl HostEnvironment {
    /// The former name of [`HostEnvironment::local`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `local`")]
    pub fn here(nodes: &[Node], user: Option<User>) -> Result<HostEnvironment, IoError> {
        HostEnvironment::local(nodes, user)
    }
}

/// The members that a cluster is expected to have, in the API of release 0.1.0.
#[doc(hidden)]
#[deprecated(since = "0.2.0", note = "use cluster::MembersFile and compare_members")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expected(MembersFile);

impl Expected {
    /// Forwards to [`MembersFile::parse`].
    pub fn parse(text: &str) -> Result<Expected, MembersError> {
        MembersFile::parse(text).map(Expected)
    }

    /// Forwards to [`compare_members`].
    pub fn compare(&self, nodes: &[Node]) -> Result<Vec<Finding>, MembersError> {
        compare_members(&self.0, nodes)
    }
}
