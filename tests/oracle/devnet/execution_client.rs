//! Starts the execution client of a server, and rollup-boost in front of it.

use std::fs;

use op_conductor_init::gate::testing::StackConfig;
use serde_json::json;

use super::profile::Client;
use super::{Devnet, SERVERS, rpc, split_flags, wait_for};

/// The public keys for the private keys 1, 2 and 3, which identify the op-reths to each other.
const RETH_PEER_IDS: [&str; 3] = [
    "79be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798\
     483ada7726a3c4655da4fbfc0e1108a8fd17b448a68554199c47d08ffb10d4b8",
    "c6047f9441ed7d6d3045406e95c07cd85c778e4b8cef3ca7abac09b95c709ee5\
     1ae168fea63dc339a3c58419466ceaeef7f632653266d0e1236431a950cfe52a",
    "f9308a019258c31049344f85f89d5229b531c845836f99b08601f113bce036f9\
     388f7b0f632de8140fe337e62a37f3566500a99934c2231b6cb9fd7584b8e672",
];

/// All peers connect from 127.0.0.1, and op-reth would accept only one of them in 30 seconds.
const RETH_CONFIG: &str = "[peers]\nincoming_ip_throttle_duration = \"0s\"\n";

impl Devnet {
    /// Starts or restarts the execution client on `host`.
    pub(crate) fn start_execution_client(&mut self, host: &str) {
        let flags = match self.profile.client {
            Client::GethArchive => self.geth_archive_flags(host),
            Client::GethDefaultStorage => {
                let mut flags = self.geth_archive_flags(host);
                flags.retain(|flag| flag != "--state.scheme=hash" && flag != "--gcmode=archive");
                flags
            }
            Client::Reth {
                persistence_threshold,
            } => return self.start_reth(host, self.server_index(host), persistence_threshold),
        };
        self.start_program(host, self.profile.client_program(), &flags);
    }

    fn geth_archive_flags(&self, host: &str) -> Vec<String> {
        let mut flags = StackConfig {
            listen: host,
            files: &self.path_string("."),
            data: &self.client_data_dir(host),
            peer_port: execution_peer_port(self.server_index(host)),
        }
        .execution_client_arguments();
        // This overrides the earlier `--http.api`. Tests need `debug` to roll the client back.
        flags.push("--http.api=eth,net,web3,admin,debug".to_owned());
        flags
    }

    /// Starts the op-reth on `host`, whose `index` selects its key and its port.
    pub(super) fn start_reth(&mut self, host: &str, index: usize, persistence_threshold: u64) {
        fs::write(self.home_dir(host).join("reth.toml"), RETH_CONFIG).unwrap();
        let flags = self.reth_flags(host, index, persistence_threshold);
        self.start_program(host, "op-reth", &flags);
    }

    fn reth_flags(&self, host: &str, index: usize, persistence_threshold: u64) -> Vec<String> {
        let mut peers = Vec::new();
        for peer in SERVERS.into_iter().filter(|&peer| peer != index) {
            let address = format!("{}:{}", self.host(peer), execution_peer_port(peer));
            peers.push(format!("enode://{}@{address}", RETH_PEER_IDS[peer]));
        }
        // One account sends all payments. By default, op-reth refuses its 17th pooled transaction.
        let mut flags = split_flags(&format!(
            "node {storage} --config=reth.toml --ipcdisable \
             --http --http.addr={host} --http.api=eth,net,web3,admin,debug \
             --authrpc.addr={host} --authrpc.jwtsecret={jwt} \
             --addr={host} --port={port} --p2p-secret-key-hex={key:064x} \
             --disable-discovery --nat=none --netrestrict=127.0.0.0/8 --no-persist-peers \
             --bootnodes={peers} --trusted-peers={peers} --engine.cross-block-cache-size=16 \
             --txpool.max-account-slots=5000 --rollup.max-uncompressed-block-size=2500000 \
             --engine.persistence-threshold={persistence_threshold}",
            storage = self.reth_storage_flags(host),
            jwt = self.path_string("jwt"),
            port = execution_peer_port(index),
            key = index + 1,
            peers = peers.join(","),
        ));
        if self.profile.lagoon_block.is_some() {
            // This policy refunds gas to every payment, in a post-execution transaction.
            flags.push("--rollup.operator-sdm-opt-in=true".to_owned());
            flags.push("--testing.sdm-fixed-policy".to_owned());
        }
        flags
    }

    /// Returns the flags with which a subcommand of op-reth opens the database on `host`.
    pub(crate) fn reth_storage_flags(&self, host: &str) -> String {
        format!(
            "--chain={} --datadir={} --db.growth-step=4MB --db.max-size=1GB \
             --log.file.max-files=0 --color=never",
            self.path_string("l2.json"),
            self.client_data_dir(host)
        )
    }

    /// Returns the directory with the database of the execution client on `host`.
    pub(crate) fn client_data_dir(&self, host: &str) -> String {
        self.path_string(&format!("{host}/data"))
    }

    /// Deletes the database of the stopped execution client on `host`.
    pub(crate) fn delete_client_data(&self, host: &str) {
        fs::remove_dir_all(self.client_data_dir(host)).unwrap();
    }

    /// Starts rollup-boost on `host`, if the profile has it. No block builder runs, so the
    /// execution client builds every block.
    pub(crate) fn start_rollup_boost(&mut self, host: &str) {
        if !self.profile.has_rollup_boost {
            return;
        }
        let jwt = self.path_string("jwt");
        let flags = format!(
            "--rpc-host={host} --debug-host={host} --execution-mode=disabled \
             --l2-url=http://{host}:8551 --l2-jwt-path={jwt} \
             --builder-url=http://{host}:8551 --builder-jwt-path={jwt} --health-check-interval=1"
        );
        self.start_program(host, "rollup-boost", &split_flags(&flags));
    }

    /// Returns the `--execution.rpc` of the op-conductor on `host`.
    pub(crate) fn conductor_execution_url(&self, host: &str) -> String {
        if self.profile.has_rollup_boost {
            rpc::rollup_boost_url(host)
        } else {
            rpc::execution_url(host)
        }
    }

    /// Makes all execution clients peers of each other. op-geth loses its peers when it restarts.
    pub(crate) fn connect_execution_clients(&self) {
        if let Client::Reth { .. } = self.profile.client {
            // op-reth has its peers in its flags.
            return;
        }
        let enode_urls = SERVERS.map(|server| self.enode_url(server));
        for server in SERVERS {
            for peer in &enode_urls {
                if *peer != enode_urls[server] {
                    rpc::call_with(&self.execution_url(server), "admin_addPeer", &json!([peer]));
                }
            }
        }
    }

    /// Waits for a server's execution client, and returns the URL at which its peers reach it.
    fn enode_url(&self, server: usize) -> String {
        let info = wait_for("op-geth", || {
            rpc::call(&self.execution_url(server), "admin_nodeInfo")
        });
        let identity = info["enode"].as_str().unwrap().split('@').next().unwrap();
        format!(
            "{identity}@{}:{}",
            self.host(server),
            execution_peer_port(server)
        )
    }
}

/// Returns the P2P port of a server's client. The ports differ, because op-geth listens on all
/// addresses.
pub(crate) fn execution_peer_port(server: usize) -> u16 {
    30_310 + u16::try_from(server).unwrap()
}
