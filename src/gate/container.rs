//! One container: the only place that creates, starts and stops one.
//!
//! This uses the Docker client that testcontainers finds, not testcontainers' own runner: the
//! runner creates and starts in one call, so nothing can be unpacked in between; it has no network
//! aliases (an address of the state is a name on the network), no owners of files, holds what it
//! copies in memory, and copies no directory out.

use std::collections::HashMap;
use std::net::IpAddr;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use futures_util::TryStreamExt;
use testcontainers::bollard::container::LogOutput;
use testcontainers::bollard::models::{
    ContainerCreateBody, ContainerState, EndpointSettings, HostConfig, NetworkingConfig,
    PortBinding,
};
use testcontainers::bollard::query_parameters::{
    DownloadFromContainerOptionsBuilder, LogsOptionsBuilder, StopContainerOptionsBuilder,
    UploadToContainerOptionsBuilder,
};
use testcontainers::bollard::{Docker, body_try_stream};

use super::archive::{Files, pack, unpack};
use super::image::Image;
use super::network::{Site, remove_container};
use super::{Error, LABEL, RPC_PORT, timeline};
use crate::durable::IoError;

/// Settings of a container to be started.
#[derive(Debug)]
pub(super) struct Launch<'a> {
    pub image: &'a Image,
    /// Its arguments, after the entrypoint.
    pub command: Vec<String>,
    /// Name by which others on the network reach it; without one it has no network.
    pub host: Option<&'a str>,
    /// Files at the root of its file system.
    pub files: Files<'a>,
    /// A directory, by its path below that root, and where it comes from.
    pub directory: Option<(&'a str, Storage<'a>)>,
}

/// Place of a directory that a container uses.
#[derive(Debug, Clone, Copy)]
pub(super) enum Storage<'a> {
    /// In the container, as a copy of this directory.
    Copy(&'a Path),
    /// In this directory itself. The container runs as its owner.
    Mount(&'a Path),
}

/// A container of a [`Site`], which removes it.
#[derive(Debug)]
pub(super) struct Container {
    docker: Docker,
    name: String,
    /// Name by which others on the network reach it.
    pub host: String,
    /// Name of its image.
    pub image: String,
    /// The number of lines that it printed before its last start.
    earlier_line_count: AtomicUsize,
    /// Whether its log is known to contain Raft's state changes.
    logs_raft_states: AtomicBool,
}

/// A line that a container printed.
#[derive(Debug, Clone, Default)]
pub(super) struct Line {
    /// By Docker's clock.
    pub time: jiff::Timestamp,
    pub text: String,
    pub is_stderr: bool,
}

impl Container {
    /// Creates a container, unpacks its files and starts it. `name` must be unique on the site.
    pub(super) async fn start(
        site: &Site,
        name: &str,
        launch: Launch<'_>,
    ) -> Result<Container, Error> {
        let (name, docker) = (format!("{}-{name}", site.name()), site.docker.clone());
        site.create_container(&name, body(site, &launch)?).await?;
        let copy = match launch.directory {
            Some((path, Storage::Copy(from))) => Some((path, from)),
            _ => None,
        };
        let archive = body_try_stream(pack(launch.image.owner, copy, launch.files)?);
        let options = UploadToContainerOptionsBuilder::new().path("/").build();
        docker
            .upload_to_container(&name, Some(options), archive)
            .await?;
        docker.start_container(&name, None).await?;
        Ok(Container {
            docker,
            name,
            host: launch.host.unwrap_or_default().to_owned(),
            image: launch.image.name.clone(),
            earlier_line_count: AtomicUsize::new(0),
            logs_raft_states: AtomicBool::new(false),
        })
    }

    /// The same for a program that the others reach by this name.
    pub(super) async fn serve(
        site: &Site,
        host: &str,
        image: &Image,
        command: Vec<String>,
        files: Files<'_>,
    ) -> Result<Container, Error> {
        Container::start(
            site,
            host,
            Launch {
                image,
                command,
                host: Some(host),
                files,
                directory: None,
            },
        )
        .await
    }

    /// Copies the directory `path` out, into the directory `to`.
    pub(super) async fn download(&self, path: &str, to: &Path) -> Result<(), Error> {
        let options = DownloadFromContainerOptionsBuilder::new()
            .path(path)
            .build();
        unpack(
            self.docker
                .download_from_container(&self.name, Some(options))
                .map_err(Error::from),
            to,
        )
        .await
    }

    /// Starts it after it has ended.
    pub(super) async fn start_again(&self) -> Result<(), Error> {
        self.earlier_line_count
            .store(self.lines().await?.len(), Ordering::Relaxed);
        Ok(self.docker.start_container(&self.name, None).await?)
    }

    /// Asks it to end, and kills it after this number of seconds.
    pub(super) async fn stop(&self, seconds: i32) -> Result<(), Error> {
        let options = StopContainerOptionsBuilder::new().t(seconds).build();
        Ok(self
            .docker
            .stop_container(&self.name, Some(options))
            .await?)
    }

    /// Removes it, running or not.
    pub(super) async fn remove(&self) -> Result<(), Error> {
        remove_container(&self.docker, &self.name).await
    }

    pub(super) async fn state(&self) -> Result<ContainerState, Error> {
        Ok(self
            .docker
            .inspect_container(&self.name, None)
            .await?
            .state
            .unwrap_or_default())
    }

    /// Exit code, if it has ended.
    pub(super) async fn exit_code(&self) -> Result<Option<i64>, Error> {
        let state = self.state().await?;
        Ok(if state.running == Some(true) {
            None
        } else {
            state.exit_code
        })
    }

    pub(super) async fn is_running(&self) -> Result<bool, Error> {
        Ok(self.exit_code().await?.is_none())
    }

    /// Its address on the site; none when it has ended.
    pub(super) async fn own_address(&self) -> Result<Option<IpAddr>, Error> {
        let settings = self
            .docker
            .inspect_container(&self.name, None)
            .await?
            .network_settings
            .unwrap_or_default();
        let addresses = settings
            .networks
            .unwrap_or_default()
            .into_values()
            .filter_map(|network| network.ip_address);
        Ok(addresses.filter_map(|address| address.parse().ok()).next())
    }

    /// Address at which its JSON-RPC is published.
    pub(super) async fn address(&self) -> Result<String, Error> {
        let inspected = self.docker.inspect_container(&self.name, None).await?;
        let mut ports = inspected
            .network_settings
            .and_then(|settings| settings.ports)
            .unwrap_or_default();
        let bindings = ports.remove(&rpc_port()).flatten().unwrap_or_default();
        let port = bindings.into_iter().find_map(|binding| binding.host_port);
        let port = port.ok_or_else(|| Error::Ended {
            node: self.name.clone(),
        })?;
        Ok(format!("{}:{port}", daemon_host()))
    }

    /// Returns the non-empty lines that the container printed since its last start.
    ///
    /// Lines are counted, because a program that exits at once can print before the start time that
    /// Docker records.
    pub(super) async fn lines_since_start(&self) -> Result<Vec<String>, Error> {
        let lines = self
            .lines()
            .await?
            .into_iter()
            .skip(self.earlier_line_count.load(Ordering::Relaxed));
        Ok(lines
            .map(|line| line.text)
            .filter(|text| !text.trim().is_empty())
            .collect())
    }

    /// Returns whether the container logs Raft's state changes. Raft logs the first one when it
    /// starts.
    pub(super) async fn logs_raft_states(&self) -> Result<bool, Error> {
        if !self.logs_raft_states.load(Ordering::Relaxed) {
            let has_state_line = self
                .lines()
                .await?
                .iter()
                .any(|line| timeline::entered(&line.text).is_some());
            self.logs_raft_states
                .store(has_state_line, Ordering::Relaxed);
        }
        Ok(self.logs_raft_states.load(Ordering::Relaxed))
    }

    /// Lines that it printed, in the order of time.
    pub(super) async fn lines(&self) -> Result<Vec<Line>, Error> {
        let options = LogsOptionsBuilder::new()
            .stdout(true)
            .stderr(true)
            .timestamps(true)
            .build();
        let mut printed = [Vec::new(), Vec::new()];
        let mut logs = self.docker.logs(&self.name, Some(options));
        while let Some(output) = logs.try_next().await? {
            printed[usize::from(matches!(output, LogOutput::StdErr { .. }))]
                .extend_from_slice(output.as_ref());
        }
        let mut lines = Vec::new();
        for (bytes, is_stderr) in printed.iter().zip([false, true]) {
            let line = |(time, text): (&str, &str)| {
                Some(Line {
                    time: time.parse().ok()?,
                    text: text.into(),
                    is_stderr,
                })
            };
            lines.extend(
                String::from_utf8_lossy(bytes)
                    .lines()
                    .filter_map(|text| line(text.split_once(' ')?)),
            );
        }
        lines.sort_by_key(|line| line.time);
        Ok(lines)
    }
}

/// Lines under a title, for a person who wants to know why.
pub(super) fn shown(title: &str, lines: Result<Vec<Line>, Error>) -> String {
    let lines = lines.map(|lines| lines.into_iter().map(|line| line.text + "\n").collect());
    format!(
        "---- {title}\n{}",
        lines.unwrap_or_else(|error| format!("{error}\n"))
    )
}

fn body(site: &Site, launch: &Launch<'_>) -> Result<ContainerCreateBody, Error> {
    let (binds, user) = mount(launch)?.unzip();
    // Its files were given to this user, whatever the image calls it.
    let (uid, gid) = launch.image.owner;
    let mut body = ContainerCreateBody {
        user: user.or_else(|| Some(format!("{uid}:{gid}"))),
        image: Some(launch.image.name.clone()),
        cmd: Some(
            launch
                .image
                .prefix
                .iter()
                .chain(&launch.command)
                .cloned()
                .collect(),
        ),
        labels: Some(HashMap::from([(LABEL.to_owned(), site.name().to_owned())])),
        ..ContainerCreateBody::default()
    };
    let mut host = HostConfig {
        network_mode: Some("none".to_owned()),
        binds,
        ..HostConfig::default()
    };
    if let Some(name) = launch.host {
        // The daemon's name server knows names without the dot of the root.
        let alias = name.trim_end_matches('.').to_owned();
        let endpoint = EndpointSettings {
            aliases: Some(vec![alias]),
            ..EndpointSettings::default()
        };
        let binding = PortBinding {
            host_ip: Some(publish_on().to_owned()),
            host_port: None,
        };
        host.network_mode = Some(site.name().to_owned());
        host.port_bindings = Some(HashMap::from([(rpc_port(), Some(vec![binding]))]));
        // Who is stopped has no name here for a moment. Elsewhere that is the name of a real
        // server, which must not be asked: its own loopback has no name server, and the
        // wait for its answer is short.
        host.dns = Some(vec!["127.0.0.1".to_owned()]);
        host.dns_search = Some(vec![".".to_owned()]);
        host.dns_options = Some(vec!["timeout:1".to_owned(), "attempts:1".to_owned()]);
        body.exposed_ports = Some(vec![rpc_port()]);
        let endpoints_config = Some(HashMap::from([(site.name().to_owned(), endpoint)]));
        body.networking_config = Some(NetworkingConfig { endpoints_config });
    }
    body.host_config = Some(host);
    Ok(body)
}

/// Its mount, and the user who owns that, as Docker takes them.
fn mount(launch: &Launch<'_>) -> Result<Option<(Vec<String>, String)>, Error> {
    let Some((path, Storage::Mount(directory))) = launch.directory else {
        return Ok(None);
    };
    let fail = IoError::when("mounting", directory);
    let directory = directory.canonicalize().map_err(&fail)?;
    let owner = directory.metadata().map_err(fail)?;
    Ok(Some((
        vec![format!("{}:/{path}", directory.display())],
        format!("{}:{}", owner.uid(), owner.gid()),
    )))
}

/// The port that is published to us.
fn rpc_port() -> String {
    format!("{RPC_PORT}/tcp")
}

/// Host name of the daemon, as we reach it.
fn daemon_host() -> String {
    let host = std::env::var("DOCKER_HOST").unwrap_or_default();
    let remote = host
        .strip_prefix("tcp://")
        .and_then(|rest| rest.rsplit_once(':'));
    remote.map_or_else(|| "127.0.0.1".to_owned(), |(host, _)| host.to_owned())
}

/// Address on which the daemon publishes ports: only a remote one has to leave its loopback.
fn publish_on() -> &'static str {
    if daemon_host() == "127.0.0.1" {
        "127.0.0.1"
    } else {
        "0.0.0.0"
    }
}
