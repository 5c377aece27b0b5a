//! Tests which failed transfers `member` repeats, and the way out of one that blocks inside Raft.

use serde_json::Value;

use crate::common::simulated_cluster::{Failure, Interference, Process};
use crate::fixtures::site::Site;
use crate::member::site_without_stray_server;

/// Returns a site whose follower b answers heartbeats, but stores no entries.
fn site_with_full_disk() -> Site {
    let site = site_without_stray_server();
    site.cluster.state().world.servers[1].conductor.is_disk_full = true;
    site
}

/// Lets the first change that is sent to the op-conductor of `server` meet `interference`.
fn disturb_first_change(site: &Site, server: usize, interference: Interference) {
    let mut interference = Some(interference);
    site.cluster.state().intercept(move |_, call, _| {
        interference.take_if(|_| call.is_mutating() && call.process == Process::Conductor(server))
    });
}

fn lost_response() -> Interference {
    Interference::Fail {
        failure: Failure::BAD_GATEWAY,
        takes_effect: true,
        is_permanent: false,
    }
}

fn assert_failure_names_b_and_spares_the_chain(site: &Site, report: &Value) {
    assert_eq!(site.cluster.state().world.producers(), [0], "{report}");
    assert_eq!(site.change_count(), 1, "{report}");
    assert_eq!(report["reason"], "transfer_failed", "{report}");
    let host = site.cluster.state().world.servers[1].host.clone();
    assert!(report["hint"].as_str().unwrap().contains(&host), "{report}");
}

#[test]
fn transfer_that_times_out_is_neither_repeated_nor_sent_to_another_voter() {
    for line in ["drain a", "transfer b", "transfer", "remove a --yes"] {
        let site = site_with_full_disk();
        let report = site.member(line, 1);
        assert_failure_names_b_and_spares_the_chain(&site, &report);
    }
}

#[test]
fn transfer_whose_response_is_lost_is_not_repeated() {
    let site = site_with_full_disk();
    disturb_first_change(&site, 0, lost_response());
    let report = site.member("drain a", 2);
    assert_failure_names_b_and_spares_the_chain(&site, &report);
}

#[test]
fn sound_transfer_survives_a_lost_response_and_a_rate_limit() {
    for (interference, change_count) in [(lost_response(), 1), (Failure::RATE_LIMITED.into(), 2)] {
        let site = site_without_stray_server();
        disturb_first_change(&site, 0, interference);
        site.member("transfer b", 0);
        assert_eq!(site.change_count(), change_count);
    }
}

#[test]
fn return_is_repeated_only_after_a_rate_limit() {
    for (failure, exit_status, producers) in [
        (Failure::RATE_LIMITED, 1, vec![0]),
        (Failure::Status("503 Service Unavailable"), 2, vec![]),
    ] {
        let site = site_without_stray_server();
        site.cluster.state().world.servers[1]
            .node
            .flags
            .has_conductor_url = false;
        disturb_first_change(&site, 1, failure.into());
        let report = site.member("transfer b", exit_status);
        assert_eq!(
            site.cluster.state().world.producers(),
            producers,
            "{report}"
        );
    }
}

#[test]
fn status_and_member_lead_out_of_a_blocked_transfer() {
    const RUNBOOK: &str = "End a blocked transfer";

    let site = site_with_full_disk();
    {
        let world = &mut site.cluster.state().world;
        world.unsafe_interval_ms = 10_000;
        for _ in 0..2 {
            world.transfer_leadership(0, Some(1)).unwrap_err();
        }
        world.advance(30_000);
    }
    let status = site.run("status --members config.toml --json", 1).json();
    let step = status["live"][0]["step"]["text"].as_str().unwrap();
    assert!(step.contains(RUNBOOK), "{step}");

    let report = site.member("transfer c --yes", 1);
    assert_eq!(report["reason"], "transfer_in_progress", "{report}");
    assert!(
        report["hint"].as_str().unwrap().contains(RUNBOOK),
        "{report}"
    );
    assert_eq!(site.change_count(), 1);

    let world = &mut site.cluster.state().world;
    world.crash(Process::Conductor(1));
    world.advance(30_000);
    assert_eq!(world.producers().len(), 1);
}

#[test]
fn call_that_a_gateway_denies_is_reported_with_its_status_and_not_repeated() {
    for (line, method, status) in [
        (
            "transfer b",
            "conductor_transferLeaderToServer",
            "403 Forbidden",
        ),
        (
            "drain a",
            "conductor_transferLeaderToServer",
            "401 Unauthorized",
        ),
        ("remove c --yes", "conductor_removeServer", "403 Forbidden"),
        ("pause b", "conductor_pause", "403 Forbidden"),
    ] {
        let site = site_without_stray_server();
        site.cluster.state().intercept(move |_, call, _| {
            (call.method == method).then(|| Failure::GatewayError(status).into())
        });
        let report = site.member(line, 2);
        let text = format!("{} {}", report["message"], report["hint"]);
        assert!(text.contains(&status[..3]), "{report}");
        assert!(!text.contains("disk"), "{report}");
        assert_eq!(report["calls"].as_array().unwrap().len(), 1, "{report}");
        assert_eq!(report["calls"][0]["outcome"], "unknown", "{report}");
    }
}
