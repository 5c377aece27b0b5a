//! The connection to the Docker daemon, and the removal of containers and networks.

pub(super) mod archive;
pub(super) mod cleanup;
pub(super) mod daemon_monitor;
pub(super) mod docker_endpoint;
pub(crate) mod labels;
pub(super) mod network;

use std::collections::HashMap;
use std::time::Duration;

use bollard::Docker;
use bollard::errors::Error::{self as DockerError, DockerResponseServerError};
use bollard::query_parameters::{
    ListContainersOptionsBuilder, ListNetworksOptionsBuilder, RemoveContainerOptionsBuilder,
};
use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep};

use super::{Error, LABEL, POLL_INTERVAL};
use docker_endpoint::Endpoint;

/// The time within which the daemon completes a request, even if the client has cancelled it.
pub(super) const MAX_REQUEST_DURATION: Duration = Duration::from_secs(5);

/// Timeout for an upload. A daemon that hangs is noticed much sooner, because it stops answering pings.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(6 * 60 * 60);

const HTTP_NOT_FOUND: u16 = 404;
const HTTP_CONFLICT: u16 = 409;

/// Checks that a Docker daemon responds.
///
/// # Errors
/// Returns [`Error::NoDocker`] if the daemon is unreachable.
pub async fn check_docker() -> Result<(), Error> {
    let docker = connect().await?;
    docker.version().await.map_err(Error::no_docker)?;
    Ok(())
}

/// Returns a client for the daemon that the `docker` command would use.
pub(super) async fn connect() -> Result<Docker, Error> {
    match Endpoint::selected()? {
        Some(endpoint) => endpoint.connect(),
        None => Docker::connect_with_local_defaults().map_err(Error::no_docker),
    }
}

/// Returns a client for requests that upload an archive. The daemon responds only when it has
/// received the whole archive, so the timeout of other requests would limit the archive's size.
pub(super) fn with_upload_timeout(docker: &Docker) -> Docker {
    docker.clone().with_timeout(UPLOAD_TIMEOUT)
}

/// Returns whether the daemon responded that an object does not exist.
pub(super) fn is_not_found(error: &DockerError) -> bool {
    matches!(
        error,
        DockerResponseServerError {
            status_code: HTTP_NOT_FOUND,
            ..
        }
    )
}

/// Returns the filter that selects objects with a label, given as `key` or `key=value`.
pub(super) fn label_filter(label: &str) -> HashMap<String, Vec<String>> {
    HashMap::from([("label".to_owned(), vec![label.to_owned()])])
}

/// Returns the ids of all containers whose [`LABEL`] has the value `network_name`.
pub(super) async fn list_containers(
    docker: &Docker,
    network_name: &str,
) -> Result<Vec<String>, Error> {
    let options = ListContainersOptionsBuilder::new()
        .all(true)
        .filters(&label_filter(&format!("{LABEL}={network_name}")))
        .build();
    let containers = docker.list_containers(Some(options)).await?;
    Ok(containers
        .into_iter()
        .filter_map(|container| container.id)
        .collect())
}

/// Removes all containers and networks whose [`LABEL`] has the value `network_name`.
pub(super) async fn remove_network_and_containers(
    docker: &Docker,
    network_name: &str,
) -> Result<(), Error> {
    let ids = list_containers(docker, network_name).await?;
    try_join_all(ids.iter().map(|id| remove_container(docker, id))).await?;

    let filter = label_filter(&format!("{LABEL}={network_name}"));
    let options = ListNetworksOptionsBuilder::new().filters(&filter).build();
    let deadline = Instant::now() + MAX_REQUEST_DURATION;
    for network in docker.list_networks(Some(options)).await? {
        remove_network(docker, &network.id.unwrap_or_default(), deadline).await?;
    }
    Ok(())
}

/// Removes a network, retrying until `deadline`.
///
/// The retries are needed because a container that another process is removing stays attached until
/// it is gone.
async fn remove_network(docker: &Docker, id: &str, deadline: Instant) -> Result<(), Error> {
    loop {
        match docker.remove_network(id).await {
            Ok(())
            | Err(DockerResponseServerError {
                status_code: HTTP_NOT_FOUND,
                ..
            }) => return Ok(()),
            Err(error) if Instant::now() >= deadline => return Err(error.into()),
            Err(_) => sleep(POLL_INTERVAL).await,
        }
    }
}

/// Removes a container, even if it is running. It is not an error if another process has removed it
/// or is removing it.
pub(super) async fn remove_container(docker: &Docker, name: &str) -> Result<(), Error> {
    let options = RemoveContainerOptionsBuilder::new()
        .force(true)
        .v(true)
        .build();
    match docker.remove_container(name, Some(options)).await {
        Ok(())
        | Err(DockerResponseServerError {
            status_code: HTTP_NOT_FOUND | HTTP_CONFLICT,
            ..
        }) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
