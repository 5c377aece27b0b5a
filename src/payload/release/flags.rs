//! The table of op-conductor's flags: the releases that have or need each one, and what `gate` does
//! with it. (op-conductor/flags of each tag, and the flags that it takes from op-service)
//!
//! A flag that the table lacks, as in a fork or a newer release, still works. `gate` then asks the
//! image about it, and withholds only a value that may be an address.

#![cfg_attr(
    not(feature = "gate"),
    allow(dead_code, reason = "only `gate` reads most columns")
)]

use super::history::ReleaseRange;

/// A flag of op-conductor, and its environment variable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Flag {
    /// The name, without dashes.
    pub(crate) name: &'static str,
    pub(crate) value_type: ValueType,
    pub(crate) role: Role,
    /// The releases that accept the flag.
    pub(crate) releases: ReleaseRange,
    /// The releases that accept the flag, but ignore it and hide it from their help.
    pub(crate) deprecated_in: Option<ReleaseRange>,
    /// The releases that exit without the flag or its alternative.
    pub(crate) required_by: Option<ReleaseRange>,
    /// The flag that can take the place of this required one.
    pub(crate) alternative: Option<&'static str>,
    /// The port that op-conductor opens for this flag.
    pub(crate) listener: Option<Listener>,
    pub(crate) test_values: TestValues,
    /// Whether a check of `gate` depends on the flag, so that it is tried if the help omits it.
    pub(crate) is_used_by_checks: bool,
}

/// The syntax of a flag's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ValueType {
    /// A boolean, which never takes the next argument as its value.
    Switch,
    Number,
    Port,
    Duration,
    Text,
}

/// What `gate` does with the user's value of a flag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// The release gets the value, and judges it.
    Tuning,
    /// The flag describes the test network or the log that `gate` reads, so `gate` sets it.
    Replaced,
    /// The valid values differ between releases. The release parses the user's value, and `gate`'s
    /// own value follows and takes effect.
    Overridden,
    /// The value names a host, a file or a chain, none of which a test server may use.
    Address,
    /// The value is valid only with the user's own rollup configuration, which has the earlier forks.
    ForkOverride,
}

/// A port on which op-conductor can listen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Listener {
    pub(crate) default_port: u64,
    pub(crate) address_flag: Option<&'static str>,
    /// The switch or the URL without which the port is not opened.
    pub(crate) enabling_flag: Option<&'static str>,
}

/// The values that `gate` gives to a flag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TestValues {
    /// The value if the user sets none.
    pub(crate) if_unset: Option<&'static str>,
    /// The value if the user's is not in the settings file, but another flag requires one.
    pub(crate) if_unknown: Option<&'static str>,
    /// The value after the first start, without which a check would be too slow or impossible.
    pub(crate) in_checks: Option<&'static str>,
    /// The value that the test chain requires. That chain has few peers, no batcher and no
    /// rollup-boost, and it starts before all programs are running.
    pub(crate) on_real_stack: Option<&'static str>,
}

/// All flags of all known releases, by name.
const FLAGS: &[Flag] = &[
    text("consensus.addr").role(Role::Replaced).required(),
    text("consensus.advertised")
        .since("v0.3.0")
        .role(Role::Replaced),
    port("consensus.port")
        .role(Role::Replaced)
        .required()
        .listens(50050, Some("consensus.addr"), None),
    number("execution.header-cache-size").since("v0.9.8"),
    text("execution.rpc").role(Role::Replaced).required(),
    text("healthcheck.execution-p2p-check-api").since("v0.7.3"),
    switch("healthcheck.execution-p2p-enabled")
        .since("v0.7.2")
        .on_real_stack("false"),
    number("healthcheck.execution-p2p-min-peer-count")
        .since("v0.7.2")
        .if_unknown("1"),
    address("healthcheck.execution-p2p-rpc-url").since("v0.7.2"),
    number("healthcheck.interval")
        .required()
        .if_unset("1")
        .in_checks("1"),
    number("healthcheck.min-peer-count")
        .required()
        .if_unset("1")
        .on_real_stack("1"),
    number("healthcheck.rollup-boost-partial-healthiness-tolerance-interval-seconds")
        .since("v0.8.0")
        .if_unknown("1")
        .in_checks("0"),
    number("healthcheck.rollup-boost-partial-healthiness-tolerance-limit")
        .since("v0.8.0")
        .if_unknown("1")
        .in_checks("0"),
    switch("healthcheck.safe-enabled").on_real_stack("false"),
    number("healthcheck.safe-interval"),
    number("healthcheck.unsafe-interval")
        .required()
        .if_unset("10")
        .on_real_stack("120"),
    switch("log.color").role(Role::Replaced),
    text("log.format").role(Role::Overridden),
    text("log.level").role(Role::Overridden),
    switch("log.pid").since("v0.0.0-rc.4"),
    address("metrics.addr").if_unset("0.0.0.0"),
    switch("metrics.enabled").if_unset("true"),
    // The test value differs from op-conductor's default, so that the flag is tested. A state whose
    // Raft port is the same needs another port in the settings.
    port("metrics.port").if_unset("17311").listens(
        7300,
        Some("metrics.addr"),
        Some("metrics.enabled"),
    ),
    address("network").deprecated_since("v0.9.8"),
    text("node.rpc").role(Role::Replaced).required(),
    fork("override.canyon").deprecated_since("v0.9.8"),
    fork("override.delta").deprecated_since("v0.9.8"),
    fork("override.ecotone").deprecated_since("v0.9.8"),
    fork("override.fjord")
        .since("v0.0.0-rc.3")
        .deprecated_since("v0.9.8"),
    fork("override.granite")
        .since("v0.0.1-rc.5")
        .deprecated_since("v0.9.8"),
    fork("override.holocene")
        .since("v0.0.1-rc.5")
        .deprecated_since("v0.9.8"),
    fork("override.interop").since("v0.5.0").until("v0.9.4"),
    fork("override.isthmus")
        .since("v0.5.0")
        .deprecated_since("v0.9.8"),
    fork("override.jovian")
        .since("v0.7.3")
        .deprecated_since("v0.9.8"),
    fork("override.karst")
        .since("v0.9.3-rc.1")
        .deprecated_since("v0.9.8"),
    switch("override.keep-karst-upgrade-gas")
        .role(Role::ForkOverride)
        .since("v0.9.5-rc.1")
        .deprecated_since("v0.9.8"),
    fork("override.lagoon")
        .since("v0.9.5-rc.1")
        .deprecated_since("v0.9.8"),
    fork("override.pectrablobschedule")
        .since("v0.4.0-rc.1")
        .deprecated_since("v0.9.8"),
    switch("paused").in_checks("false").used_by_checks(),
    address("pprof.addr"),
    switch("pprof.enabled"),
    address("pprof.path"),
    // op-conductor never opens this port.
    port("pprof.port"),
    // A profile of any type is written to a file.
    address("pprof.type"),
    switch("raft.bootstrap").if_unset("false"),
    duration("raft.election-timeout").since("v0.9.8"),
    duration("raft.heartbeat-timeout").since("v0.3.1-rc2"),
    duration("raft.lease-timeout").since("v0.3.1-rc2"),
    switch("raft.round-robin-leader-transfer").since("v0.9.4-rc.1"),
    text("raft.server.id").role(Role::Replaced).required(),
    duration("raft.snapshot-interval")
        .since("v0.1.0-rc.1")
        .used_by_checks(),
    number("raft.snapshot-threshold")
        .since("v0.1.0-rc.1")
        .used_by_checks(),
    text("raft.storage.dir").role(Role::Replaced).required(),
    number("raft.trailing-logs")
        .since("v0.1.0-rc.1")
        .used_by_checks(),
    switch("rollup-boost.enabled")
        .since("v0.6.0-rc.1")
        .on_real_stack("false"),
    duration("rollup-boost.healthcheck-timeout").since("v0.6.0-rc.1"),
    switch("rollup-boost.next-enabled")
        .since("v0.9.1")
        .on_real_stack("false"),
    address("rollup-boost.next-healthcheck-url").since("v0.9.1"),
    text("rollup.config")
        .role(Role::Replaced)
        .required_until("v0.9.8-rc.2")
        .unless("network")
        .deprecated_since("v0.9.8"),
    address("rollupboost.ws-url").since("v0.7.0"),
    text("rpc.addr").role(Role::Replaced),
    switch("rpc.enable-admin"),
    switch("rpc.enable-proxy").used_by_checks(),
    number("rpc.http-body-limit-mb").since("v0.9.8"),
    port("rpc.port")
        .role(Role::Replaced)
        .listens(8545, Some("rpc.addr"), None),
    address("supervisor.rpc").since("v0.5.0").until("v0.9.3"),
    port("websocket.server-port")
        .since("v0.7.0")
        .listens(8546, None, Some("rollupboost.ws-url")),
];

impl Flag {
    /// Returns all flags, in the order of their names.
    pub(crate) const fn all() -> &'static [Flag] {
        FLAGS
    }

    /// Returns the flag with this name, which has no dashes.
    pub(crate) fn find(name: &str) -> Option<&'static Flag> {
        FLAGS.iter().find(|flag| flag.name == name)
    }

    pub(crate) fn is_switch(&self) -> bool {
        self.value_type == ValueType::Switch
    }

    /// Returns whether `gate` passes a value of its own in every start.
    pub(crate) fn is_set_by_gate(&self) -> bool {
        matches!(self.role, Role::Replaced | Role::Overridden)
    }

    /// Returns whether every known release exits without the flag.
    pub(crate) fn is_always_required(&self) -> bool {
        self.required_by == Some(ReleaseRange::ALL)
    }

    /// Returns whether the newest known release no longer has the flag.
    pub(crate) fn is_removed(&self) -> bool {
        !self.releases.contains(&super::Release::latest())
    }
}

/// Returns the row of a flag that every release has, and that `gate` passes on.
const fn new_flag(name: &'static str, value_type: ValueType) -> Flag {
    Flag {
        name,
        value_type,
        role: Role::Tuning,
        releases: ReleaseRange::ALL,
        deprecated_in: None,
        required_by: None,
        alternative: None,
        listener: None,
        test_values: TestValues {
            if_unset: None,
            if_unknown: None,
            in_checks: None,
            on_real_stack: None,
        },
        is_used_by_checks: false,
    }
}

const fn switch(name: &'static str) -> Flag {
    new_flag(name, ValueType::Switch)
}

const fn number(name: &'static str) -> Flag {
    new_flag(name, ValueType::Number)
}

const fn port(name: &'static str) -> Flag {
    new_flag(name, ValueType::Port)
}

const fn duration(name: &'static str) -> Flag {
    new_flag(name, ValueType::Duration)
}

const fn text(name: &'static str) -> Flag {
    new_flag(name, ValueType::Text)
}

const fn address(name: &'static str) -> Flag {
    text(name).role(Role::Address)
}

const fn fork(name: &'static str) -> Flag {
    number(name).role(Role::ForkOverride)
}

/// Each of these methods sets one column of a row.
impl Flag {
    const fn role(self, role: Role) -> Flag {
        Flag { role, ..self }
    }

    const fn since(mut self, first: &str) -> Flag {
        self.releases = ReleaseRange::since(first);
        self
    }

    const fn until(mut self, last: &str) -> Flag {
        self.releases = self.releases.until(last);
        self
    }

    const fn deprecated_since(mut self, first: &str) -> Flag {
        self.deprecated_in = Some(ReleaseRange::since(first));
        self
    }

    const fn required(mut self) -> Flag {
        self.required_by = Some(ReleaseRange::ALL);
        self
    }

    const fn required_until(mut self, last: &str) -> Flag {
        self.required_by = Some(ReleaseRange::up_to(last));
        self
    }

    const fn unless(mut self, alternative: &'static str) -> Flag {
        self.alternative = Some(alternative);
        self
    }

    const fn listens(
        mut self,
        default_port: u64,
        address_flag: Option<&'static str>,
        enabling_flag: Option<&'static str>,
    ) -> Flag {
        self.listener = Some(Listener {
            default_port,
            address_flag,
            enabling_flag,
        });
        self
    }

    const fn if_unset(mut self, value: &'static str) -> Flag {
        self.test_values.if_unset = Some(value);
        self
    }

    const fn if_unknown(mut self, value: &'static str) -> Flag {
        self.test_values.if_unknown = Some(value);
        self
    }

    const fn in_checks(mut self, value: &'static str) -> Flag {
        self.test_values.in_checks = Some(value);
        self
    }

    const fn on_real_stack(mut self, value: &'static str) -> Flag {
        self.test_values.on_real_stack = Some(value);
        self
    }

    const fn used_by_checks(mut self) -> Flag {
        self.is_used_by_checks = true;
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_sorted_and_unique() {
        assert!(FLAGS.is_sorted_by(|first, second| first.name < second.name));
    }

    #[test]
    fn rows_refer_only_to_other_rows() {
        for flag in FLAGS {
            let mut names = vec![flag.alternative];
            if let Some(listener) = flag.listener {
                names.extend([listener.address_flag, listener.enabling_flag]);
            }
            for name in names.into_iter().flatten() {
                assert!(Flag::find(name).is_some(), "{}: {name}", flag.name);
            }
        }
    }

    #[test]
    fn gate_has_a_value_for_every_required_flag() {
        for flag in FLAGS.iter().filter(|flag| flag.required_by.is_some()) {
            let has_value = flag.is_set_by_gate() || flag.test_values.if_unset.is_some();
            assert!(has_value, "{}", flag.name);
        }
    }
}
