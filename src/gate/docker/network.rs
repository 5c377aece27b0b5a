//! A private Docker network that removes itself and its containers when it is dropped.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bollard::Docker;
use bollard::models::{ContainerCreateBody, NetworkCreateRequest};
use bollard::query_parameters::CreateContainerOptionsBuilder;
use tokio::time::{Instant, sleep};

use super::daemon_monitor::DaemonMonitor;
use super::labels::{Retention, network_labels};
use super::{MAX_REQUEST_DURATION, connect, remove_network_and_containers};
use crate::gate::{Error, POLL_INTERVAL, lock};

/// The time for which a destructor waits for a daemon that does not respond.
const REMOVAL_HANG_TIMEOUT: Duration = Duration::from_secs(10);

/// A Docker network and the containers on it. All of them carry [`LABEL`](crate::gate::LABEL) with the
/// network's name.
///
/// Dropping this value removes all of them, even during a panic or when a run is cancelled.
#[derive(Debug)]
pub struct Network {
    name: String,
    pub(crate) docker: Docker,
    /// The number of container names that have been handed out. No name is used twice.
    name_count: AtomicUsize,
    /// The names of the network and of the containers whose creation request has not completed
    /// yet.
    pending_creations: Mutex<BTreeSet<String>>,
    /// False once the network has been removed or the caller has chosen to keep it.
    remove_on_drop: bool,
}

impl Network {
    /// Creates a network with a unique name of the form `oci<pid>-<random>`.
    pub async fn create() -> Result<Network, Error> {
        Network::create_with_retention(Retention::Temporary).await
    }

    /// Creates a network, and labels it so that later runs respect `retention`.
    pub(crate) async fn create_with_retention(retention: Retention) -> Result<Network, Error> {
        let docker = connect().await?;
        let random = RandomState::new().hash_one(()) & 0xffff_ffff;
        let name = format!("oci{}-{random:08x}", std::process::id());
        let request = NetworkCreateRequest {
            name: name.clone(),
            labels: Some(network_labels(&name, retention)),
            ..NetworkCreateRequest::default()
        };

        // The guard must exist before the request is sent, because the daemon may create the
        // network even if this future is cancelled.
        let network = Network {
            pending_creations: Mutex::new(BTreeSet::from([name.clone()])),
            name,
            docker,
            name_count: AtomicUsize::new(0),
            remove_on_drop: true,
        };
        let result = network.docker.create_network(request).await;
        lock(&network.pending_creations).remove(&network.name);
        result?;
        Ok(network)
    }

    /// Returns the network's name, which is also the prefix of its containers' names.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns a container name of the form `<kind>-<number>` that is unique on this network.
    pub(crate) fn next_name(&self, kind: &str) -> String {
        let number = self.name_count.fetch_add(1, Ordering::Relaxed) + 1;
        format!("{kind}-{number}")
    }

    /// Creates a container. Even if this future is cancelled, the container is removed together
    /// with the network.
    pub(crate) async fn create_container(
        &self,
        name: &str,
        body: ContainerCreateBody,
    ) -> Result<(), Error> {
        let options = CreateContainerOptionsBuilder::new().name(name).build();
        lock(&self.pending_creations).insert(name.to_owned());
        let result = self.docker.create_container(Some(options), body).await;
        lock(&self.pending_creations).remove(name);
        result?;
        Ok(())
    }

    /// Leaves the network and its containers in place instead of removing them.
    pub fn keep(mut self) {
        self.remove_on_drop = false;
    }

    /// Removes the containers and the network.
    pub async fn tear_down(mut self) -> Result<(), Error> {
        // A cancelled check may have left a request that the daemon is still working on.
        let pending_creations = lock(&self.pending_creations).clone();
        wait_until_created(&self.docker, &pending_creations).await;
        remove_network_and_containers(&self.docker, &self.name).await?;
        self.remove_on_drop = false;
        Ok(())
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        if !self.remove_on_drop {
            return;
        }
        let name = self.name.clone();
        let pending_creations = lock(&self.pending_creations).clone();

        // The current runtime may be shutting down, so the removal gets its own thread, runtime and
        // client.
        let spawned = std::thread::Builder::new()
            .spawn(move || tear_down_blocking(&name, &pending_creations));
        if let Ok(thread) = spawned {
            let _ = thread.join();
        }
    }
}

/// Removes a network and its containers on a new runtime.
///
/// Errors are ignored, because a destructor cannot report them. `docker ps`, filtered by the label,
/// shows what remains.
fn tear_down_blocking(name: &str, pending_creations: &BTreeSet<String>) {
    let Ok(runtime) = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
    else {
        return;
    };
    let _ = runtime.block_on(async {
        let docker = connect().await?;
        let removal = async {
            wait_until_created(&docker, pending_creations).await;
            remove_network_and_containers(&docker, name).await
        };
        let monitor = DaemonMonitor::start().await?;
        monitor.cancel_on_hang(REMOVAL_HANG_TIMEOUT, removal).await
    });
}

/// Waits until a container or network exists for each name, or until the daemon can no longer be
/// working on the requests.
async fn wait_until_created(docker: &Docker, names: &BTreeSet<String>) {
    let deadline = Instant::now() + MAX_REQUEST_DURATION;
    for name in names {
        while docker.inspect_container(name, None).await.is_err()
            && docker.inspect_network(name, None).await.is_err()
            && Instant::now() < deadline
        {
            sleep(POLL_INTERVAL).await;
        }
    }
}
