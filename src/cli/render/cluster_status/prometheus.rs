//! The status of running clusters as Prometheus gauges. A value that is not known has no series.

use jiff::Timestamp;

use super::ClusterReport;
use super::durability::durability_gauges;
use crate::cli::render::prometheus::Gauge;
use crate::status::cluster_status::{ClassifiedServer, ClusterStatus, RaftRole, State};
use crate::status::versions::ReportedVersion;

/// Renders all gauges. `now` is the time of the check.
pub(crate) fn render_gauges(reports: &[ClusterReport], now: Timestamp) -> String {
    let gauges = [
        state_gauge(reports),
        cluster_gauge(
            reports,
            "fault_tolerance",
            "Number of voters that can fail without halting the chain.",
            ClusterStatus::fault_tolerance,
        ),
        cluster_gauge(
            reports,
            "voters",
            "Number of voters in the membership.",
            |status| Some(status.quorum?.voters),
        ),
        cluster_gauge(
            reports,
            "voters_ready",
            "Number of voters that respond and fail no check.",
            |status| Some(status.quorum?.ready),
        ),
        cluster_gauge(
            reports,
            "unsafe_head_number",
            "Number of the highest unsafe head.",
            |status| Some(status.head?.number),
        ),
        cluster_gauge(
            reports,
            "unsafe_head_age_seconds",
            "Age of the highest unsafe head.",
            |status| Some(status.head?.age_seconds),
        ),
        server_gauge(
            reports,
            "server_up",
            "Whether op-conductor is up. An unreachable server has no series.",
            |server| server.conductor.is_up(),
        ),
        server_gauge(
            reports,
            "server_leader",
            "Whether the server is known to be the Raft leader.",
            |server| Some(server.role == RaftRole::Leader),
        ),
        version_gauge(reports),
        info_gauge(reports),
        problem_gauge(reports),
        not_checked_gauge(reports),
        timestamp_gauge(reports, now),
    ];
    gauges
        .iter()
        .chain(&durability_gauges(reports))
        .map(ToString::to_string)
        .collect()
}

fn state_gauge(reports: &[ClusterReport]) -> Gauge {
    let mut gauge = Gauge::new(
        "cluster_state",
        "State of the cluster: 1 for the current state, and 0 for the others.",
    );
    for report in reports {
        for state in State::ALL {
            gauge.set(
                &[("cluster", &report.name), ("state", state.id())],
                u8::from(state == report.state()),
            );
        }
    }
    gauge
}

/// Returns a gauge with one series for each cluster for which `value` is known.
fn cluster_gauge<T: std::fmt::Display>(
    reports: &[ClusterReport],
    name: &'static str,
    help: &'static str,
    value: impl Fn(&ClusterStatus) -> Option<T>,
) -> Gauge {
    let mut gauge = Gauge::new(name, help);
    for (cluster, status) in statuses(reports) {
        if let Some(value) = value(status) {
            gauge.set(&[("cluster", cluster)], value);
        }
    }
    gauge
}

/// Returns a gauge with one series for each server for which `value` is known.
fn server_gauge(
    reports: &[ClusterReport],
    name: &'static str,
    help: &'static str,
    value: impl Fn(&ClassifiedServer) -> Option<bool>,
) -> Gauge {
    let mut gauge = Gauge::new(name, help);
    for (cluster, status) in statuses(reports) {
        for server in &status.servers {
            if let Some(value) = value(server) {
                gauge.set(
                    &[("cluster", cluster), ("server", &server.id)],
                    u8::from(value),
                );
            }
        }
    }
    gauge
}

fn version_gauge(reports: &[ClusterReport]) -> Gauge {
    let mut gauge = Gauge::new(
        "server_version_info",
        "Always 1. The label version is the version that the server's op-conductor reports.",
    );
    for report in reports {
        let Some(observations) = report.observations() else {
            continue;
        };
        for server in &observations.servers {
            if let ReportedVersion::Known(version) = ReportedVersion::of(server, observations) {
                gauge.set(
                    &[
                        ("cluster", &report.name),
                        ("server", &server.id),
                        ("version", &version),
                    ],
                    1,
                );
            }
        }
    }
    gauge
}

fn info_gauge(reports: &[ClusterReport]) -> Gauge {
    let mut gauge = Gauge::new(
        "cluster_info",
        "Always 1. The labels genesis and members are the same on every host of a cluster.",
    );
    for report in reports {
        let Some(observations) = report.observations() else {
            continue;
        };
        let mut members: Vec<String> = observations
            .servers
            .iter()
            .filter_map(|server| server.member.as_ref())
            .map(|member| format!("{}={}", member.id, member.address))
            .collect();
        if members.is_empty() {
            continue;
        }
        members.sort();
        let genesis = observations
            .chain
            .genesis_hash
            .map(|hash| hash.to_string())
            .unwrap_or_default();
        gauge.set(
            &[
                ("cluster", &report.name),
                ("genesis", &genesis),
                ("members", &members.join(",")),
            ],
            1,
        );
    }
    gauge
}

fn problem_gauge(reports: &[ClusterReport]) -> Gauge {
    let mut gauge = Gauge::new(
        "problem",
        "A check that has failed. The server is empty if it concerns the whole cluster.",
    );
    for (cluster, status) in statuses(reports) {
        for problem in &status.problems {
            set_for_each_server(&mut gauge, cluster, problem.id(), &problem.servers);
        }
    }
    gauge
}

fn not_checked_gauge(reports: &[ClusterReport]) -> Gauge {
    let mut gauge = Gauge::new(
        "not_checked",
        "A check that was not made. The server is empty if it concerns the whole cluster.",
    );
    for (cluster, status) in statuses(reports) {
        for entry in &status.not_checked {
            set_for_each_server(&mut gauge, cluster, entry.check.id(), &entry.servers);
        }
    }
    gauge
}

/// Adds a series with the value 1 for each of the `servers`, or one for the cluster if there are none.
fn set_for_each_server(gauge: &mut Gauge, cluster: &str, id: &str, servers: &[impl AsRef<str>]) {
    let mut names: Vec<&str> = servers.iter().map(AsRef::as_ref).collect();
    if names.is_empty() {
        names.push("");
    }
    for name in names {
        gauge.set(&[("cluster", cluster), ("id", id), ("server", name)], 1);
    }
}

fn timestamp_gauge(reports: &[ClusterReport], now: Timestamp) -> Gauge {
    let mut gauge = Gauge::new(
        "status_timestamp_seconds",
        "Time of the check, in seconds since the Unix epoch.",
    );
    for report in reports {
        gauge.set(&[("cluster", &report.name)], now.as_second());
    }
    gauge
}

/// Returns the name and the status of each cluster that could be queried.
fn statuses(reports: &[ClusterReport]) -> impl Iterator<Item = (&str, &ClusterStatus)> {
    reports
        .iter()
        .filter_map(|report| Some((report.name.as_str(), report.status()?)))
}
