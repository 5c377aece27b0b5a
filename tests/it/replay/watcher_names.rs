//! The watcher follows host names to new addresses, and keeps working while DNS hangs.

use std::fs::{self, File};
use std::io::Write;
use std::net::UdpSocket;
use std::process::Stdio;

use tempfile::TempDir;

use crate::common::program::{PROGRAM, launcher};
use crate::common::simulated_cluster::{Layout, Process, SimulatedCluster, World};
use crate::common::temp_dir;
use crate::fixtures::watcher::Watcher;

const IDS: [&str; 3] = ["a", "b", "c"];
const WATCHED_SERVER: usize = 1;

/// Runs the watcher with the name resolution of the working directory. The time limit only ends a
/// test that would otherwise hang.
const WATCHER_SCRIPT: &str = r#"
    for file in hosts resolv.conf nsswitch.conf; do mount --bind $file /etc/$file || exit; done
    exec timeout 180 "$0" replay --watch --format=json "$@"
"#;

/// A running cluster whose servers have host names, and a name server that never responds.
struct NamedCluster {
    cluster: SimulatedCluster,
    dir: TempDir,
    _name_server: UdpSocket,
}

impl NamedCluster {
    fn new() -> NamedCluster {
        let mut world = World::new(1_000, 100_000);
        let servers = IDS.map(|id| world.add_server(id));
        world.form_cluster(&servers);
        world.keep_logs(10_000);
        world.activate_cluster(0);
        world.advance(30_000);
        let cluster = SimulatedCluster::start(world, Layout::SeparateHosts);
        for server in &mut cluster.state().world.servers {
            server.node.fills_gaps = false;
            server.raft_address = server.raft_address.replace(&server.host, &server.id);
        }

        let dir = temp_dir();
        let name_server = cluster.state().world.servers[0].host.clone();
        let resolv_conf = format!("nameserver {name_server}\noptions timeout:30\n");
        fs::write(dir.path().join("resolv.conf"), resolv_conf).unwrap();
        fs::write(dir.path().join("nsswitch.conf"), "hosts: files dns\n").unwrap();
        NamedCluster {
            cluster,
            dir,
            _name_server: UdpSocket::bind((name_server, 53)).unwrap(),
        }
    }

    /// Lists each server in the hosts file under its id, and one of them also as `backend`.
    fn write_hosts_file(&self, backend: usize) {
        let servers = self.cluster.state().world.servers.clone();
        let mut lines = vec![format!("{} backend\n", servers[backend].host)];
        for server in servers {
            lines.push(format!("{} {}\n", server.host, server.id));
        }
        // A truncated file would send a concurrent lookup to the name server.
        let mut file = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(self.dir.path().join("hosts"))
            .unwrap();
        file.write_all(lines.concat().as_bytes()).unwrap();
    }

    fn url(&self, process: Process, host_name: &str) -> String {
        let url = self.cluster.url(process);
        format!("http://{host_name}:{}", url.rsplit_once(':').unwrap().1)
    }

    /// Starts a watcher that reaches op-node and the client as `backend`, and waits for its first
    /// queries.
    fn start_watcher(&self) -> Watcher {
        let conductor = self.url(Process::Conductor(WATCHED_SERVER), IDS[WATCHED_SERVER]);
        let op_node = self.url(Process::Node(WATCHED_SERVER), "backend");
        let client = self.url(Process::Client(WATCHED_SERVER), "backend");
        let child = launcher("unshare")
            .args(["--mount", "--pid", "--kill-child", "--mount-proc"])
            .args(["sh", "-c", WATCHER_SCRIPT, PROGRAM])
            .arg(self.cluster.state_dir(WATCHED_SERVER))
            .args(["--conductor-rpc", &conductor, "--node-rpc", &op_node])
            .args(["--execution-rpc", &client])
            .current_dir(self.dir.path())
            .stdout(Stdio::piped())
            .spawn();
        let mut watcher = Watcher(child.unwrap());
        assert!(watcher.first_events(2)[1].starts_with("started"));
        watcher
    }

    /// Makes the clients of `servers` lose blocks, without a failed request in between.
    fn lose_blocks(&self, servers: &[usize]) {
        let world = &mut self.cluster.state().world;
        for &server in servers {
            world.kill_client(server, 20);
            world.restart(Process::Client(server));
        }
        world.advance(30_000);
    }
}

#[test]
#[ignore = "extended: needs root and unshare"]
fn watcher_leaves_an_old_address_at_which_another_server_responds() {
    let cluster = NamedCluster::new();
    cluster.write_hosts_file(2);
    let mut watcher = cluster.start_watcher();
    cluster.write_hosts_file(WATCHED_SERVER);
    cluster.lose_blocks(&[WATCHED_SERVER]);
    watcher.wait_for_event("replayed");
}

#[test]
#[ignore = "extended: needs root and unshare"]
fn watcher_replays_to_a_halted_cluster_while_dns_hangs() {
    let cluster = NamedCluster::new();
    cluster.write_hosts_file(WATCHED_SERVER);
    let mut watcher = cluster.start_watcher();
    fs::write(cluster.dir.path().join("hosts"), "").unwrap();
    cluster.lose_blocks(&[0, 1, 2]);
    watcher.wait_for_event("replayed");
}
