//! Points to the right subcommand or flag after a guess that failed.

use std::path::Path;

use clap::Command;

use super::args::aliases::is_alias;
use super::args::argv::Argv;
use super::args::rpc_targets::is_http_url;
use crate::payload::Release;

/// The subcommands, each with other words for its job. clap would suggest a name that is merely
/// spelled similarly.
const SUBCOMMAND_SYNONYMS: [(&str, &[&str]); 18] = [
    ("explain", &["changelog", "changes"]),
    ("gate", &["test", "upgrade"]),
    ("generate", &["create", "init", "new"]),
    ("info", &["inspect", "show"]),
    ("log diff", &["compare", "diff"]),
    ("member", &["members", "membership", "replace"]),
    ("member add", &["add", "add-server", "join", "promote"]),
    ("member drain", &["drain", "restart"]),
    ("member list", &["leader"]),
    ("member pause", &["pause"]),
    ("member remove", &["leave", "remove", "remove-server"]),
    ("member resume", &["resume", "unpause"]),
    ("member set-address", &["move", "set-address"]),
    (
        "member transfer",
        &["failover", "move-leader", "transfer", "transfer-leader"],
    ),
    ("salvage", &["fix", "repair"]),
    ("status", &["health"]),
    ("undo", &["revert", "rollback"]),
    ("verify", &["check", "doctor", "validate"]),
];

/// Returns the subcommand that does what the unknown subcommand `typed` names.
pub(super) fn subcommand_for(typed: &str, argv: &Argv<'_>) -> Option<&'static str> {
    let (name, _) = SUBCOMMAND_SYNONYMS
        .iter()
        .find(|(_, synonyms)| synonyms.contains(&typed))?;
    // After `member`, only the second word of a name is left to type.
    let command = argv.invoked_command();
    let name = match name.split_once(' ') {
        Some((parent, rest)) if parent == command.get_name() => rest,
        _ => name,
    };
    command.find_subcommand(name.split(' ').next()?)?;
    Some(name)
}

/// Returns the subcommands of a command such as `recover`, which was used without one of them.
pub(super) fn nested_subcommands_tip(argv: &Argv<'_>) -> Option<String> {
    let parent = argv.subcommand_name()?;
    let names: Vec<&str> = argv
        .invoked_command()
        .get_subcommands()
        .filter(|command| !command.is_hide_set() && command.get_name() != "help")
        .map(Command::get_name)
        .collect();
    Some(format!(
        "{parent} needs one of these commands: {}",
        names.join(", ")
    ))
}

/// Returns a tip if the flag that clap has rejected is an alias that cannot be used in this way.
pub(super) fn alias_tip(flag: &str, argv: &Argv<'_>) -> Option<String> {
    if !is_alias(flag) {
        return None;
    }
    if argv.subcommand_name().is_none() {
        return Some(format!("put {flag} after the name of the command"));
    }
    if argv.alias(flag.as_ref()).is_some() {
        return Some(format!("pass {flag} as a separate argument"));
    }
    if flag != "-o" {
        return None;
    }
    let mut tip = "this command prints its result. To save it, append > FILE".to_owned();
    if argv.flag("--format").is_some() {
        tip += ". For JSON output, pass --json";
    }
    Some(tip)
}

/// Returns a hint if a command line that has failed was meant for another command on backups.
pub(super) fn backup_command_hint(argv: &Argv<'_>) -> Option<String> {
    backups_hint(argv).or_else(|| snapshot_hint(argv))
}

/// Returns a hint for `snapshot save` and `snapshot restore`, with which etcdctl, Consul and Vault
/// handle backups. `snapshot` treats `save` or `restore` as a directory.
fn snapshot_hint(argv: &Argv<'_>) -> Option<String> {
    if argv.subcommand_name() != Some("snapshot") {
        return None;
    }
    let directory = argv.values_of("--state-dir").pop()?;
    let is_etcd_subcommand = directory == "save" || directory == "restore";
    if !is_etcd_subcommand || Path::new(&directory).exists() {
        return None;
    }
    let hint = "`snapshot` only reads Raft's snapshots. To save or restore the state, use \
                `op-conductor-init backup` or `op-conductor-init restore`";
    Some(hint.to_owned())
}

/// Returns a hint if a command line such as `backup list DIR`, which has failed, names a subcommand
/// of `backups` where `backup` expects a directory.
fn backups_hint(argv: &Argv<'_>) -> Option<String> {
    if argv.subcommand_name() != Some("backup") {
        return None;
    }
    let typed = argv.first_typed_directory()?;
    let backups = argv.root_command().find_subcommand("backups")?;
    let name = backups.find_subcommand(typed)?.get_name();
    if Path::new(typed).exists() {
        return None;
    }
    Some(format!(
        "did you mean `op-conductor-init backups {name}`? `backup` only creates a backup"
    ))
}

/// Returns a tip if the `flag` of `backup` that clap has rejected asks for a retention.
pub(super) fn retention_tip(flag: &str, argv: &Argv<'_>) -> Option<String> {
    (argv.subcommand_name() == Some("backup") && flag.starts_with("--keep")).then(|| {
        "to remove old backups, run `op-conductor-init backups prune DIR --keep N`".to_owned()
    })
}

/// Returns a tip if the `flag` of `status` that clap has rejected is one of `verify`.
pub(super) fn verify_tip(flag: &str, argv: &Argv<'_>) -> Option<String> {
    let long = flag.strip_prefix("--")?;
    let verify = argv.root_command().find_subcommand("verify")?;
    let is_flag_of_verify = verify
        .get_arguments()
        .any(|arg| arg.get_long() == Some(long));
    (argv.subcommand_name() == Some("status") && is_flag_of_verify)
        .then(|| "to check state files, run `op-conductor-init verify DIR`".to_owned())
}

/// Returns a tip if the `flag` that clap has rejected is the one with which op-conductor-ops takes
/// its config.toml.
pub(super) fn members_tip(flag: &str, argv: &Argv<'_>) -> Option<String> {
    if flag != "--config" && flag != "-c" {
        return None;
    }
    let name = ["--members", "--expect"]
        .into_iter()
        .find(|name| argv.flag(name).is_some());
    match name {
        Some(name) => Some(format!(
            "give the config.toml of op-conductor-ops in {name}"
        )),
        None if argv.subcommand_name().is_none() => Some(
            "give the config.toml of op-conductor-ops in --members, after the name of the command"
                .to_owned(),
        ),
        None => None,
    }
}

/// Returns a tip if the `argument` that clap has rejected is a URL that lacks its flag.
pub(super) fn url_tip(argument: &str, argv: &Argv<'_>) -> Option<String> {
    argv.flag("--conductor-rpc")?;
    is_http_url(argument).then(|| "give the URL of an op-conductor in --conductor-rpc".to_owned())
}

/// The forms in which `gate` takes releases.
const GATE_FORMS: &str =
    "to test an upgrade, pass --upgrade OLD..NEW. To test one release, pass --target RELEASE";

const CHANGES_TIP: &str = "to see what changes between two releases of op-conductor, run \
                           `op-conductor-init explain OLD..NEW`";

/// Returns a tip if the `argument` of `gate` that clap has rejected has a known intention. Anything
/// but a flag may be meant to name a release, as in `gate OLD NEW`.
pub(super) fn gate_tip(argument: &str, argv: &Argv<'_>) -> Option<String> {
    if argv.subcommand_name() != Some("gate") {
        return None;
    }
    let tip = match argument {
        "--from" | "--to" | "--old" | "--new" => GATE_FORMS,
        "--dry-run" => CHANGES_TIP,
        "--env-file" | "--settings" => {
            "give op-conductor's settings to `gate --conductor-settings FILE`"
        }
        "--markdown" => "to write Markdown, pass --format markdown, and append > FILE",
        "--list-versions" | "--list-releases" => {
            "to list the releases, run `op-conductor-init explain reference/compatibility#releases`"
        }
        _ if argument.starts_with('-') => return None,
        _ => GATE_FORMS,
    };
    Some(tip.to_owned())
}

/// Returns a tip if the unknown subcommand `typed` may ask about an upgrade of op-conductor.
pub(super) fn upgrade_tip(typed: &str) -> Option<String> {
    match typed {
        "changes" | "changelog" | "compare" | "diff" => Some(CHANGES_TIP.to_owned()),
        "upgrade" => Some(
            "for the steps of an upgrade, run `op-conductor-init explain guides/upgrade`"
                .to_owned(),
        ),
        _ => None,
    }
}

/// Returns a hint if `gate` has failed for a missing directory that is named like a release or
/// an upgrade.
pub(super) fn release_name_hint(argv: &Argv<'_>) -> Option<&'static str> {
    let typed = argv.first_typed_directory()?.to_str()?;
    let first_name = typed.split("..").next()?;
    let is_release = first_name.parse::<Release>().is_ok();
    let is_misplaced = argv.subcommand_name() == Some("gate")
        && is_release
        && Path::new(typed).symlink_metadata().is_err();
    is_misplaced.then_some(GATE_FORMS)
}
