//! Finds the parts of a deployment that the gate can neither test nor replace on purpose.
//!
//! The run is refused until the user has supplied or accepted each of them.
//!
//! | Item | Name for `--accept` |
//! |---|---|
//! | A value that is not in the file, such as `$VARIABLE` | `untested:raft.trailing-logs` |
//! | A variable in place of arguments | `untested:EXTRA_ARGS` |
//! | All other commands of a script | `untested:script` |
//! | An entry point other than op-conductor or `sh -c` | `untested:entrypoint` |
//! | A program that is on a volume, or whose path has a variable | `untested:program` |
//! | A missing required flag | `untested:required-flags` |
//! | A missing object in `envFrom` | `untested:configmap/NAME` |
//! | Compose's `env_file`, `extends` or `include` | `untested:env_file` |
//! | Another container that may run op-conductor | `untested:container/NAME` |
//! | A user that is a variable, or differs between the servers | `untested:user` |
//! | A setting in which the servers differ | `setting:raft.trailing-logs` |
//!
//! A value is also missing if it is a command substitution or a key of a missing Secret, or if it
//! is assigned under a condition. A value may be missing if the gate ignores its setting anyway.
//! Another container may run op-conductor if its image is a variable, or if it has a server id of
//! its own. The servers may differ in their ids, addresses, ports and `--raft.bootstrap`.

use std::collections::BTreeSet;
use std::fmt;

use super::names::{ROLLUP_CONFIG_FLAG, is_port, usual_flag};
use super::parse::{Omission, OmissionKind, Server, Value};
use super::precedence::{OptionSettings, boolean, have_same_value};
use super::release_settings::BOOTSTRAP;
use super::required::REQUIRED_FLAGS_SUBJECT;
use super::{ContainerFlags, Settings};
use crate::gate::interface::{Change, ChangeKind, ChangeName, ChangeStatus};

const PROGRAM_SUBJECT: &str = "program";

/// Returns the name that accepts a program which is not the image's.
pub(in crate::gate) fn program_name() -> ChangeName {
    ChangeName::new(ChangeKind::Untested, PROGRAM_SUBJECT)
}

/// A part of a deployment that the gate cannot test.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Untested {
    /// The value of `--accept` that excuses the item.
    pub name: ChangeName,
    line: usize,
    problem: String,
    /// The way to supply the item, as an instruction.
    remedy: String,
}

impl Untested {
    fn new(subject: &str, line: usize, problem: String, remedy: &str) -> Untested {
        // The name must be one item of a list, and one word of a shell.
        let subject = subject.replace(|c: char| !c.is_alphanumeric() && !"./-".contains(c), "_");
        Untested {
            name: ChangeName::new(ChangeKind::Untested, &subject),
            line,
            problem,
            remedy: remedy.to_owned(),
        }
    }

    /// Returns the note that a report has for the item, once the user has accepted it. `title` names
    /// the file.
    pub(super) fn into_accepted_change(self, title: &str) -> Change {
        Change {
            name: self.name,
            status: ChangeStatus::Accepted,
            description: format!("line {} of {title}: {}", self.line, self.problem),
        }
    }
}

impl fmt::Display for Untested {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}. {}", self.line, self.problem, self.remedy)
    }
}

/// Returns the untested parts of the settings, in the order of their lines. Each name occurs once.
pub(super) fn find_untested(
    settings: &Settings,
    omissions: &[Omission],
    flags: &ContainerFlags,
) -> Vec<Untested> {
    let mut items = Vec::from_iter(omissions.iter().map(describe_omission));
    // A job that only borrows op-conductor's image has no settings, and cannot differ from a server.
    let configured_count = settings.configured_servers().count();
    for option in &settings.options {
        if settings.find_replacement(&option.chosen).is_none() && !is_port(&option.chosen.name) {
            items.extend(find_external_value(option));
            items.extend(find_difference(settings, option, configured_count));
        }
    }
    let servers = Vec::from_iter(settings.configured_servers());
    for server in &servers {
        items.extend(find_missing_flags(settings, server));
        items.extend(find_missing_builder_url(settings, server));
    }
    if flags.user.is_none() {
        items.extend(find_untested_user(&servers));
    }
    if flags.read_only.is_none() {
        items.extend(find_untested_read_only(&servers));
    }

    items.sort_by_key(|item| item.line);
    let mut names = BTreeSet::new();
    items.retain(|item| names.insert(item.name.to_string()));
    items
}

fn describe_omission(omission: &Omission) -> Untested {
    const USE_LIST: &str = "Pass the list of a running op-conductor";
    const RENDER: &str = "Pass the output of `docker compose config`";
    const ADD_FLAGS: &str =
        "Write them into the file, or pass them with --conductor-flag and accept this item";
    let (subject, problem, remedy) = match &omission.kind {
        OmissionKind::Script => (
            "script".to_owned(),
            "the script has commands that gate does not run, and that may change the settings"
                .to_owned(),
            USE_LIST,
        ),
        OmissionKind::Start => (
            "start".to_owned(),
            "this command may start op-conductor, and gate tests none of its flags".to_owned(),
            USE_LIST,
        ),
        OmissionKind::Arguments(Some(variable)) => (
            variable.clone(),
            format!("${variable} may add flags"),
            ADD_FLAGS,
        ),
        OmissionKind::Arguments(None) => (
            "arguments".to_owned(),
            "an argument is not in the file, and may add flags".to_owned(),
            ADD_FLAGS,
        ),
        OmissionKind::FlagsInVariable(variable) => (
            variable.clone(),
            format!("{variable} contains flags, but the file has no command that passes them"),
            "Put the flags in a line of their own",
        ),
        OmissionKind::EntryPoint => (
            "entrypoint".to_owned(),
            "the container starts a program that may change the settings".to_owned(),
            USE_LIST,
        ),
        OmissionKind::ProgramPath => (
            PROGRAM_SUBJECT.to_owned(),
            "the file does not determine the path of op-conductor's program".to_owned(),
            "Write the path into the file",
        ),
        OmissionKind::Object(object) => (
            object.clone(),
            format!("{object} is not in the file, and may set variables"),
            "Add that object to the file",
        ),
        OmissionKind::ComposeKey(key) => (
            (*key).to_owned(),
            format!("`{key}` may add settings that are not in the file"),
            RENDER,
        ),
        OmissionKind::Container(name) => (
            format!("container/{name}"),
            format!("{name} may run op-conductor, although the file does not name that program"),
            "Pass the output of `docker compose config`, or test that server's list separately",
        ),
    };
    Untested::new(&subject, omission.line, problem, remedy)
}

fn find_external_value(option: &OptionSettings) -> Option<Untested> {
    let mut settings = option.effective.iter();
    let setting = settings.find(|setting| setting.value == Value::External)?;
    let flag = usual_flag(&setting.name);
    Some(Untested::new(
        &flag,
        setting.line,
        format!("the file does not determine the value of {}", setting.name),
        &format!("Pass --conductor-flag=--{flag}=VALUE"),
    ))
}

/// Describes an option whose tested value some of the `server_count` servers do not have.
fn find_difference(
    settings: &Settings,
    option: &OptionSettings,
    server_count: usize,
) -> Option<Untested> {
    let OptionSettings {
        chosen, effective, ..
    } = option;
    let flag = usual_flag(&chosen.name);
    // Only one server bootstraps, and each may have its own id.
    let differs_by_nature = flag == BOOTSTRAP || flag.ends_with(".id") || flag.ends_with("-id");
    if differs_by_nature || settings.value_to_apply(chosen).is_err() {
        return None;
    }
    let different = effective
        .iter()
        .find(|other| other.value != Value::External && !have_same_value(other, chosen));
    let other_value = match different {
        Some(other) => format!("the value in line {}", other.line),
        None if effective.len() < server_count => "the default that another server has".to_owned(),
        None => return None,
    };
    Some(Untested {
        name: ChangeName::new(ChangeKind::Setting, &flag),
        line: chosen.line,
        problem: format!(
            "the servers differ in --{flag}, and gate tests this value but not {other_value}"
        ),
        remedy: format!("Run gate once for each value, with --conductor-flag=--{flag}=VALUE"),
    })
}

/// Describes the required flags that a server lacks, and that the gate would supply. The rollup
/// configuration is an item only once the user has accepted that it is supplied.
fn find_missing_flags(settings: &Settings, server: &Server) -> Option<Untested> {
    let mut missing = settings.missing_flags(server);
    if !settings.accepts_missing_flags {
        missing.retain(|flag| flag.name != ROLLUP_CONFIG_FLAG && !server.has_omissions);
    }
    if missing.is_empty() {
        return None;
    }
    let flags = Vec::from_iter(missing.iter().map(|flag| flag.name)).join(", --");
    Some(Untested::new(
        REQUIRED_FLAGS_SUBJECT,
        server.line,
        format!("op-conductor requires --{flags}, which the file does not set"),
        "Add each flag to the file, or accept this item if the image or another file sets it",
    ))
}

/// Describes a server that would start only because the gate gives it the URL of rollup-boost.
fn find_missing_builder_url(settings: &Settings, server: &Server) -> Option<Untested> {
    const SWITCH: &str = "rollup-boost.next-enabled";
    const URL_FLAG: &str = "rollup-boost.next-healthcheck-url";
    let switch = server.find(SWITCH)?;
    let has_url = settings.find_verbatim(URL_FLAG).is_some()
        || server
            .find(URL_FLAG)
            .is_some_and(|url| url.value.literal() != Some(""));
    if boolean(switch) != Some(true) || has_url {
        return None;
    }
    Some(Untested::new(
        URL_FLAG,
        switch.line,
        format!("with --{SWITCH}, op-conductor exits without --{URL_FLAG}"),
        "Add that flag to the file",
    ))
}

fn find_untested_user(servers: &[&Server]) -> Option<Untested> {
    let first = &servers.first()?.security.user;
    for server in servers {
        let problem = match &server.security.user {
            Some(Value::External) => "the file does not determine the container's user",
            user if user != first => "the container has another user than the first server",
            _ => continue,
        };
        let remedy = "Pass --user";
        return Some(Untested::new(
            "user",
            server.line,
            problem.to_owned(),
            remedy,
        ));
    }
    None
}

fn find_untested_read_only(servers: &[&Server]) -> Option<Untested> {
    let server = servers
        .iter()
        .find(|server| server.security.read_only == Some(Value::External))?;
    let problem = "the file does not determine whether the root file system is read-only";
    let remedy = "Pass --read-only or --no-read-only";
    Some(Untested::new(
        "read-only",
        server.line,
        problem.to_owned(),
        remedy,
    ))
}
