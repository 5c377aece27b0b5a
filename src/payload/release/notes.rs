//! The facts about releases that matter only to someone who upgrades: metrics, changes of behavior,
//! upstream's deadlines and announcements, and the op-nodes with which this project has run them.
//!
//! These lists are complete from [`FIRST_DESCRIBED`] on.

use serde::Serialize;

use super::Release;
use super::history::ReleaseRange;
use super::table::row;

/// The oldest release whose differences from all later ones are recorded.
pub(super) const FIRST_DESCRIBED: Release = row("v0.9.3");

/// The newest release for which upstream has published release notes and an image.
/// (docs/public-docs/releases/op-conductor.mdx)
const NEWEST_ANNOUNCED: Release = row("v0.9.6");

/// The release whose changes upstream has published only as a part of the next one.
const UNPUBLISHED: Release = row("v0.9.5");

/// A metric that only some releases export.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Metric {
    pub(crate) name: &'static str,
    pub(crate) releases: ReleaseRange,
}

/// The releases that record the requests to their RPC server. (optimism #23114)
const WITH_SERVER_METRICS: ReleaseRange = ReleaseRange::up_to("v1.19.6");

#[rustfmt::skip]
impl Metric {
    /// (op-conductor/metrics/metrics.go, op-service/metrics/rpc_metrics.go)
    pub(crate) const ALL: &[Metric] = &[
        Metric::new("op_conductor_rpc_server_params_size_total", WITH_SERVER_METRICS),
        Metric::new("op_conductor_rpc_server_request_duration_seconds", WITH_SERVER_METRICS),
        Metric::new("op_conductor_rpc_server_requests_total", WITH_SERVER_METRICS),
        Metric::new("op_conductor_rpc_server_responses_total", WITH_SERVER_METRICS),
        Metric::new("op_conductor_rpc_server_results_size_total", WITH_SERVER_METRICS),
        Metric::new("op_conductor_unsafe_head_number", ReleaseRange::since("v0.9.8")),
        Metric::new("op_conductor_unhealthy_leader_no_transfer_targets", ReleaseRange::since("v0.9.9-rc.1")),
    ];

    const fn new(name: &'static str, releases: ReleaseRange) -> Metric {
        Metric { name, releases }
    }

    /// Returns whether the newest known release no longer has the metric.
    #[cfg(feature = "gate")]
    pub(crate) fn is_removed(&self) -> bool {
        !self.releases.contains(&Release::latest())
    }
}

/// An intended change of op-conductor's behavior that an operator can notice.
#[derive(Debug, Clone, Copy)]
pub(super) struct Behavior {
    /// The releases that have the new behavior.
    pub releases: ReleaseRange,
    /// The flags, without dashes, whose users are affected.
    pub flags: &'static [&'static str],
    /// The sentence for a move into `releases`.
    pub with: &'static str,
    /// The sentence for a move out of `releases`.
    pub without: &'static str,
}

impl Behavior {
    pub(super) const ALL: &[Behavior] = &[
        // (optimism #21105)
        Behavior {
            releases: ReleaseRange::since("v0.9.5-rc.1"),
            flags: &[],
            with: "The forwarded optimism_rollupConfig has lagoon_time instead of interop_time.",
            without: "The forwarded optimism_rollupConfig has interop_time instead of lagoon_time.",
        },
        // (optimism #22555)
        Behavior {
            releases: ReleaseRange::since("v1.19.6"),
            flags: &[],
            with: "The forwarded optimism_syncStatus no longer has cross_unsafe_l2.",
            without: "The forwarded optimism_syncStatus has cross_unsafe_l2.",
        },
        // (optimism #22194)
        Behavior {
            releases: ReleaseRange::since("v1.19.6"),
            flags: &[],
            with: "Raft's log lines follow --log.format and --log.level, so check any alert that \
                   matches them.",
            without: "Raft's log lines have a format and a level of their own, so check any alert \
                      that matches them.",
        },
        // (apko/op-conductor.yaml)
        Behavior {
            releases: ReleaseRange::since("v0.9.6-rc.1"),
            flags: &[],
            with: "The official image is built with apko. It still runs as root, and has a shell.",
            without: "The official image is built from a Dockerfile instead of with apko.",
        },
        // (conductor/service.go `TransferLeader`, optimism #22812)
        Behavior {
            releases: ReleaseRange::since("v0.9.8"),
            flags: &["raft.round-robin-leader-transfer"],
            with: "With round-robin transfers, conductor_transferLeader also chooses the next voter \
                   in turn.",
            without: "conductor_transferLeader lets Raft choose the target, even with round-robin \
                      transfers.",
        },
    ];
}

/// A change that upstream has announced for a later release.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(crate) struct Deadline {
    /// The releases whose users must act.
    #[serde(skip)]
    pub(super) releases: ReleaseRange,
    /// The last day before the change can come, as in `2027-03-01`.
    pub(crate) date: &'static str,
    pub(crate) description: &'static str,
}

impl Deadline {
    pub(super) const ALL: &[Deadline] = &[
        // (op-conductor/flags/deprecated.go)
        Deadline {
            releases: ReleaseRange::since("v0.9.8"),
            date: "2027-03-01",
            description: "Upstream plans to remove --network, --rollup.config and --override.* \
                          after 1 March 2027. op-conductor will then exit on such a flag, but only \
                          warn about its variable.",
        },
    ];
}

/// The releases of op-conductor that have produced blocks with a real op-node in this project's
/// tests, each with the releases of that op-node. (docs/development/measurements.md,
/// tests/oracle/cluster_status/upgrade_guide.rs)
const TESTED_OP_NODES: &[(Release, &[&str])] = &[
    (row("v0.9.3"), &["v1.19.6"]),
    (row("v0.9.4"), &["v1.19.6"]),
    (row("v0.9.9"), &["v1.19.6", "v1.22.0"]),
];

impl Release {
    /// Returns the releases of op-node with which this project has run the release.
    pub(super) fn tested_op_nodes(&self) -> &'static [&'static str] {
        let tested = TESTED_OP_NODES.iter().find(|(release, _)| release == self);
        tested.map_or(&[], |(_, op_nodes)| op_nodes)
    }

    /// Returns a sentence for a release that upstream has tagged, but has not announced.
    pub(super) fn describe_missing_announcement(&self) -> Option<String> {
        let name = self.name;
        if *self == UNPUBLISHED {
            return Some(format!("Upstream has published no image of {name}."));
        }
        if self.index() <= NEWEST_ANNOUNCED.index() {
            return None;
        }
        Some(format!(
            "Upstream has tagged {name}, but as of {}, its release notes end at {}. Check that the \
             official image exists.",
            Release::latest().date,
            NEWEST_ANNOUNCED.name
        ))
    }
}
