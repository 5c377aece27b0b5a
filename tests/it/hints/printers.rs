//! Lists the commands that print the messages of each module.

use std::path::Path;

use Printers::{All, OneOf};

/// The commands that print the messages of a module.
#[derive(Debug, Clone, Copy)]
pub(super) enum Printers {
    /// Each of the commands can print any message, so all must accept its flags.
    All(&'static [&'static str]),
    /// The module has separate messages for these commands.
    OneOf(&'static [&'static str]),
}

const MEMBER_CHANGES: &[&str] = &[
    "member add",
    "member remove",
    "member set-address",
    "member transfer",
    "member drain",
];
const RECOVER: &[&str] = &["recover plan", "recover apply", "recover collect"];

/// The printers by the start of a path in `src` or in `src/cli/commands`. The first match applies.
const MODULES: &[(&str, Printers)] = &[
    ("backups/verify", All(&["backups verify"])),
    ("backups/max_age", All(&["backups list", "backups verify"])),
    ("backups", All(&["backups prune"])),
    (
        "clients",
        All(&[
            "generate",
            "verify",
            "restore",
            "recover plan",
            "recover apply",
        ]),
    ),
    ("gate", All(&["gate"])),
    ("generate", All(&["generate"])),
    ("handover", All(&["handover"])),
    ("other_leader", All(&["restore", "recover apply"])),
    ("log/cut", All(&["log cut"])),
    ("log/export", All(&["log export"])),
    ("log/import", All(&["log import"])),
    ("log/search", All(&["log search"])),
    ("member/pause", All(&["member resume"])),
    ("member", All(MEMBER_CHANGES)),
    ("recover", OneOf(RECOVER)),
    ("replay", All(&["replay"])),
    ("restore", All(&["restore"])),
    ("running_cluster", All(&["status", "verify"])),
    ("salvage", All(&["salvage"])),
    ("state/dir", All(&["compact", "salvage"])),
    ("status", All(&["status"])),
    ("undo", All(&["undo"])),
    ("verify", All(&["verify"])),
    (
        "cli/args/rpc_targets",
        All(&["status", "member list", "replay"]),
    ),
    ("cli/args/cluster", All(&["replay"])),
    ("cli/args/unsafe_head", All(&["generate", "recover plan"])),
    (
        "cli/render/cluster_status/commands",
        All(&["member transfer", "replay"]),
    ),
    ("cli/render/cluster_status/progress", All(&["status"])),
    ("cli/render/cluster_status", All(&["status", "verify"])),
    // These modules assemble commands from parts, or serve the commands that have a given flag.
    ("cli/repair/step/membership", OneOf(MEMBER_CHANGES)),
    (
        "cli/repair/step",
        OneOf(&["verify", "generate", "restore", "recover plan"]),
    ),
    ("cli/repair", All(&["verify"])),
    (
        "cli/",
        OneOf(&[
            "verify",
            "generate",
            "restore",
            "recover plan",
            "member list",
        ]),
    ),
];

/// The flags that a module names only for some commands: the path, the flag and those commands.
const SPECIFIC_FLAGS: &[(&str, &str, &[&str])] = &[
    ("cli/suggestions", "--upgrade", &["gate"]),
    ("cli/suggestions", "--target", &["gate"]),
    (
        "cli/render/cluster_status/steps",
        "--output",
        &["recover plan"],
    ),
    (
        "cli/render/cluster_status/commands",
        "--saved-blocks",
        &["replay"],
    ),
    ("cli/repair/step/membership", "--expect", &["verify"]),
    // src/cli/commands/obstacle_hint_tests.rs checks these hints for each request.
    ("member/obstacle", "--if-present", &["member remove"]),
    (
        "member/obstacle",
        "--node-rpc",
        &["member add", "member transfer"],
    ),
    (
        "member/obstacle",
        "--server-rpc",
        &["member add", "member set-address"],
    ),
];

/// Returns the commands for which `file` names `flag`, or `None` if the module is not listed.
pub(super) fn printers_of(file: &Path, flag: &str) -> Option<Printers> {
    let path = file
        .to_str()?
        .strip_prefix("src/")?
        .trim_start_matches("cli/commands/");
    for (prefix, specific_flag, commands) in SPECIFIC_FLAGS {
        if path.starts_with(prefix) && flag == *specific_flag {
            return Some(All(commands));
        }
    }
    let (_, printers) = MODULES
        .iter()
        .find(|(prefix, _)| path.starts_with(prefix))?;
    Some(*printers)
}
