//! Sets flags from environment variables and config files.
//!
//! The name of a variable consists of the prefix, the subcommand and the flag. For example,
//! `OP_CONDUCTOR_INIT_LOG_IMPORT_PAGE_SIZE` sets `--page-size` of `log import`. [`names`] has the
//! exceptions. A flag overrides a variable, which overrides a config file. Values are trimmed and
//! an empty value counts as unset, because they often come from templates and files.
//!
//! The values are added to the command line instead of being read by clap's `Arg::env`. That
//! feature reads only one variable per flag, does not trim it, knows no config files, and fails if
//! a variable conflicts with a flag that should override it.

mod clap_adapter;
mod default_cluster;
mod false_switches;
mod names;
mod suggest;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use anyhow::anyhow;
use clap::{Arg, ArgGroup, Command};
pub(crate) use clap_adapter::{add_env_vars_to_help, allow_switch_values};
use default_cluster::{CLUSTER_ENV_VAR, CLUSTER_KEYS};
use false_switches::{is_false_switch, remove_false_switches};
use names::{ENV_PREFIX, all_flag_names, env_var_for_key, flag_names, to_env_case};

use super::argv::{Argv, is_repeatable};
use super::config::{self, ConfigEntry};
use super::normalize::split_flag_value;
use super::special_flags::{
    CLIENTS_FLAG, FORCE_FLAG, HEAD_FILE_FLAG, HEADER_FLAG, MEMBER_LIST_FLAGS, MEMBERS_FILE_FLAG,
};
use crate::cli::failure::Failure;

/// The variable that turns the trace on. It has no flag and no config key.
pub(crate) const TRACE_ENV_VAR: &str = "OP_CONDUCTOR_INIT_TRACE";
/// Variables of the Go tool of the same name that are accepted and have no effect.
const IGNORED_ENV_VARS: [&str; 4] = ["LOG_LEVEL", "LOG_FORMAT", "LOG_COLOR", "LOG_PID"];

/// The values that environment variables and config files provide for flags.
pub(crate) struct Environment {
    env_vars: Settings,
    /// The settings of each config file. An earlier file overrides a later one.
    config_files: Vec<Settings>,
}

/// The settings of one source, by the name of their environment variable.
type Settings = BTreeMap<String, Setting>;

/// The value of an environment variable or a config key.
struct Setting {
    /// The value, which is trimmed and not empty.
    value: OsString,
    /// Describes the source for messages, such as `verify.ignore in ci.toml`.
    origin: String,
    /// Whether the value can end in a comment. TOML's comments are removed when the file is parsed.
    may_have_comment: bool,
}

impl Environment {
    /// Collects the variables of this program from all `env_vars` of the process.
    pub(crate) fn new(env_vars: impl IntoIterator<Item = (OsString, OsString)>) -> Environment {
        let mut settings = Settings::new();
        for (name, value) in env_vars {
            let Ok(name) = name.into_string() else {
                continue;
            };
            let value = OsStr::from_bytes(value.as_bytes().trim_ascii());
            if is_own_env_var(&name) && !value.is_empty() {
                let origin = format!("the environment variable {name}");
                settings.insert(
                    name,
                    Setting {
                        value: value.to_owned(),
                        origin,
                        may_have_comment: true,
                    },
                );
            }
        }
        Environment {
            env_vars: settings,
            config_files: Vec::new(),
        }
    }

    /// Reads the config files that `OP_CONDUCTOR_INIT_CONFIG` lists.
    ///
    /// # Errors
    /// Returns the first error, which includes a key that sets no flag. The valid keys of all files
    /// are still read, because they may name the reports in which the failure must be recorded.
    pub(crate) fn read_config_files(&mut self, root: &Command) -> Result<(), Failure> {
        let Some(path_list) = self.env_vars.remove(&format!("{ENV_PREFIX}CONFIG")) else {
            return Ok(());
        };
        let known_keys: Vec<String> = all_flag_names(root)
            .into_iter()
            .flat_map(|flag| flag.config_keys)
            .chain(CLUSTER_KEYS.map(str::to_owned))
            .collect();

        let mut result = Ok(());
        for path in config::split_paths(&path_list.value) {
            if !path.as_os_str().is_empty() {
                let file_result = self.read_config_file(&path, &known_keys);
                result = result.and(file_result);
            }
        }
        result
    }

    /// Adds the valid settings of one config file, and returns its first error.
    fn read_config_file(&mut self, path: &Path, known_keys: &[String]) -> Result<(), Failure> {
        let file = config::read(path);
        let mut first_failure = file.failure;
        let mut settings = Settings::new();
        for ConfigEntry { key, value } in file.entries {
            if !is_valid_key(&key, known_keys) {
                first_failure.get_or_insert_with(|| unknown_key_failure(path, &key, known_keys));
            } else if !value.trim().is_empty() {
                let origin = format!("{key} in {}", path.display());
                settings.insert(
                    env_var_for_key(&key),
                    Setting {
                        value: value.trim().into(),
                        origin,
                        may_have_comment: false,
                    },
                );
            }
        }
        self.config_files.push(settings);
        first_failure.map_or(Ok(()), Err)
    }

    /// Returns all sources, in order of precedence.
    fn sources(&self) -> impl Iterator<Item = &Settings> {
        std::iter::once(&self.env_vars).chain(&self.config_files)
    }

    /// Returns the setting with the highest precedence that has the name `env_var`.
    fn get(&self, env_var: &str) -> Option<&Setting> {
        self.sources().find_map(|settings| settings.get(env_var))
    }

    /// Returns whether a variable or a config file sets `arg`, a flag of the last of `commands`.
    pub(crate) fn has_value(&self, commands: &[&Command], arg: &Arg) -> bool {
        flag_names(commands)
            .iter()
            .filter(|flag| flag.arg.get_id() == arg.get_id())
            .flat_map(|flag| &flag.env_vars)
            .any(|name| self.get(name).is_some())
    }

    /// Adds the values of the flags that `argv` lacks, and removes the switches that are false.
    /// Returns a note for each variable that is ignored, and for the default cluster.
    pub(crate) fn apply(&self, argv: &mut Argv<'_>) -> Vec<String> {
        for settings in self.sources().filter(|settings| !settings.is_empty()) {
            apply_settings(settings, argv);
        }
        let mut notes = Vec::new();
        notes.extend(self.apply_default_cluster(argv));
        notes.extend(self.ignored_members_note(argv));
        notes.extend(self.ignored_force_note(argv));
        remove_false_switches(argv);
        notes
    }

    /// Returns a note if `OP_CONDUCTOR_INIT_FORCE`, which only `generate` reads, is set for another
    /// subcommand that has `--force`.
    fn ignored_force_note(&self, argv: &Argv<'_>) -> Option<String> {
        let general_name = format!("{ENV_PREFIX}FORCE");
        let setting = self.get(&general_name)?;
        let force = flag_names(argv.commands())
            .into_iter()
            .find(|flag| flag.arg.get_long() == Some(FORCE_FLAG))?;
        if argv.has(force.arg) || force.env_vars.contains(&general_name) {
            return None;
        }
        Some(format!(
            "note: {} is ignored, because it applies only to `generate`. For this command, pass \
             --force or set {}",
            setting.origin,
            force.env_vars.first()?
        ))
    }

    /// Returns a warning for each variable that belongs to no flag of any subcommand.
    pub(crate) fn unknown_env_var_warnings(&self, root: &Command) -> Vec<String> {
        if self.env_vars.is_empty() {
            return Vec::new();
        }
        let mut known: BTreeSet<String> = IGNORED_ENV_VARS
            .iter()
            .map(|name| format!("{ENV_PREFIX}{name}"))
            .collect();
        known.insert(TRACE_ENV_VAR.to_owned());
        for flag in all_flag_names(root) {
            known.extend(flag.env_vars);
        }
        known.extend(CLUSTER_KEYS.map(env_var_for_key));

        let mut warnings = Vec::new();
        for name in self.env_vars.keys().filter(|name| !known.contains(*name)) {
            let mut warning =
                format!("warning: the environment variable {name} is unknown and has no effect");
            if let Some(similar) = suggest::similar_env_var(name, &known) {
                warning += &format!(". Did you mean {similar}?");
            }
            warnings.push(warning);
        }
        warnings
    }
}

/// Returns whether a variable is meant for this program. Kubernetes also sets variables with its
/// prefix, in every pod, if a service has the name of this program.
fn is_own_env_var(name: &str) -> bool {
    let Some(suffix) = name.strip_prefix(ENV_PREFIX) else {
        return false;
    };
    let is_from_kubernetes = suffix == "PORT"
        || suffix.starts_with("PORT_")
        || suffix.starts_with("SERVICE_HOST")
        || suffix.starts_with("SERVICE_PORT");
    !is_from_kubernetes
}

/// Returns whether a config key sets a flag. A build without `gate` accepts every key of that
/// subcommand, so that it can share a file with a build that has it.
fn is_valid_key(key: &str, known_keys: &[String]) -> bool {
    let key = to_env_case(key);
    let is_for_missing_gate = !cfg!(feature = "gate") && key.starts_with("GATE_");
    is_for_missing_gate || known_keys.iter().any(|known| to_env_case(known) == key)
}

fn unknown_key_failure(path: &Path, key: &str, known_keys: &[String]) -> Failure {
    let is_from_ops_config = key.starts_with("networks.") || key == "cert_path";
    let hint = if is_from_ops_config {
        Some(format!(
            "name the config.toml of op-conductor-ops in {CLUSTER_ENV_VAR} instead"
        ))
    } else {
        suggest::similar_config_key(key, known_keys)
            .map(|similar| format!("did you mean {similar}?"))
    };
    Failure::new(anyhow!(
        "{}: unknown configuration key {key}",
        path.display()
    ))
    .optional_hint(hint)
}

/// Adds the settings of one source to `argv`, except those that its flags override.
fn apply_settings(settings: &Settings, argv: &mut Argv<'_>) {
    // Settings of the same source do not override each other. If they conflict, clap reports it.
    let given_args = given_args(argv);
    let command = argv.invoked_command();

    for flag in flag_names(argv.commands()) {
        let Some(setting) = flag.env_vars.iter().find_map(|name| settings.get(name)) else {
            continue;
        };
        if argv.has(flag.arg)
            || given_args
                .iter()
                .any(|given| overrides(command, given, flag.arg))
        {
            continue;
        }
        for value in split_setting(flag.arg, setting) {
            argv.add(flag.arg, value, Some(setting.origin.clone()));
        }
    }
}

/// Returns the definitions of the arguments that `argv` has, except for false switches, which
/// override no other flag.
fn given_args<'a>(argv: &Argv<'a>) -> Vec<&'a Arg> {
    argv.declared_args()
        .filter(|arg| argv.has(arg) && !is_false_switch(argv, arg))
        .collect()
}

/// Returns whether the `given` flag overrides a setting for `other`, because it is the same flag or
/// an alternative to it.
fn overrides(command: &Command, given: &Arg, other: &Arg) -> bool {
    // Both flags can be given together, but a leftover file must not replace the clients' head.
    let is_clients_and_head_file =
        given.get_long() == Some(CLIENTS_FLAG) && other.get_long() == Some(HEAD_FILE_FLAG);
    given.get_id() == other.get_id()
        || is_clients_and_head_file
        || excludes(command, given, other)
        || excludes(command, other, given)
        || command
            .get_groups()
            .any(|group| are_alternatives(group, given, other))
}

/// Returns whether `first` declares a conflict with `second`, or is the file that replaces it.
fn excludes(command: &Command, first: &Arg, second: &Arg) -> bool {
    // clap allows these flags together, but a leftover list must not be mixed with a members file.
    let is_members_file_and_list = first.get_long() == Some(MEMBERS_FILE_FLAG)
        && second
            .get_long()
            .is_some_and(|long| MEMBER_LIST_FLAGS.contains(&long));
    is_members_file_and_list
        || command
            .get_arg_conflicts_with(first)
            .iter()
            .any(|conflict| conflict.get_id() == second.get_id())
}

/// Returns whether both flags are in `group`, and that group allows only one of its flags.
fn are_alternatives(group: &ArgGroup, first: &Arg, second: &Arg) -> bool {
    group.get_args().any(|id| id == first.get_id())
        && group.get_args().any(|id| id == second.get_id())
        && !group.clone().is_multiple()
}

/// Splits a setting into the values of `arg`. Only a repeatable flag can get more than one.
fn split_setting(arg: &Arg, setting: &Setting) -> Vec<OsString> {
    let Some(text) = setting.value.to_str() else {
        return vec![setting.value.clone()];
    };
    let without_comment = if setting.may_have_comment {
        strip_comment(text)
    } else {
        text
    };
    let items = if arg.get_long() == Some(HEADER_FLAG) {
        text.lines().map(str::trim).collect()
    } else if is_repeatable(arg) {
        split_flag_value(arg, without_comment)
    } else {
        vec![without_comment]
    };
    items
        .into_iter()
        .filter(|item| !item.is_empty())
        .map(OsString::from)
        .collect()
}

/// Removes a trailing ` # comment`, which the environment files of Docker and systemd leave in the
/// value. Values with several lines and existing paths are left unchanged, so the result depends on
/// the file system.
fn strip_comment(text: &str) -> &str {
    match text.split_once(" # ") {
        Some((value, _comment)) if !text.contains('\n') && !Path::new(text).exists() => {
            value.trim_end()
        }
        _ => text,
    }
}
