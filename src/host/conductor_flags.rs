//! The flags of op-conductor that say where it is and whom it asks.

use std::collections::BTreeMap;

/// Each flag that is kept, with what a release takes when it isn't given. Others may hold secrets.
/// (op-conductor/flags/flags.go, op-service/rpc/cli.go)
const FLAGS: [(&str, &str); 9] = [
    ("raft.server.id", ""),
    ("raft.storage.dir", ""),
    ("rpc.addr", "0.0.0.0"),
    ("rpc.port", "8545"),
    ("node.rpc", ""),
    ("network", ""),
    ("rollup.config", ""),
    ("healthcheck.unsafe-interval", "0"),
    ("healthcheck.min-peer-count", "0"),
];

/// Values of these flags.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Settings(BTreeMap<&'static str, String>);

impl Settings {
    /// A flag counts more than its variable, and an empty variable is unset. `-x` is `--x`.
    /// (urfave/cli)
    pub(crate) fn new<'a>(
        words: impl IntoIterator<Item = &'a str>,
        variables: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Settings {
        let variables: Vec<(&str, &str)> = variables
            .into_iter()
            .filter(|(_, value)| !value.is_empty())
            .collect();
        let mut given = BTreeMap::new();
        let mut words = words.into_iter().peekable();
        while let Some(flag) = words.next().and_then(|word| word.strip_prefix('-')) {
            let flag = flag.strip_prefix('-').unwrap_or(flag);
            let (name, value) = flag
                .split_once('=')
                .map_or((flag, None), |(name, value)| (name, Some(value)));
            let is_kept = FLAGS.iter().any(|(known, _)| *known == name);
            // Of the others some take no word after them.
            let value = value.or_else(|| words.next_if(|word| is_kept || !word.starts_with('-')));
            given.insert(name, value.unwrap_or_default());
        }
        let of_variable = |name: &str| {
            let variable = format!(
                "OP_CONDUCTOR_{}",
                name.replace(['.', '-'], "_").to_ascii_uppercase()
            );
            variables
                .iter()
                .find(|(name, _)| *name == variable)
                .map(|(_, it)| *it)
        };
        let value = |name| given.get(name).copied().or_else(|| of_variable(name));
        Settings(
            FLAGS
                .iter()
                .map(|(name, default)| (*name, value(name).unwrap_or(default).to_owned()))
                .collect(),
        )
    }

    /// The value of a flag that is kept; nothing for an empty one.
    pub(crate) fn get(&self, flag: &str) -> Option<&str> {
        self.0
            .get(flag)
            .map(String::as_str)
            .filter(|value| !value.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_read_as_op_conductor_reads_them() {
        let words = [
            "--paused",
            "--raft.bootstrap",
            "-raft.server.id",
            "-n1",
            "--rpc.port=8547",
            "--x",
            "y",
            "--network",
            "op",
        ];
        let variables = [
            ("OP_CONDUCTOR_NODE_RPC", ""),
            ("OP_CONDUCTOR_RPC_PORT", "1"),
            ("OP_CONDUCTOR_RAFT_STORAGE_DIR", "/d"),
        ];
        let found = Settings::new(words, variables);
        let value = |name| found.get(name).unwrap_or_default();
        assert_eq!(
            [
                "raft.server.id",
                "rpc.port",
                "raft.storage.dir",
                "network",
                "node.rpc",
                "rpc.addr"
            ]
            .map(value),
            ["-n1", "8547", "/d", "op", "", "0.0.0.0"]
        );
        let other = Settings::new(
            ["--execution.rpc=http://key"],
            [("OP_CONDUCTOR_SUPERVISOR_RPC", "http://key")],
        );
        assert!(
            !format!("{other:?}").contains("key"),
            "only what is needed is kept"
        );
    }
}
