//! Fixed scenarios for the halts that only a procedure of the manual ends.
//!
//! The operator runs `status` on the host of the first leader, and then the printed command. If that command
//! fails, the operator reads the procedure that its hint names, and does only what that text says.
//! The text comes from the program under test, so an older release is tested with its own manual.

use std::fs;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::runbooks::call_all;
use crate::common::output::{Capture, RunOutput};
use crate::common::program::{HIDE_CONDUCTORS, launcher, program_path};
use crate::common::simulated_cluster::{Block, Layout, Liveness, Process, SimulatedCluster, World};
use crate::common::temp_dir;

const SERVERS: [usize; 3] = [0, 1, 2];
/// The number of steps after which the operator is going in a circle.
const MAX_STEPS: usize = 3;
/// The `RestartSec` of the supplied unit.
const RESTART_DELAY_MS: u64 = 5_000;
/// A time after which every server has noticed a halt, or its end.
const SETTLE_MS: u64 = 20_000;

/// Runs its arguments beside a process that looks like an op-conductor, because `status` reads only
/// the log of a running server.
const RUN_BESIDE_CONDUCTOR: &str = r#"
    set -e
    cp -f "$(command -v sleep)" op-conductor
    ./op-conductor 600 &
    until grep -q op-conductor "/proc/$!/comm"; do sleep 0.01; done
    "$0" "$@"
"#;

/// A cluster of the voters a, b and c, and its operator.
struct Incident {
    cluster: SimulatedCluster,
    /// The directory of config.toml.
    dir: TempDir,
    /// The first block whose origin L1 has replaced.
    first_orphan: Option<Block>,
}

impl Incident {
    fn new(world: World) -> Incident {
        let cluster = SimulatedCluster::start(world, Layout::SeparateHosts);
        let dir = temp_dir();
        let mut config = "[networks.test]\nsequencers = ['a', 'b', 'c']\n".to_owned();
        let servers = cluster.state().world.servers.clone();
        for (index, server) in servers.iter().enumerate() {
            config += &format!(
                "[sequencers.{}]\nraft_addr = '{}'\nconductor_rpc_url = '{}'\nnode_rpc_url = '{}'\n",
                server.id,
                server.raft_address,
                cluster.url(Process::Conductor(index)),
                cluster.url(Process::Node(index)),
            );
        }
        fs::write(dir.path().join("config.toml"), config).unwrap();
        Incident {
            cluster,
            dir,
            first_orphan: None,
        }
    }

    /// Runs the program on the host of a, where op-conductor's settings are in the environment.
    fn run(&self, args: &[&str]) -> RunOutput {
        let state_dir = self.cluster.state_dir(0);
        let url = self.cluster.url(Process::Conductor(0));
        let (host, port) = url.trim_start_matches("http://").split_once(':').unwrap();
        let output = launcher("unshare")
            .args(["--pid", "--fork", "--mount-proc"])
            .args(["sh", "-c", RUN_BESIDE_CONDUCTOR])
            .arg(program_path())
            .args(args)
            .current_dir(self.dir.path())
            .env_remove(HIDE_CONDUCTORS)
            .env("OP_CONDUCTOR_INIT_CLUSTER", "config.toml")
            .env("OP_CONDUCTOR_RAFT_SERVER_ID", "a")
            .env("OP_CONDUCTOR_RAFT_STORAGE_DIR", state_dir.parent().unwrap())
            .env("OP_CONDUCTOR_RPC_ADDR", host)
            .env("OP_CONDUCTOR_RPC_PORT", port)
            .env("OP_CONDUCTOR_NODE_RPC", self.cluster.url(Process::Node(0)))
            .env(
                "OP_CONDUCTOR_EXECUTION_RPC",
                self.cluster.url(Process::Client(0)),
            )
            .capture();
        println!("{output}");
        output
    }

    fn status(&self) -> Value {
        self.run(&["status", "--timeout=20s", "--json"]).json()["live"][0].take()
    }

    /// Follows the printed steps until the chain produces blocks.
    fn end_halt(&self) {
        assert_eq!(self.cluster.state().world.producers(), [0; 0]);
        for _ in 0..MAX_STEPS {
            let step = self.status()["step"].take();
            let line = step["command"]
                .as_str()
                .or(step["only_if"]["command"].as_str());
            let advice = match line.and_then(|line| line.strip_prefix("op-conductor-init ")) {
                Some(line) => self.run(&Vec::from_iter(line.split(' '))).single_line(),
                None => step["text"].as_str().unwrap().to_owned(),
            };
            if let Some(title) = named_procedure(&advice) {
                self.follow(title);
            }
            if self.cluster.state().world.producers().len() == 1 {
                assert_eq!(self.cluster.state().world.max_producer_count, 1);
                return;
            }
        }
        panic!("the printed steps lead in a circle");
    }

    fn follow(&self, title: &str) {
        let procedure = self.run(&["explain", title]).expect_exit(0).single_line();
        let world = &mut self.cluster.state().world;
        match (title, self.first_orphan) {
            ("End a blocked transfer", _) => end_blocked_transfer(world, &procedure),
            ("If a replay does not end the halt", Some(first_orphan)) => {
                abandon_orphans(world, &procedure, first_orphan);
            }
            _ => {}
        }
    }

    fn assert_chain_has(&self, block: Block) {
        let world = &self.cluster.state().world;
        let head = world.servers[world.producers()[0]].node.head;
        assert!(head != block && world.blocks.contains(head, block));
    }
}

/// Returns the title in the first `explain "TITLE"` of `advice`.
fn named_procedure(advice: &str) -> Option<&str> {
    advice.split_once("`explain \"")?.1.split('"').next()
}

/// Follows the text of "End a blocked transfer", in a world without a faulty follower.
fn end_blocked_transfer(world: &mut World, procedure: &str) {
    let leader = world.clusters[0].leader.unwrap();
    let Err(answer) = world.check_unblocked(leader) else {
        return;
    };
    if !procedure.contains(answer) || !procedure.contains("kill --signal=KILL op-conductor") {
        return;
    }
    world.crash(Process::Conductor(leader));
    world.advance(RESTART_DELAY_MS);
    if !world.servers[leader].conductor.is_volume_hung {
        world.restart(Process::Conductor(leader));
    }
    world.advance(SETTLE_MS);
}

/// Follows the row on an L1 reorg, for op-nodes that have gone back by themselves.
fn abandon_orphans(world: &mut World, procedure: &str, first_orphan: Block) {
    if !procedure.contains("member pause --all") || !procedure.contains("sequencer-manually") {
        return;
    }
    call_all(world, "conductor_pause", &Value::Null);
    // These are the entries that a real rotation appends in a few seconds.
    world.append_empty_entries(0, 1_100);
    let leader = world.clusters[0].leader.unwrap();
    let head = world.servers[leader].node.head;
    assert_eq!(head.number + 1, first_orphan.number);
    let hash = json!([head.hash()]);
    world
        .call(Process::Node(leader), "admin_startSequencer", &hash)
        .unwrap();
    world.advance(SETTLE_MS);
    call_all(world, "conductor_resume", &Value::Null);
}

/// Returns a world in which a leads and produces blocks.
fn healthy_world() -> World {
    let mut world = World::new(2_000, 100_000);
    let servers = ["a", "b", "c"].map(|id| world.add_server(id));
    world.form_cluster(&servers);
    world.keep_logs(10_000);
    world.activate_cluster(0);
    world.use_real_hashes();
    world.advance(SETTLE_MS);
    world
}

/// Blocks a with two transfers to b, freezes the op-conductors of `silent_servers` until a has
/// stepped down, and repairs b.
fn step_down_during_blocked_transfer(world: &mut World, silent_servers: &[usize]) {
    world.servers[1].conductor.is_disk_full = true;
    for _ in 0..2 {
        world.transfer_leadership(0, Some(1)).unwrap_err();
    }
    for (liveness, duration_ms) in [(Liveness::Frozen, 4_000), (Liveness::Running, SETTLE_MS)] {
        for &server in silent_servers {
            world.servers[server].conductor.liveness = liveness;
        }
        world.servers[1].conductor.is_disk_full = false;
        world.advance(duration_ms);
    }
}

#[test]
#[ignore = "extended: needs root and unshare"]
fn printed_steps_replace_a_leader_whose_volume_hangs() {
    let mut world = healthy_world();
    world.servers[0].conductor.is_volume_hung = true;
    world.advance(SETTLE_MS);
    let last_block = world.servers[0].node.head;

    let incident = Incident::new(world);
    incident.end_halt();
    incident.assert_chain_has(last_block);
}

#[test]
#[ignore = "extended: needs root and unshare"]
fn printed_steps_clear_a_transfer_that_has_outlived_its_term() {
    let mut world = healthy_world();
    step_down_during_blocked_transfer(&mut world, &[1, 2]);
    assert_eq!(world.clusters[0].leader, Some(0));
    let last_block = world.servers[0].node.head;

    let incident = Incident::new(world);
    incident.end_halt();
    incident.assert_chain_has(last_block);
}

#[test]
#[ignore = "extended: needs root and unshare"]
fn hint_ends_the_halt_of_a_former_leader_that_leads_again() {
    let mut world = healthy_world();
    step_down_during_blocked_transfer(&mut world, &[0]);
    assert_eq!(world.producers(), [1]);

    let incident = Incident::new(world);
    let transfer = incident.run(&["member", "transfer", "a", "--timeout=20s"]);
    let last_block = incident.cluster.state().world.servers[0].node.head;
    incident.follow(named_procedure(&transfer.expect_exit(1).single_line()).unwrap());
    incident.assert_chain_has(last_block);
}

#[test]
#[ignore = "extended: needs root and unshare"]
fn printed_steps_end_the_halt_after_an_l1_reorg_and_the_replaced_blocks_are_reported() {
    let mut world = healthy_world();
    let head = world.servers[0].node.head;
    let [kept, first_orphan] =
        [6, 5].map(|depth| world.blocks.ancestor(head, head.number - depth).unwrap());
    for server in SERVERS {
        world.servers[server].node.is_active = false;
        world.servers[server].node.follow_l1_reorg(kept);
    }
    world.advance(SETTLE_MS);

    let mut incident = Incident::new(world);
    incident.first_orphan = Some(first_orphan);
    incident.end_halt();
    incident.assert_chain_has(kept);

    let replaced = incident.status()["replaced_blocks"][0].take();
    assert_eq!(replaced["first_block"], first_orphan.number);
    assert_eq!(replaced["last_block"], head.number);
}
