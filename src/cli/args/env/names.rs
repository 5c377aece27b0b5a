//! The names of the variables of each flag.

use clap::{Arg, Command};

pub(crate) const PREFIX: &str = "OP_CONDUCTOR_INIT_";
/// These also work without the verb.
pub(crate) const SHARED: [&str; 6] = [
    "STATE_DIR",
    "BACKUP_DIR",
    "FORMAT",
    "OWNER",
    "LOCK_TIMEOUT",
    "EXPECT",
];
/// Variables of the Go tool for flags of `generate`.
pub(crate) const OF_GENERATE: [&str; 7] = [
    "NODES",
    "SERVER_IDS",
    "INITIAL_LEADER",
    "OUTPUT_DIR",
    "INITIAL_TERM",
    "NETWORK",
    "FORCE",
];
/// Variables that 0.1.0 had without the verb, by verb. They still work, and a note says what they are called now.
const OF_0_1_0: [(&str, &str); 4] = [
    (
        "GENERATE_",
        "NONVOTERS ELECTION ONLY PAGE_SIZE DRY_RUN UNSAFE_HEAD EXECUTION_RPC BLOCK RPC_HEADER",
    ),
    ("INFO_", "ENTRIES"),
    ("VERIFY_", "FOR FAIL_ON"),
    ("BACKUP_", "ARCHIVE"),
];
/// Flags that override a guard.
pub(crate) const OVERRIDES: [&str; 2] = ["ALLOW", "NO_HASH_CHECK"];

/// A flag, and the names of its variables: the one that is used first is first.
pub(crate) struct Flag<'a> {
    pub arg: &'a Arg,
    pub variables: Vec<String>,
    /// The same as keys of a file of flags, as in `gate.target`.
    pub keys: Vec<String>,
    /// Its name in 0.1.0, where that is none of them. It is used last.
    pub old: Option<String>,
}

/// The flags of all verbs.
pub(crate) fn all_flags(command: &Command) -> Vec<Flag<'_>> {
    let (mut found, mut next) = (Vec::new(), vec![vec![command]]);
    while let Some(verbs) = next.pop() {
        found.extend(flags(&verbs));
        next.extend(
            verbs[verbs.len() - 1]
                .get_subcommands()
                .map(|below| [&verbs[..], &[below]].concat()),
        );
    }
    found
}

/// The flags of the last verb that have a variable, and the global ones of those above it.
pub(crate) fn flags<'a>(verbs: &[&'a Command]) -> Vec<Flag<'a>> {
    let names: Vec<&str> = verbs.iter().skip(1).map(|verb| verb.get_name()).collect();
    let mut found = Vec::new();
    for (depth, verb) in verbs.iter().enumerate() {
        let args = verb
            .get_arguments()
            .filter(|arg| depth == names.len() || arg.is_global_set());
        found.extend(args.filter_map(|arg| Flag::new(&names[..depth], arg)));
    }
    found
}

impl<'a> Flag<'a> {
    /// The flag of the verb with these names, as `log`, `export`; none if it has no variable.
    pub(crate) fn new(verbs: &[&str], arg: &'a Arg) -> Option<Flag<'a>> {
        let name = name_of(arg).filter(|name| !OVERRIDES.contains(&name.as_str()))?;
        let is_of_go_tool = verbs == ["generate"] && OF_GENERATE.contains(&name.as_str());
        let least = if is_of_go_tool || SHARED.contains(&name.as_str()) {
            0
        } else {
            verbs.len()
        };
        let flag = name.to_ascii_lowercase().replace('_', "-");
        let key = |depth: usize| [&verbs[..depth], &[&flag]].concat().join(".");
        let keys: Vec<String> = (least..=verbs.len()).rev().map(key).collect();
        let variables = keys
            .iter()
            .map(|key| format!("{PREFIX}{}", upper(key)))
            .collect();
        let path = upper(&verbs.join(".")) + "_";
        let is_old = OF_0_1_0
            .iter()
            .any(|(verb, flags)| *verb == path && flags.split(' ').any(|flag| flag == name));
        Some(Flag {
            arg,
            variables,
            keys,
            old: is_old.then(|| format!("{PREFIX}{name}")),
        })
    }
}

/// A flag or a key as a variable has it.
pub(crate) fn upper(name: &str) -> String {
    name.to_ascii_uppercase().replace(['-', '.'], "_")
}

/// The part of the variable that is the flag's; of arguments without a flag only shared ones have it.
pub(crate) fn name_of(arg: &Arg) -> Option<String> {
    match arg.get_long() {
        Some(long) => Some(upper(long)),
        None => Some(upper(arg.get_id().as_str())).filter(|name| SHARED.contains(&name.as_str())),
    }
}
