//! The description of a container to start, and its translation into Docker's creation request.

use std::collections::{BTreeSet, HashMap};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use bollard::models::{
    ContainerCreateBody, EndpointSettings, HostConfig, HostConfigLogConfig, NetworkingConfig,
    PortBinding,
};

use crate::durable::IoError;
use crate::gate::docker::archive::InMemoryFiles;
use crate::gate::docker::docker_endpoint::{LOOPBACK, daemon_host};
use crate::gate::image::Image;
use crate::gate::{Error, LABEL};

/// The host name of a boot node, which op-conductor never contacts. v0.3.0 still resolves it at every
/// start, and panics if that fails. (op-node/p2p/config.go `DefaultBootnodes`)
const BOOT_NODE_HOST: &str = "bootnode.conduit.xyz";

/// The description of a container to start.
#[derive(Debug)]
pub(in crate::gate) struct ContainerSpec<'a> {
    pub image: &'a Image,
    /// The arguments that follow the image's command.
    pub arguments: Vec<String>,
    /// The host name at which other containers reach this one. Without one, the container has no
    /// network.
    pub host: Option<&'a str>,
    /// The files to place in the container. With a read-only root, each must be in a directory.
    pub files: InMemoryFiles<'a>,
    pub data_dir: Option<DataDir<'a>>,
}

/// A directory in a container whose content comes from this host.
#[derive(Debug, Clone, Copy)]
pub(in crate::gate) struct DataDir<'a> {
    /// The path in the container, without the leading slash.
    pub path: &'a str,
    pub storage: Storage<'a>,
}

/// How a local directory is made available to a container.
#[derive(Debug, Clone, Copy)]
pub(in crate::gate) enum Storage<'a> {
    /// The directory is copied into the container.
    Copy(&'a Path),
    /// The directory is bind-mounted, and the container runs as its owner.
    Mount(&'a Path),
}

impl ContainerSpec<'_> {
    /// Returns the request that creates this container for the network `network_name`.
    pub(super) fn to_create_request(
        &self,
        network_name: &str,
    ) -> Result<ContainerCreateBody, Error> {
        let mut host_config = HostConfig {
            network_mode: Some("none".to_owned()),
            readonly_rootfs: Some(self.image.is_read_only),
            // The checks read the logs, which the daemon's default driver may not allow.
            log_config: Some(HostConfigLogConfig {
                typ: Some("json-file".to_owned()),
                config: None,
            }),
            ..HostConfig::default()
        };

        let mut user = self.image.user.0.clone();
        if let Some(DataDir {
            path,
            storage: Storage::Mount(source),
        }) = self.data_dir
        {
            let mount_error = IoError::context("mounting", source);
            let source = source.canonicalize().map_err(&mount_error)?;
            let metadata = source.metadata().map_err(mount_error)?;
            host_config.binds = Some(vec![format!("{}:/{path}", source.display())]);
            // The container must run as the owner of its files, whichever user the image names.
            user = format!("{}:{}", metadata.uid(), metadata.gid());
        }

        let mut variables = self.image.variables.clone();
        variables.extend(
            self.image
                .search_path
                .iter()
                .map(|path| format!("PATH={path}")),
        );
        let mut request = ContainerCreateBody {
            user: Some(user),
            env: Some(variables),
            image: Some(self.image.id.clone()),
            entrypoint: Some(self.image.command()),
            cmd: Some(self.arguments.clone()),
            working_dir: Some(self.image.working_dir.clone()),
            labels: Some(HashMap::from([(LABEL.to_owned(), network_name.to_owned())])),
            ..ContainerCreateBody::default()
        };
        host_config.extra_hosts = Some(vec![format!("{BOOT_NODE_HOST}:{LOOPBACK}")]);
        if let Some(host) = self.host {
            host_config.network_mode = Some(network_name.to_owned());
            publish_port(&mut host_config, self.image.rpc_port);
            disable_external_dns(&mut host_config);
            request.exposed_ports = Some(vec![port_key(self.image.rpc_port)]);
            request.networking_config = Some(network_alias_config(network_name, host));
        }
        request.host_config = Some(host_config);
        Ok(request)
    }

    /// Returns the request for a writable container that is never started. It has a volume for each
    /// top-level directory that receives files.
    pub(super) fn to_loader_request(&self, network_name: &str) -> ContainerCreateBody {
        let file_paths = self.files.iter().map(|(path, _)| *path);
        let volumes: BTreeSet<String> = file_paths
            .chain(self.data_dir.map(|dir| dir.path))
            .map(|path| format!("/{}", path.split('/').next().unwrap_or(path)))
            .collect();
        ContainerCreateBody {
            image: Some(self.image.id.clone()),
            entrypoint: Some(self.image.command()),
            volumes: Some(volumes.into_iter().collect()),
            labels: Some(HashMap::from([(LABEL.to_owned(), network_name.to_owned())])),
            network_disabled: Some(true),
            ..ContainerCreateBody::default()
        }
    }
}

/// Publishes `port` on a free port of the daemon's host. Only a remote daemon publishes it
/// beyond the loopback interface.
fn publish_port(host_config: &mut HostConfig, port: u16) {
    let host_ip = if daemon_host() == LOOPBACK {
        LOOPBACK
    } else {
        "0.0.0.0"
    };
    let binding = PortBinding {
        host_ip: Some(host_ip.to_owned()),
        host_port: None,
    };
    host_config.port_bindings = Some(HashMap::from([(port_key(port), Some(vec![binding]))]));
}

/// Makes the lookup of any name outside of the container network fail quickly.
///
/// While a container is stopped, its name does not resolve on the network. An external name server
/// would resolve that name to the real server, which must never be contacted. So lookups go to a
/// loopback address at which no name server listens. Podman forwards them from the host, whose own
/// name server may be on 127.0.0.1. A name server on the wildcard address still answers them.
fn disable_external_dns(host_config: &mut HostConfig) {
    const UNUSED_ADDRESS: &str = "127.0.0.254";

    host_config.dns = Some(vec![UNUSED_ADDRESS.to_owned()]);
    host_config.dns_search = Some(vec![".".to_owned()]);
    host_config.dns_options = Some(vec!["timeout:1".to_owned(), "attempts:1".to_owned()]);
}

/// Returns the configuration that makes a container reachable as `host` on a network.
fn network_alias_config(network_name: &str, host: &str) -> NetworkingConfig {
    // The daemon's name server stores names without a trailing dot.
    let alias = host.trim_end_matches('.').to_owned();
    let endpoint = EndpointSettings {
        aliases: Some(vec![alias]),
        ..EndpointSettings::default()
    };
    NetworkingConfig {
        endpoints_config: Some(HashMap::from([(network_name.to_owned(), endpoint)])),
    }
}

/// Returns a port in the form that Docker uses as a key in port maps.
pub(super) fn port_key(port: u16) -> String {
    format!("{port}/tcp")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gate::RPC_PORT;

    #[test]
    fn container_does_not_depend_on_the_default_log_driver() {
        let image = Image {
            name: "a:1".to_owned(),
            id: "sha256:1".to_owned(),
            digests: Vec::new(),
            registry_error: None,
            program_sha256: None,
            working_dir: String::new(),
            search_path: None,
            volumes: Vec::new(),
            own_variables: Vec::new(),
            entry_point: vec!["/main".to_owned()],
            command_prefix: Vec::new(),
            user: Default::default(),
            is_read_only: false,
            variables: Vec::new(),
            rpc_port: RPC_PORT,
        };
        let spec = ContainerSpec {
            image: &image,
            arguments: Vec::new(),
            host: None,
            files: &[],
            data_dir: None,
        };
        let host_config = spec.to_create_request("net").unwrap().host_config.unwrap();
        assert_eq!(host_config.log_config.unwrap().typ.unwrap(), "json-file");
    }
}
