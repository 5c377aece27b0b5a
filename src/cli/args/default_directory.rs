//! Chooses the state directory of a read-only subcommand if none was given.
//!
//! The default is the directory of the local op-conductor, or else the one that `generate` writes
//! by default. Subcommands that replace state have no default.
//!
//! If the command falls back to the directory of `generate`, and a cluster has already used the
//! state there, the exit status is not 0, because the files may be an outdated copy.

use std::path::{Path, PathBuf};

use anyhow::anyhow;

use super::argv::Argv;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::text::shell_quote_path;
use crate::host::{Discovery, VisibilityGap};
use crate::state::{CheckLevel, Node, ServerDirs};

const READ_ONLY_SUBCOMMANDS: [&str; 3] = ["info", "verify", "snapshot"];
/// `log` itself, and those of its subcommands that do not modify state.
const READ_ONLY_LOG_COMMANDS: [&str; 5] = ["log", "search", "diff", "stats", "export"];

/// A state directory that was chosen automatically.
pub(crate) struct DefaultDirectory {
    path: PathBuf,
    /// The note that names the directory for the operator.
    pub(crate) note: String,
    /// Whether the state has been used although no op-conductor was found. It may be an old copy.
    may_be_outdated: bool,
}

/// Adds `--state-dir` to a read-only subcommand that lacks it, if a default exists. `fallback` is
/// used if `discover` finds no op-conductor on this host.
///
/// # Errors
/// Fails if this host has several op-conductors, or if none was found but a systemd service could
/// not be inspected.
pub(crate) fn add_if_missing(
    argv: &mut Argv<'_>,
    discover: impl FnOnce() -> Discovery,
    fallback: &Path,
) -> Result<Option<DefaultDirectory>, Failure> {
    let Some(flag) = argv.flag("--state-dir") else {
        return Ok(None);
    };
    if argv.has(flag) || !is_read_only(argv) {
        return Ok(None);
    }

    let Discovery { conductors, gaps } = discover();
    let default = if conductors.is_empty() {
        check_services_were_inspected(&gaps)?;
        DefaultDirectory::from_fallback(fallback, gaps.first())
    } else if argv.subcommand_name() == Some("verify") {
        // Without a directory, `verify` queries the running op-conductors.
        None
    } else {
        let dirs: Vec<PathBuf> = conductors
            .iter()
            .filter_map(|conductor| conductor.dir.clone())
            .collect();
        DefaultDirectory::from_conductor_dirs(&dirs)?
    };

    if let Some(default) = &default {
        argv.add(flag, &default.path, None);
    }
    Ok(default)
}

/// Fails if a systemd service that runs op-conductor may have been overlooked.
fn check_services_were_inspected(gaps: &[VisibilityGap]) -> Result<(), Failure> {
    let Some(gap) = gaps.iter().find(|gap| gap.concerns_services()) else {
        return Ok(());
    };
    Err(Failure::new(anyhow!(
        "no state directory was given, and the search for op-conductor is incomplete: {gap}"
    ))
    .hint("pass the state directory explicitly"))
}

fn is_read_only(argv: &Argv<'_>) -> bool {
    match argv.subcommand_name() {
        Some("log") => READ_ONLY_LOG_COMMANDS.contains(&argv.invoked_command().get_name()),
        Some(name) => READ_ONLY_SUBCOMMANDS.contains(&name),
        None => false,
    }
}

impl DefaultDirectory {
    /// Chooses `path` if it contains Raft state. `gap` may have hidden an op-conductor.
    fn from_fallback(path: &Path, gap: Option<&VisibilityGap>) -> Option<DefaultDirectory> {
        let servers = ServerDirs::find(path).ok()?;
        // State that cannot be read may have been used.
        let may_be_outdated = servers.dirs().iter().any(|dir| {
            Node::load(dir, CheckLevel::Content).map_or(true, |node| node.has_been_used())
        });
        let caveat = gap.map(|gap| format!(" ({gap})")).unwrap_or_default();
        Some(DefaultDirectory {
            path: path.to_owned(),
            note: format!(
                "note: no op-conductor was found on this host{caveat}, so this command reads {}",
                path.display()
            ),
            may_be_outdated,
        })
    }

    /// Chooses the directory of the only local op-conductor, and fails if there are several.
    fn from_conductor_dirs(dirs: &[PathBuf]) -> Result<Option<DefaultDirectory>, Failure> {
        match dirs {
            [] => Ok(None),
            [path] => Ok(Some(DefaultDirectory {
                path: path.clone(),
                note: format!(
                    "note: reading the state of the local op-conductor in {}",
                    path.display()
                ),
                may_be_outdated: false,
            })),
            _ => {
                let quoted: Vec<String> = dirs.iter().map(|dir| shell_quote_path(dir)).collect();
                let error = anyhow!(
                    "no state directory was given, and this host has several op-conductors"
                );
                Err(Failure::new(error).hint(format!(
                    "pass one of these directories: {}",
                    quoted.join(", ")
                )))
            }
        }
    }

    /// Turns a successful verdict into a failure if the directory may be an outdated copy.
    pub(crate) fn check_verdict(&self, verdict: Verdict) -> Result<Verdict, Failure> {
        if verdict != Verdict::Passed || !self.may_be_outdated {
            return Ok(verdict);
        }
        let error = anyhow!(
            "./raft-state may be an outdated copy, because its state has been used but no \
             op-conductor was found on this host"
        );
        Err(Failure::new(error)
            .hint("to check these files anyway, pass the directory explicitly")
            .after_printed_result())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tempfile::TempDir;

    use super::*;
    use crate::cluster::{ClusterSpec, SpecText};
    use crate::durable::{LOCK_TIMEOUT, Root};
    use crate::generate::{WriteOptions, write};
    use crate::host::Processes;
    use crate::plan::Plan;

    /// A host with a fake `/proc` and a fallback directory, both initially empty.
    struct TestHost {
        proc: TempDir,
        fallback: TempDir,
    }

    impl TestHost {
        fn new() -> TestHost {
            TestHost {
                proc: tempfile::tempdir().unwrap(),
                fallback: tempfile::tempdir().unwrap(),
            }
        }

        /// Creates a host whose fallback directory has freshly generated state for the server `a`.
        fn with_generated_state() -> TestHost {
            let host = TestHost::new();
            let spec = ClusterSpec::parse(&SpecText::new("a:1", "a", "a")).unwrap();
            let root = Root::open(host.fallback.path(), None, LOCK_TIMEOUT).unwrap();
            write(&Plan::new(&spec), root, &WriteOptions::default()).unwrap();
            host
        }

        /// Adds a snapshot, which only state that has been used can have.
        fn mark_state_as_used(&self) {
            let snapshot = self.fallback.path().join("a/snapshots/1-2-3");
            fs::create_dir_all(&snapshot).unwrap();
            let meta = r#"{"Version":1,"ID":"1-2-3","Index":2,"Term":1,"Configuration":{"Servers":[]},"Size":0}"#;
            fs::write(snapshot.join("meta.json"), meta).unwrap();
        }

        fn fallback_flag(&self) -> String {
            format!("--state-dir={}", self.fallback.path().display())
        }

        /// Returns the flag that is added to a command line, and the exit status if the subcommand
        /// finds no error.
        fn default_for(&self, command_line: &str) -> Option<(String, u8)> {
            let command = crate::cli::command();
            let mut argv = Argv::from_strs(&command, command_line.split(' '));
            let processes = Processes::from_proc_root(self.proc.path());
            let default = add_if_missing(
                &mut argv,
                || processes.discover_running(),
                self.fallback.path(),
            )
            .unwrap()?;
            let exit_code = match default.check_verdict(Verdict::Passed) {
                Ok(verdict) => verdict.exit_code(),
                Err(failure) => failure.exit_code(),
            };
            Some((argv.to_strings().pop()?, exit_code))
        }
    }

    #[test]
    fn empty_fallback_is_not_chosen() {
        assert_eq!(TestHost::new().default_for("info"), None);
    }

    #[test]
    fn only_read_only_subcommands_have_a_default() {
        let host = TestHost::with_generated_state();
        for typed in ["info", "verify", "log 5", "log stats", "snapshot list"] {
            assert_eq!(
                host.default_for(typed),
                Some((host.fallback_flag(), 0)),
                "{typed}"
            );
        }
        for typed in [
            "restore",
            "compact",
            "salvage",
            "log cut",
            "log import",
            "recover apply",
            "info --state-dir=a",
            "status",
        ] {
            assert_eq!(host.default_for(typed), None, "{typed}");
        }
    }

    #[test]
    fn used_state_in_the_fallback_is_never_reported_as_ok() {
        let host = TestHost::with_generated_state();
        host.mark_state_as_used();
        assert_eq!(host.default_for("verify"), Some((host.fallback_flag(), 2)));
    }

    #[test]
    fn local_op_conductor_takes_precedence_over_the_fallback() {
        let host = TestHost::with_generated_state();
        host.mark_state_as_used();
        let process = host.proc.path().join("7");
        fs::create_dir_all(process.join("fd")).unwrap();
        fs::write(process.join("comm"), "op-conductor\n").unwrap();
        fs::write(
            process.join("cmdline"),
            "op-conductor\0--raft.server.id=n1\0--raft.storage.dir=/data\0",
        )
        .unwrap();

        assert_eq!(
            host.default_for("info"),
            Some(("--state-dir=/data/n1".to_owned(), 0))
        );
        assert_eq!(
            host.default_for("verify"),
            None,
            "verify queries the process instead"
        );
    }
}
