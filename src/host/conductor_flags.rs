//! Parses the flags of an op-conductor that identify its server, its storage and its endpoints.

use std::collections::BTreeMap;
use std::fmt;

use crate::payload::Flag;

/// The flags that are retained, each with op-conductor's default value. All other flags are
/// discarded, because they may hold secrets. (op-conductor/flags/flags.go, op-service/rpc/cli.go)
const RETAINED_FLAGS: [(&str, &str); 19] = [
    ("raft.bootstrap", "false"),
    ("raft.server.id", ""),
    ("raft.storage.dir", ""),
    ("raft.round-robin-leader-transfer", "false"),
    ("consensus.advertised", ""),
    // The default, 127.0.0.1, is left out. If the environment is hidden, it would appear to be the
    // address of another member on the same host.
    ("consensus.addr", ""),
    ("consensus.port", "50050"),
    ("paused", "false"),
    ("rpc.addr", "0.0.0.0"),
    ("rpc.port", "8545"),
    ("node.rpc", ""),
    ("execution.rpc", ""),
    ("network", ""),
    ("rollup.config", ""),
    ("healthcheck.interval", ""),
    ("healthcheck.unsafe-interval", "0"),
    ("healthcheck.min-peer-count", "0"),
    ("healthcheck.safe-enabled", "false"),
    ("healthcheck.safe-interval", "1200"),
];

/// Programs whose names start with `op-conductor`, but which are not op-conductor.
pub(crate) const SIMILARLY_NAMED_PROGRAMS: [&str; 3] =
    ["op-conductor-init", "op-conductor-ops", "op-conductor-mon"];

/// The prefix of the environment variables that op-conductor reads.
pub(super) const ENV_PREFIX: &str = "OP_CONDUCTOR_";

/// The effective values of the [`RETAINED_FLAGS`] of one op-conductor.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct ConductorFlags(BTreeMap<&'static str, String>);

/// The URLs of the backends are left out, because they may hold secrets.
impl fmt::Debug for ConductorFlags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = self.0.iter().filter(|(flag, _)| !flag.ends_with(".rpc"));
        f.debug_map().entries(shown).finish()
    }
}

impl ConductorFlags {
    /// Resolves the flags from command-line arguments (without the program name) and environment
    /// variables.
    ///
    /// As in urfave/cli, an argument overrides its environment variable, and an empty variable
    /// counts as unset. If a variable is repeated, its first value counts, as in Go's `os.Getenv`.
    pub(super) fn parse<'a>(
        args: impl IntoIterator<Item = &'a str>,
        env_vars: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> ConductorFlags {
        let from_args = parse_args(args);
        let mut from_env = BTreeMap::new();
        for (name, value) in env_vars {
            if !value.is_empty() {
                from_env.entry(name).or_insert(value);
            }
        }

        let mut values = BTreeMap::new();
        for (flag, default) in RETAINED_FLAGS {
            let value = from_args
                .get(flag)
                .or_else(|| from_env.get(env_var_name(flag).as_str()));
            values.insert(flag, value.copied().unwrap_or(default).to_owned());
        }
        ConductorFlags(values)
    }

    /// Returns the value of a flag, or `None` if the value is empty or the flag is not retained.
    pub(crate) fn get(&self, flag: &str) -> Option<&str> {
        self.0
            .get(flag)
            .map(String::as_str)
            .filter(|value| !value.is_empty())
    }

    /// Returns the Raft address that op-conductor advertises, which by default is the one that it
    /// listens on. (op-conductor/consensus/raft.go NewRaftConsensus)
    pub(crate) fn advertised_address(&self) -> Option<String> {
        if let Some(address) = self.get("consensus.advertised") {
            return Some(address.to_owned());
        }
        let host = self.get("consensus.addr")?;
        let port = self.get("consensus.port")?;
        Some(format!("{host}:{port}"))
    }

    /// Returns whether a switch has a value that Go's `strconv.ParseBool` reads as true.
    pub(crate) fn is_enabled(&self, flag: &str) -> bool {
        matches!(
            self.get(flag),
            Some("1" | "t" | "T" | "true" | "TRUE" | "True")
        )
    }
}

/// Returns whether the first word of a command line names another tool of the op-conductor family.
pub(super) fn is_similarly_named_program(program: &str) -> bool {
    let file_name = program.rsplit('/').next().unwrap_or(program);
    SIMILARLY_NAMED_PROGRAMS
        .iter()
        .any(|name| file_name.starts_with(name))
}

/// Returns the value of each flag by its name. As in urfave/cli, `-x` is the same as `--x`, and
/// parsing stops at the first positional argument or at `--`. The word after a switch, as in
/// `--paused false`, is such a positional argument.
fn parse_args<'a>(args: impl IntoIterator<Item = &'a str>) -> BTreeMap<&'a str, &'a str> {
    let mut values = BTreeMap::new();
    let mut args = args.into_iter().peekable();
    while let Some(flag) = args.next().and_then(|arg| arg.strip_prefix('-')) {
        let flag = flag.strip_prefix('-').unwrap_or(flag);
        if flag.is_empty() {
            break;
        }
        if Flag::find(flag).is_some_and(Flag::is_switch) {
            values.insert(flag, "true");
            continue;
        }
        if let Some((name, value)) = flag.split_once('=') {
            values.insert(name, value);
            continue;
        }
        // Every retained flag takes a value. An unknown flag may be a switch of another release.
        let is_retained = RETAINED_FLAGS.iter().any(|(name, _)| *name == flag);
        let value = args.next_if(|next| is_retained || !next.starts_with('-'));
        values.insert(flag, value.unwrap_or_default());
    }
    values
}

/// Returns the environment variable of a flag, such as `OP_CONDUCTOR_RPC_PORT` for `rpc.port`.
fn env_var_name(flag: &str) -> String {
    let suffix = flag.replace(['.', '-'], "_").to_ascii_uppercase();
    format!("{ENV_PREFIX}{suffix}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_parsed_as_op_conductor_parses_them() {
        let args =
            "--paused --raft.bootstrap -raft.server.id -n1 --rpc.port=8547 --x y --network op";
        let env_vars = [
            ("OP_CONDUCTOR_NODE_RPC", ""),
            ("OP_CONDUCTOR_RPC_PORT", "1"),
            ("OP_CONDUCTOR_RAFT_STORAGE_DIR", "/d"),
        ];
        let flags = ConductorFlags::parse(args.split(' '), env_vars);

        assert_eq!(flags.get("raft.server.id"), Some("-n1"));
        assert_eq!(flags.get("rpc.port"), Some("8547"));
        assert_eq!(flags.get("raft.storage.dir"), Some("/d"));
        assert_eq!(flags.get("network"), Some("op"));
        assert_eq!(flags.get("node.rpc"), None);
        assert_eq!(flags.get("rpc.addr"), Some("0.0.0.0"));
    }

    #[test]
    fn flags_after_the_first_positional_argument_are_ignored() {
        for (args, expected_port) in [
            ("--paused false --rpc.port 1", "8545"),
            ("-- --rpc.port 1", "8545"),
            ("--paused=false --rpc.port 1", "1"),
        ] {
            let flags = ConductorFlags::parse(args.split(' '), []);
            assert_eq!(flags.get("rpc.port"), Some(expected_port), "{args}");
        }
    }

    #[test]
    fn flags_that_may_hold_secrets_are_not_shown() {
        let flags = ConductorFlags::parse(
            ["--execution.rpc=http://key"],
            [("OP_CONDUCTOR_SUPERVISOR_RPC", "http://key")],
        );
        assert!(!format!("{flags:?}").contains("key"));
    }
}
