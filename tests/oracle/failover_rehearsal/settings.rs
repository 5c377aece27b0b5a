//! The correct settings of a server, which a mistake changes before the first start.

use crate::devnet::hosts::host_name;
use crate::devnet::{Devnet, set_flag, split_flags};

/// The command line of a program.
pub(crate) struct Flags(pub(crate) Vec<String>);

impl Flags {
    /// Returns the value of a flag. Panics if the flag is missing.
    pub(super) fn get(&self, name: &str) -> &str {
        let prefix = format!("{name}=");
        self.0
            .iter()
            .find_map(|flag| flag.strip_prefix(&prefix))
            .unwrap()
    }

    pub(super) fn set(&mut self, name: &str, value: &str) {
        set_flag(&mut self.0, name, value);
    }

    /// Removes a flag. Panics if the flag is missing, because the mistake would then test nothing.
    pub(super) fn remove(&mut self, name: &str) {
        let index = self
            .0
            .iter()
            .position(|flag| flag.split('=').next() == Some(name));
        self.0.remove(index.unwrap());
    }
}

/// The settings of one server.
pub(crate) struct Settings {
    pub(crate) conductor: Flags,
    pub(crate) node: Flags,
    /// The server's address in the `--nodes` of `generate`.
    pub(super) generated_address: String,
    /// A shell script that runs on the host before op-node and op-conductor start. Its working
    /// directory has the host's `config.toml`, `rollup.json`, `hosts` and `raft-state`. The output
    /// of `generate` is in `../raft-state`.
    pub(super) setup_script: &'static str,
}

impl Settings {
    pub(crate) fn new(devnet: &Devnet, server: usize) -> Settings {
        let id = server_id(server);
        let name = host_name(server);
        let host = devnet.host(server);
        let home_dir = devnet.home_dir(&host).display().to_string();
        let unsafe_interval = devnet.profile.unsafe_interval_secs;

        // The lease is as long as Raft allows, so that a busy host causes no election.
        let conductor = Flags(split_flags(&format!(
            "--raft.server.id={id} --raft.storage.dir={home_dir}/raft-state \
             --raft.bootstrap=false --raft.snapshot-threshold=8192 --raft.lease-timeout=1s \
             --consensus.addr=0.0.0.0 --consensus.port=50050 --consensus.advertised={name}:50050 \
             --rpc.addr=0.0.0.0 --rpc.port=8547 --rollup.config={home_dir}/rollup.json \
             --node.rpc=http://{name}:9545 --execution.rpc=http://{name}:8545 \
             --healthcheck.interval=1 --healthcheck.unsafe-interval={unsafe_interval} \
             --healthcheck.min-peer-count=1"
        )));
        let mut node = Flags(devnet.standalone_node_flags(&host));
        node.set("--rpc.addr", "0.0.0.0");
        node.set("--rollup.config", "rollup.json");
        node.set("--sequencer.stopped", "true");
        node.set("--conductor.enabled", "true");
        node.set("--conductor.rpc", &format!("http://{name}:8547"));

        Settings {
            conductor,
            node,
            generated_address: format!("{name}:50050"),
            setup_script: "",
        }
    }

    /// Returns the directory in which op-conductor expects its state.
    pub(super) fn state_dir(&self) -> String {
        let storage_dir = self.conductor.get("--raft.storage.dir");
        format!("{storage_dir}/{}", self.conductor.get("--raft.server.id"))
    }
}

/// Returns the id that the guides use for the server with this zero-based index.
pub(crate) fn server_id(server: usize) -> String {
    format!("sequencer-{}", server + 1)
}
