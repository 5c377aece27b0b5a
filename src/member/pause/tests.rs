//! Tests of the decisions, on observations that are built in memory.

use super::decision::{PausePlan, Treatment};
use super::{Selection, find_selection};
use crate::rpc::PauseCall::{self, Pause, Resume};
use crate::status::next_step::Action;
use crate::status::observation::{ChainProgress, Identity, LogRelation, NoResponse};
use crate::status::tests::builder::{ALL, Cluster, HEAD, ids};

/// Returns the treatment of each selected server, or else the id of the refusal.
fn decide(cluster: &Cluster, call: PauseCall, selection: &Selection) -> String {
    let plan = match PausePlan::new(call, selection, &cluster.0, &cluster.status()) {
        Ok(plan) => plan,
        Err(obstacle) => return format!("refused: {}", obstacle.id()),
    };
    let mut words = Vec::new();
    for (_, treatment) in &plan.treatments {
        words.push(match treatment {
            Treatment::Keep => "keep",
            Treatment::Send => "send",
            Treatment::Defer(_) => "defer",
            Treatment::Skip(obstacle) => obstacle.id(),
        });
    }
    words.extend(plan.confirmation.map(|_| "if confirmed"));
    words.join(" ")
}

fn only(ids: &[&str]) -> Selection {
    Selection::Ids(ids.iter().map(|&id| id.to_owned()).collect())
}

fn all_paused() -> Cluster {
    Cluster::healthy().with_members_file().paused(&ALL)
}

/// Returns a paused cluster in which `a` has been elected, and `b` has not stopped its sequencer.
fn after_election() -> Cluster {
    all_paused().halted().sequencing("b", Some(true))
}

#[test]
fn former_leader_is_resumed_first() {
    for cluster in [after_election(), after_election().unhealthy(&ALL)] {
        let decision = decide(&cluster, Resume, &Selection::All);
        assert_eq!(decision, "defer send defer if confirmed");
        assert_eq!(decide(&cluster, Resume, &only(&["a"])), "defer");
        cluster.assert_confirmed_step(Action::ResumeConductors {
            servers: ids(&["b"]),
        });
    }
}

#[test]
fn pause_needs_no_leader_and_no_sound_chain() {
    for (cluster, expected) in [
        (Cluster::healthy().paused(&["b"]), "send keep send"),
        (
            Cluster::healthy().forked("b").overridden("b"),
            "send send send",
        ),
        (
            Cluster::healthy().down("a").unreachable("b").leader(None),
            "server_unreachable server_unreachable send",
        ),
    ] {
        assert_eq!(decide(&cluster, Pause, &Selection::All), expected);
    }
}

#[test]
fn no_call_rests_on_a_guess() {
    let cluster = Cluster::healthy()
        .server("a", |server| server.has_wrong_url = true)
        .server("b", |server| server.identity = Identity::Guessed)
        .server("c", |server| server.identity = Identity::Assumed);
    for (selection, expected) in [
        (Selection::All, "uncertain_identity uncertain_identity send"),
        (only(&["c"]), "uncertain_identity"),
        (only(&["c", "x"]), "refused: not_a_member"),
    ] {
        assert_eq!(decide(&cluster, Pause, &selection), expected);
    }
}

#[test]
fn resume_is_refused_if_it_could_fork_the_chain_or_lose_blocks() {
    let on_host = all_paused().halted().on_host("a");
    for cluster in [
        all_paused().sequencing("a", Some(false)),
        after_election().progress(ChainProgress::Advancing),
        after_election().behind("a", 5),
        after_election().sequencing("c", Some(true)),
        after_election().op_node("b", |op_node| op_node.is_conductor_enabled = Some(false)),
        all_paused().halted().progress(ChainProgress::Syncing),
        all_paused().halted().behind("a", 5),
        all_paused().overridden("b"),
        all_paused().forked("b"),
        on_host
            .clone()
            .log("a", Some(HEAD), LogRelation::OtherBranch),
        on_host.log("a", Some(HEAD + 5), LogRelation::Ahead),
    ] {
        let decision = decide(&cluster, Resume, &Selection::All);
        assert_eq!(decision, "refused: unsafe", "{:?}", cluster.status());
    }
}

#[test]
fn resume_begins_with_the_servers_for_which_it_is_safe() {
    let halted = all_paused().halted();
    for (cluster, expected) in [
        (all_paused(), "send send send"),
        (
            halted.clone().unhealthy(&ALL),
            "send send send if confirmed",
        ),
        (
            halted.clone().behind("b", 5),
            "send defer send if confirmed",
        ),
        // op-conductor posts a single missing block itself.
        (
            halted
                .on_host("a")
                .log("a", Some(HEAD + 1), LogRelation::Ahead),
            "send send send if confirmed",
        ),
        (Cluster::healthy().halted(), "keep keep keep"),
    ] {
        assert_eq!(decide(&cluster, Resume, &Selection::All), expected);
    }
    let unhealthy_leader = all_paused().unhealthy(&["a"]);
    assert_eq!(decide(&unhealthy_leader, Resume, &only(&["a"])), "defer");
}

#[test]
fn printed_selection_changes_exactly_the_servers_of_the_step() {
    for (cluster, servers, expected) in [
        (all_paused(), &ALL[..], Some(Selection::All)),
        (all_paused().down("c"), &ALL[..2], Some(only(&ALL[..2]))),
        (all_paused().overridden("c"), &ALL[..2], None),
        (all_paused().down("c"), &ALL[..], None),
        (Cluster::healthy().paused(&["b"]), &ALL[..2], None),
    ] {
        let selection = find_selection(Resume, &ids(servers), &cluster.0, &cluster.status());
        assert_eq!(selection, expected);
    }
}

#[test]
fn server_without_a_usable_response_is_skipped_with_the_reason() {
    for (reason, expected) in [
        (NoResponse::OwnCluster, "other_cluster"),
        (NoResponse::NotQueried, "server_rpc_unknown"),
        (NoResponse::Timeout, "server_unreachable"),
    ] {
        let cluster = Cluster::healthy().server("b", |server| server.conductor = Err(reason));
        assert_eq!(decide(&cluster, Pause, &only(&["b"])), expected);
    }
}

#[test]
fn unsafe_resume_names_its_cause() {
    let halted = all_paused().halted();
    for (cluster, id, cause) in [
        (all_paused().unhealthy(&["a"]), "a", "a would stop"),
        (halted.clone().behind("b", 5), "b", "b lacks"),
        (halted.clone().behind("a", 5), "a", "leader a lacks"),
        (
            all_paused().sequencing("a", Some(false)),
            "a",
            "does not control",
        ),
        (
            halted.clone().sequencing("b", Some(true)),
            "a",
            "b is sequencing",
        ),
        (halted.progress(ChainProgress::Syncing), "a", "importing"),
    ] {
        let plan = PausePlan::new(Resume, &only(&[id]), &cluster.0, &cluster.status());
        let treatment = plan.map(|plan| plan.treatments[0].1.clone());
        let (Ok(Treatment::Defer(obstacle)) | Err(obstacle)) = treatment else {
            panic!("expected an obstacle with {cause:?}");
        };
        assert!(obstacle.to_string().contains(cause), "{obstacle}");
    }
}
