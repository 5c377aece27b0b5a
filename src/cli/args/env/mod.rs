//! The variables of flags: one rule for every flag of every verb.
//!
//! `--page-size` of `log import` is also `OP_CONDUCTOR_INIT_LOG_IMPORT_PAGE_SIZE`: the prefix, the verb, the flag. Flags
//! that mean the same everywhere and can do no harm work without the verb too, and so do those of `generate` that the Go
//! tool of this name had. Flags that override a guard have no variable: one that is left in an environment would turn the
//! guard off for good.
//!
//! Values are trimmed, and empty is unset: variables come from templates and from files that end with a newline. Clap reads
//! one variable a flag, and takes its value as it is, so it reads none here: values become words of the command line.

mod help;
mod names;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};

use clap::{Arg, Command};
pub(crate) use help::{documented, with_values};
use names::{PREFIX, all_flags, flags, name_of};

use super::config;
use crate::cli::args::argv::{Line, is_repeatable};
use crate::cli::args::normalize::several;
use crate::cli::failure::Failure;

/// Variables of the Go tool that are taken and have no effect.
const WITHOUT_EFFECT: [&str; 4] = ["LOG_LEVEL", "LOG_FORMAT", "LOG_COLOR", "LOG_PID"];
/// A repeatable flag whose values may have commas: its variable takes one value a line.
const ONE_A_LINE: &str = "RPC_HEADER";
/// Flags that name the members: a file, and lists. All may be given, and what is given counts more than a variable.
const MEMBERS: (&str, [&str; 2]) = ("members", ["nodes", "server_ids"]);
/// Names that are less alike than this are not suggested.
const ALIKE: f64 = 0.8;

/// Values for flags that are not given.
pub(crate) struct Environment {
    /// The variables of this program that are set, then what files say: the first counts most.
    sources: Vec<Values>,
}

/// Values that are not empty, by names of variables.
type Values = BTreeMap<String, Value>;

struct Value {
    /// Trimmed.
    text: OsString,
    /// `the environment variable NAME`, or the key and its file.
    from: String,
}

impl Environment {
    pub(crate) fn new(variables: impl IntoIterator<Item = (OsString, OsString)>) -> Environment {
        let ours = |(name, text): (OsString, OsString)| {
            let name = name
                .into_string()
                .ok()
                .filter(|name| name.starts_with(PREFIX) && !is_of_kubernetes(name))?;
            let text = text.as_bytes().trim_ascii();
            let from = format!("the environment variable {name}");
            (!text.is_empty()).then(|| {
                (
                    name,
                    Value {
                        text: OsString::from_vec(text.to_vec()),
                        from,
                    },
                )
            })
        };
        Environment {
            sources: vec![variables.into_iter().filter_map(ours).collect()],
        }
    }

    /// Reads the files of flags that a variable names, with colons between them.
    ///
    /// # Errors
    /// Returns the first error, which includes a key that sets no flag. The valid keys of all files are still read, because they
    /// may name the reports in which the failure must be recorded.
    pub(crate) fn read_files(&mut self, command: &Command) -> Result<(), Failure> {
        let Some(paths) = self.sources[0].remove(&format!("{PREFIX}CONFIG")) else {
            return Ok(());
        };
        let keys: Vec<String> = all_flags(command)
            .into_iter()
            .flat_map(|flag| flag.keys)
            .collect();
        let mut first_failure = None;
        for path in config::paths(&paths.text)
            .into_iter()
            .filter(|path| !path.as_os_str().is_empty())
        {
            let file = config::read(&path);
            first_failure = first_failure.or(file.failure);
            let mut values = Values::new();
            for (key, text) in file.values {
                let name = names::upper(&key);
                // A build without the gate can share the file of one with it.
                let is_known = keys.iter().any(|known| names::upper(known) == name);
                if !is_known && (cfg!(feature = "gate") || !name.starts_with("GATE_")) {
                    let error =
                        anyhow::anyhow!("{}: unknown configuration key {key}", path.display());
                    first_failure.get_or_insert_with(|| {
                        Failure::unable(error).with_hint(nearest_key(&key, &keys))
                    });
                } else if !text.trim().is_empty() {
                    let from = format!("{key} in {}", path.display());
                    values.insert(
                        format!("{PREFIX}{name}"),
                        Value {
                            text: text.trim().into(),
                            from,
                        },
                    );
                }
            }
            self.sources.push(values);
        }
        first_failure.map_or(Ok(()), Err)
    }

    /// Whether a variable or a file has the value of a flag.
    pub(crate) fn has(&self, verbs: &[&Command], arg: &Arg) -> bool {
        let is_set = |name: &String| self.sources.iter().any(|values| values.contains_key(name));
        flags(verbs)
            .iter()
            .any(|flag| flag.arg.get_id() == arg.get_id() && flag.variables.iter().any(is_set))
    }

    /// Adds the values of flags that are not given: of variables, then of files. What counts more also counts more than the
    /// values of flags that it conflicts with. Returns a note for each variable that was renamed or is ignored.
    pub(crate) fn apply(&self, line: &mut Line<'_>) -> Vec<String> {
        let mut notes = Vec::new();
        for source in self.sources.iter().filter(|source| !source.is_empty()) {
            let given: Vec<&Arg> = line.arguments().filter(|arg| line.has(arg)).collect();
            for flag in flags(&line.verbs) {
                let found = flag
                    .variables
                    .iter()
                    .chain(&flag.old)
                    .find_map(|name| Some((name, source.get(name)?)));
                let is_overruled = || {
                    given
                        .iter()
                        .any(|other| overrules(line.verb(), other, flag.arg))
                };
                let Some((variable, value)) = found.filter(|_| !is_overruled()) else {
                    continue;
                };
                for text in values(flag.arg, &value.text) {
                    line.add(flag.arg, text, Some(value.from.clone()));
                }
                if flag.old.as_ref() == Some(variable) {
                    notes.push(format!(
                        "note: the environment variable {variable} still works, but its new name is {}",
                        flag.variables[0]
                    ));
                }
            }
        }
        notes.extend(self.ignored_force_note(line));
        notes
    }

    /// Returns a note if `OP_CONDUCTOR_INIT_FORCE`, which only `generate` reads, is set for another command that has
    /// `--force`.
    fn ignored_force_note(&self, line: &Line<'_>) -> Option<String> {
        let general_name = format!("{PREFIX}FORCE");
        let value = self
            .sources
            .iter()
            .find_map(|source| source.get(&general_name))?;
        let force = flags(&line.verbs)
            .into_iter()
            .find(|flag| flag.arg.get_long() == Some("force"))?;
        if line.has(force.arg) || force.variables.contains(&general_name) {
            return None;
        }
        Some(format!(
            "note: {} is ignored, because it applies only to `generate`. For this command, pass --force or set {}",
            value.from,
            force.variables.first()?
        ))
    }

    /// A line for each variable that no flag of any verb has.
    pub(crate) fn warnings(&self, command: &Command) -> Vec<String> {
        if self.sources[0].is_empty() {
            return Vec::new();
        }
        let mut known: BTreeSet<String> = WITHOUT_EFFECT
            .iter()
            .map(|name| format!("{PREFIX}{name}"))
            .collect();
        known.extend(
            all_flags(command)
                .into_iter()
                .flat_map(|flag| flag.variables.into_iter().chain(flag.old)),
        );
        let warning = |name: &String| {
            let nearest = nearest(known.iter(), |other| {
                strsim::jaro_winkler(suffix(name), suffix(other))
            });
            let hint = nearest.map_or_else(String::new, |other| format!(". Did you mean {other}?"));
            format!("warning: the environment variable {name} is unknown and has no effect{hint}")
        };
        self.sources[0]
            .keys()
            .filter(|name| !known.contains(*name))
            .map(warning)
            .collect()
    }
}

/// The name that is most alike, if any is.
fn nearest<'a>(
    names: impl Iterator<Item = &'a String>,
    alike: impl Fn(&str) -> f64,
) -> Option<&'a String> {
    let found = names
        .map(|name| (alike(name), name))
        .max_by(|(a, _), (b, _)| a.total_cmp(b));
    found
        .filter(|(alike, _)| *alike >= ALIKE)
        .map(|(_, name)| name)
}

/// The hint for a key of a file that sets no flag. One that is in the wrong table is found by its last part.
fn nearest_key(key: &str, keys: &[String]) -> Option<String> {
    let last = |key: &str| key.rsplit('.').next().unwrap_or_default().to_owned();
    let alike = |other: &str| {
        strsim::jaro_winkler(key, other).max(strsim::jaro_winkler(&last(key), &last(other)) * 0.9)
    };
    nearest(keys.iter(), alike).map(|other| format!("did you mean {other}?"))
}

/// The name without the prefix, which all have.
fn suffix(name: &str) -> &str {
    name.strip_prefix(PREFIX).unwrap_or(name)
}

/// Kubernetes sets such variables in every pod, for a service that is named as this program is.
fn is_of_kubernetes(name: &str) -> bool {
    let name = suffix(name);
    name == "PORT"
        || name.starts_with("PORT_")
        || name.starts_with("SERVICE_HOST")
        || name.starts_with("SERVICE_PORT")
}

/// Whether the flag `a` leaves no room for a variable of `b`: it is the same, conflicts with it, or names the members too.
fn overrules(verb: &Command, a: &Arg, b: &Arg) -> bool {
    let (file, lists) = MEMBERS;
    let excludes = |a: &Arg, b: &Arg| {
        verb.get_arg_conflicts_with(a)
            .iter()
            .any(|arg| arg.get_id() == b.get_id())
            || a.get_id() == file && lists.iter().any(|list| b.get_id() == list)
    };
    let in_group = |group: &clap::ArgGroup| {
        let has = |arg: &Arg| group.get_args().any(|id| id == arg.get_id());
        has(a) && has(b) && !group.clone().is_multiple()
    };
    a.get_id() == b.get_id() || excludes(a, b) || excludes(b, a) || verb.get_groups().any(in_group)
}

/// The values that a variable has: several for a flag that can be repeated. A comment may follow them, as in a shell: Docker's
/// and systemd's files of variables leave it in the value.
fn values(arg: &Arg, value: &OsStr) -> Vec<OsString> {
    let Some(text) = value.to_str() else {
        return vec![value.to_owned()];
    };
    let items = match text
        .split_once(" # ")
        .filter(|_| !text.contains('\n') && !std::path::Path::new(text).exists())
    {
        _ if name_of(arg).as_deref() == Some(ONE_A_LINE) => text.lines().map(str::trim).collect(),
        commented => {
            let text = commented.map_or(text, |(text, _)| text.trim_end());
            if is_repeatable(arg) {
                several(arg, text)
            } else {
                vec![text]
            }
        }
    };
    items
        .into_iter()
        .filter(|item| !item.is_empty())
        .map(OsString::from)
        .collect()
}
