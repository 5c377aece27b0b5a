//! Tests that `status` does not blame a sound cluster for the link or the gateway in front of it.

use std::time::Duration;

use serde_json::json;

use crate::common::http_server::ErrorObject;
use crate::common::simulated_cluster::{Interference, Process};
use crate::member::site_without_stray_server;

#[test]
fn default_timeout_outlasts_a_lost_packet_on_a_long_link() {
    let site = site_without_stray_server();
    for process in [Process::Conductor(0), Process::Node(0)] {
        site.cluster.state().gateway(process).delay = Duration::from_millis(2_200);
    }
    site.run("status --members config.toml", 0);
}

#[test]
fn rate_limit_inside_a_batch_is_not_a_dead_client() {
    for (rejection_count, is_client_checked) in [(1, true), (usize::MAX, false)] {
        let site = site_without_stray_server();
        site.cluster.state().intercept(move |_, call, earlier| {
            let attempt_count = earlier.iter().filter(|other| *other == call).count();
            let error = ErrorObject {
                code: -32016,
                message: "over rate limit".to_owned(),
            };
            (call.method == "eth_getBlockByNumber" && attempt_count < rejection_count)
                .then_some(Interference::Reply(Err(error)))
        });
        let report = site
            .run("status --members config.toml --timeout 10s --json", 0)
            .json();
        let cluster = &report["live"][0];
        assert_eq!(cluster["problems"], json!([]));
        let mut not_checked = cluster["not_checked"].as_array().unwrap().iter();
        assert_eq!(
            not_checked.all(|check| check["id"] != "execution_client"),
            is_client_checked,
            "{cluster}"
        );
    }
}
