//! Fixed scenarios in which URLs of the network `first` lead to the healthy cluster of another
//! chain. No command may change that cluster, or report its health for the first.

use std::{fs, thread};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::common::output::RunOutput;
use crate::common::simulated_cluster::{Interference, Layout, Process, SimulatedCluster, World};
use crate::common::{assert_matches_schema, temp_dir};
use crate::fixtures::command_line::run_line;

const IDS: [&str; 3] = ["a", "b", "c"];
const OTHER_NAMES: [&str; 3] = ["x", "y", "z"];
const SERVERS: [usize; 3] = [0, 1, 2];
/// The second chain is far ahead, so that a block number shows which chain was seen.
const SECOND_HEAD: u64 = 900_000;
/// The beginnings of the names of all methods that change something.
const CHANGING_METHODS: [&str; 10] = [
    "admin_post",
    "admin_reset",
    "admin_start",
    "admin_stop",
    "conductor_add",
    "conductor_override",
    "conductor_pause",
    "conductor_remove",
    "conductor_resume",
    "conductor_transfer",
];
const MEMBER_COMMANDS: [&str; 7] = [
    "pause --all",
    "resume --all --yes --wait=1s",
    "transfer --yes --wait=1s",
    "drain a --yes --wait=1s",
    "remove c --if-present --yes --wait=1s",
    "set-address c=127.0.0.1:1 --yes --wait=1s",
    "add d=127.0.0.1:1 --yes --wait=1s",
];

/// The ids of the second cluster, and whether the file lists it as the network `second`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Second {
    OtherIdsListed,
    OtherIdsUnlisted,
    /// The file has aliases for its servers, because a name can have only one table.
    EqualIdsListed,
    EqualIdsUnlisted,
}

struct TwoChains {
    first: SimulatedCluster,
    second: SimulatedCluster,
    /// The directory of config.toml.
    dir: TempDir,
}

impl TwoChains {
    /// Starts both chains. The URLs of the `misdirected` servers of the first lead to the second.
    fn start(kind: Second, misdirected: &[usize]) -> TwoChains {
        let second_ids = match kind {
            Second::OtherIdsListed | Second::OtherIdsUnlisted => OTHER_NAMES,
            Second::EqualIdsListed | Second::EqualIdsUnlisted => IDS,
        };
        let first = start_cluster(IDS, 100);
        let second = start_cluster(second_ids, SECOND_HEAD);
        // In the other cases, the file alone must be enough to tell the chains apart.
        if kind == Second::EqualIdsUnlisted {
            use_other_genesis(&second);
        }

        let mut config = format!("networks.first.sequencers = {IDS:?}\n");
        let mut tables = String::new();
        for server in SERVERS {
            let destination = if misdirected.contains(&server) {
                &second
            } else {
                &first
            };
            let address = raft_address(&first, server);
            tables += &table(IDS[server], &address, destination, server);
        }
        if matches!(kind, Second::OtherIdsListed | Second::EqualIdsListed) {
            config += &format!("networks.second.sequencers = {OTHER_NAMES:?}\n");
            for server in SERVERS {
                let address = raft_address(&second, server);
                tables += &table(OTHER_NAMES[server], &address, &second, server);
            }
        }
        let dir = temp_dir();
        fs::write(dir.path().join("config.toml"), config + &tables).unwrap();
        TwoChains { first, second, dir }
    }

    fn halt_first(&self) {
        let mut state = self.first.state();
        for server in SERVERS {
            state.world.servers[server].conductor.is_paused = true;
            state.world.servers[server].node.is_active = false;
        }
        state.world.advance(60_000);
    }

    fn run(&self, network: &str, line: &str) -> RunOutput {
        let line = format!("{line} --members config.toml --network {network}");
        run_line(self.dir.path(), &line)
    }

    fn status(&self, network: &str) -> Value {
        let mut json = self.run(network, "status --json").json();
        assert_matches_schema("verify", &json);
        json["live"][0].take()
    }

    fn assert_second_is_unchanged(&self) {
        for call in &self.second.state().calls {
            let is_query = call.method == "conductor_paused"
                || !CHANGING_METHODS
                    .iter()
                    .any(|prefix| call.method.starts_with(prefix));
            assert!(is_query, "{call:?}");
        }
    }
}

fn start_cluster(ids: [&str; 3], head_number: u64) -> SimulatedCluster {
    let mut world = World::new(1_000, head_number);
    world.unsafe_interval_ms = u64::MAX;
    let servers = ids.map(|id| world.add_server(id));
    world.form_cluster(&servers);
    world.activate_cluster(0);
    SimulatedCluster::start(world, Layout::Localhost)
}

fn use_other_genesis(cluster: &SimulatedCluster) {
    cluster.state().intercept(|world, call, _| {
        if call.method != "optimism_rollupConfig" {
            return None;
        }
        let mut config = world.call(call.process, &call.method, &call.params).ok()?;
        config["genesis"]["l2"]["hash"] = json!(format!("0x{}", "77".repeat(32)));
        Some(Interference::Reply(Ok(config)))
    });
}

fn raft_address(cluster: &SimulatedCluster, server: usize) -> String {
    cluster.state().world.servers[server].raft_address.clone()
}

/// Returns the table of config.toml for `name`, whose URLs lead to a server of `destination`.
fn table(name: &str, raft_address: &str, destination: &SimulatedCluster, server: usize) -> String {
    format!(
        "[sequencers.{name}]\nraft_addr = '{raft_address}'\nconductor_rpc_url = '{}'\n\
         node_rpc_url = '{}'\n",
        destination.url(Process::Conductor(server)),
        destination.url(Process::Node(server)),
    )
}

#[test]
fn cluster_that_answers_in_place_of_the_listed_one_is_unknown_and_is_not_changed() {
    for kind in [
        Second::OtherIdsListed,
        Second::OtherIdsUnlisted,
        Second::EqualIdsListed,
    ] {
        let chains = TwoChains::start(kind, &SERVERS);
        let status = chains.status("first");
        assert_eq!(status["state"], "unknown", "{kind:?}: {status:#}");
        assert_eq!(status["exit_status"], 2);
        assert_eq!(status["problems"][0]["id"], "other_cluster");
        assert!(status["block"].is_null() && status["leader"].is_null());
        for cluster in [&chains.first, &chains.second] {
            let text = status["text"].as_str().unwrap();
            assert!(text.contains(&raft_address(cluster, 0)), "{text}");
        }
        chains.run("first", "status --wait 1s").expect_exit(2);
        chains
            .run("first", "status --expect config.toml")
            .expect_exit(2);

        for command in MEMBER_COMMANDS.into_iter().chain(["list"]) {
            chains
                .run("first", &format!("member {command}"))
                .expect_exit(1)
                .expect_in_stderr("[sequencers.b]");
        }
        chains.assert_second_is_unchanged();
    }
}

#[test]
fn refusal_names_both_clusters_and_the_entries_to_correct() {
    let chains = TwoChains::start(Second::OtherIdsUnlisted, &SERVERS);
    let mut text = chains.run("first", "status").single_line() + "\n\n";
    text += &chains.run("first", "member pause --all").single_line();
    for (name, cluster) in [("first", &chains.first), ("second", &chains.second)] {
        for server in SERVERS {
            text = text.replace(&raft_address(cluster, server), &format!("{name}:{server}"));
        }
    }
    insta::assert_snapshot!(text);
}

#[test]
fn servers_of_the_second_cluster_are_neither_counted_nor_changed() {
    let kinds = [
        Second::OtherIdsUnlisted,
        Second::EqualIdsListed,
        Second::EqualIdsUnlisted,
    ];
    thread::scope(|scope| {
        for kind in kinds {
            // The second cluster's leader is among the servers, except in the last case.
            for misdirected in [&[0][..], &[0, 1], &[2]] {
                scope.spawn(move || check_partial_misdirection(kind, misdirected));
            }
        }
    });
}

/// Checks a halted first chain, of which only the `misdirected` servers are hidden by the second.
fn check_partial_misdirection(kind: Second, misdirected: &[usize]) {
    let chains = TwoChains::start(kind, misdirected);
    chains.halt_first();
    let status = chains.status("first");
    let context = format!("{kind:?} {misdirected:?}: {status:#}");
    assert_ne!(status["exit_status"], 0, "{context}");
    assert_ne!(status["goes_on"], true, "{context}");
    assert!(
        status["block"]["number"].as_u64().unwrap() < SECOND_HEAD,
        "{context}"
    );
    for server in SERVERS {
        let entry = &status["servers"][server];
        assert_eq!(entry["address"], raft_address(&chains.first, server));
        assert_eq!(
            entry["healthy"].is_null(),
            misdirected.contains(&server),
            "{context}"
        );
    }

    for command in &MEMBER_COMMANDS[..3] {
        chains.run("first", &format!("member {command}"));
    }
    chains.assert_second_is_unchanged();
}

#[test]
fn aliases_and_outdated_addresses_still_lead_to_the_cluster() {
    let chains = TwoChains::start(Second::EqualIdsListed, &[]);
    assert_eq!(chains.status("first")["state"], "healthy");
    assert_eq!(chains.status("second")["state"], "healthy");

    // The ids are enough for the first network, and one address for the second.
    let path = chains.dir.path().join("config.toml");
    let mut config = fs::read_to_string(&path).unwrap();
    for (subnet, cluster, servers) in [(1, &chains.first, 0..3), (2, &chains.second, 1..3)] {
        for server in servers {
            config = config.replace(
                &format!("raft_addr = '{}'", raft_address(cluster, server)),
                &format!("raft_addr = '127.0.{subnet}.{}:1'", server + 1),
            );
        }
    }
    fs::write(&path, config).unwrap();
    for network in ["first", "second"] {
        assert_eq!(chains.status(network)["state"], "healthy");
        chains.run(network, "member pause --all").expect_exit(0);
    }
}

#[test]
fn expected_members_are_those_of_the_selected_network() {
    // The ids of the second cluster are the names of the first network.
    let chains = TwoChains::start(Second::EqualIdsListed, &[]);
    let mut expected = format!(
        "networks.first.sequencers = {OTHER_NAMES:?}\nnetworks.second.sequencers = {IDS:?}\n"
    );
    for server in SERVERS {
        let address = raft_address(&chains.first, server);
        for name in [IDS[server], OTHER_NAMES[server]] {
            expected += &format!("sequencers.{name}.raft_addr = '{address}'\n");
        }
    }
    fs::write(chains.dir.path().join("expected.toml"), expected).unwrap();

    let output = chains.run("first", "status --expect expected.toml --json");
    let json = output.expect_exit(1).json();
    assert_eq!(json["live"][0]["problems"][0]["id"], "membership_mismatch");
    chains
        .run("first", "status --expect config.toml")
        .expect_exit(0);
}
