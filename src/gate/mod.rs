//! Boots real raft nodes, or unmodified op-conductors, in containers on a state, and reports who
//! led and who sequenced.
//!
//! [`run()`] is what the command does; [`testing`] is for tests that need something else of real
//! nodes. Every container and network carries the label [`LABEL`], and is removed when its
//! [`testing::Site`] ends or is dropped, also by a panic.

mod address_map;
mod archive;
mod checks;
mod cleanup;
mod cluster;
mod conductor_cluster;
mod conductor_image;
mod container;
mod error;
mod exit;
mod image;
mod network;
mod node_event;
mod options;
mod report;
mod reseed;
mod rpc;
mod run;
mod sequencer;
mod settings;
mod stack;
mod state_copy;
mod target;
mod timeline;

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

pub use address_map::MovedServer;
pub(crate) use checks::CheckKind;
pub(crate) use cleanup::{remove_all, sweep_dead};
pub use error::{Cause, Cause as CallError, Cause as NoImage, Error, Error as StateCopyError};
pub use image::Image;
pub use network::docker_answers;
pub use options::{GateOptions, Stack};
pub(crate) use report::Fault;
pub use report::{BootedImage, Check, Status, TargetReport};
pub use run::run;
pub(crate) use run::run_with_settings;
pub(crate) use settings::{Settings, VerbatimFlag};
#[doc(hidden)]
pub use stack::MAX_SERVERS;
pub use state_copy::StateCopy;
pub use target::{Job, ParseTargetError, ParseUpgradeError, Target, Upgrade};
pub use timeline::{Happened, Moment};
use tokio::time::{Instant, sleep};

/// Real nodes for tests of your own: make a [`Site`](testing::Site), and start raft nodes or
/// op-conductors in it.
pub mod testing {
    pub use super::cluster::{Campaign, Cluster};
    pub use super::conductor_cluster::{Conductors, Started};
    pub use super::conductor_image::ConductorImage;
    pub use super::network::Site;
    pub use super::node_event::{Event, State, What};
    pub use super::sequencer::{Call, ChainHead};
    pub use super::stack::{Genesis, Place};
}

/// Label of every container and network that is made here; its value is the site's name.
#[doc(hidden)]
pub const LABEL: &str = "op-conductor-init.cluster";

/// An Ecotone block that every known release reads, for those who have none at hand: made by
/// op-service/eth, see tests/vectors/payload/README.md.
#[doc(hidden)]
pub const SAMPLE_HEAD: &[u8] = include_bytes!("../../tests/vectors/payload/v3.ssz");

/// Port in each container of a program's JSON-RPC, or of the control of raft alone.
const RPC_PORT: u16 = 8545;
/// A program that starts answers, or ends, within this time.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Between two looks at a container.
const POLL: Duration = Duration::from_millis(100);

/// Looks until there is something; none when the time is over.
async fn wait<T, E, F>(timeout: Duration, mut look: impl FnMut() -> F) -> Result<Option<T>, E>
where
    F: Future<Output = Result<Option<T>, E>>,
{
    let end = Instant::now() + timeout;
    loop {
        match look().await? {
            None if Instant::now() <= end => sleep(POLL).await,
            seen => return Ok(seen),
        }
    }
}

/// The same; when the time is over, it is an error.
async fn wait_for<T, F>(what: &str, timeout: Duration, look: impl FnMut() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<Option<T>, Error>>,
{
    let fail = || Error::Timeout {
        what: what.to_owned(),
        seconds: timeout.as_secs(),
    };
    wait(timeout, look).await?.ok_or_else(fail)
}

/// What a mutex has: a panic leaves none of them half changed.
fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Receives messages about the progress, one line at a time.
pub(crate) type OnProgress<'a> = &'a (dyn Fn(&str) + Sync);
