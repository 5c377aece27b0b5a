//! Generates the flags of `status` that concern time.

use std::sync::LazyLock;

use super::run::Run;
use crate::common::output::Capture;
use crate::common::program::program;
use crate::common::simulated_cluster::{Liveness, World};

/// The time limit for a request to a URL without `--timeout`.
const DEFAULT_TIMEOUT_MS: u64 = 5_000;
/// The longest `--healthy-for` that is passed, which keeps runs short.
const MAX_HEALTHY_FOR_MS: u64 = 15_000;

/// The flags of one run. By default, there are none.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Options {
    pub(super) timeout_ms: Option<u64>,
    pub(super) wait: Option<Wait>,
}

/// The value of `--wait`, and the flags that belong to it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Wait {
    pub(super) deadline_ms: u64,
    pub(super) healthy_for_ms: u64,
    pub(super) allows_standby: bool,
}

impl Options {
    pub(super) fn generate(run: &mut Run, world: &World) -> Options {
        let mut options = Options::default();
        // An operator raises the timeout above all when a host is silent.
        let mut servers = world.servers.iter();
        let has_silent_host = servers.any(|server| server.conductor.liveness == Liveness::Frozen);
        if run.random.one_in(if has_silent_host { 2 } else { 6 }) {
            options.timeout_ms = Some(run.choose(&[3_000, 5_000, 10_000]));
            run.note("flag", "--timeout");
        }
        if run.random.one_in(3) {
            let detection_ms = world.health_interval_ms + world.unsafe_interval_ms;
            options.wait = Some(Wait {
                deadline_ms: run.choose(&[1_000, 5_000, 12_000]),
                healthy_for_ms: if detection_ms <= MAX_HEALTHY_FOR_MS {
                    detection_ms
                } else {
                    4_000
                },
                allows_standby: run.random.one_in(2) && has_flag("--allow-standby"),
            });
            run.note("flag", "--wait");
        }
        options
    }

    pub(super) fn request_timeout_ms(self) -> u64 {
        self.timeout_ms.unwrap_or(DEFAULT_TIMEOUT_MS)
    }

    pub(super) fn allows_standby(self) -> bool {
        self.wait.is_some_and(|wait| wait.allows_standby)
    }

    pub(super) fn to_args(self) -> Vec<String> {
        let mut args = Vec::new();
        if let Some(timeout_ms) = self.timeout_ms {
            args.push(format!("--timeout={}s", timeout_ms / 1_000));
        }
        if let Some(wait) = self.wait {
            args.push(format!("--wait={}s", wait.deadline_ms / 1_000));
            if has_flag("--healthy-for") {
                args.push(format!("--healthy-for={}s", wait.healthy_for_ms / 1_000));
            }
        }
        if self.allows_standby() {
            args.push("--allow-standby".to_owned());
        }
        args
    }
}

/// Returns whether `status` has a flag, which an older release may lack.
fn has_flag(flag: &str) -> bool {
    static HELP: LazyLock<String> =
        LazyLock::new(|| program().args(["status", "--help"]).capture().stdout);
    HELP.contains(flag)
}
