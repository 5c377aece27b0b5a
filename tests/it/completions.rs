//! Completions, in the shells that they are for.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::common::command::run;
use crate::common::temp_dir;

/// What is typed, and what must be among the words that the shell offers.
const TYPED: [(&str, &[&str]); 10] = [
    (
        "op-conductor-init ",
        &["generate", "verify", "log", "backups", "gate"],
    ),
    (
        "op-conductor-init verify --",
        &["--state-dir", "--expect", "--fail-on", "--format"],
    ),
    (
        "op-conductor-init explain GUARD-0",
        &["GUARD-001", "GUARD-012"],
    ),
    (
        "op-conductor-init verify --for v0.9.",
        &["v0.9.3", "v0.9.4"],
    ),
    (
        "op-conductor-init restore backups state --node ",
        &["a", "b"],
    ),
    (
        "op-conductor-init recover apply plan.json --state-dir state --only ",
        &["a", "b"],
    ),
    ("op-conductor-init backups ", &["list", "verify", "prune"]),
    (
        "op-conductor-init backups prune --",
        &["--keep", "--dry-run"],
    ),
    (
        "op-conductor-init log export --",
        &["--state-dir", "--payloads"],
    ),
    (
        "op-conductor-init pages raft-log.db show --",
        &["--hex", "--redact", "--format"],
    ),
];

/// Sees what `shell` offers for each line. `script` gets the file with the completions and then the lines, and prints a NUL
/// after the answer to each.
fn check(shell: &str, script: &mut Command) {
    let dir = temp_dir();
    let output = run(dir.path(), &["completions", shell]);
    assert!(output.status.success());
    let file = dir.path().join("_op-conductor-init");
    fs::write(&file, &output.stdout).unwrap();
    let flags = [
        "--nodes",
        "a:1,b:1",
        "--server-ids",
        "a,b",
        "--initial-leader",
        "a",
        "--output-dir",
        "state",
    ];
    assert!(
        run(dir.path(), &[&["generate"], &flags[..]].concat())
            .status
            .success()
    );
    assert!(
        run(dir.path(), &["backup", "state", "backups"])
            .status
            .success()
    );
    // An id that a shell would take for a command.
    fs::create_dir_all(dir.path().join("state/$(touch expanded)/snapshots/1")).unwrap();
    let program = Path::new(env!("CARGO_BIN_EXE_op-conductor-init"))
        .parent()
        .unwrap();
    script.current_dir(&dir).env(
        "PATH",
        format!("{}:{}", program.display(), std::env::var("PATH").unwrap()),
    );
    let text = output_of(
        script
            .env("HOME", dir.path())
            .arg(&file)
            .args(TYPED.map(|(typed, _)| typed)),
    );
    assert!(!dir.path().join("expanded").exists(), "{shell}");
    let offered: Vec<&str> = text.split_terminator('\0').collect();
    assert_eq!(offered.len(), TYPED.len(), "{shell}: {text:?}");
    for ((typed, expected), text) in TYPED.into_iter().zip(offered) {
        // What moves the cursor is not a part of a word.
        let text = text.replace('\x1b', " \x1b");
        let words: Vec<&str> = text.split_whitespace().collect();
        for word in expected {
            assert!(
                words.contains(word),
                "{shell}, {typed:?}: {word} is missing in {text}"
            );
        }
        assert!(
            !text.contains("--log."),
            "{shell}, {typed:?}: flags without effect are offered: {text}"
        );
    }
}

fn output_of(command: &mut Command) -> String {
    let name = command.get_program().to_string_lossy().into_owned();
    let output = command.stdin(Stdio::null()).output();
    let output = output.unwrap_or_else(|error| {
        panic!("{name} must be installed (`tests/run.sh --extended` installs it): {error}")
    });
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn bash_completes_verbs_and_flags_at_any_depth() {
    // As bash calls it: the command, the word at the cursor, the word before.
    const SCRIPT: &str = r#"
        source "$1"
        function=$(complete -p op-conductor-init | sed 's/.*-F \([^ ]*\) .*/\1/')
        for line in "${@:2}"; do
            read -ra COMP_WORDS <<<"$line"
            [[ $line == *' ' ]] && COMP_WORDS+=("")
            COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
            "$function" op-conductor-init "${COMP_WORDS[COMP_CWORD]}" "${COMP_WORDS[COMP_CWORD - 1]}"
            printf '%s\n' "${COMPREPLY[@]}"
            printf '\0'
        done
    "#;
    check(
        "bash",
        Command::new("bash").args(["--norc", "-c", SCRIPT, "bash"]),
    );
}

#[test]
#[ignore = "extended: needs fish"]
fn fish_completes_verbs_and_flags_at_any_depth() {
    const SCRIPT: &str =
        r"source $argv[1]; for line in $argv[2..]; complete -C $line; printf '\0'; end";
    check(
        "fish",
        Command::new("fish").args(["--no-config", "-c", SCRIPT]),
    );
}

#[test]
#[ignore = "extended: needs zsh"]
fn zsh_completes_verbs_and_flags_at_any_depth() {
    // zsh completes only where somebody types, so the script types in a shell of its own: the line, a tab, ^U. The prompt
    // says that it reads keys.
    const SCRIPT: &str = r#"
        zmodload zsh/zpty
        zpty shell zsh -f -i
        zpty -w shell "autoload -Uz compinit && compinit -u -D; source ${(q)1}; LISTMAX=10000; PS1=RE''ADY"
        shift
        for line; do
            zpty -r shell out '*READY*'
            zpty -n -w shell "$line"$'\t'
            zpty -n -w shell $'\x15'"print EN''D"$'\n'
            zpty -r shell out '*END*'
            print -rn -- $out$'\0'
        done
    "#;
    check(
        "zsh",
        Command::new("zsh")
            .env("TERM", "dumb")
            .args(["-f", "-c", SCRIPT, "zsh"]),
    );
}
