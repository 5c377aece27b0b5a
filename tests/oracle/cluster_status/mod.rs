//! Tests `status` on three servers that run the real op-conductor, op-node and op-geth.
//!
//! Each scenario injects a fault, checks the report, and then pastes the printed commands until the
//! cluster is healthy again. The scenarios of one test share a cluster. To run only some, set
//! `STATUS_SCENARIOS` to parts of their descriptions, separated by commas.

mod cluster;
mod conformance;
mod environments;
pub(crate) mod guides;
mod incidents;
pub(crate) mod lost_site;
mod machines;
mod operator;
mod power_failure;
mod profiles;
mod report;
mod running_repair;
mod server_faults;
mod transfers;
mod two_clusters;
pub(crate) mod upgrade_guide;
mod watcher;

use self::cluster::LocalCluster;
use self::report::Viewpoint;
use crate::devnet::namespace::run_in_namespace;

/// The hosts of the two followers at the start of a scenario.
type Followers = [String; 2];

/// A description, and a function that changes a healthy cluster and checks the report.
type Scenario = (&'static str, fn(&mut LocalCluster, &Followers));

#[tokio::test(flavor = "multi_thread")]
async fn incidents_are_diagnosed_and_printed_commands_lose_no_block() {
    run_alone(
        "incidents_are_diagnosed_and_printed_commands_lose_no_block",
        || {
            let mut cluster = start_healthy_cluster();
            run_scenarios(&mut cluster, incidents::SCENARIOS);

            // A server that has forked may never rejoin the chain, so this scenario is the last
            // one.
            if is_selected("two sequencers") {
                incidents::two_sequencers(&mut cluster);
            }
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn server_faults_are_diagnosed_and_printed_commands_repair_them() {
    run_alone(
        "server_faults_are_diagnosed_and_printed_commands_repair_them",
        || {
            let mut cluster = start_healthy_cluster();
            run_scenarios(&mut cluster, server_faults::SCENARIOS);
            run_scenarios(&mut cluster, running_repair::SCENARIOS);
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn printed_commands_end_both_halts_of_a_leadership_transfer() {
    run_alone(
        "printed_commands_end_both_halts_of_a_leadership_transfer",
        || {
            run_scenarios(&mut start_healthy_cluster(), transfers::SCENARIOS);
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn watchers_bring_the_chain_back_after_a_power_failure() {
    run_alone(
        "watchers_bring_the_chain_back_after_a_power_failure",
        || {
            power_failure::check_unattended_replay(&mut start_healthy_cluster());
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_site_continues_on_the_last_block_of_its_backup() {
    run_alone(
        "lost_site_continues_on_the_last_block_of_its_backup",
        || lost_site::check_runbook(start_healthy_cluster()),
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unusual_environments_cause_no_false_alarm() {
    run_alone("unusual_environments_cause_no_false_alarm", || {
        let mut cluster = start_healthy_cluster();
        run_scenarios(&mut cluster, environments::SCENARIOS);
        if is_selected("two clusters") {
            two_clusters::check_cluster_in_other_network_namespace(&mut cluster);
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn simulated_cluster_answers_like_the_real_programs() {
    run_alone(
        "simulated_cluster_answers_like_the_real_programs",
        conformance::compare_all_events,
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn simulated_cluster_imports_posted_blocks_like_the_real_programs() {
    run_alone(
        "simulated_cluster_imports_posted_blocks_like_the_real_programs",
        conformance::compare_posting_events,
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn simulated_cluster_restarts_like_the_real_programs() {
    run_alone(
        "simulated_cluster_restarts_like_the_real_programs",
        conformance::startup::compare_restarted_programs,
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn monitoring_commands_of_the_guides_are_quiet_until_their_fault_occurs() {
    run_alone(
        "monitoring_commands_of_the_guides_are_quiet_until_their_fault_occurs",
        guides::check_monitoring_commands,
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn conductor_starts_with_the_example_settings_of_the_guides() {
    run_alone(
        "conductor_starts_with_the_example_settings_of_the_guides",
        guides::check_example_lease_timeouts,
    )
    .await;
}

/// Runs the test `name` of this module in its own namespaces.
async fn run_alone(name: &str, body: fn()) {
    // The test depends on timing, so it takes all slots.
    run_in_namespace(&format!("cluster_status::{name}"), 4, body).await;
}

/// Starts a cluster whose state has no unsafe head, and starts its sequencer with the printed
/// commands.
fn start_healthy_cluster() -> LocalCluster {
    let mut cluster = LocalCluster::start(1);
    let report = cluster.wait_for_state(Viewpoint::AllServers, "halted", &[]);
    // Only a leader's log shows this problem, and a sample can fall between two rotating leaders.
    if !report.has_problem("no_unsafe_head") {
        cluster.pause_all_conductors();
        cluster.wait_for_state(Viewpoint::AllServers, "halted", &["no_unsafe_head"]);
    }
    cluster.repair();
    cluster
}

/// Runs the scenarios in order, and repairs the cluster after each one.
fn run_scenarios(cluster: &mut LocalCluster, scenarios: &[Scenario]) {
    for (description, scenario) in scenarios {
        if is_selected(description) {
            println!("==== {description}");
            let followers = cluster.followers();
            scenario(cluster, &followers);
            cluster.repair();
            cluster.set_systemd_unit("");
        }
    }
}

fn is_selected(description: &str) -> bool {
    let selection = std::env::var("STATUS_SCENARIOS").unwrap_or_default();
    selection.split(',').any(|part| description.contains(part))
}
