//! Tests of the shell completions, in bash, fish and zsh.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::common::command::run_in;
use crate::common::program::launcher;
use crate::common::temp_dir;
use crate::fixtures::command_line::run_line;

/// Each partial command line, and some of the completions that the shell must offer for it.
const CASES: [(&str, &[&str]); 10] = [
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

/// Creates the state and the backup from which server ids are completed.
fn create_state(dir: &Path) {
    let generate =
        "generate --nodes a:1,b:1 --server-ids a,b --initial-leader a --output-dir state";
    run_line(dir, generate).expect_exit(0);
    run_line(dir, "backup state backups").expect_exit(0);

    // A shell that expands this server id creates the file `expanded`.
    fs::create_dir_all(dir.join("state/$(touch expanded)/snapshots/1")).unwrap();
}

/// Asserts that `shell` offers the expected completions for all [`CASES`].
///
/// The arguments of `script` are the completion file and the partial lines. The script must print
/// the completions of each line, followed by a NUL.
fn assert_completions(shell: &str, script: &mut Command) {
    let dir = temp_dir();
    let output = run_in(dir.path(), &["completions", shell]).expect_exit(0);
    let file = dir.path().join("_op-conductor-init");
    fs::write(&file, &output.stdout).unwrap();
    create_state(dir.path());

    script.current_dir(&dir);
    let text = run_shell(
        script
            .env("HOME", dir.path())
            .arg(&file)
            .args(CASES.map(|(typed, _)| typed)),
    );
    assert!(!dir.path().join("expanded").exists(), "{shell}");

    let offered: Vec<&str> = text.split_terminator('\0').collect();
    assert_eq!(offered.len(), CASES.len(), "{shell}: {text:?}");
    for ((typed, expected), text) in CASES.into_iter().zip(offered) {
        // Separate the terminal's escape sequences from the completions.
        let text = text.replace('\x1b', " \x1b");
        let completions: Vec<&str> = text.split_whitespace().collect();
        for completion in expected {
            assert!(
                completions.contains(completion),
                "{shell}, {typed:?}: {completion} is missing in {text}"
            );
        }
        assert!(
            !text.contains("--log."),
            "{shell}, {typed:?}: flags without effect are offered: {text}"
        );
    }
}

/// Runs a shell and returns its standard output.
fn run_shell(command: &mut Command) -> String {
    let name = command.get_program().to_string_lossy().into_owned();
    let output = command.stdin(Stdio::null()).output();
    let output = output.unwrap_or_else(|error| {
        panic!("{name} must be installed (`tests/run.sh --extended` installs it): {error}")
    });
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn bash_completes_subcommands_and_flags_at_any_depth() {
    // bash passes the command, the word at the cursor and the previous word to the function.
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
    assert_completions(
        "bash",
        launcher("bash").args(["--norc", "-c", SCRIPT, "bash"]),
    );
}

#[test]
#[ignore = "extended: needs fish"]
fn fish_completes_subcommands_and_flags_at_any_depth() {
    const SCRIPT: &str =
        r"source $argv[1]; for line in $argv[2..]; complete -C $line; printf '\0'; end";
    assert_completions("fish", launcher("fish").args(["--no-config", "-c", SCRIPT]));
}

#[test]
#[ignore = "extended: needs zsh"]
fn zsh_completes_subcommands_and_flags_at_any_depth() {
    // zsh completes only interactively, so the script types the line, a tab and Ctrl-U into a
    // pseudo-terminal. The prompt shows that the shell is ready for input.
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
    assert_completions(
        "zsh",
        launcher("zsh")
            .env("TERM", "dumb")
            .args(["-f", "-c", SCRIPT, "zsh"]),
    );
}
