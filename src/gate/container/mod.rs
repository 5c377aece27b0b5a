//! Starts, stops and inspects a single container.

mod create;
mod exit_watch;
mod logs;
mod spec;

use std::net::IpAddr;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use bollard::Docker;
use bollard::container::LogOutput;
use bollard::models::{ContainerState, NetworkSettings};
use bollard::query_parameters::{
    DownloadFromContainerOptionsBuilder, LogsOptionsBuilder, StopContainerOptionsBuilder,
};
use futures_util::TryStreamExt;

use self::exit_watch::ExitWatch;
pub(super) use self::logs::{LogLine, OutputStream, format_log_section, redact_log_line};
use self::logs::{append_frame, parse_log_lines};
use self::spec::port_key;
pub(super) use self::spec::{ContainerSpec, DataDir, Storage};
use super::docker::archive::{FileOwner, InMemoryFiles, unpack};
use super::docker::docker_endpoint::daemon_host;
use super::docker::network::Network;
use super::docker::remove_container;
use super::image::Image;
use super::timeline::parse_raft_state_change;
use super::{Error, lock};

/// A handle to a container. The container is removed together with its [`Network`], not when the
/// handle is dropped.
#[derive(Debug)]
pub(super) struct Container {
    docker: Docker,
    /// The container's name on the daemon.
    name: String,
    /// The host name at which other containers reach this one.
    pub host: String,
    pub image_name: String,
    /// The port, inside the container, on which its program serves requests.
    pub rpc_port: u16,
    /// The owner of the files that the container received.
    pub owner: FileOwner,
    /// The published address of the RPC port, once it is known. Each start gets another one.
    published_address: Mutex<Option<String>>,
    /// The watch of the current run, once [`Container::exit_code`] has found the container running.
    exit_watch: Mutex<Option<ExitWatch>>,
    /// The number of lines that the container printed before its last start.
    earlier_line_count: AtomicUsize,
    /// Whether the container's log is known to contain Raft's state changes.
    logs_raft_states: AtomicBool,
}

impl Container {
    /// Creates a container, uploads its files and starts it. `name` must be unique on the network.
    pub(super) async fn start(
        network: &Network,
        name: &str,
        spec: ContainerSpec<'_>,
    ) -> Result<Container, Error> {
        let name = format!("{}-{name}", network.name());
        let docker = network.docker.clone();
        let owner = create::create(network, &name, &spec).await?;
        docker.start_container(&name, None).await?;
        Ok(Container {
            docker,
            name,
            host: spec.host.unwrap_or_default().to_owned(),
            image_name: spec.image.name.clone(),
            rpc_port: spec.image.rpc_port,
            owner,
            published_address: Mutex::default(),
            exit_watch: Mutex::default(),
            earlier_line_count: AtomicUsize::new(0),
            logs_raft_states: AtomicBool::new(false),
        })
    }

    /// Starts a container that has no data directory, and that other containers reach as `host`.
    pub(super) async fn start_service(
        network: &Network,
        host: &str,
        image: &Image,
        arguments: Vec<String>,
        files: InMemoryFiles<'_>,
    ) -> Result<Container, Error> {
        let spec = ContainerSpec {
            image,
            arguments,
            host: Some(host),
            files,
            data_dir: None,
        };
        Container::start(network, host, spec).await
    }

    /// Copies the content of the container's directory `path` into the local directory
    /// `destination`.
    pub(super) async fn download(&self, path: &str, destination: &Path) -> Result<(), Error> {
        let options = DownloadFromContainerOptionsBuilder::new()
            .path(path)
            .build();
        let chunks = self
            .docker
            .download_from_container(&self.name, Some(options));
        unpack(chunks.map_err(Error::from), destination).await
    }

    /// Starts the container again after it has exited.
    pub(super) async fn restart(&self) -> Result<(), Error> {
        self.forget_published_address();
        let line_count = self.log_lines().await?.len();
        self.earlier_line_count.store(line_count, Ordering::Relaxed);
        Ok(self.docker.start_container(&self.name, None).await?)
    }

    /// Sends the stop signal, and kills the container if it is still running after the grace
    /// period.
    pub(super) async fn stop(&self, grace_period_secs: i32) -> Result<(), Error> {
        let options = StopContainerOptionsBuilder::new()
            .t(grace_period_secs)
            .build();
        let result = self.docker.stop_container(&self.name, Some(options)).await;
        self.forget_published_address();
        *lock(&self.exit_watch) = None;
        Ok(result?)
    }

    /// Ends the container with SIGKILL, and waits until it has exited.
    ///
    /// A stop without a grace period is not enough, because it sends the stop signal first, and the
    /// program can shut down cleanly before SIGKILL follows.
    pub(super) async fn kill(&self) -> Result<(), Error> {
        // Docker refuses to signal a container that has already exited.
        if let Err(error) = self.docker.kill_container(&self.name, None).await
            && self.is_running().await?
        {
            return Err(error.into());
        }
        self.stop(0).await
    }

    /// Freezes the container's processes. Its connections stay open.
    pub(super) async fn pause(&self) -> Result<(), Error> {
        Ok(self.docker.pause_container(&self.name).await?)
    }

    /// Lets the processes of a paused container continue.
    pub(super) async fn unpause(&self) -> Result<(), Error> {
        Ok(self.docker.unpause_container(&self.name).await?)
    }

    /// Removes the container, even if it is running.
    pub(super) async fn remove(&self) -> Result<(), Error> {
        remove_container(&self.docker, &self.name).await
    }

    async fn state(&self) -> Result<ContainerState, Error> {
        let details = self.docker.inspect_container(&self.name, None).await?;
        Ok(details.state.unwrap_or_default())
    }

    /// Returns the exit code, or `None` until the daemon has reported an exit. This is cheap enough
    /// for polling.
    pub(super) async fn exit_code(&self) -> Result<Option<i64>, Error> {
        if lock(&self.exit_watch)
            .as_ref()
            .is_some_and(ExitWatch::is_pending)
        {
            return Ok(None);
        }
        let state = self.state().await?;
        if state.running == Some(true) {
            *lock(&self.exit_watch) = Some(ExitWatch::start(&self.docker, &self.name));
            return Ok(None);
        }
        Ok(state.exit_code)
    }

    /// Asks the daemon whether the container is running.
    pub(super) async fn is_running(&self) -> Result<bool, Error> {
        Ok(self.state().await?.running == Some(true))
    }

    /// Returns whether the kernel killed the container because memory ran out.
    pub(super) async fn was_oom_killed(&self) -> Result<bool, Error> {
        Ok(self.state().await?.oom_killed == Some(true))
    }

    async fn network_settings(&self) -> Result<NetworkSettings, Error> {
        let details = self.docker.inspect_container(&self.name, None).await?;
        Ok(details.network_settings.unwrap_or_default())
    }

    /// Returns the container's IP address on its network, or `None` if it has exited.
    pub(super) async fn ip_address(&self) -> Result<Option<IpAddr>, Error> {
        let endpoints = self.network_settings().await?.networks.unwrap_or_default();
        Ok(endpoints
            .into_values()
            .find_map(|endpoint| endpoint.ip_address?.parse().ok()))
    }

    /// Returns the `host:port` at which this process reaches the container's RPC port.
    pub(super) async fn published_address(&self) -> Result<String, Error> {
        if let Some(address) = lock(&self.published_address).clone() {
            return Ok(address);
        }
        let mut ports = self.network_settings().await?.ports.unwrap_or_default();
        let bindings = ports
            .remove(&port_key(self.rpc_port))
            .flatten()
            .unwrap_or_default();
        let Some(port) = bindings.into_iter().find_map(|binding| binding.host_port) else {
            return Err(Error::exited(&self.name));
        };
        let address = format!("{}:{port}", daemon_host());
        *lock(&self.published_address) = Some(address.clone());
        Ok(address)
    }

    /// Makes the next request ask Docker for the address, because the container may have exited.
    pub(super) fn forget_published_address(&self) {
        *lock(&self.published_address) = None;
    }

    /// Returns all lines that the container has printed, oldest first, without their secrets.
    pub(super) async fn log_lines(&self) -> Result<Vec<LogLine>, Error> {
        let mut lines = self.unredacted_lines().await?;
        for line in &mut lines {
            line.text = redact_log_line(&line.text);
        }
        Ok(lines)
    }

    /// Returns all lines as they were printed. Only the help is read in this way, because its defaults
    /// may be URLs that must be compared.
    pub(super) async fn unredacted_lines(&self) -> Result<Vec<LogLine>, Error> {
        let options = LogsOptionsBuilder::new()
            .stdout(true)
            .stderr(true)
            .timestamps(true)
            .build();
        let mut stdout = Vec::new();
        let mut stderr = Vec::new();
        let mut chunks = self.docker.logs(&self.name, Some(options));
        while let Some(chunk) = chunks.try_next().await? {
            if matches!(chunk, LogOutput::StdErr { .. }) {
                append_frame(&mut stderr, chunk.as_ref());
            } else {
                append_frame(&mut stdout, chunk.as_ref());
            }
        }

        let mut lines = parse_log_lines(&stdout, OutputStream::Stdout);
        lines.extend(parse_log_lines(&stderr, OutputStream::Stderr));
        lines.sort_by_key(|line| line.time);
        Ok(lines)
    }

    /// Returns the non-empty lines that the container printed since its last start.
    ///
    /// Lines are counted, because a program that exits at once can print before the start time that
    /// Docker records.
    pub(super) async fn lines_since_start(&self) -> Result<Vec<String>, Error> {
        let lines = self.log_lines().await?;
        let earlier_line_count = self.earlier_line_count.load(Ordering::Relaxed);
        Ok(lines
            .into_iter()
            .skip(earlier_line_count)
            .map(|line| line.text)
            .filter(|text| !text.trim().is_empty())
            .collect())
    }

    /// Returns whether the container logs Raft's state changes. Raft logs the first one when it
    /// starts.
    pub(super) async fn logs_raft_states(&self) -> Result<bool, Error> {
        if !self.logs_raft_states.load(Ordering::Relaxed) {
            let lines = self.log_lines().await?;
            let has_state_line = lines
                .iter()
                .any(|line| parse_raft_state_change(&line.text).is_some());
            self.logs_raft_states
                .store(has_state_line, Ordering::Relaxed);
        }
        Ok(self.logs_raft_states.load(Ordering::Relaxed))
    }
}
