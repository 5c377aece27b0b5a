//! What the name of a flag or a variable says about its option. (op-conductor/flags/flags.go)

use crate::host::SWITCHES;

/// The prefix of op-conductor's environment variables.
pub(super) const VARIABLE_PREFIX: &str = "OP_CONDUCTOR_";
/// The prefix of this program's own environment variables.
pub(super) const OWN_VARIABLE_PREFIX: &str = "OP_CONDUCTOR_INIT_";

pub(super) const SERVER_ID_FLAG: &str = "raft.server.id";
pub(super) const NETWORK_FLAG: &str = "network";
pub(super) const ROLLUP_CONFIG_FLAG: &str = "rollup.config";
/// The flag whose value is a word, and yet no secret.
pub(super) const CHECK_API_FLAG: &str = "healthcheck.execution-p2p-check-api";

/// The flags without which every release exits. (op-conductor/flags/flags.go `CheckRequired`)
pub(super) const REQUIRED_FLAGS: [&str; 9] = [
    "consensus.addr",
    "consensus.port",
    SERVER_ID_FLAG,
    "raft.storage.dir",
    "node.rpc",
    "execution.rpc",
    "healthcheck.interval",
    "healthcheck.unsafe-interval",
    "healthcheck.min-peer-count",
];

/// Flags that the gate sets itself, because they describe the test network or the log that it reads.
pub(super) const RESERVED_FLAGS: [&str; 13] = [
    "consensus.addr",
    "consensus.advertised",
    "consensus.port",
    "execution.rpc",
    "log.color",
    "log.format",
    "log.level",
    "node.rpc",
    SERVER_ID_FLAG,
    "raft.storage.dir",
    ROLLUP_CONFIG_FLAG,
    "rpc.addr",
    "rpc.port",
];

/// The first words of the options of all known releases.
const OPTION_GROUPS: [&str; 16] = [
    "CONSENSUS",
    "EXECUTION",
    "HEALTHCHECK",
    "LOG",
    "METRICS",
    "NETWORK",
    "NODE",
    "OVERRIDE",
    "PAUSED",
    "PPROF",
    "RAFT",
    "ROLLUP",
    "ROLLUPBOOST",
    "RPC",
    "SUPERVISOR",
    "WEBSOCKET",
];

const PORT_OPTIONS: [&str; 5] = [
    "CONSENSUS_PORT",
    "METRICS_PORT",
    "PPROF_PORT",
    "RPC_PORT",
    "WEBSOCKET_SERVER_PORT",
];

/// The type of an option's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ValueType {
    Boolean,
    Number,
    Duration,
}

/// Returns the name that a flag and its environment variable have in common, such as
/// `RAFT_TRAILING_LOGS`. The dashes of a flag are optional.
pub(super) fn option_name(name: &str) -> String {
    match name.strip_prefix(VARIABLE_PREFIX) {
        Some(option) => option.to_owned(),
        None => name
            .trim_start_matches('-')
            .to_ascii_uppercase()
            .replace(['.', '-'], "_"),
    }
}

/// Returns the environment variable that usually sets `flag`. (op-service `FlagNameToEnvVarName`)
pub(in crate::gate) fn variable_for_flag(flag: &str) -> String {
    format!("{VARIABLE_PREFIX}{}", option_name(flag))
}

/// Returns the flag, without dashes, that a flag or a variable with this name usually sets. A dot
/// follows the first word of such a flag.
pub(super) fn usual_flag(name: &str) -> String {
    let Some(option) = name.strip_prefix(VARIABLE_PREFIX) else {
        return name.trim_start_matches('-').to_owned();
    };
    option
        .to_ascii_lowercase()
        .replace("rollup_boost", "rollup-boost")
        .replacen('_', ".", 1)
        .replace('_', "-")
}

pub(super) fn is_reserved(name: &str) -> bool {
    let option = option_name(name);
    RESERVED_FLAGS
        .iter()
        .any(|flag| option_name(flag) == option)
}

pub(super) fn is_switch(name: &str) -> bool {
    let option = option_name(name);
    SWITCHES.iter().any(|switch| option_name(switch) == option)
}

/// Returns whether an option names a host, a file or a chain, none of which a test server may use.
pub(super) fn is_address(name: &str) -> bool {
    // A profile of any type is written to a file.
    const OTHERS: [&str; 2] = ["NETWORK", "PPROF_TYPE"];
    let option = option_name(name);
    has_suffix(&option, &["_ADDR", "_PATH", "_RPC", "_URL"]) || OTHERS.contains(&option.as_str())
}

/// Returns whether op-conductor never takes an option's value for an address, whatever it looks like.
pub(super) fn is_never_address(name: &str) -> bool {
    let option = option_name(name);
    option == option_name(CHECK_API_FLAG) || has_suffix(&option, &["_MB", "_SIZE", "_TIMEOUT"])
}

/// Returns whether an option is in a group that no other program of a sequencer has.
pub(super) fn is_unique_to_conductor(name: &str) -> bool {
    let option = option_name(name);
    option.starts_with("RAFT_") || option.starts_with("HEALTHCHECK_")
}

pub(super) fn is_port(name: &str) -> bool {
    PORT_OPTIONS.contains(&option_name(name).as_str())
}

/// Returns whether a flag is known to need a value.
pub(super) fn takes_value(name: &str) -> bool {
    !is_switch(name) && (is_reserved(name) || is_address(name) || value_type(name).is_some())
}

/// Returns whether an option is in a group that some release has, such as `RAFT`.
pub(super) fn is_in_known_group(name: &str) -> bool {
    let option = option_name(name);
    OPTION_GROUPS.contains(&option.split('_').next().unwrap_or_default())
}

/// Returns the type of an option, if every release agrees on it and it is not a text.
pub(super) fn value_type(name: &str) -> Option<ValueType> {
    const COUNTS: [&str; 4] = ["_INTERVAL", "_COUNT", "_LIMIT", "_SECONDS"];
    let option = option_name(name);
    let is_raft = option.starts_with("RAFT_");
    if is_switch(name) {
        Some(ValueType::Boolean)
    } else if is_raft && has_suffix(&option, &["_TIMEOUT", "_INTERVAL"]) {
        Some(ValueType::Duration)
    } else if (is_raft && has_suffix(&option, &["_THRESHOLD", "_LOGS"]))
        || (option.starts_with("HEALTHCHECK_") && has_suffix(&option, &COUNTS))
        || is_port(name)
    {
        Some(ValueType::Number)
    } else {
        None
    }
}

fn has_suffix(option: &str, suffixes: &[&str]) -> bool {
    suffixes.iter().any(|suffix| option.ends_with(suffix))
}

/// Returns whether Kubernetes sets the variable `name` for a service whose name begins with
/// `op-conductor`. `is_set` tells which other variables exist. (pkg/kubelet/envvars/envvars.go)
///
/// A service such as `op-conductor-rpc` sets a variable that op-conductor reads, and exits on. That
/// variable counts as a setting.
pub(super) fn is_service_variable(name: &str, is_set: impl Fn(&str) -> bool) -> bool {
    let words = Vec::from_iter(name.split('_'));
    let describes_service = words
        .windows(2)
        .any(|pair| matches!(pair, ["SERVICE", "HOST" | "PORT"]));
    let describes_port = words.windows(3).any(|triple| {
        matches!(triple, ["PORT", port, "TCP" | "UDP" | "SCTP"] if port.parse::<u16>().is_ok())
    });
    let is_first_port = name
        .strip_suffix("_PORT")
        .is_some_and(|service| is_set(&format!("{service}_SERVICE_HOST")));
    describes_service
        || describes_port
        || name == "OP_CONDUCTOR_PORT"
        || (is_first_port && !is_port(name))
}
