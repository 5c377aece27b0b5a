//! The flags that the tokenizer and the environment variables treat specially, by their long names.

/// The flags whose values begin with a server id, and may therefore begin with two dashes. clap's
/// `allow_hyphen_values` would also consume a known flag if the value is missing.
pub(super) const SERVER_ID_FLAGS: [&str; 11] = [
    "only",
    "node",
    "initial-leader",
    "server-ids",
    "nonvoters",
    "nodes",
    "set",
    "add",
    "remove",
    "rename-server",
    "rename-address",
];

/// The flag that a subcommand such as `recover plan` accepts in place of its positional
/// directories, because the other subcommands use it.
pub(super) const PATH_LIST_ALIAS: &str = "--state-dir";

/// The flag whose general environment variable applies only to `generate`.
pub(super) const FORCE_FLAG: &str = "force";

/// The flag whose setting has one value per line, because a value may contain commas and `#`.
pub(super) const HEADER_FLAG: &str = "rpc-header";

/// The flag for a file of members, which overrides settings for [`MEMBER_LIST_FLAGS`].
pub(super) const MEMBERS_FILE_FLAG: &str = "members";
/// The flags that list the members on the command line.
pub(super) const MEMBER_LIST_FLAGS: [&str; 2] = ["nodes", "server-ids"];

/// The flag for execution clients, which overrides a setting for [`HEAD_FILE_FLAG`].
pub(super) const CLIENTS_FLAG: &str = "execution-rpc";
/// The flag for a file with the unsafe head.
pub(super) const HEAD_FILE_FLAG: &str = "unsafe-head";

/// The flags that filter the findings of state files. They are often set once for all invocations,
/// so for a running cluster they are refused only if they are on the command line.
pub(crate) const FINDING_FILTER_FLAGS: [&str; 2] = ["--ignore", "--fail-on"];

#[cfg(test)]
mod tests {
    use clap::Command;

    use super::*;

    fn declares_flag(command: &Command, long: &str) -> bool {
        command
            .get_arguments()
            .any(|arg| arg.get_long() == Some(long))
            || command
                .get_subcommands()
                .any(|subcommand| declares_flag(subcommand, long))
    }

    #[test]
    fn every_special_flag_is_declared() {
        let command = crate::cli::command();
        let others = [
            PATH_LIST_ALIAS.trim_start_matches('-'),
            FORCE_FLAG,
            HEADER_FLAG,
            MEMBERS_FILE_FLAG,
            CLIENTS_FLAG,
            HEAD_FILE_FLAG,
        ];
        for long in SERVER_ID_FLAGS
            .into_iter()
            .chain(MEMBER_LIST_FLAGS)
            .chain(others)
        {
            assert!(declares_flag(&command, long), "--{long}");
        }
    }
}
