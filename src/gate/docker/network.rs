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
    ///
    /// Docker can miscount the endpoints of a network, and then keeps it until the daemon restarts. That
    /// is no error, because it says nothing about the run. (moby/moby issue 42119)
    pub async fn tear_down(mut self) -> Result<(), Error> {
        // A cancelled check may have left a request that the daemon is still working on.
        let pending_creations = lock(&self.pending_creations).clone();
        wait_until_created(&self.docker, &pending_creations).await;
        match remove_network_and_containers(&self.docker, &self.name).await {
            Err(Error::Docker(error)) if error.to_string().contains("has active endpoints") => {}
            result => result?,
        }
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

#[cfg(test)]
mod tests {
    use bollard::API_DEFAULT_VERSION;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    /// Tears down an empty network, which the daemon refuses to remove with `message`.
    async fn tear_down_with_refusal(message: &'static str) -> Result<(), Error> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("tcp://{}", listener.local_addr().unwrap());
        tokio::spawn(async move {
            while let Ok((mut connection, _)) = listener.accept().await {
                let mut buffer = [0; 4096];
                let len = connection.read(&mut buffer).await.unwrap();
                let request = String::from_utf8_lossy(&buffer[..len]);
                let (status, body) = if request.starts_with("DELETE") {
                    ("403 Forbidden", format!(r#"{{"message":"{message}"}}"#))
                } else if request.contains("/networks") {
                    ("200 OK", r#"[{"Id":"1"}]"#.to_owned())
                } else {
                    ("200 OK", "[]".to_owned())
                };
                let response = format!("HTTP/1.1 {status}\r\nConnection: close\r\n\r\n{body}");
                connection.write_all(response.as_bytes()).await.unwrap();
            }
        });
        let network = Network {
            name: "network".to_owned(),
            docker: Docker::connect_with_http(&url, 60, API_DEFAULT_VERSION).unwrap(),
            name_count: AtomicUsize::new(0),
            pending_creations: Mutex::default(),
            remove_on_drop: false,
        };
        network.tear_down().await
    }

    #[tokio::test]
    async fn miscounted_endpoints_do_not_fail_a_run() {
        let (miscounted, denied) = tokio::join!(
            tear_down_with_refusal("network id 1 has active endpoints"),
            tear_down_with_refusal("authorization denied")
        );
        miscounted.unwrap();
        assert!(denied.unwrap_err().to_string().contains("denied"));
    }
}
