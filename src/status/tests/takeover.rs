//! Servers whose op-node has the chain's head, and which still could not take over.

use std::time::Duration;

use super::builder::{ALL, Cluster, HEAD, NOW, block, check, ids, key, transfer_from_a_to};
use crate::raft::Suffrage;
use crate::status::cluster_status::State;
use crate::status::cluster_view::ClusterView;
use crate::status::next_step::{Action, Dependency};
use crate::status::observation::{
    Backend, BlockRef, ChainProgress, ClientSync, Derivation, NoResponse,
};
use crate::status::takeover::{Takeover, check_takeover, standby_rank};

/// The L1 origin of the chain's head.
const ORIGIN: u64 = 50;

fn cluster() -> Cluster {
    ALL.iter()
        .fold(Cluster::healthy().with_members_file(), |cluster, id| {
            cluster.l1_head(id, ORIGIN, 0)
        })
}

impl Cluster {
    fn l1_head(self, id: &str, number: u64, age_seconds: i64) -> Cluster {
        self.op_node(id, |op_node| {
            op_node.l1_origin = Some(ORIGIN);
            op_node.l1_head = Some(BlockRef {
                timestamp: NOW - age_seconds,
                ..block(number)
            });
        })
    }

    fn client(self, id: &str, sync: ClientSync) -> Cluster {
        self.server(id, |server| server.client_sync = sync)
    }

    fn syncing(self, id: &str) -> Cluster {
        self.client(id, ClientSync::BehindOpNode)
            .derivation(id, Derivation::AwaitingClientSync)
    }

    fn could_take_over(&self, id: &str, takeover: Takeover) -> bool {
        let view = ClusterView::new(&self.0);
        check_takeover(&view, &self.status(), self.0.server(id).unwrap(), takeover).is_ok()
    }
}

#[test]
fn syncing_client_is_awaited_while_the_chain_advances() {
    for cluster in [
        cluster().syncing("c"),
        cluster().syncing("c").client("c", ClientSync::Unknown),
        cluster().syncing("c").client("c", ClientSync::Current),
        cluster().client("c", ClientSync::BehindOpNode),
    ] {
        cluster
            .assert_state(State::Degraded, &["execution_client_syncing"])
            .assert_tolerance(Some(0))
            .assert_step(check(&["c"], Dependency::ClientSync));
    }
}

#[test]
fn standby_without_its_follow_source_can_take_over() {
    let cluster = cluster().derivation("c", Derivation::SourceNotReached);
    cluster
        .assert_state(State::Healthy, &[])
        .assert_tolerance(Some(1));
    assert!(cluster.could_take_over("c", Takeover::Transfer));
}

#[test]
fn blocks_that_a_client_has_lost_are_not_blamed_on_a_sync_for_lack_of_a_follow_source() {
    for derivation in [Derivation::NotStarted, Derivation::SourceNotReached] {
        let cluster = cluster()
            .halted()
            .derivation("a", derivation)
            .client("a", ClientSync::BehindOpNode);
        assert_eq!(cluster.status().problems[0].id(), "execution_client_behind");
    }
}

#[test]
fn standby_that_is_about_to_derive_cannot_take_over() {
    let cluster = cluster().derivation("c", Derivation::NotStarted);
    cluster
        .assert_state(State::Degraded, &["derivation_not_started"])
        .assert_tolerance(Some(0));
    assert!(!cluster.could_take_over("c", Takeover::Transfer));
}

#[test]
fn client_whose_op_node_has_stopped_following_is_not_syncing() {
    cluster()
        .client("c", ClientSync::BehindOpNode)
        .behind("c", 5)
        .assert_step(check(&["c"], Dependency::ClientHead));
}

#[test]
fn nonvoter_is_judged_as_a_voter() {
    let cluster = cluster().server("c", |server| {
        server.member.as_mut().unwrap().suffrage = Suffrage::Nonvoter;
    });
    assert!(cluster.could_take_over("c", Takeover::Failover));
    let syncing = cluster.syncing("c");
    syncing.assert_state(State::Healthy, &[]);
    assert!(!syncing.could_take_over("c", Takeover::Failover));
}

#[test]
fn only_a_transfer_needs_the_head_of_the_leader() {
    let cluster = cluster().server("b", |server| server.missing_leader_head = Some(HEAD));
    assert!(cluster.could_take_over("b", Takeover::Failover));
    assert!(!cluster.could_take_over("b", Takeover::Transfer));
    assert!(cluster.could_take_over("c", Takeover::Transfer));
}

#[test]
fn halt_leads_to_the_only_server_that_is_not_syncing() {
    let halted = cluster().halted().syncing("a").syncing("b");
    halted.assert_confirmed_step(transfer_from_a_to("c"));

    for halted in [halted.clone(), halted.unhealthy(&ALL).rotating()] {
        halted
            .clone()
            .down("c")
            .assert_step(Action::BringBackVoters {
                servers: ids(&["c"]),
            });
        halted
            .clone()
            .on_host("c")
            .stopped("c")
            .assert_confirmed_step(Action::StartConductor { server: key("c") });
        halted
            .clone()
            .server("c", |server| {
                server.op_node = Backend::Failed(NoResponse::BackendError);
            })
            .assert_step(check(&["c"], Dependency::OpNode));
        halted
            .syncing("c")
            .assert_step(check(&ALL, Dependency::ClientSync));
    }
}

#[test]
fn syncing_follower_does_not_explain_a_halt() {
    cluster()
        .progress(ChainProgress::Stalled)
        .syncing("c")
        .assert_step(check(&["a"], Dependency::BlockCommit));
}

#[test]
fn l1_head_may_trail_the_origin_by_two_polls() {
    // The L1 has slots of 12 s, has missed some, or has slots of 2 s.
    for (block_count, age_seconds) in [(2, 35), (1, 60), (12, 24)] {
        cluster()
            .l1_head("b", ORIGIN - block_count, age_seconds)
            .assert_state(State::Healthy, &[]);
    }
    for (block_count, age_seconds) in [(3, 36), (13, 26)] {
        cluster()
            .l1_head("b", ORIGIN - block_count, age_seconds)
            .assert_state(State::Degraded, &["l1_stalled"])
            .assert_tolerance(Some(0));
    }
}

#[test]
fn l1_head_is_compared_with_those_of_the_other_members() {
    for id in ["a", "b"] {
        let lagging = |block_count, age_seconds| {
            cluster()
                .l1_head("c", ORIGIN + block_count, 0)
                .l1_head(id, ORIGIN, age_seconds)
        };
        lagging(4, 60).assert_state(State::Healthy, &[]);
        lagging(24, 48).assert_state(State::Healthy, &[]);
        lagging(5, 60).assert_state(State::Degraded, &["l1_stalled"]);
    }
}

#[test]
fn halted_leader_without_l1_is_replaced_by_the_standby_with_the_latest_l1_head() {
    cluster()
        .progress(ChainProgress::Stalled)
        .l1_head("a", ORIGIN, 40)
        .l1_head("b", ORIGIN + 2, 16)
        .l1_head("c", ORIGIN + 3, 4)
        .assert_confirmed_step(transfer_from_a_to("c"));
}

#[test]
fn op_nodes_that_wait_for_their_first_block_get_the_head_of_their_client() {
    let mut cluster = cluster().on_host("b").progress(ChainProgress::Unknown);
    for server in &mut cluster.0.servers {
        server.op_node = Backend::Failed(NoResponse::NoHead {
            is_seen_sequencing: false,
        });
    }
    cluster.assert_step(check(&ALL, Dependency::FirstBlock));
    cluster
        .server("b", |server| server.client_head = Some(block(HEAD)))
        .assert_confirmed_step(Action::PostClientHead { server: key("b") });
}

#[test]
fn halt_excuses_only_a_failed_health_check() {
    let unhealthy = cluster().unhealthy(&["b"]);
    assert!(!unhealthy.could_take_over("b", Takeover::Failover));
    let halted = unhealthy.halted();
    assert!(halted.could_take_over("b", Takeover::Failover));
    assert!(!halted.syncing("b").could_take_over("b", Takeover::Failover));
}

#[test]
fn standbys_are_ranked_by_what_was_seen_and_then_by_their_l1_head() {
    let Cluster(mut observations) = Cluster::with_voters(&["a", "b", "c", "d", "e"])
        .l1_head("a", ORIGIN, 0)
        .client("b", ClientSync::Unknown)
        .l1_head("d", ORIGIN + 2, 0)
        .client("d", ClientSync::Unknown)
        .l1_head("e", ORIGIN + 1, 0);
    observations.servers.sort_by_key(standby_rank);
    let ranked: Vec<_> = observations
        .servers
        .iter()
        .map(|server| server.id.as_str())
        .collect();
    assert_eq!(ranked, ["e", "a", "d", "c", "b"]);
}

#[test]
fn recent_block_allows_for_normal_lag_and_is_not_above_the_head_of_op_node() {
    for (mut cluster, block_time_ms, margin) in [
        (cluster(), 2_000, 2),
        (cluster(), 1_000, 3),
        (cluster(), 250, 3),
        (cluster(), 12_000, 2),
        (cluster().behind("b", 5), 2_000, 5),
        (Cluster::healthy(), 2_000, 4),
        (Cluster::healthy(), 1_000, 6),
    ] {
        cluster.0.chain.block_time = Some(Duration::from_millis(block_time_ms));
        let number = ClusterView::new(&cluster.0).recent_block(cluster.0.server("b").unwrap());
        assert_eq!(number, Some(HEAD - margin), "{block_time_ms} ms");
    }
}
