//! The settings of op-conductor's health check, and the readings on both sides of each limit.
//! (op-conductor/health/monitor.go healthCheck)
//!
//! Every limit differs from its default and from the other limits, so that a release fails if it
//! ignores a setting, or compares a reading with the wrong one.

use crate::gate::cluster::stub_control::Readings;

/// The number of reports of a missing builder that [`OTHER_RULES`] tolerates.
pub(super) const TOLERATED_REPORT_COUNT: usize = 2;
pub(super) const TOLERANCE_FLAG: &str =
    "--healthcheck.rollup-boost-partial-healthiness-tolerance-limit=2";
pub(super) const TOLERANCE_INTERVAL_FLAG: &str =
    "--healthcheck.rollup-boost-partial-healthiness-tolerance-interval-seconds=3600";

pub(super) const SAFE_FLAG: &str = "--healthcheck.safe-enabled=true";
pub(super) const CLIENT_FLAG: &str = "--healthcheck.execution-p2p-enabled=true";
const ADMIN_API_FLAG: &str = "--healthcheck.execution-p2p-check-api=admin";
const BUILDER_FLAG: &str = "--rollup-boost.enabled=true";
pub(super) const NEXT_BUILDER_FLAG: &str = "--rollup-boost.next-enabled=true";
/// Only the servers that run the cases get this flag, because a slow host can exceed its value.
pub(super) const BUILDER_TIMEOUT_FLAG: &str = "--rollup-boost.healthcheck-timeout=2s";

const UNSAFE_LIMIT: &str = "--healthcheck.unsafe-interval=100";
pub(super) const SAFE_LIMIT: &str = "--healthcheck.safe-interval=500";
const PEER_LIMIT: &str = "--healthcheck.min-peer-count=7";
pub(super) const CLIENT_PEER_LIMIT: &str = "--healthcheck.execution-p2p-min-peer-count=4";

/// The limits of both sets of rules.
pub(super) const LIMIT_FLAGS: [&str; 4] = [UNSAFE_LIMIT, SAFE_LIMIT, PEER_LIMIT, CLIENT_PEER_LIMIT];

/// Readings that are just within [`LIMIT_FLAGS`]. The ages leave 20 s for a slow host.
const WITHIN_LIMITS: Readings = Readings {
    head_age: 80,
    safe_head_lag: 400,
    peers: 7,
    client_peers: 4,
    builder_status: 200,
    is_builder_hanging: false,
};

/// [`WITHIN_LIMITS`], except for a safe head that only a disabled check would notice.
const OLD_SAFE_HEAD: Readings = Readings {
    safe_head_lag: 100_000,
    ..WITHIN_LIMITS
};

/// The settings of one server, and the faults that it must detect with them.
pub(super) struct Rules {
    pub flags: &'static [&'static str],
    /// The readings with which the server must report healthy.
    pub healthy: Readings,
    pub cases: &'static [UnhealthyCase],
}

/// A situation in which the server must report unhealthy.
pub(super) struct UnhealthyCase {
    /// The flags without which a release need not detect the fault.
    pub flags: &'static [&'static str],
    pub trigger: Trigger,
    pub description: &'static str,
}

/// The way in which the stub shows a fault.
#[derive(Clone, Copy)]
pub(super) enum Trigger {
    Readings(Readings),
    /// Every call of this method fails.
    Method(&'static str),
}

impl UnhealthyCase {
    const fn new(
        flags: &'static [&'static str],
        trigger: Trigger,
        description: &'static str,
    ) -> UnhealthyCase {
        UnhealthyCase {
            flags,
            trigger,
            description,
        }
    }
}

/// Enables every check, each in its default form.
#[rustfmt::skip]
pub(super) const DEFAULT_RULES: Rules = Rules {
    flags: &[
        SAFE_FLAG,
        CLIENT_FLAG,
        "--healthcheck.execution-p2p-check-api=net",
        BUILDER_FLAG,
        "--rollup-boost.next-enabled=false",
    ],
    healthy: WITHIN_LIMITS,
    cases: &[
        UnhealthyCase::new(&[UNSAFE_LIMIT], Trigger::Readings(Readings { head_age: 120, safe_head_lag: 0, ..WITHIN_LIMITS }),
            "the unsafe head was older than --healthcheck.unsafe-interval"),
        UnhealthyCase::new(&[SAFE_FLAG], Trigger::Readings(Readings { safe_head_lag: 440, ..WITHIN_LIMITS }),
            "the safe head was older than --healthcheck.safe-interval"),
        UnhealthyCase::new(&[PEER_LIMIT], Trigger::Readings(Readings { peers: 6, ..WITHIN_LIMITS }),
            "op-node had one peer less than --healthcheck.min-peer-count"),
        UnhealthyCase::new(&[CLIENT_FLAG], Trigger::Readings(Readings { client_peers: 3, ..WITHIN_LIMITS }),
            "the execution client had one peer less than --healthcheck.execution-p2p-min-peer-count"),
        UnhealthyCase::new(&[BUILDER_FLAG], Trigger::Readings(Readings { builder_status: 206, ..WITHIN_LIMITS }),
            "rollup-boost had lost its builder"),
        UnhealthyCase::new(&[BUILDER_FLAG], Trigger::Readings(Readings { builder_status: 503, ..WITHIN_LIMITS }),
            "rollup-boost could not build blocks"),
        UnhealthyCase::new(&[BUILDER_FLAG], Trigger::Readings(Readings { builder_status: 500, ..WITHIN_LIMITS }),
            "the health check of rollup-boost failed"),
        UnhealthyCase::new(&[BUILDER_FLAG, BUILDER_TIMEOUT_FLAG], Trigger::Readings(Readings { is_builder_hanging: true, ..WITHIN_LIMITS }),
            "rollup-boost did not respond to its health check"),
    ],
};

/// Disables the check of the safe head, and selects the other forms of the remaining checks.
#[rustfmt::skip]
pub(super) const OTHER_RULES: Rules = Rules {
    flags: &[
        "--healthcheck.safe-enabled=false",
        CLIENT_FLAG,
        ADMIN_API_FLAG,
        "--rollup-boost.enabled=false",
        NEXT_BUILDER_FLAG,
        TOLERANCE_FLAG,
        TOLERANCE_INTERVAL_FLAG,
    ],
    healthy: OLD_SAFE_HEAD,
    cases: &[
        UnhealthyCase::new(&[CLIENT_FLAG], Trigger::Readings(Readings { client_peers: 3, ..OLD_SAFE_HEAD }),
            "admin_peers listed one peer less than --healthcheck.execution-p2p-min-peer-count"),
        UnhealthyCase::new(&[CLIENT_FLAG, ADMIN_API_FLAG], Trigger::Method("admin_peers"), "admin_peers failed"),
        UnhealthyCase::new(&[NEXT_BUILDER_FLAG], Trigger::Readings(Readings { builder_status: 503, ..OLD_SAFE_HEAD }),
            "the JSON of rollup-boost said that it could not build blocks"),
        UnhealthyCase::new(&[NEXT_BUILDER_FLAG], Trigger::Readings(Readings { builder_status: 500, ..OLD_SAFE_HEAD }),
            "the JSON of rollup-boost had an unknown status"),
        UnhealthyCase::new(&[NEXT_BUILDER_FLAG, BUILDER_TIMEOUT_FLAG], Trigger::Readings(Readings { is_builder_hanging: true, ..OLD_SAFE_HEAD }),
            "rollup-boost did not respond to the request for its JSON"),
        UnhealthyCase::new(&[], Trigger::Method("optimism_syncStatus"), "optimism_syncStatus failed"),
        UnhealthyCase::new(&[], Trigger::Method("opp2p_peerStats"), "opp2p_peerStats failed"),
    ],
};
