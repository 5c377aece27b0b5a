//! Lets directories be given without their flags, as in `info DIR` and `restore BACKUP DIR`.
//!
//! These cannot be declared as clap positionals, because clap assigns a positional by its index
//! alone. Here the meaning also depends on:
//!
//! - other flags: in `backup A --state-dir B`, the first positional is the destination;
//! - the environment: so it is in `backup A`, if a variable names the state directory;
//! - the value and the file system: `log ./15` names a directory, and `log 15` an entry.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use anyhow::anyhow;
use clap::Arg;

use super::argv::{Argv, Token, is_repeatable, takes_path};
use crate::backup::EXTENSION;
use crate::cli::failure::Failure;
use crate::durable::parent;
use crate::state::{CLUSTER_FILE, LOST_FOUND};

/// The clap ids of the flags that may be omitted before their value.
const DIRECTORY_FLAG_IDS: [&str; 2] = ["state_dir", "backup_dir"];

impl<'a> Argv<'a> {
    /// Assigns the positional directories to the directory flags that are missing, in the order in
    /// which those are declared. `is_in_environment` returns whether an environment variable or a
    /// config file has a value for a flag.
    ///
    /// # Errors
    /// Fails if only one of two directories is given, because it could be either of them.
    pub(crate) fn assign_directories(
        &mut self,
        is_in_environment: impl Fn(&Arg) -> bool,
    ) -> Result<(), Failure> {
        let missing_flags = self.missing_directory_flags();
        if let [flag] = missing_flags[..]
            && self.takes_optional_file()
        {
            // In `log import DIR [FILE]`, a single positional is the file only if the environment
            // names the directory.
            let positional_count = self
                .tokens
                .iter()
                .filter(|token| token.is_positional)
                .count();
            if positional_count > 1 || !is_in_environment(flag) {
                self.shift_file_to_second_positional();
            }
        }

        let directory_count = self
            .tokens
            .iter()
            .filter(|token| is_directory(token))
            .count();
        if directory_count == 0 {
            self.remove_wildcard_extras();
            return Ok(());
        }
        let mut flags = missing_flags.clone();
        if flags.len() > directory_count && !flags.iter().all(|flag| is_in_environment(flag)) {
            flags.retain(|flag| !is_in_environment(flag));
            if flags.len() > directory_count {
                return Err(self.ambiguous_directory_failure(&missing_flags));
            }
        }

        // In `backup A B TO`, the repeatable flag takes the directories that no other flag needs.
        let surplus = directory_count.saturating_sub(flags.len());
        for flag in flags {
            let value_count = if is_repeatable(flag) { 1 + surplus } else { 1 };
            for _ in 0..value_count {
                if let Some(directory) = self.take_directory(|_| true) {
                    self.add(flag, directory, None);
                }
            }
        }
        self.remove_wildcard_extras();
        Ok(())
    }

    /// Removes the `cluster.json` and `lost+found` that `DIR/*` lists beside the servers or the
    /// directories of backups. Commands find the cluster file of a server by themselves.
    fn remove_wildcard_extras(&mut self) {
        let storage_dirs: Vec<PathBuf> = self
            .tokens
            .iter()
            .filter_map(listed_path)
            .filter(|path| !is_wildcard_extra(path))
            .map(|path| parent(path).to_owned())
            .collect();
        self.tokens.retain(|token| {
            !listed_path(token).is_some_and(|path| {
                is_wildcard_extra(path) && storage_dirs.iter().any(|dir| dir == parent(path))
            })
        });
    }

    /// Removes and returns the first positional directory, if it satisfies `predicate`.
    pub(crate) fn take_directory(&mut self, predicate: impl Fn(&Path) -> bool) -> Option<OsString> {
        let index = self.tokens.iter().position(is_directory)?;
        let directory = Path::new(self.tokens[index].text.as_ref()?);
        if predicate(directory) {
            self.tokens.remove(index).text
        } else {
            None
        }
    }

    /// Returns the first directory on the command line, whether or not it has been assigned.
    pub(crate) fn first_typed_directory(&self) -> Option<&OsStr> {
        let mut typed = self.tokens.iter().filter(|token| token.origin.is_none());
        let first = typed.find(|token| is_directory(token) || token.is_flag("--state-dir"))?;
        first.text.as_deref()
    }

    /// Returns the directory flags that the invoked command has and the command line lacks.
    fn missing_directory_flags(&self) -> Vec<&'a Arg> {
        let mut flags: Vec<&Arg> = self
            .declared_args()
            .filter(|arg| is_directory_flag(arg) && !self.has(arg))
            .collect();
        flags.dedup_by_key(|flag| flag.get_id());
        flags
    }

    /// Returns whether the invoked command declares an optional positional path.
    fn takes_optional_file(&self) -> bool {
        self.invoked_command()
            .get_positionals()
            .any(|arg| takes_path(arg) && !arg.is_required_set())
    }

    /// Links the optional file to the second positional, which frees the first for the directory.
    fn shift_file_to_second_positional(&mut self) {
        let mut positionals = self.tokens.iter_mut().filter(|token| token.is_positional);
        let mut file = positionals.next().and_then(|first| first.arg.take());
        for token in positionals {
            token.arg = file.take();
        }
    }

    /// Returns the failure for a single directory that could belong to either of `flags`.
    fn ambiguous_directory_failure(&self, flags: &[&Arg]) -> Failure {
        let placeholders: Vec<String> = flags
            .iter()
            .map(|flag| format!("<{}>", flag.get_value_names().unwrap_or_default().join(" ")))
            .collect();
        let subcommand = self.invoked_command().get_name();
        let error = anyhow!("{subcommand} requires two directories, but only one was given");
        Failure::new(error).hint(format!(
            "run op-conductor-init {subcommand} {}",
            placeholders.join(" ")
        ))
    }
}

/// Returns whether `arg` is a flag that may be omitted before its value.
pub(super) fn is_directory_flag(arg: &Arg) -> bool {
    !arg.is_positional() && DIRECTORY_FLAG_IDS.contains(&arg.get_id().as_str())
}

/// Returns the value of `token`, if it is a `--state-dir` or an item of a positional list of paths.
fn listed_path<'t>(token: &'t Token<'_>) -> Option<&'t Path> {
    let is_listed = token.is_positional
        && token
            .arg
            .is_some_and(|arg| takes_path(arg) && is_repeatable(arg));
    if !is_listed && !token.is_flag("--state-dir") {
        return None;
    }
    token.text.as_ref().map(Path::new)
}

/// Returns whether `path` has a name that belongs in a storage directory, and is no server's.
fn is_wildcard_extra(path: &Path) -> bool {
    path.ends_with(CLUSTER_FILE) || path.ends_with(LOST_FOUND)
}

/// Returns whether a token is a positional directory that no flag has been assigned to yet.
fn is_directory(token: &Token<'_>) -> bool {
    if !token.is_positional {
        return false;
    }
    let Some(declared) = token.arg else {
        return true;
    };
    let text = token.text.as_deref().unwrap_or_default().to_string_lossy();
    !takes_path(declared) && looks_like_directory(&text)
}

/// Returns whether `text` is a directory or an archive, where the subcommand also accepts an index
/// or an id.
fn looks_like_directory(text: &str) -> bool {
    text.contains('/')
        || text.ends_with(EXTENSION)
        || (text.starts_with(char::is_alphabetic) && Path::new(text).exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a command line after its directories were assigned. `id_in_environment` is the id of
    /// the flag that the environment sets.
    fn assign(command_line: &str, id_in_environment: &str) -> Result<String, String> {
        let command = crate::cli::command();
        let mut argv = Argv::from_strs(&command, command_line.split(' '));
        argv.assign_directories(|arg| arg.get_id() == id_in_environment)
            .map_err(|failure| failure.to_string())?;
        Ok(argv.to_strings().join(" "))
    }

    #[test]
    fn positional_directories_get_their_flags() {
        for (typed, expected) in [
            ("info DIR", "info --state-dir=DIR"),
            (
                "info --format json DIR",
                "info --format=json --state-dir=DIR",
            ),
            ("log ./15", "log --state-dir=./15"),
            ("log -q a/b ~3", "log --quiet ~3 --state-dir=a/b"),
            (
                "log search a/b --block 7",
                "log search --block=7 --state-dir=a/b",
            ),
            ("backup DIR TO", "backup --state-dir=DIR --backup-dir=TO"),
            (
                "backup TO --state-dir=DIR",
                "backup --state-dir=DIR --backup-dir=TO",
            ),
            (
                "restore BACKUP DIR --force",
                "restore --force --backup-dir=BACKUP --state-dir=DIR",
            ),
            (
                "compact DIR --in-place",
                "compact --in-place --state-dir=DIR",
            ),
            (
                "backup A B TO",
                "backup --state-dir=A --state-dir=B --backup-dir=TO",
            ),
            ("info -- -a", "info --state-dir=-a --"),
            (
                "recover plan --state-dir A --state-dir=B",
                "recover plan A B",
            ),
            ("snapshot DIR", "snapshot --state-dir=DIR"),
            ("log import DIR a/b", "log import a/b --state-dir=DIR"),
            ("log import DIR", "log import --state-dir=DIR"),
        ] {
            assert_eq!(assign(typed, ""), Ok(expected.to_owned()), "{typed}");
        }
    }

    #[test]
    fn other_positionals_are_unchanged() {
        for typed in [
            "log 15",
            "log --state-dir=DIR 5..7",
            "log diff a b",
            "log import a/b",
            "info --state-dir=DIR b",
            "recover apply a/plan.json --state-dir=DIR",
            "snapshot show 1-2-3 --state-dir=a",
            "explain a/b",
            "backups list a/b",
        ] {
            assert_eq!(assign(typed, "state_dir"), Ok(typed.to_owned()));
        }
    }

    #[test]
    fn one_of_two_directories_suffices_if_the_environment_has_the_other() {
        assert_eq!(
            assign("backup TO", "state_dir").unwrap(),
            "backup --backup-dir=TO"
        );
        assert_eq!(
            assign("backup DIR", "backup_dir").unwrap(),
            "backup --state-dir=DIR"
        );
    }

    #[test]
    fn positional_directory_overrides_the_environment() {
        assert_eq!(
            assign("info DIR", "state_dir").unwrap(),
            "info --state-dir=DIR"
        );
    }

    #[test]
    fn one_of_two_directories_is_refused_with_the_usage() {
        let error = assign("backup DIR", "").unwrap_err();
        assert!(error.contains("backup <DIR> <TO>"), "{error}");

        let error = assign("restore K", "").unwrap_err();
        assert!(error.contains("restore <BACKUP> <DIR>"), "{error}");
    }
}
