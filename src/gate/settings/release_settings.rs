//! The user's settings that one release receives, and the values that the gate adds or overrides.
//!
//! Unless the user's settings say otherwise, the gate enables the metrics.

use std::collections::BTreeMap;

use super::values::parse_number;

pub(super) const BOOTSTRAP: &str = "raft.bootstrap";
pub(super) const PAUSED: &str = "paused";
const UNSAFE_INTERVAL: &str = "healthcheck.unsafe-interval";
const METRICS_ADDRESS: &str = "metrics.addr";
const ANY_ADDRESS: &str = "0.0.0.0";
const METRICS_ENABLED: &str = "metrics.enabled";
const METRICS_PORT: &str = "metrics.port";

/// The port of the metrics. It differs from op-conductor's default, so that the flag is tested. A
/// state whose Raft port is the same needs another port in the settings.
const DEFAULT_METRICS_PORT: &str = "17311";

/// A flag's name without dashes, and its value.
type FlagValue = (&'static str, &'static str);

/// The values of op-conductor's required flags and of its metrics, if the user sets none.
pub(super) const DEFAULTS: [FlagValue; 7] = [
    (BOOTSTRAP, "false"),
    ("healthcheck.interval", "1"),
    (UNSAFE_INTERVAL, "10"),
    ("healthcheck.min-peer-count", "1"),
    (METRICS_ADDRESS, ANY_ADDRESS),
    (METRICS_ENABLED, "true"),
    (METRICS_PORT, DEFAULT_METRICS_PORT),
];

/// The values without which a check would be too slow or impossible.
const CHECK_OVERRIDES: [FlagValue; 4] = [
    ("healthcheck.interval", "1"),
    (
        "healthcheck.rollup-boost-partial-healthiness-tolerance-interval-seconds",
        "0",
    ),
    (
        "healthcheck.rollup-boost-partial-healthiness-tolerance-limit",
        "0",
    ),
    (PAUSED, "false"),
];

/// The values that the test chain requires. It has few peers, no batcher and no rollup-boost, and
/// it starts before all programs are running.
const REAL_STACK_OVERRIDES: [FlagValue; 6] = [
    (UNSAFE_INTERVAL, "120"),
    ("healthcheck.min-peer-count", "1"),
    ("healthcheck.safe-enabled", "false"),
    ("healthcheck.execution-p2p-enabled", "false"),
    ("rollup-boost.enabled", "false"),
    ("rollup-boost.next-enabled", "false"),
];

/// The purpose of a start of op-conductor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::gate) enum Phase {
    /// The first start, with all settings but the bootstrap flag.
    Boot,
    Checks,
    /// A restart that keeps the user's bootstrap flag.
    Bootstrap,
    RealStack,
}

impl Phase {
    /// Returns the values that replace the user's.
    fn overrides(self) -> Vec<FlagValue> {
        let no_bootstrap: &[FlagValue] = &[(BOOTSTRAP, "false")];
        match self {
            Phase::Boot => no_bootstrap.to_vec(),
            Phase::Checks => [no_bootstrap, &CHECK_OVERRIDES].concat(),
            Phase::Bootstrap => CHECK_OVERRIDES.to_vec(),
            Phase::RealStack => [no_bootstrap, &CHECK_OVERRIDES, &REAL_STACK_OVERRIDES].concat(),
        }
    }
}

/// The user's settings for one release.
#[derive(Debug, Clone, Default)]
pub(in crate::gate) struct ReleaseSettings {
    pub arguments: Vec<String>,
    /// The environment variables, each as `NAME=value`.
    pub variables: Vec<String>,
    /// The value that either of them gives to each flag, by the flag's name without dashes.
    pub(super) values: BTreeMap<String, String>,
}

impl ReleaseSettings {
    /// Returns the value of a boolean flag, if the user sets it. (Go strconv.ParseBool)
    pub(in crate::gate) fn boolean(&self, flag: &str) -> Option<bool> {
        let value = self.values.get(flag)?.to_lowercase();
        Some(["1", "t", "true"].contains(&value.as_str()))
    }

    pub(in crate::gate) fn is_enabled(&self, flag: &str) -> bool {
        self.boolean(flag) == Some(true)
    }

    pub(in crate::gate) fn bootstraps(&self) -> bool {
        self.is_enabled(BOOTSTRAP)
    }

    pub(in crate::gate) fn starts_paused(&self) -> bool {
        self.is_enabled(PAUSED)
    }

    /// Returns the port of the metrics, unless the user's settings disable them, or may put them out
    /// of the reach of other containers.
    pub(in crate::gate) fn metrics_port(&self) -> Option<u16> {
        if self.boolean(METRICS_ENABLED) == Some(false)
            || self
                .values
                .get(METRICS_ADDRESS)
                .is_some_and(|address| address != ANY_ADDRESS)
        {
            return None;
        }
        let port = self
            .values
            .get(METRICS_PORT)
            .map_or(DEFAULT_METRICS_PORT, String::as_str);
        u16::try_from(parse_number(port)?)
            .ok()
            .filter(|port| *port != 0)
    }

    /// Returns an age in seconds at which the stub's head is clearly too old to be healthy.
    pub(in crate::gate) fn unhealthy_head_age(&self) -> i64 {
        const DEFAULT_AGE: i64 = 30;
        let interval = self
            .values
            .get(UNSAFE_INTERVAL)
            .and_then(|value| parse_number(value));
        interval.map_or(DEFAULT_AGE, |seconds| {
            DEFAULT_AGE.saturating_add_unsigned(seconds)
        })
    }

    /// Returns the gate's arguments that must follow the user's in `phase`.
    pub(in crate::gate) fn gate_arguments(&self, phase: Phase) -> Vec<String> {
        let mut values: BTreeMap<&str, &str> = DEFAULTS.into();
        values.retain(|flag, _| !self.values.contains_key(*flag));
        for (flag, value) in phase.overrides() {
            if values.contains_key(flag) || self.values.contains_key(flag) {
                values.insert(flag, value);
            }
        }
        values
            .into_iter()
            .map(|(flag, value)| format!("--{flag}={value}"))
            .collect()
    }

    /// Returns the arguments that change one of the user's settings in `phase`. The bootstrap flag
    /// is left out, because `restart` tests it.
    pub(in crate::gate) fn overridden(&self, phase: Phase) -> Vec<String> {
        let is_changed = |(flag, value): &FlagValue| {
            *flag != BOOTSTRAP && self.values.get(*flag).is_some_and(|own| own != value)
        };
        let changed = phase.overrides().into_iter().filter(is_changed);
        changed
            .map(|(flag, value)| format!("--{flag}={value}"))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn boot_uses_the_settings_that_later_checks_override() {
        let values = [
            ("healthcheck.interval", "60"),
            (UNSAFE_INTERVAL, "600"),
            (BOOTSTRAP, "true"),
            (METRICS_ADDRESS, "::1"),
            (METRICS_ENABLED, "true"),
            (METRICS_PORT, "7300"),
        ];
        let settings = ReleaseSettings {
            values: values
                .map(|(flag, value)| (flag.to_owned(), value.to_owned()))
                .into(),
            ..ReleaseSettings::default()
        };
        let arguments = |phase| settings.gate_arguments(phase).join(" ");
        assert_eq!(
            arguments(Phase::Boot),
            "--healthcheck.min-peer-count=1 --raft.bootstrap=false"
        );
        assert_eq!(
            arguments(Phase::Bootstrap),
            "--healthcheck.interval=1 --healthcheck.min-peer-count=1"
        );
        assert!(arguments(Phase::Checks).contains("--raft.bootstrap=false"));
        assert!(arguments(Phase::RealStack).contains("unsafe-interval=120"));
        assert_eq!(
            settings.overridden(Phase::Checks),
            ["--healthcheck.interval=1"]
        );
        assert!(settings.unhealthy_head_age() > 600);
    }

    #[test]
    fn metrics_are_read_unless_the_settings_prevent_it() {
        for (flag, value, port) in [
            (METRICS_ENABLED, "true", Some(17311)),
            (METRICS_PORT, "7300", Some(7300)),
            (METRICS_ADDRESS, ANY_ADDRESS, Some(17311)),
            (METRICS_PORT, "0", None),
            (METRICS_ENABLED, "false", None),
            (METRICS_ADDRESS, "127.0.0.1", None),
        ] {
            let settings = ReleaseSettings {
                values: [(flag.to_owned(), value.to_owned())].into(),
                ..ReleaseSettings::default()
            };
            assert_eq!(settings.metrics_port(), port, "{flag}={value}");
        }
    }
}
