//! The names of flags and variables, and their rows in the table of flags.

use std::collections::HashMap;
use std::sync::LazyLock;

use crate::payload::{Flag, Role, ValueType};

/// The prefix of op-conductor's environment variables.
pub(super) const VARIABLE_PREFIX: &str = "OP_CONDUCTOR_";
/// The prefix of this program's own environment variables.
pub(super) const OWN_VARIABLE_PREFIX: &str = "OP_CONDUCTOR_INIT_";

pub(super) const SERVER_ID_FLAG: &str = "raft.server.id";
pub(super) const NETWORK_FLAG: &str = "network";
pub(in crate::gate) const ROLLUP_CONFIG_FLAG: &str = "rollup.config";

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

/// Returns the row of the table for a flag or a variable with this name.
pub(super) fn find_flag(name: &str) -> Option<&'static Flag> {
    static BY_OPTION: LazyLock<HashMap<String, &Flag>> = LazyLock::new(|| {
        let flags = Flag::all().iter();
        flags.map(|flag| (option_name(flag.name), flag)).collect()
    });
    BY_OPTION.get(&option_name(name)).copied()
}

/// Returns the flag, without dashes, that a flag or a variable with this name usually sets. Outside
/// the table, a dot is assumed to follow the first word.
pub(super) fn usual_flag(name: &str) -> String {
    let Some(option) = name.strip_prefix(VARIABLE_PREFIX) else {
        return name.trim_start_matches('-').to_owned();
    };
    if let Some(flag) = find_flag(name) {
        return flag.name.to_owned();
    }
    let words = option.to_ascii_lowercase();
    words.replacen('_', ".", 1).replace('_', "-")
}

pub(super) fn is_switch(name: &str) -> bool {
    find_flag(name).is_some_and(Flag::is_switch)
}

/// Returns whether an option names a host, a file or a chain, none of which a test server may use.
/// Outside the table, the end of the name decides, which keeps a fork away from real hosts.
pub(super) fn is_address(name: &str) -> bool {
    const SUFFIXES: [&str; 4] = ["_ADDR", "_PATH", "_RPC", "_URL"];
    if let Some(flag) = find_flag(name) {
        return flag.role == Role::Address;
    }
    let option = option_name(name);
    SUFFIXES.iter().any(|suffix| option.ends_with(suffix))
}

/// Returns an empty assignment for each of an image's `variables` that names a host or a file, so that
/// the image cannot lead a test server to production. The name of a network leads nowhere.
pub(in crate::gate) fn clear_addresses(variables: &[String]) -> Vec<String> {
    let mut assignments = Vec::new();
    for name in variables
        .iter()
        .filter(|name| name.starts_with(VARIABLE_PREFIX))
    {
        if find_flag(name)
            .is_some_and(|flag| flag.role == Role::Address && flag.name != NETWORK_FLAG)
        {
            assignments.push(format!("{name}="));
        }
    }
    assignments
}

/// Returns whether an option is in a group that no other program of a sequencer has.
pub(super) fn is_unique_to_conductor(name: &str) -> bool {
    let option = option_name(name);
    option.starts_with("RAFT_") || option.starts_with("HEALTHCHECK_")
}

pub(super) fn is_port(name: &str) -> bool {
    find_flag(name).is_some_and(|flag| flag.value_type == ValueType::Port)
}

/// Returns whether a flag is known to need a value.
pub(super) fn takes_value(name: &str) -> bool {
    find_flag(name).map_or(is_address(name), |flag| !flag.is_switch())
}

/// Returns whether an option is in a group that some release has, such as `RAFT`.
pub(super) fn is_in_known_group(name: &str) -> bool {
    let option = option_name(name);
    let group = option.split('_').next().unwrap_or_default();
    Flag::all().iter().any(|flag| {
        let first_word = flag.name.split(['.', '-']).next().unwrap_or_default();
        first_word.to_ascii_uppercase() == group
    })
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
