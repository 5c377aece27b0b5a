//! The user's settings that one release receives, and the values that the gate adds or overrides.
//!
//! Unless the user's settings say otherwise, the gate enables the metrics.

use std::collections::BTreeMap;

use super::values::{parse_go_boolean, parse_number};
use crate::payload::Flag;

pub(super) const BOOTSTRAP: &str = "raft.bootstrap";
pub(super) const PAUSED: &str = "paused";
const UNSAFE_INTERVAL: &str = "healthcheck.unsafe-interval";
const METRICS_ADDRESS: &str = "metrics.addr";
const ANY_ADDRESS: &str = "0.0.0.0";
const METRICS_ENABLED: &str = "metrics.enabled";
const METRICS_PORT: &str = "metrics.port";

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
    /// Returns the value that replaces the user's value of `flag`, if one does.
    fn override_for(self, flag: &Flag) -> Option<&'static str> {
        if flag.name == BOOTSTRAP && self != Phase::Bootstrap {
            return Some("false");
        }
        let values = flag.test_values;
        match self {
            Phase::Boot => None,
            Phase::Checks | Phase::Bootstrap => values.in_checks,
            Phase::RealStack => values.on_real_stack.or(values.in_checks),
        }
    }
}

/// The user's settings for one release.
#[derive(Debug, Clone, Default)]
pub(in crate::gate) struct ReleaseSettings {
    pub arguments: Vec<String>,
    /// The environment variables, each as `NAME=value`.
    pub variables: Vec<String>,
    /// Whether the release must start without a rollup configuration, as it does in the deployment.
    pub lacks_rollup_config: bool,
    /// The value that either of them gives to each flag, by the flag's name without dashes.
    pub(super) values: BTreeMap<String, String>,
}

impl ReleaseSettings {
    /// Returns the value of a boolean flag, if the user sets it.
    pub(in crate::gate) fn boolean(&self, flag: &str) -> Option<bool> {
        parse_go_boolean(self.values.get(flag)?)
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
        let port = match self.values.get(METRICS_PORT) {
            Some(port) => port,
            None => Flag::find(METRICS_PORT)?.test_values.if_unset?,
        };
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
        let mut arguments = Vec::new();
        for flag in Flag::all() {
            let value = if self.values.contains_key(flag.name) {
                phase.override_for(flag)
            } else {
                let own_value = flag.test_values.if_unset;
                own_value.map(|value| phase.override_for(flag).unwrap_or(value))
            };
            arguments.extend(value.map(|value| format!("--{}={value}", flag.name)));
        }
        arguments
    }

    /// Returns the arguments that change one of the user's settings in `phase`. The bootstrap flag
    /// is left out, because `restart` tests it.
    pub(in crate::gate) fn overridden(&self, phase: Phase) -> Vec<String> {
        let mut arguments = Vec::new();
        for flag in Flag::all().iter().filter(|flag| flag.name != BOOTSTRAP) {
            if let Some(value) = phase.override_for(flag)
                && self.values.get(flag.name).is_some_and(|own| own != value)
            {
                arguments.push(format!("--{}={value}", flag.name));
            }
        }
        arguments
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
