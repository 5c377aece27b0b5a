//! Deprecated names from earlier releases.
//!
//! Enums are re-exported rather than aliased, so that programs can still import their variants.

use std::path::Path;

/// The former name of `Cause`.
#[deprecated(since = "0.5.0", note = "renamed to `Cause`")]
pub use super::Cause as CallError;
/// The former name of `Cause`.
#[deprecated(since = "0.5.0", note = "renamed to `Cause`")]
pub use super::Cause as NoImage;
/// The former name of `Error`.
#[deprecated(since = "0.5.0", note = "renamed to `Error`")]
pub use super::Error as StateCopyError;
use super::testing::{
    Cluster, ConductorCluster, ConductorImage, Network, NodeEvent, OpNodeCall, SequencerStart,
    StackConfig,
};
use super::{
    Error, Image, Job, OnProgress, Status, Target, TargetReport, TimelineEvent, check_docker,
};

/// The former name of [`TimelineEvent`].
#[deprecated(since = "0.5.0", note = "renamed to `TimelineEvent`")]
pub type Moment = TimelineEvent;

/// The former name of `TimelineEventKind`.
#[deprecated(since = "0.5.0", note = "renamed to `TimelineEventKind`")]
pub use super::TimelineEventKind as Happened;

/// The former name of [`Network`].
#[deprecated(since = "0.5.0", note = "renamed to `Network`")]
pub type Site = Network;

/// The former name of [`ConductorCluster`].
#[deprecated(since = "0.5.0", note = "renamed to `ConductorCluster`")]
pub type Conductors = ConductorCluster;

/// The former name of [`SequencerStart`].
#[deprecated(since = "0.5.0", note = "renamed to `SequencerStart`")]
pub type Started = SequencerStart;

/// The former name of [`OpNodeCall`].
#[deprecated(since = "0.5.0", note = "renamed to `OpNodeCall`")]
pub type Call = OpNodeCall;

/// The former name of [`NodeEvent`].
#[deprecated(since = "0.5.0", note = "renamed to `NodeEvent`")]
pub type Event = NodeEvent;

/// The former name of `NodeEventKind`.
#[deprecated(since = "0.5.0", note = "renamed to `NodeEventKind`")]
pub use super::testing::NodeEventKind as What;
/// The former name of `RaftState`.
#[deprecated(since = "0.5.0", note = "renamed to `RaftState`")]
pub use super::testing::RaftState as State;

/// The former name of [`StackConfig`].
#[deprecated(since = "0.5.0", note = "renamed to `StackConfig`")]
pub type Place<'a> = StackConfig<'a>;

/// The former name of [`check_docker`].
#[deprecated(since = "0.5.0", note = "renamed to `check_docker`")]
pub async fn docker_answers() -> Result<(), Error> {
    check_docker().await
}

impl Image {
    /// The former name of [`Image::for_target`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `for_target`")]
    pub async fn of(target: &Target, progress: OnProgress<'_>) -> Result<Image, Error> {
        Image::for_target(target, progress).await
    }
}

impl ConductorImage {
    /// The former name of [`ConductorImage::from_image`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `from_image`")]
    pub async fn of(image: Image, network: &Network) -> Result<ConductorImage, Error> {
        ConductorImage::from_image(image, network).await
    }
}

impl Job {
    /// The former name of [`Job::initial_target`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `initial_target`")]
    pub fn from(&self) -> &Target {
        self.initial_target()
    }
}

impl Status {
    /// The former name of [`Status::as_str`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `as_str`")]
    pub const fn word(self) -> &'static str {
        self.as_str()
    }
}

impl TargetReport {
    /// The former name of [`TargetReport::upgrade_passed`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `upgrade_passed`")]
    pub fn went_forward(&self) -> bool {
        self.upgrade_passed()
    }

    /// The former name of [`TargetReport::failure_reason`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `failure_reason`")]
    pub fn why(&self) -> Option<&str> {
        self.failure_reason()
    }
}

impl Network {
    /// The former name of [`Network::tear_down`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `tear_down`")]
    pub async fn end(self) -> Result<(), Error> {
        self.tear_down().await
    }
}

impl Cluster {
    /// The former name of [`Cluster::network`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `network`")]
    pub fn site(&self) -> &Network {
        self.network()
    }

    /// The former name of [`Cluster::stop_and_remove`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `stop_and_remove`")]
    pub async fn take_away(&mut self, id: &str, directory: &Path) -> Result<(), Error> {
        self.stop_and_remove(id, directory).await
    }

    /// The former name of [`Cluster::tear_down`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `tear_down`")]
    pub async fn end(self) -> Result<(), Error> {
        self.tear_down().await
    }
}

impl ConductorCluster {
    /// The former name of [`ConductorCluster::start_in_place`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `start_in_place`")]
    pub async fn start_on(
        &mut self,
        image: &ConductorImage,
        id: &str,
        directory: &Path,
        flags: &[&str],
    ) -> Result<(), Error> {
        self.start_in_place(image, id, directory, flags).await
    }

    /// The former name of [`ConductorCluster::sequencer_starts`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `sequencer_starts`")]
    pub async fn sequencing(&self) -> Result<Vec<SequencerStart>, Error> {
        self.sequencer_starts().await
    }

    /// The former name of [`ConductorCluster::tear_down`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `tear_down`")]
    pub async fn end(self) -> Result<(), Error> {
        self.tear_down().await
    }
}

impl StackConfig<'_> {
    /// The former name of [`StackConfig::l1_arguments`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `l1_arguments`")]
    pub fn l1(&self) -> Vec<String> {
        self.l1_arguments()
    }

    /// The former name of [`StackConfig::execution_client_arguments`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `execution_client_arguments`")]
    pub fn client(&self) -> Vec<String> {
        self.execution_client_arguments()
    }

    /// The former name of [`StackConfig::op_node_arguments`].
    #[doc(hidden)]
    #[deprecated(since = "0.5.0", note = "renamed to `op_node_arguments`")]
    pub fn node(
        &self,
        index: usize,
        peers: &[String],
        l1_url: &str,
        client_host: &str,
    ) -> Vec<String> {
        self.op_node_arguments(index, peers, l1_url, client_host)
    }
}
