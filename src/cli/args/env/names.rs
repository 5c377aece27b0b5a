//! Derives the names of the environment variables and config keys of each flag.

use clap::{Arg, Command};

pub(super) const ENV_PREFIX: &str = "OP_CONDUCTOR_INIT_";
/// The flags whose variable also works without the name of a subcommand. They are harmless, and
/// have the same meaning everywhere.
pub(super) const SHARED_FLAGS: [&str; 10] = [
    "STATE_DIR",
    "BACKUP_DIR",
    "FORMAT",
    "OWNER",
    "LOCK_TIMEOUT",
    "EXPECT",
    "ENTRIES",
    "FOR",
    "FAIL_ON",
    "ARCHIVE",
];
/// The flags that override a safety check. They have no variable, because a forgotten one would
/// disable the check permanently.
pub(super) const SAFETY_OVERRIDE_FLAGS: [&str; 3] = ["ALLOW", "NO_HASH_CHECK", "YES"];

/// The names by which the environment can set a flag.
pub(super) struct FlagNames<'a> {
    pub(super) arg: &'a Arg,
    /// The environment variables, from the most specific to the most general. There is at least
    /// one.
    pub(super) env_vars: Vec<String>,
    /// The config keys that correspond to `env_vars`, such as `gate.target`.
    pub(super) config_keys: Vec<String>,
}

impl<'a> FlagNames<'a> {
    /// Returns the names of a flag of the subcommand at `path`, such as `["log", "export"]`, or
    /// `None` if the environment cannot set that flag.
    pub(super) fn new(path: &[&str], arg: &'a Arg) -> Option<FlagNames<'a>> {
        let name = flag_env_name(arg)?;
        if SAFETY_OVERRIDE_FLAGS.contains(&name.as_str()) {
            return None;
        }

        // The variables of the Go tool of the same name do not contain `GENERATE_`.
        let has_general_names = path == ["generate"] || SHARED_FLAGS.contains(&name.as_str());
        let min_depth = if has_general_names { 0 } else { path.len() };

        let key = name.to_ascii_lowercase().replace('_', "-");
        let mut config_keys = Vec::new();
        for depth in (min_depth..=path.len()).rev() {
            config_keys.push([&path[..depth], &[&key]].concat().join("."));
        }
        Some(FlagNames {
            arg,
            env_vars: config_keys.iter().map(|key| env_var_for_key(key)).collect(),
            config_keys,
        })
    }
}

/// Returns the names of the flags of all subcommands.
pub(super) fn all_flag_names(root: &Command) -> Vec<FlagNames<'_>> {
    let mut flags = Vec::new();
    let mut pending = vec![vec![root]];
    while let Some(commands) = pending.pop() {
        flags.extend(flag_names(&commands));
        for subcommand in commands[commands.len() - 1].get_subcommands() {
            pending.push([&commands[..], &[subcommand]].concat());
        }
    }
    flags
}

/// Returns the names of the flags of the last command, and of the global flags of its parents.
/// `commands` starts with the root command.
pub(super) fn flag_names<'a>(commands: &[&'a Command]) -> Vec<FlagNames<'a>> {
    let path: Vec<&str> = commands
        .iter()
        .skip(1)
        .map(|command| command.get_name())
        .collect();
    let mut flags = Vec::new();
    for (depth, command) in commands.iter().enumerate() {
        let is_innermost = depth == path.len();
        for arg in command.get_arguments() {
            if is_innermost || arg.is_global_set() {
                flags.extend(FlagNames::new(&path[..depth], arg));
            }
        }
    }
    flags
}

/// Returns the environment variable that corresponds to a config key such as `gate.target`.
pub(super) fn env_var_for_key(key: &str) -> String {
    format!("{ENV_PREFIX}{}", to_env_case(key))
}

/// Converts a name such as `log.page-size` to `LOG_PAGE_SIZE`.
pub(super) fn to_env_case(name: &str) -> String {
    name.to_ascii_uppercase().replace(['-', '.'], "_")
}

/// Returns the last part of the variable of `arg`, such as `PAGE_SIZE`. A positional has a variable
/// only if it is the equivalent of a shared flag.
fn flag_env_name(arg: &Arg) -> Option<String> {
    if let Some(long) = arg.get_long() {
        return Some(to_env_case(long));
    }
    let name = to_env_case(arg.get_id().as_str());
    SHARED_FLAGS.contains(&name.as_str()).then_some(name)
}
