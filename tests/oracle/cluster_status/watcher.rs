//! Runs `replay --watch` for a server.

use std::fs::File;
use std::process::Child;

use super::cluster::LocalCluster;
use crate::devnet::rpc;

/// A watcher, which is killed when this is dropped.
pub(super) struct Watcher(Child);

impl Drop for Watcher {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

impl Watcher {
    /// Starts the watcher of the server on `host`, with the URLs of its op-conductor's flags.
    /// If the cluster has a config.toml, the watcher gets it, as in the checklist.
    pub(super) fn start(cluster: &LocalCluster, host: &str) -> Watcher {
        let devnet = &cluster.devnet;
        let mut command = cluster.binary(&["replay", "--watch"]);
        command
            .arg(cluster.server_dir(host))
            .args(["--node-rpc", &rpc::node_url(host)])
            .args(["--execution-rpc", &devnet.conductor_execution_url(host)])
            .stdout(File::create(devnet.log_path(host, "watcher")).unwrap());
        if devnet.path().join("config.toml").exists() {
            command.args(["--members", "config.toml"]);
        } else {
            command.args(["--conductor-rpc", &rpc::conductor_url(host)]);
        }
        Watcher(command.spawn().unwrap())
    }
}
