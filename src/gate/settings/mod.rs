//! The user's own op-conductor settings, and which of them the gate passes to a release.
//!
//! Every setting is tested, replaced on purpose, or accepted by its name. Anything else is refused.
//!
//! 1. `parse` reads the servers of the file, and notes what the file does not contain.
//! 2. `precedence` chooses the one setting of each option that all test servers get.
//! 3. `validation` refuses the values on which op-conductor would exit.
//! 4. `untested` lists what is neither tested nor replaced, which includes the flags that `required`
//!    misses. No container has started so far.
//! 5. `selection` gives each release its settings, and finds those that it rejects or does not read.

mod deployed_image;
mod names;
mod parse;
mod precedence;
mod release_settings;
mod required;
mod selection;
mod untested;
mod validation;
mod values;
mod verbatim;

use std::collections::BTreeSet;
use std::path::Path;

use serde::Serialize;

pub(crate) use self::deployed_image::ImageError;
pub(super) use self::names::{ROLLUP_CONFIG_FLAG, clear_addresses, variable_for_flag};
use self::names::{
    find_flag, is_address, is_in_known_group, is_port, is_switch, option_name, usual_flag,
};
use self::parse::{FileError, Server, Setting, Value};
pub(super) use self::parse::{Launch, Program};
use self::precedence::{OptionSettings, boolean, group_by_option};
use self::release_settings::PAUSED;
pub(super) use self::release_settings::{Phase, ReleaseSettings};
use self::required::REQUIRED_FLAGS_SUBJECT;
pub(crate) use self::selection::{IgnoreReason, IgnoredSetting};
pub(super) use self::selection::{Interface, Selection, select};
pub(crate) use self::untested::Untested;
use self::untested::find_untested;
pub(super) use self::untested::program_name;
use self::values::{may_be_address, parse_go_boolean};
pub(crate) use self::verbatim::VerbatimFlag;
use super::RPC_PORT;
use super::image::{Deployment, User};
use super::interface::conductor_help::FlagVariables;
use super::interface::{AcceptedNames, Change, ChangeKind, ChangeName};
use crate::payload::{Flag, Role};

/// The reasons to refuse a settings file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SettingsError {
    #[error(transparent)]
    File(#[from] FileError),
    /// The file sets nothing. The `items` may show where the settings are.
    #[error("the file has no flag and no variable of op-conductor")]
    NoSettings { items: Vec<Untested> },
    /// The user has neither supplied nor accepted the `items`.
    #[error("gate cannot test all that op-conductor gets")]
    Untested {
        items: Vec<Untested>,
        /// The flag that accepts the items, together with the names that are already accepted.
        accept_flag: String,
    },
}

/// The identity of a settings file, for the reports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct SettingsFile {
    /// The path, as the user wrote it.
    pub path: String,
    /// Whether only the old release of an upgrade gets the file.
    #[serde(rename = "old")]
    pub is_old: bool,
    /// The SHA-256 of the file's bytes, in hexadecimal digits.
    pub sha256: String,
}

/// The user's description of a deployment, as the command line gives it.
#[derive(Debug, Clone, Default)]
pub(crate) struct SettingsInput<'a> {
    /// The text of the settings file.
    pub file: Option<&'a str>,
    pub source: Option<SettingsFile>,
    /// The content of the rollup configuration file.
    pub rollup: Option<Vec<u8>>,
    pub verbatim: Vec<VerbatimFlag>,
    pub container: ContainerFlags,
    pub accepted: &'a [ChangeName],
}

/// The flags that take precedence over a container's user and root file system in the file.
#[derive(Debug, Clone, Default)]
pub(crate) struct ContainerFlags {
    /// The user, as `USER[:GROUP]`.
    pub user: Option<String>,
    pub read_only: Option<bool>,
}

/// The user's rollup configuration and op-conductor settings.
#[derive(Debug, Default)]
pub(crate) struct Settings {
    pub(super) source: Option<SettingsFile>,
    /// The content of the rollup configuration file.
    pub(super) rollup: Option<Vec<u8>>,
    /// The notes on the parts of the deployment that are not tested, and that the user has accepted.
    pub(super) accepted_untested: Vec<Change>,
    /// The numbers of the lines of a list that contain no op-conductor setting.
    pub(super) other_lines: Vec<usize>,
    /// The servers of the file. Without a file, there are none.
    servers: Vec<Server>,
    options: Vec<OptionSettings>,
    verbatim: Vec<VerbatimFlag>,
    /// The user as `USER[:GROUP]`, or as `:GROUP` if the image's own user stays.
    user: Option<String>,
    is_read_only: bool,
    accepts_missing_flags: bool,
}

impl Settings {
    /// Reads the settings. Fails unless each part of the file can be tested, is replaced on purpose,
    /// or is accepted.
    pub(crate) fn new(input: SettingsInput<'_>) -> Result<Settings, SettingsError> {
        let file = input
            .file
            .map(parse::parse)
            .transpose()?
            .unwrap_or_default();
        let accepted = AcceptedNames::new(input.accepted);
        let required_flags = ChangeName::new(ChangeKind::Untested, REQUIRED_FLAGS_SUBJECT);
        let mut settings = Settings {
            source: input.source,
            accepts_missing_flags: accepted.contains(&required_flags),
            rollup: input.rollup,
            other_lines: file.other_lines,
            options: group_by_option(&file.servers),
            servers: file.servers,
            verbatim: input.verbatim,
            ..Settings::default()
        };
        settings.validate()?;
        settings.choose_container_settings(&input.container);

        let mut items = find_untested(&settings, &file.omissions, &input.container);
        // A variable such as `OP_CONDUCTOR_IMAGE` does not make a file one of op-conductor's settings.
        let sets_something = settings
            .all_settings()
            .any(|setting| setting.is_flag() || is_in_known_group(&setting.name));
        if input.file.is_some() && !sets_something {
            return Err(SettingsError::NoSettings { items });
        }
        let excused = items.extract_if(.., |item| accepted.contains(&item.name));
        let title = settings.title();
        settings.accepted_untested = excused
            .map(|item| item.into_accepted_change(title))
            .collect();
        if !items.is_empty() {
            let names = Vec::from_iter(items.iter().map(|item| item.name.clone()));
            let accept_flag = accepted.flag_with(&names);
            return Err(SettingsError::Untested { items, accept_flag });
        }
        Ok(settings)
    }

    /// Returns the words by which a message refers to these settings.
    pub(super) fn title(&self) -> &'static str {
        if self.source.as_ref().is_some_and(|file| file.is_old) {
            "the old settings"
        } else {
            "the settings"
        }
    }

    /// Takes the user and the kind of root file system from the `flags`, or else from the file.
    fn choose_container_settings(&mut self, flags: &ContainerFlags) {
        let mut user = None;
        let mut is_read_only = false;
        for server in self.configured_servers() {
            let security = &server.security;
            user = user.or(security.user.as_ref().and_then(Value::literal));
            let read_only = security.read_only.as_ref().and_then(Value::literal);
            is_read_only |= read_only.is_some_and(is_yaml_true);
        }
        self.user = flags.user.clone().or(user.map(str::to_owned));
        self.is_read_only = flags.read_only.unwrap_or(is_read_only);
    }

    /// Returns how the deployment runs an image whose own user is `image_user`.
    pub(super) fn deployment(&self, image_user: &User) -> Deployment {
        let user = match self.user.as_deref() {
            Some(group) if group.starts_with(':') && image_user.name().is_empty() => {
                Some(format!("0{group}"))
            }
            Some(group) if group.starts_with(':') => Some(format!("{}{group}", image_user.name())),
            user => user.map(str::to_owned),
        };
        Deployment {
            user,
            is_read_only: self.is_read_only,
        }
    }

    /// Returns whether the deployment replaces the user of its image.
    pub(super) fn sets_user(&self) -> bool {
        self.user
            .as_ref()
            .is_some_and(|user| !user.starts_with(':'))
    }

    /// Returns whether the kubelet would refuse to start a container that runs as `user`.
    /// (pkg/kubelet/kuberuntime/security_context_others.go `verifyRunAsNonRoot`)
    pub(super) fn forbids_user(&self, user: &User) -> bool {
        let is_non_root = user.name().parse::<u64>().is_ok_and(|uid| uid != 0);
        let mut servers = self.configured_servers();
        !is_non_root && servers.any(|server| server.security.requires_non_root)
    }

    /// Returns the different ways in which the servers are started, in the order of the file.
    pub(super) fn launches(&self) -> Vec<&Launch> {
        let mut seen = BTreeSet::new();
        let launches = self.configured_servers().map(|server| &server.launch);
        launches.filter(|launch| seen.insert(*launch)).collect()
    }

    /// Returns the paths that a volume covers in the container of any server.
    pub(super) fn mount_points(&self) -> BTreeSet<&str> {
        self.configured_servers()
            .flat_map(|server| &server.mount_points)
            .map(String::as_str)
            .collect()
    }

    /// Returns the storage directory of a container that cannot write to it, because its root file
    /// system is read-only, and neither the file nor `image_volumes` has a volume for it.
    pub(super) fn find_read_only_storage(&self, image_volumes: &[String]) -> Option<&str> {
        for server in self.configured_servers() {
            let read_only = server.security.read_only.as_ref().and_then(Value::literal);
            let storage = server.find("raft.storage.dir");
            let Some(directory) = storage.and_then(|setting| setting.value.literal()) else {
                continue;
            };
            let path = Path::new(directory);
            let mut volumes = server.mount_points.iter().chain(image_volumes);
            // A volume may also hold only the server's own subdirectory.
            let has_volume = volumes
                .any(|volume| path.starts_with(volume) || Path::new(volume).starts_with(path));
            if self.is_read_only
                && read_only.is_some_and(is_yaml_true)
                && path.is_absolute()
                && !has_volume
            {
                return Some(directory);
            }
        }
        None
    }

    /// Returns whether the user has given a settings file, by which some server starts unpaused.
    pub(super) fn starts_unpaused(&self) -> bool {
        if self.servers.is_empty() {
            return false;
        }
        if let Some(flag) = self.find_verbatim(PAUSED) {
            return parse_go_boolean(flag.value()) != Some(true);
        }
        let effective = self
            .find_option(PAUSED)
            .map_or(&[][..], |option| &option.effective);
        let paused = effective
            .iter()
            .filter(|setting| setting.value == Value::External || boolean(setting) == Some(true));
        paused.count() < self.configured_servers().count()
    }

    /// Returns the flags, without dashes, that a release must have to get the user's settings and the
    /// gate's own. `variables` are those that the release is known to read.
    pub(super) fn flag_names(&self, variables: &FlagVariables) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for flag in Flag::all() {
            let has_test_value = flag.test_values.if_unset.is_some();
            if flag.is_set_by_gate() || flag.is_used_by_checks || has_test_value {
                names.insert(flag.name.to_owned());
            }
        }
        names.extend(self.verbatim.iter().map(|flag| flag.name.clone()));
        for setting in self.all_settings() {
            if !variables.contains_key(&setting.name) {
                names.insert(usual_flag(&setting.name));
            }
        }
        names
    }

    /// Returns whether the user gives every server one of the `names`, which are a flag with its
    /// dashes and the flag's variables. A value from outside the file may be unset, so it does not count.
    pub(super) fn sets_for_every_server(&self, names: &[&str]) -> bool {
        let is_verbatim = self
            .verbatim
            .iter()
            .any(|flag| names.contains(&format!("--{}", flag.name).as_str()));
        let is_in_file = self.servers.iter().all(|server| {
            let mut settings = server.settings.iter();
            let last = settings.rfind(|setting| names.contains(&setting.name.as_str()));
            last.is_some_and(|setting| setting.value != Value::External && !is_unset(setting))
        });
        is_verbatim || (is_in_file && !self.servers.is_empty())
    }

    /// Returns the value with which a release gets `setting`, or the reason why none gets it.
    fn value_to_apply<'a>(&self, setting: &'a Setting) -> Result<&'a str, IgnoreReason> {
        if let Some(reason) = self.find_replacement(setting) {
            return Err(reason);
        }
        let flag = find_flag(&setting.name);
        match &setting.value {
            Value::Literal(value) if flag.is_none() && may_be_address(value) => {
                Err(IgnoreReason::PossibleAddress)
            }
            Value::Literal(value) => Ok(value),
            Value::External => flag
                .and_then(|flag| flag.test_values.if_unknown)
                .ok_or(IgnoreReason::NoValue),
        }
    }

    /// Returns the reason why the gate replaces or ignores a setting on purpose, if it does.
    fn find_replacement(&self, setting: &Setting) -> Option<IgnoreReason> {
        let name = &setting.name;
        let takes_rpc_port = is_port(name) && setting.value == Value::Literal(RPC_PORT.to_string());
        let is_replaced = find_flag(name).is_some_and(|flag| {
            flag.is_set_by_gate() || (flag.role == Role::ForkOverride && self.rollup.is_none())
        });
        if is_replaced || takes_rpc_port {
            Some(IgnoreReason::SetByGate)
        } else if self.find_verbatim(name).is_some() {
            Some(IgnoreReason::Overridden)
        } else if is_address(name) {
            Some(IgnoreReason::PossibleAddress)
        } else {
            None
        }
    }

    /// Returns the flags and the variables that the user has set, as they are spelled.
    pub(super) fn names(&self) -> Vec<String> {
        let in_file = self.all_settings().map(|setting| setting.name.clone());
        let verbatim = self.verbatim.iter().map(|flag| format!("--{}", flag.name));
        in_file.chain(verbatim).collect()
    }

    /// Names each option that some server gets differently than with the `old` settings, and says how.
    /// The values are left out, because they may be secret.
    pub(super) fn describe_changes_since(&self, old: &Settings) -> Vec<String> {
        let mut changes = Vec::new();
        for option in &self.options {
            let name = &option.chosen.name;
            match old.find_option(name) {
                None => changes.push(format!("{name} is new")),
                Some(before) if !option.has_same_values(before) => {
                    changes.push(format!("{name} has another value"));
                }
                Some(_) => {}
            }
        }
        for name in old.options.iter().map(|option| &option.chosen.name) {
            if self.find_option(name).is_none() {
                changes.push(format!("{name} is removed"));
            }
        }
        changes
    }

    /// Returns the settings of all servers, including those that others override.
    fn all_settings(&self) -> impl Iterator<Item = &Setting> {
        self.servers.iter().flat_map(|server| &server.settings)
    }

    /// Returns the servers that have a setting. A container without one only borrows op-conductor's
    /// image for another job, or has an omission that the user must accept.
    fn configured_servers(&self) -> impl Iterator<Item = &Server> {
        self.servers
            .iter()
            .filter(|server| !server.settings.is_empty())
    }

    /// Returns the file's settings of the same option as `name`.
    fn find_option(&self, name: &str) -> Option<&OptionSettings> {
        let option = option_name(name);
        let mut options = self.options.iter();
        options.find(|other| option_name(&other.chosen.name) == option)
    }

    /// Returns the last verbatim flag that sets the same option as `name`.
    fn find_verbatim(&self, name: &str) -> Option<&VerbatimFlag> {
        let option = option_name(name);
        let mut flags = self.verbatim.iter();
        flags.rfind(|flag| option_name(&flag.name) == option)
    }
}

fn is_empty_variable(setting: &Setting) -> bool {
    !setting.is_flag() && setting.value.literal() == Some("")
}

/// Returns whether `setting` is an empty variable that leaves a number or a duration at its default.
/// An empty variable of a switch means false. (urfave/cli v2 flag_bool.go, flag_uint64.go `Apply`)
fn is_unset(setting: &Setting) -> bool {
    is_empty_variable(setting) && !is_switch(&setting.name)
}

/// Returns whether Kubernetes and Compose, which follow YAML 1.1 in this, read `text` as true.
fn is_yaml_true(text: &str) -> bool {
    ["true", "yes", "y", "on"].contains(&text.to_ascii_lowercase().as_str())
}

#[cfg(test)]
mod tests;
