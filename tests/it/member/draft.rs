//! Tests the config.toml that `member list --format toml` drafts.

use std::fs;

use serde_json::{Value, json};

use crate::common::simulated_cluster::{Layout, Process};
use crate::fixtures::command_line::run_line;
use crate::fixtures::site::Site;

/// Writes draft.toml for the cluster that `flags` name, and returns its tables of servers.
fn draft(site: &Site, flags: &str) -> Value {
    let line = format!("member list --format toml --quiet --timeout 10s {flags}");
    let text = run_line(site.dir.path(), &line).expect_exit(0).stdout;
    fs::write(site.dir.path().join("draft.toml"), &text).unwrap();
    for key in ["conductor_rpc_url = ", "node_rpc_url = "] {
        assert_eq!(text.matches(key).count(), 3, "{text}");
    }
    toml::from_str::<Value>(&text).unwrap()["sequencers"].take()
}

fn conductor_url(site: &Site, server: usize) -> String {
    site.cluster.url(Process::Conductor(server))
}

#[test]
fn draft_from_one_url_names_the_cluster_and_guesses_no_op_node() {
    let site = Site::start(Layout::SeparateHosts);
    let unusual_id = "c.\"##[\u{e9}";
    site.cluster.state().world.servers[2].id = unusual_id.into();

    let servers = draft(
        &site,
        &format!("--conductor-rpc {}", conductor_url(&site, 1)),
    );

    for (index, id) in ["a", "b", unusual_id].into_iter().enumerate() {
        let url = conductor_url(&site, index);
        let address = site.cluster.state().world.servers[index]
            .raft_address
            .clone();
        assert_eq!(
            servers[id],
            json!({"raft_addr": address, "conductor_rpc_url": url, "voting": true})
        );
    }
    run_line(site.dir.path(), "status --members draft.toml --timeout 10s").expect_exit(0);
}

#[test]
fn draft_omits_forwarded_ports() {
    let mut site = Site::start(Layout::SeparateHosts);
    let urls = [0, 2, 1].map(|server| site.cluster.start_proxy(vec![Process::Conductor(server)]));

    let servers = draft(&site, &format!("--conductor-rpc {}", urls.join(",")));

    for id in ["a", "b", "c"] {
        assert_eq!(servers[id]["conductor_rpc_url"], Value::Null, "{servers}");
    }
}

#[test]
fn draft_keeps_only_listed_urls_that_respond_and_have_no_secret() {
    let site = Site::start(Layout::SeparateHosts);
    let path = site.dir.path().join("config.toml");
    let url = conductor_url(&site, 1);
    let config = fs::read_to_string(&path)
        .unwrap()
        .replace(&url, &url.replace("//", "//user:secret@"))
        .replace(", 'd'", "");
    fs::write(path, config).unwrap();
    site.cluster
        .state()
        .gateway(Process::Node(2))
        .required_header = Some(("x-key", "1"));

    let servers = draft(&site, "--members config.toml");

    assert_eq!(servers["b"]["conductor_rpc_url"], Value::Null);
    assert_eq!(
        servers["b"]["node_rpc_url"],
        site.cluster.url(Process::Node(1))
    );
    assert_eq!(servers["c"]["conductor_rpc_url"], conductor_url(&site, 2));
    assert_eq!(servers["c"]["node_rpc_url"], Value::Null);
}
