//! Points users of op-cdtr, a similar tool, to the equivalent subcommands and environment
//! variables.

use std::ffi::OsString;

use anyhow::anyhow;

use crate::cli::failure::Failure;

const ENV_PREFIX: &str = "OP_CDTR_";

/// A subcommand of op-cdtr that this program does not have.
struct ForeignSubcommand {
    path: &'static [&'static str],
    /// Describes how this program does the same job.
    explanation: &'static str,
    hint: &'static str,
}

const FOREIGN_SUBCOMMANDS: [ForeignSubcommand; 4] = [
    ForeignSubcommand {
        path: &["raft", "recover"],
        explanation: "a recovery is planned once for all servers, and then applied on each host",
        hint: "run op-conductor-init recover plan DIR... --output plan.json, then \
               op-conductor-init recover apply plan.json DIR --only ID",
    },
    ForeignSubcommand {
        path: &["raft", "edit"],
        explanation: "the unsafe head is set on all servers at once, because editing one server \
                      can make the logs diverge",
        hint: "run op-conductor-init recover plan DIR... --execution-rpc URL --output plan.json. \
               For a new cluster, run op-conductor-init generate --execution-rpc URL",
    },
    ForeignSubcommand {
        path: &["raft", "search"],
        explanation: "`log search` finds log entries",
        hint: "run op-conductor-init log search DIR --block NUMBER",
    },
    ForeignSubcommand {
        path: &["bootstrap"],
        explanation: "`generate` bootstraps a cluster for an unmodified op-conductor",
        hint: "run op-conductor-init generate --execution-rpc URL ..., then start op-conductor \
               with --raft.bootstrap=false",
    },
];

/// Fails with the equivalent command if `args` invoke a subcommand of op-cdtr. They start with the
/// name of the program.
pub(crate) fn reject_subcommand(args: &[OsString]) -> Result<(), Failure> {
    let args: Vec<&str> = args.iter().skip(1).filter_map(|arg| arg.to_str()).collect();
    if is_own_recover(&args) {
        return Ok(());
    }
    let Some(foreign) = FOREIGN_SUBCOMMANDS
        .iter()
        .find(|foreign| args.starts_with(foreign.path))
    else {
        return Ok(());
    };
    let error = anyhow!(
        "`{}` is an op-cdtr command. In op-conductor-init, {}",
        foreign.path.join(" "),
        foreign.explanation
    );
    Err(Failure::new(error).hint(foreign.hint))
}

/// Returns whether `args` invoke this program's `recover` with the optional prefix `raft`. In
/// op-cdtr, only flags follow `raft recover`.
fn is_own_recover(args: &[&str]) -> bool {
    matches!(
        args,
        ["raft", "recover"]
            | [
                "raft",
                "recover",
                "plan" | "apply" | "collect" | "help" | "--help" | "-h",
                ..
            ]
    )
}

/// Returns a warning for each environment variable of op-cdtr that is set, sorted by name.
pub(crate) fn env_var_warnings(
    env_vars: impl IntoIterator<Item = (OsString, OsString)>,
) -> Vec<String> {
    let mut names: Vec<String> = env_vars
        .into_iter()
        .filter(|(_, value)| !value.is_empty())
        .filter_map(|(name, _)| name.into_string().ok())
        .collect();
    names.sort();
    names
        .iter()
        .filter_map(|name| name.strip_prefix(ENV_PREFIX))
        .map(env_var_warning)
        .collect()
}

fn env_var_warning(flag: &str) -> String {
    format!(
        "warning: the environment variable {ENV_PREFIX}{flag} belongs to op-cdtr and has no \
         effect. Use OP_CONDUCTOR_INIT_<COMMAND>_{flag}, such as OP_CONDUCTOR_INIT_GENERATE_{flag}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the error message for a command line, if it is rejected.
    fn rejection(command_line: &str) -> Option<String> {
        let args: Vec<OsString> = command_line.split(' ').map(OsString::from).collect();
        reject_subcommand(&args)
            .err()
            .map(|failure| failure.to_string())
    }

    #[test]
    fn foreign_subcommands_are_rejected_with_their_equivalent() {
        for (command_line, equivalent) in [
            (
                "x raft recover --nodes a:1,b:2 --execution-rpc http://key@h",
                "recover plan DIR",
            ),
            (
                "x raft edit unsafehead --execution-rpc http://key@h",
                "recover plan DIR... --execution-rpc URL",
            ),
            ("x raft search --block-number 5", "log search DIR"),
            ("x bootstrap cluster --a", "generate --execution-rpc URL"),
        ] {
            let message = rejection(command_line).unwrap();
            assert!(
                message.contains(equivalent) && !message.contains("key"),
                "{message}"
            );
        }
    }

    #[test]
    fn own_subcommands_are_accepted() {
        for command_line in [
            "x raft generate",
            "x raft recover plan d",
            "x raft recover --help",
            "x raft info",
            "x recover plan d",
            "x",
        ] {
            assert_eq!(rejection(command_line), None, "{command_line}");
        }
    }

    #[test]
    fn foreign_env_vars_are_reported_with_their_equivalent() {
        let env_vars = [
            ("OP_CDTR_NODES", "a"),
            ("OP_CDTR_EMPTY", ""),
            ("OTHER", "b"),
        ];
        let warnings = env_var_warnings(env_vars.map(|(name, value)| (name.into(), value.into())));
        assert_eq!(warnings.len(), 1);
        assert!(warnings[0].contains("OP_CDTR_NODES"), "{warnings:?}");
        assert!(
            warnings[0].contains("OP_CONDUCTOR_INIT_GENERATE_NODES"),
            "{warnings:?}"
        );
    }
}
