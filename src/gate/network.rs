//! A private network, and the promise that nothing on it is left behind.

use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher, RandomState};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::try_join_all;
use testcontainers::bollard::Docker;
use testcontainers::bollard::errors::Error::DockerResponseServerError;
use testcontainers::bollard::models::{ContainerCreateBody, NetworkCreateRequest};
use testcontainers::bollard::query_parameters::{
    CreateContainerOptionsBuilder, ListContainersOptionsBuilder, ListNetworksOptionsBuilder,
    RemoveContainerOptionsBuilder,
};
use testcontainers::core::client::docker_client_instance;
use tokio::time::{Instant, sleep};

use super::{Error, LABEL, POLL, locked};

/// A daemon finishes what it was asked for within this time, also when nobody waits for the answer
/// any more.
const LONGEST_REQUEST: Duration = Duration::from_secs(5);
/// Label of a network: the machine, and there the processes, among which the run's number means its
/// process.
pub(super) const HOME: &str = "op-conductor-init.home";
/// Label of a network that was to be kept.
pub(super) const KEPT: &str = "op-conductor-init.kept";
/// Label of a network: when it was made, in seconds since 1970.
pub(super) const SINCE: &str = "op-conductor-init.since";

/// A network and the containers on it; all carry [`LABEL`] with the site's name.
///
/// All of them are removed when it is dropped, also by a panic or when a run is given up.
#[derive(Debug)]
pub struct Site {
    name: String,
    pub(super) docker: Docker,
    /// Number of names that were handed out: none is used twice.
    named: AtomicUsize,
    /// Names of the network and of containers that the daemon was asked to create, and didn't
    /// answer yet.
    asked_for: Mutex<BTreeSet<String>>,
    ended: bool,
}

/// Whether a Docker daemon answers.
///
/// # Errors
/// [`Error::NoDocker`], which says what to do.
pub async fn docker_answers() -> Result<(), Error> {
    let client = client().await?;
    client
        .version()
        .await
        .map(drop)
        .map_err(|error| Error::NoDocker {
            cause: error.into(),
        })
}

/// The client of the daemon that DOCKER_HOST names, or the local one.
pub(super) async fn client() -> Result<Docker, Error> {
    if std::env::var_os("DOCKER_HOST").is_some_and(|host| host.is_empty()) {
        return Err(Error::NoDocker {
            cause: "DOCKER_HOST is empty; unset it for the local daemon".into(),
        });
    }
    docker_client_instance()
        .await
        .map_err(|error| Error::NoDocker {
            cause: error.into(),
        })
}

impl Site {
    /// Makes a network with a name that no other has: `oci<process>-<random>`.
    pub async fn create() -> Result<Site, Error> {
        Site::create_for(false).await
    }

    /// The same; one that is to be kept isn't taken for what a killed run left.
    pub(super) async fn create_for(keep: bool) -> Result<Site, Error> {
        let docker = client().await?;
        let random = RandomState::new().hash_one(()) & 0xffff_ffff;
        let name = format!("oci{}-{random:08x}", std::process::id());
        let labels = Some(labels(&name, keep));
        // Made before the request: if that is cancelled half-way, the network may exist anyway.
        let asked_for = Mutex::new(BTreeSet::from([name.clone()]));
        let site = Site {
            name,
            docker,
            named: AtomicUsize::new(0),
            asked_for,
            ended: false,
        };
        let request = NetworkCreateRequest {
            name: site.name.clone(),
            labels,
            ..NetworkCreateRequest::default()
        };
        let created = site.docker.create_network(request).await;
        locked(&site.asked_for).remove(&site.name);
        created?;
        Ok(site)
    }

    /// Name of the network; those of the containers begin with it.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// A name for a container that no other on this site has: `<kind>-<number>`.
    pub(super) fn next_name(&self, kind: &str) -> String {
        format!("{kind}-{}", self.named.fetch_add(1, Ordering::Relaxed) + 1)
    }

    /// Asks the daemon for a container. When this is given up half way, the container is removed
    /// with the others.
    pub(super) async fn create_container(
        &self,
        name: &str,
        body: ContainerCreateBody,
    ) -> Result<(), Error> {
        let options = CreateContainerOptionsBuilder::new().name(name).build();
        locked(&self.asked_for).insert(name.to_owned());
        let created = self.docker.create_container(Some(options), body).await;
        locked(&self.asked_for).remove(name);
        Ok(created.map(drop)?)
    }

    /// Leaves everything as it is.
    pub fn keep(mut self) {
        self.ended = true;
    }

    /// Removes the containers and the network.
    pub async fn end(mut self) -> Result<(), Error> {
        sweep(&self.docker, &self.name).await?;
        self.ended = true;
        Ok(())
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        if self.ended {
            return;
        }
        let (name, asked_for) = (self.name.clone(), locked(&self.asked_for).clone());
        // A thread and a client of its own: the runtime that we are dropped in may be ending. When
        // it fails, nobody is left to report it to; `docker ps` with the label shows what
        // remains.
        let swept = std::thread::Builder::new().spawn(move || {
            let Ok(runtime) = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
            else {
                return;
            };
            let _ = runtime.block_on(async {
                let docker = client().await?;
                wait_for(&docker, &asked_for).await;
                sweep(&docker, &name).await
            });
        });
        let _ = swept.map(std::thread::JoinHandle::join);
    }
}

/// Waits until the daemon has created the network or the containers of these names, or can't any
/// more.
async fn wait_for(docker: &Docker, names: &BTreeSet<String>) {
    let end = Instant::now() + LONGEST_REQUEST;
    for name in names {
        while docker.inspect_container(name, None).await.is_err()
            && docker.inspect_network(name, None).await.is_err()
            && Instant::now() < end
        {
            sleep(POLL).await;
        }
    }
}

/// Removes the containers and networks of the site `name`.
pub(super) async fn sweep(docker: &Docker, name: &str) -> Result<(), Error> {
    let label = labelled(&format!("{LABEL}={name}"));
    let all = docker
        .list_containers(Some(
            ListContainersOptionsBuilder::new()
                .all(true)
                .filters(&label)
                .build(),
        ))
        .await?;
    try_join_all(
        all.iter()
            .map(|it| remove_container(docker, it.id.as_deref().unwrap_or_default())),
    )
    .await?;
    let networks = ListNetworksOptionsBuilder::new().filters(&label).build();
    // A container that somebody else is removing is attached until that is done.
    let end = Instant::now() + LONGEST_REQUEST;
    for network in docker.list_networks(Some(networks)).await? {
        let id = network.id.unwrap_or_default();
        while let Err(error) = docker.remove_network(&id).await {
            match error {
                DockerResponseServerError {
                    status_code: 404, ..
                } => break,
                _ if Instant::now() >= end => return Err(error.into()),
                _ => sleep(POLL).await,
            }
        }
    }
    Ok(())
}

/// Removes a container, running or not. Somebody else may be removing it: 404, or 409 until that is
/// done.
pub(super) async fn remove_container(docker: &Docker, name: &str) -> Result<(), Error> {
    match docker
        .remove_container(
            name,
            Some(
                RemoveContainerOptionsBuilder::new()
                    .force(true)
                    .v(true)
                    .build(),
            ),
        )
        .await
    {
        Err(DockerResponseServerError {
            status_code: 404 | 409,
            ..
        }) => Ok(()),
        other => Ok(other?),
    }
}

/// The filter for what has this label.
pub(super) fn labelled(label: &str) -> HashMap<String, Vec<String>> {
    HashMap::from([("label".to_owned(), vec![label.to_owned()])])
}

/// The labels of a site's network.
pub(super) fn labels(name: &str, is_kept: bool) -> HashMap<String, String> {
    let since = jiff::Timestamp::now().as_second().to_string();
    let labels = [
        (LABEL, name.to_owned()),
        (HOME, home()),
        (SINCE, since),
        (KEPT, is_kept.to_string()),
    ];
    labels
        .map(|(label, value)| (label.to_owned(), value))
        .into()
}

/// Identity of this machine, to tell its processes from those of others that use the daemon too:
/// another container counts its own.
pub(super) fn home() -> String {
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    let processes = std::fs::read_link("/proc/self/ns/pid").unwrap_or_default();
    let host = rustix::system::uname();
    format!(
        "{} {} {}",
        host.nodename().to_string_lossy(),
        boot.trim(),
        processes.display()
    )
}
