//! The rows that run only before a release.

use super::deployment::Deployment;
use super::{assert_survives_each_loss, check_mistake, operator};

row!(correct_cluster_passes, {
    let mut deployment = Deployment::start(|_| {});
    operator::rehearse(&mut deployment).unwrap();
    assert_survives_each_loss(&mut deployment);
});

row!(conductor_rpc_of_the_leader, {
    check_mistake("--conductor.rpc", |[_, second, _]| {
        second
            .node
            .set("--conductor.rpc", "http://seq-1.example:8547");
    });
});

row!(both_followers_with_the_leaders_conductor_rpc, {
    check_mistake("--conductor.rpc", |[_, followers @ ..]| {
        for follower in followers {
            follower
                .node
                .set("--conductor.rpc", "http://seq-1.example:8547");
        }
    });
});

row!(conductor_rpc_with_a_wrong_port, {
    check_mistake("--conductor.rpc", |[_, second, _]| {
        second
            .node
            .set("--conductor.rpc", "http://seq-2.example:8548");
    });
});

row!(leader_is_the_only_static_peer, {
    check_mistake("--p2p.static", |[_, followers @ ..]| {
        for follower in followers {
            let peers = follower.node.get("--p2p.static").to_owned();
            let (leader, _) = peers.split_once(',').unwrap();
            follower.node.set("--p2p.static", leader);
        }
    });
});

row!(execution_rpc_of_the_leader, {
    check_mistake("--execution.rpc", |[_, second, _]| {
        second
            .conductor
            .set("--execution.rpc", "http://seq-1.example:8545");
    });
});

row!(id_and_state_of_the_other_follower, {
    check_mistake("--raft.server.id", |[_, second, _]| {
        second.conductor.set("--raft.server.id", "sequencer-3");
        second.setup_script = "rm -r raft-state/*; cp -r ../raft-state/sequencer-3 raft-state";
    });
});

row!(id_of_the_leader, {
    check_mistake("--raft.server.id", |[_, second, _]| {
        second.conductor.set("--raft.server.id", "sequencer-1");
    });
});

row!(both_followers_with_the_leaders_id, {
    check_mistake("--raft.server.id", |[_, followers @ ..]| {
        for follower in followers {
            follower.conductor.set("--raft.server.id", "sequencer-1");
        }
    });
});

row!(node_rpc_of_the_leader, {
    check_mistake("--node.rpc", |[_, second, _]| {
        second
            .conductor
            .set("--node.rpc", "http://seq-1.example:9545");
    });
});

row!(firewall_between_the_followers, {
    check_mistake("firewall", |[_, second, third]| {
        second.setup_script = "iptables -A INPUT -s seq-3.example -p tcp --dport 50050 -j DROP";
        third.setup_script = "iptables -A INPUT -s seq-2.example -p tcp --dport 50050 -j DROP";
    });
});

row!(followers_cannot_resolve_each_other, {
    check_mistake("name resolution", |[_, second, third]| {
        second.setup_script = "grep -v seq-3 hosts >edited; cat edited >hosts";
        third.setup_script = "grep -v seq-2 hosts >edited; cat edited >hosts";
    });
});

row!(wrong_port_of_the_leader_in_nodes, {
    check_mistake("--nodes", |[leader, _, _]| {
        leader.generated_address = "seq-1.example:50051".to_owned();
    });
});

row!(conductor_not_enabled, {
    check_mistake("--conductor.enabled", |[_, second, _]| {
        second.node.remove("--conductor.enabled");
    });
});

row!(admin_api_not_enabled, {
    check_mistake("--rpc.enable-admin", |[_, second, _]| {
        second.node.remove("--rpc.enable-admin");
    });
});

row!(sequencer_not_enabled, {
    check_mistake("--sequencer.enabled", |[_, second, _]| {
        second.node.remove("--sequencer.enabled");
    });
});

row!(wrong_consensus_port, {
    check_mistake("--consensus.port", |[_, second, _]| {
        second.conductor.set("--consensus.port", "50051");
    });
});

row!(consensus_addr_on_loopback, {
    check_mistake("--consensus.addr", |[_, second, _]| {
        second.conductor.set("--consensus.addr", "127.0.0.1");
    });
});

row!(consensus_addr_of_the_leader, {
    check_mistake("--consensus.addr", |[_, second, _]| {
        second.conductor.set("--consensus.addr", "seq-1.example");
    });
});

row!(advertised_address_of_the_leader, {
    check_mistake("--consensus.advertised", |[_, second, _]| {
        second
            .conductor
            .set("--consensus.advertised", "seq-1.example:50050");
    });
});

row!(state_files_of_the_leader, {
    check_mistake("state of another server", |[_, second, _]| {
        second.setup_script = "cp ../raft-state/sequencer-1/*.db raft-state/sequencer-2";
    });
});

row!(min_peer_count_needs_all_servers, {
    check_mistake("--healthcheck.min-peer-count", |servers| {
        for server in servers {
            server.conductor.set("--healthcheck.min-peer-count", "2");
        }
    });
});
