//! Tells a fault of the host from a fault of the release.
//!
//! A full disk, exhausted memory or a stalled daemon can make any check fail, with any message. So
//! the gate does not interpret the failure. It blames the release only if work that does not depend
//! on the release succeeded:
//!
//! - During the check, the daemon was never unresponsive for more than 5 s.
//! - No container of the cluster was killed because memory ran out.
//! - The host can still store 32 MiB in a new container, and start it.
//!
//! Before op-conductor starts, the gate also checks that one test container can reach another by
//! its name. That cannot detect a firewall if the cluster has only one server, and is not done for
//! a `raft:` target.

use std::time::Duration;

use serde_json::json;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use crate::gate::container::{Container, ContainerSpec};
use crate::gate::docker::daemon_monitor::DaemonMonitor;
use crate::gate::docker::list_containers;
use crate::gate::docker::network::Network;
use crate::gate::image::Image;
use crate::gate::{Cause, Error, POLL_INTERVAL, RPC_PORT};
use crate::report::with_sources;

/// The amount of data that the host must be able to store. bbolt grows a file by 16 MiB at a time.
/// (bbolt internal/common/types.go DefaultAllocSize)
const PROBE_FILE_LEN: usize = 32 << 20;

/// The time within which a port of a running program must accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Checks that this process can connect to the published port of one of the gate's own programs.
/// Otherwise, every release would seem not to respond.
pub(crate) async fn check_port_is_reachable(container: &Container) -> Result<(), Error> {
    let address = container.published_address().await?;
    let deadline = Instant::now() + CONNECT_TIMEOUT;
    loop {
        let cause = match timeout(CONNECT_TIMEOUT, TcpStream::connect(&address)).await {
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(error)) => format!("{address}: {error}"),
            Err(_) => format!("{address}: timed out"),
        };
        if Instant::now() > deadline {
            return Err(Error::PortUnreachable { cause });
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Checks that `stub` can connect to `peer` by its host name. Otherwise, every release would exit
/// because it cannot reach its op-node.
pub(crate) async fn check_peer_is_reachable(
    stub: &Container,
    peer: &Container,
) -> Result<(), Error> {
    let params = json!([format!("{}:{RPC_PORT}", peer.host)]);
    let deadline = Instant::now() + CONNECT_TIMEOUT;
    loop {
        match stub.control("stub_dial", &params).await {
            Ok(_) => return Ok(()),
            Err(_) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
            Err(Error::Call {
                source: Cause::Refused { message },
                ..
            }) => return Err(Error::PeerUnreachable { cause: message }),
            Err(error) => return Err(error),
        }
    }
}

/// Describes a fault of the host that can explain why the check that began at `start` failed, if there is one.
///
/// A container of `image` must have been started before.
pub(crate) async fn find_host_fault(
    monitor: &DaemonMonitor,
    start: Instant,
    network: &Network,
    image: &Image,
) -> Option<String> {
    if let Some(stall) = monitor.longest_stall_since(start) {
        return Some(format!(
            "Docker or the host stalled for {} s",
            stall.as_secs()
        ));
    }
    match find_oom_killed_container(network).await {
        Ok(None) => {}
        Ok(Some(name)) => return Some(format!("{name} was killed because memory ran out")),
        Err(error) => return Some(with_sources(&error)),
    }
    let error = start_probe_container(network, image).await.err()?;
    Some(format!(
        "the host cannot store {} MiB and start a container: {}",
        PROBE_FILE_LEN >> 20,
        with_sources(&error)
    ))
}

/// Returns the name of a container on `network` that the kernel killed because memory ran out.
async fn find_oom_killed_container(network: &Network) -> Result<Option<String>, Error> {
    for id in list_containers(&network.docker, network.name()).await? {
        let details = network.docker.inspect_container(&id, None).await?;
        if details.state.and_then(|state| state.oom_killed) == Some(true) {
            let name = details.name.unwrap_or(id);
            return Ok(Some(name.trim_start_matches('/').to_owned()));
        }
    }
    Ok(None)
}

/// Starts and removes a container with a large file. The result does not depend on what the
/// program in the image does.
async fn start_probe_container(network: &Network, image: &Image) -> Result<(), Error> {
    let spec = ContainerSpec {
        image,
        arguments: vec!["--help".to_owned()],
        host: None,
        files: &[("gate/probe", &vec![0; PROBE_FILE_LEN])],
        data_dir: None,
    };
    let container = Container::start(network, &network.next_name("probe"), spec).await?;
    container.remove().await
}
