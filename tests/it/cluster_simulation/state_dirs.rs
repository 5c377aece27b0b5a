//! Checks that the program reads the state directories of a simulated cluster as they are meant.

use crate::common::command::run;
use crate::common::simulated_cluster::{Layout, SimulatedCluster, World};

#[test]
fn rotation_after_a_power_cut_pushes_the_blocks_out_of_the_state_directory() {
    let mut world = World::new(1_000, 100_000);
    let servers = ["a", "b", "c"].map(|id| world.add_server(id));
    world.form_cluster(&servers);
    world.keep_logs(40);
    world.activate_cluster(0);
    world.advance(30_000);
    let head = world.servers[0].node.head;
    let lost = world.blocks.ancestor(head, head.number - 1).unwrap();
    for server in servers {
        world.cut_power(server, 5);
    }
    let cluster = SimulatedCluster::start(world, Layout::Localhost);
    let dir = cluster.state_dir(1);
    let dir = dir.to_str().unwrap();

    let log = run(&["log", dir, "--format=json"]).expect_exit(0).stdout;
    assert!(log.contains(&lost.hash()), "{log}");

    for server in servers {
        cluster.state().world.boot(server);
    }
    cluster.state().world.advance(60_000);
    let log = run(&["log", dir, "--format=json"]).expect_exit(0).stdout;
    assert!(!log.contains(&lost.hash()), "{log}");
    run(&["info", dir, "--format=json"]).expect_in_stdout(&head.hash());
}
