//! A member with `managed = false` in config.toml belongs to another operator.

use std::fmt::Write;
use std::fs;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::common::output::RunOutput;
use crate::common::schema::assert_matches_schema;
use crate::common::simulated_cluster::{Call, Layout, Process, SimulatedCluster, World};
use crate::common::temp_dir;
use crate::fixtures::command_line::run_line;

const IDS: [&str; 3] = ["a", "b", "c"];

/// A cluster whose leader is a, and a directory with its config.toml.
struct MixedCluster {
    cluster: SimulatedCluster,
    dir: TempDir,
    unmanaged: usize,
}

impl MixedCluster {
    /// Starts a cluster whose file has the URLs of all servers, including the unmanaged one.
    fn start(unmanaged: usize) -> MixedCluster {
        let mut world = World::new(1_000, 100_000);
        let servers = IDS.map(|id| world.add_server(id));
        world.form_cluster(&servers);
        world.keep_logs(10_000);
        world.activate_cluster(0);
        world.advance(30_000);
        let cluster = SimulatedCluster::start(world, Layout::SeparateHosts);

        let mut config = "[networks.test]\nsequencers = ['a', 'b', 'c']\n".to_owned();
        for (server, id) in IDS.iter().enumerate() {
            let address = cluster.state().world.servers[server].raft_address.clone();
            writeln!(
                config,
                "[sequencers.{id}]\nraft_addr = '{address}'\nconductor_rpc_url = '{}'\n\
                 node_rpc_url = '{}'\nvoting = true\nmanaged = {}",
                cluster.url(Process::Conductor(server)),
                cluster.url(Process::Node(server)),
                server != unmanaged
            )
            .unwrap();
        }
        let dir = temp_dir();
        fs::write(dir.path().join("config.toml"), config).unwrap();
        MixedCluster {
            cluster,
            dir,
            unmanaged,
        }
    }

    /// Runs a command, and asserts that it has not contacted the unmanaged server.
    fn run(&self, line: &str) -> RunOutput {
        let output = run_line(self.dir.path(), &format!("{line} --members config.toml"));
        assert_eq!(self.cluster.connection_count(self.unmanaged), 0, "{output}");
        output
    }

    fn status(&self, exit_status: i32) -> Value {
        let output = self.run("status --format json --timeout 10s");
        output.expect_exit(exit_status).json()["live"][0].take()
    }
}

#[test]
fn unmanaged_voter_counts_in_the_quorum_but_is_not_checked_or_ready() {
    let mixed = MixedCluster::start(2);
    let status = mixed.status(0);
    assert_eq!(status["fault_tolerance"], 0, "{status:#}");
    assert_eq!(status["servers"][2]["managed"], false);
    assert_eq!(status["servers"][2]["runs"], Value::Null);
    assert_eq!(
        status["not_checked"][0],
        json!({"id": "conductor_state", "servers": ["c"]})
    );
}

#[test]
fn lost_follower_beside_an_unmanaged_voter_degrades_the_cluster() {
    let mixed = MixedCluster::start(2);
    mixed.cluster.state().world.cut_power(1, 0);
    assert_eq!(mixed.status(1)["state"], "degraded");
}

#[test]
fn drafted_file_keeps_the_member_unmanaged_and_works_without_its_urls() {
    let mixed = MixedCluster::start(2);
    let draft = mixed.run("member list --format toml").expect_exit(0);
    assert!(
        !draft
            .stdout
            .contains(&mixed.cluster.url(Process::Conductor(2)))
    );
    fs::write(mixed.dir.path().join("config.toml"), &draft.stdout).unwrap();
    assert_eq!(mixed.status(0)["servers"][2]["managed"], false);
}

#[test]
fn unmanaged_leader_leaves_the_state_unknown_and_no_step_starts_a_sequencer() {
    let mixed = MixedCluster::start(0);
    let assert_unknown = || {
        let status = mixed.status(2);
        assert_eq!(status["leader"], "a", "{status:#}");
        assert_eq!(
            status["step"]["action"], "verify_other_servers",
            "{status:#}"
        );
    };
    assert_unknown();
    let list = mixed.run("member list --format json").expect_exit(2);
    assert_eq!(list.json()["leader"], "a");

    let mut state = mixed.cluster.state();
    for server in &mut state.world.servers {
        server.conductor.is_paused = true;
        server.node.is_active = false;
    }
    drop(state);
    assert_unknown();

    let transfer = mixed.run("member transfer b --yes --format json");
    assert_eq!(transfer.json()["reason"], "unmanaged", "{transfer}");
}

#[test]
fn member_changes_no_unmanaged_server() {
    let mixed = MixedCluster::start(2);
    let address = mixed.cluster.state().world.servers[2].raft_address.clone();
    let url = mixed.cluster.url(Process::Conductor(2));
    for line in [
        "transfer c --yes".to_owned(),
        "remove c --yes".to_owned(),
        "drain c --yes".to_owned(),
        "pause c".to_owned(),
        format!("set-address c=127.0.0.1:1 --server-rpc {url} --yes"),
        format!("add d={address} --server-rpc {url} --yes"),
    ] {
        let output = mixed.run(&format!("member {line} --format json"));
        assert_eq!(
            output.expect_exit(1).json()["reason"],
            "unmanaged",
            "{line}"
        );
    }
    let drain = mixed.run("member drain b --format json").expect_exit(1);
    assert_eq!(drain.json()["reason"], "quorum_unproven");
    assert!(!mixed.cluster.state().calls.iter().any(Call::is_mutating));

    let pause = mixed.run("member pause --all --format json").expect_exit(0);
    assert_eq!(pause.json()["unmanaged"], json!(["c"]));
    assert_matches_schema("member", &pause.json());
    let servers = mixed.cluster.state().world.servers.clone();
    let paused = servers.iter().map(|server| server.conductor.is_paused);
    assert_eq!(Vec::from_iter(paused), [true, true, false]);
}

#[test]
fn replay_needs_a_confirmation_in_place_of_the_unmanaged_server() {
    let mixed = MixedCluster::start(2);
    let mut state = mixed.cluster.state();
    for server in 0..IDS.len() {
        state.world.cut_power(server, 20);
    }
    for server in 0..IDS.len() {
        state.world.boot(server);
    }
    state.world.advance(15_000);
    drop(state);

    let line = format!(
        "replay {} --node-rpc {} --execution-rpc {} --format json",
        mixed.cluster.state_dir(1).display(),
        mixed.cluster.url(Process::Node(1)),
        mixed.cluster.url(Process::Client(1))
    );
    assert_eq!(mixed.run(&line).json()["reason"], "not_confirmed");
    mixed.run(&format!("{line} --yes")).expect_exit(0);
}
