//! The directory of a command that only reads, when neither the line nor a variable names one: that of the op-conductor of this
//! machine, else where `generate` writes. Commands that replace state never guess.

use std::path::{Path, PathBuf};

use anyhow::anyhow;

use crate::cli::args::argv::Line;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::text::path_word;
use crate::host::Processes;
use crate::state::{Depth, Node, Servers};

const READING: [&str; 4] = ["info", "verify", "log", "snapshot"];
/// Verbs below these that write.
const WRITING: [&str; 2] = ["import", "cut"];

/// A directory that was guessed.
pub(crate) struct Guess {
    /// Says which one.
    pub(crate) line: String,
    /// Whether it has files that have run, though no op-conductor was found: they may be an old copy.
    is_doubtful: bool,
}

/// Adds the directory to a line that needs one. `usual` is taken where no op-conductor is.
pub(crate) fn directory(
    line: &mut Line<'_>,
    here: &Processes,
    usual: &Path,
) -> Result<Option<Guess>, Failure> {
    let verb = line.verbs.get(1).map_or("", |verb| verb.get_name());
    let reads = READING.contains(&verb) && !WRITING.contains(&line.verb().get_name());
    let Some(flag) = line
        .flag("--state-dir")
        .filter(|flag| reads && !line.has(flag))
    else {
        return Ok(None);
    };
    let conductors = here.conductors();
    let dirs: Vec<PathBuf> = conductors.iter().filter_map(|it| it.dir.clone()).collect();
    let (dir, first, is_doubtful) = match (dirs.as_slice(), Servers::find(usual)) {
        ([], Ok(servers)) if conductors.is_empty() => {
            let has_run = |dir| Node::look(dir, Depth::Content).map_or(true, |node| node.has_run());
            (
                usual,
                "note: no op-conductor was found on this host, so this command reads",
                servers.dirs().iter().any(has_run),
            )
        }
        // `verify` asks those that run.
        (dirs, _) if dirs.is_empty() || verb == "verify" => return Ok(None),
        ([dir], _) => (
            dir.as_path(),
            "note: reading the state of the local op-conductor in",
            false,
        ),
        (dirs, _) => {
            let dirs: Vec<String> = dirs.iter().map(|dir| path_word(dir)).collect();
            let error =
                anyhow!("no state directory was given, and this host has several op-conductors");
            return Err(Failure::unable(error).hint(format!(
                "pass one of these directories: {}",
                dirs.join(", ")
            )));
        }
    };
    line.add(flag, dir, None);
    Ok(Some(Guess {
        line: format!("{first} {}", dir.display()),
        is_doubtful,
    }))
}

impl Guess {
    /// Files that may be an old copy are never called fine.
    pub(crate) fn limit(&self, verdict: Verdict) -> Result<Verdict, Failure> {
        if verdict != Verdict::Fine || !self.is_doubtful {
            return Ok(verdict);
        }
        let error = anyhow!(
            "./raft-state may be an outdated copy, because its state has been used but no op-conductor was found on this host"
        );
        Err(Failure::unable(error)
            .hint("to check these files anyway, pass the directory explicitly")
            .after_answer())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::cluster::{ClusterSpec, SpecText};
    use crate::durable::{LOCK_TIMEOUT, Root};
    use crate::generate::{WriteOptions, write};
    use crate::plan::Plan;

    /// The last word of the line, and how a fine answer ends.
    fn guessed(typed: &str, proc: &Path, usual: &Path) -> Option<(String, u8)> {
        let command = crate::cli::command();
        let mut line = Line::new(
            &command,
            &format!("x {typed}")
                .split(' ')
                .map(Into::into)
                .collect::<Vec<_>>(),
        );
        let guess = directory(&mut line, &Processes::at(proc), usual).unwrap()?;
        let status = guess
            .limit(Verdict::Fine)
            .map_or_else(|failure| failure.exit_code(), Verdict::exit_code);
        Some((line.words().pop()?.into_string().unwrap(), status))
    }

    #[test]
    fn only_reading_commands_guess_and_files_that_have_run_are_not_fine() {
        let (proc, dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let guessed = |typed| guessed(typed, proc.path(), dir.path());
        assert_eq!(guessed("info"), None, "nothing is there");
        let spec = ClusterSpec::parse(&SpecText::new("a:1", "a", "a")).unwrap();
        write(
            &Plan::new(&spec),
            Root::open(dir.path(), None, LOCK_TIMEOUT).unwrap(),
            &WriteOptions::default(),
        )
        .unwrap();
        let flag = format!("--state-dir={}", dir.path().display());
        for typed in ["info", "verify", "log 5", "log stats", "snapshot list"] {
            assert_eq!(guessed(typed), Some((flag.clone(), 0)), "{typed}");
        }
        for typed in [
            "restore",
            "compact",
            "salvage",
            "log cut",
            "log import",
            "recover apply",
            "info --state-dir=a",
        ] {
            assert_eq!(guessed(typed), None, "{typed}");
        }
        // A snapshot is what only a server that ran has.
        let snapshot = dir.path().join("a/snapshots/1-2-3");
        fs::create_dir_all(&snapshot).unwrap();
        let meta = r#"{"Version":1,"ID":"1-2-3","Index":2,"Term":1,"Configuration":{"Servers":[]},"Size":0}"#;
        fs::write(snapshot.join("meta.json"), meta).unwrap();
        assert_eq!(guessed("verify"), Some((flag, 2)));

        let process = proc.path().join("7");
        fs::create_dir_all(process.join("fd")).unwrap();
        fs::write(process.join("comm"), "op-conductor\n").unwrap();
        fs::write(
            process.join("cmdline"),
            "op-conductor\0--raft.server.id=n1\0--raft.storage.dir=/data\0",
        )
        .unwrap();
        assert_eq!(
            guessed("info"),
            Some(("--state-dir=/data/n1".to_owned(), 0))
        );
        assert_eq!(guessed("verify"), None, "it asks");
    }
}
