//! Compares what `explain FROM..TO` says about flags with the `--help` of the real programs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::common::command::run;
use crate::supplied_programs::supplied_program_path;

/// A build of op-conductor.
struct Program {
    path: PathBuf,
    version: String,
    /// The flags that the help lists, each with the rest of its first line. That has the default and
    /// the variables.
    flags: BTreeMap<String, String>,
}

impl Program {
    /// Builds a release with oracle/build.sh, unless its program exists.
    fn build(release: &str) -> Program {
        let oracle = Path::new(env!("CARGO_MANIFEST_DIR")).join("oracle");
        let path = oracle.join(format!("bin/op-conductor-{release}"));
        if !path.is_file() {
            let mut script = Command::new(oracle.join("build.sh"));
            let status = script.arg(format!("op-conductor:{release}")).status();
            assert!(status.unwrap().success(), "{release} cannot be built");
        }
        Program::inspect(path)
    }

    fn inspect(path: PathBuf) -> Program {
        let output = Command::new(&path)
            .env_clear()
            .arg("--help")
            .output()
            .unwrap();
        let help = String::from_utf8(output.stdout).unwrap();
        let (_, version) = help.split_once("VERSION:").unwrap();

        let mut flags = BTreeMap::new();
        for line in help.lines().filter(|line| line.starts_with(FLAG_INDENT)) {
            let mut words = line.split_whitespace();
            let name = words.next().unwrap().trim_end_matches(',');
            flags.insert(name.to_owned(), Vec::from_iter(words).join(" "));
        }
        assert!(flags.len() > 40, "{help}");
        Program {
            path,
            version: version.split_whitespace().next().unwrap().to_owned(),
            flags,
        }
    }

    /// Returns whether the program defines `flag`. It parses all flags before it prints its help.
    fn accepts(&self, flag: &str) -> bool {
        let mut command = Command::new(&self.path);
        let output = command.args([&format!("{flag}=0"), "--help"]).output();
        output.unwrap().status.success()
    }
}

/// The beginning of a flag's first line in the help.
const FLAG_INDENT: &str = "    --";

/// Returns the names of all changes of one kind in the output of `explain`.
fn names(explanation: &Value, kind: &str) -> BTreeSet<String> {
    let changes = explanation["release_changes"]["changes"]
        .as_array()
        .unwrap()
        .iter();
    let of_kind = changes.filter(|change| change["kind"] == kind);
    let names = of_kind.flat_map(|change| change["names"].as_array().unwrap());
    names
        .map(|name| name.as_str().unwrap().to_owned())
        .collect()
}

/// Asserts that `explain` lists exactly the differences between the flags of two programs.
fn assert_explains_the_move(from: &Program, to: &Program) {
    let range = format!("{}..{}", from.version, to.version);
    println!("{range}");
    let explanation = run(&["explain", &range, "--json"]).expect_exit(0).json();

    let mut added = BTreeSet::from_iter(to.flags.keys().cloned());
    added.retain(|flag| !from.flags.contains_key(flag));
    assert_eq!(names(&explanation, "added-flag"), added, "{range}");

    let unlisted = from
        .flags
        .keys()
        .filter(|flag| !to.flags.contains_key(*flag));
    let (deprecated, mut removed): (BTreeSet<_>, BTreeSet<_>) =
        unlisted.cloned().partition(|flag| to.accepts(flag));
    assert_eq!(
        names(&explanation, "deprecated-flag"),
        deprecated,
        "{range}"
    );

    // The help cannot show that a hidden flag is removed, so those that `explain` names are tried.
    let claimed = names(&explanation, "removed-flag");
    let confirmed = claimed
        .iter()
        .filter(|flag| from.accepts(flag) && !to.accepts(flag));
    removed.extend(confirmed.cloned());
    assert_eq!(claimed, removed, "{range}");

    // `explain` has no row for a changed default or variable, because upstream has changed none.
    for (flag, line) in &from.flags {
        assert_eq!(to.flags.get(flag).unwrap_or(line), line, "{range}: {flag}");
    }
}

/// Compares the default release with `other` in both directions.
fn assert_explains_both_moves(other: &Program) {
    let default = Program::build("v0.9.4");
    assert_explains_the_move(&default, other);
    assert_explains_the_move(other, &default);
}

#[test]
fn earlier_release_differs_as_explained() {
    assert_explains_both_moves(&Program::build("v0.9.3"));
}

/// `OP_CONDUCTOR` can name a release that this project cannot build.
#[test]
fn later_release_differs_as_explained() {
    assert_explains_both_moves(&match supplied_program_path("op-conductor") {
        Some(path) => Program::inspect(path),
        None => Program::build("v1.19.6"),
    });
}
