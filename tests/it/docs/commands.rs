//! The commands in the documentation are accepted by the program, and behave the same in bash and
//! zsh.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::common::command::run;
use crate::common::{temp_dir, write_executable};
use crate::docs::links::markdown_files;

const OPERATIONS_GUIDE: &str = "docs/guides/operations.md";

/// Returns the documents whose commands users paste. The commands in docs/development build and
/// test the project instead.
fn user_documents() -> Vec<PathBuf> {
    let mut documents = vec![PathBuf::from("README.md")];
    for directory in ["docs", "deploy", "docker"] {
        documents.extend(markdown_files(Path::new(directory)));
    }
    documents.retain(|path| !path.starts_with("docs/development"));
    documents
}

fn invocations(document: &str) -> Vec<Vec<String>> {
    let text = document
        .replace("\\\n", " ")
        .replace("\"$server\"", "sequencer-1")
        .replace("\"$server=$NEW\"", "sequencer-1=v0.9.9")
        .replace("\"$NEW\"", "v0.9.9")
        .replace("$chain", "chain-a");
    let code_lines = text.split("```").skip(1).step_by(2).flat_map(str::lines);

    let mut invocations = Vec::new();
    for line in code_lines {
        let line = line
            .trim_start()
            .trim_start_matches("$ ")
            .trim_start_matches("sudo ");
        let Some(arguments) = line
            .strip_prefix("op-conductor-init ")
            .or(line.strip_prefix("cargo run -- "))
        else {
            continue;
        };
        let arguments = arguments
            .split_whitespace()
            .take_while(|argument| !["#", ">", "|", "&&", "||"].contains(argument));
        invocations.push(
            arguments
                .filter(|argument| *argument != "...")
                .map(str::to_owned)
                .collect(),
        );
    }
    invocations
}

#[test]
fn every_documented_command_is_accepted() {
    let mut count = 0;
    let mut failures = Vec::new();
    for path in user_documents() {
        for invocation in invocations(&fs::read_to_string(&path).unwrap()) {
            // A build without the feature does not know the flags of `gate`.
            if !cfg!(feature = "gate")
                && invocation.first().is_some_and(|command| command == "gate")
            {
                continue;
            }
            // The program reports an invalid argument instead of printing the help.
            let arguments: Vec<&str> = invocation
                .iter()
                .map(String::as_str)
                .chain(["--help"])
                .collect();
            let output = run(&arguments);
            if !output.status.success() {
                let error = output.stderr;
                failures.push(format!(
                    "{}: {}\n{error}",
                    path.display(),
                    invocation.join(" ")
                ));
            }
            count += 1;
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(count > 20, "only {count} commands were found");
}

#[test]
fn only_the_operations_guide_defines_the_shell_functions() {
    let mut documents = user_documents();
    documents.retain(|path| !shell_functions(&fs::read_to_string(path).unwrap()).is_empty());
    assert_eq!(documents, [Path::new(OPERATIONS_GUIDE)]);
}

/// Returns the lines of a document that define the shell functions `rpc` and `newest`.
fn shell_functions(document: &str) -> String {
    shell_blocks(document)
        .split_inclusive('\n')
        .filter(|line| line.starts_with("rpc() ") || line.starts_with("newest() "))
        .collect()
}

/// Returns the lines of a document's `sh` blocks, without the indentation that they have in a list.
fn shell_blocks(document: &str) -> String {
    let blocks = document
        .split("```")
        .skip(1)
        .step_by(2)
        .filter_map(|block| block.strip_prefix("sh\n"));
    blocks
        .flat_map(str::lines)
        .filter(|line| !line.trim().is_empty())
        .map(|line| format!("{}\n", line.trim_start()))
        .collect()
}

/// A zsh script that starts the shell in its arguments on a pseudo-terminal, and types one line of
/// the file `lines` at each prompt. grep is the only real program on the `PATH`.
const TYPING_SCRIPT: &str = r#"
        zmodload zsh/zpty
        mkdir bin && ln -s $commands[grep] $commands[$1] bin || exit
        PATH=$PWD/bin
        zpty shell "$@"
        zpty -w shell ". ./stand-ins; PS1=RE''ADY PS2=RE''ADY"
        while IFS= read -r line; do
            zpty -r shell out '*READY'
            print -r -- $out
            zpty -w shell "$line"
        done <lines
        zpty -r shell out '*READY'
    "#;

/// Shell functions that replace every other program and record its arguments in the file `calls`.
///
/// In their output, seq-1 is the leader, the unsafe head advances with each call, every file
/// contains two flags, and every watcher has stopped.
const PROGRAM_STUBS: &str = r#"
        command_not_found_handle() {
            echo "$(printf '[%s]' "$@")" >>calls
            case "$*" in
            curl*syncStatus*) echo '"unsafe_l2":{"hash":"0xab","number":'"$(grep -c . calls)" ;;
            curl*seq-1*) echo true ;;
            cat*) echo --one --two ;;
            kubectl\ logs*) echo the watcher is stopped ;;
            esac
        }
        command_not_found_handler() { command_not_found_handle "$@"; }
    "#;

/// The outcome of typing lines into an interactive shell.
struct ShellSession {
    /// The programs that were called, with their arguments. They are sorted, because the programs
    /// of a pipeline start in any order.
    calls: Vec<String>,
    /// The error messages of the shell itself.
    errors: Vec<String>,
}

/// Creates the files that [`TYPING_SCRIPT`] reads, and stubs for the files that `lines` refer to.
fn write_session_files(dir: &Path, lines: &str) {
    fs::write(dir.join("stand-ins"), PROGRAM_STUBS).unwrap();
    fs::write(dir.join("lines"), format!("{lines}wait\n:\n")).unwrap();
    fs::write(dir.join("op-conductor-init_1.deb"), "").unwrap();
    for chain_dir in ["chains/a/raft-state", "backups/a"] {
        fs::create_dir_all(dir.join(chain_dir)).unwrap();
    }

    for script in lines
        .split_whitespace()
        .filter(|argument| argument.ends_with(".sh"))
    {
        let path = dir.join(script.trim_start_matches('<'));
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        write_executable(path, "#!/bin/sh\necho \"[$0]\" $# >>calls\n");
    }
}

/// Types `lines` at the prompt of the shell that the command `shell` starts.
fn type_into_shell(shell: &[&str], lines: &str) -> ShellSession {
    let dir = temp_dir();
    write_session_files(dir.path(), lines);

    let output = Command::new("zsh")
        .args(["-f", "-c", TYPING_SCRIPT, "zsh"])
        .args(shell)
        .current_dir(dir.path())
        .env("TERM", "dumb")
        .env("HOME", dir.path())
        .output()
        .expect("zsh is installed");
    assert!(output.status.success(), "{output:?}");

    let error_prefix = format!("{}: ", shell[0]);
    let errors = String::from_utf8_lossy(&output.stdout)
        .lines()
        .filter(|line| line.contains(&error_prefix))
        .map(str::to_owned)
        .collect();
    let call_log = fs::read_to_string(dir.path().join("calls")).unwrap_or_default();
    let mut calls: Vec<String> = call_log.lines().map(str::to_owned).collect();
    calls.sort();
    ShellSession { calls, errors }
}

/// Types `lines` into bash and zsh. Returns the number of programs called, or else the errors of
/// the shells and the calls that only one of them made.
fn compare_shells(lines: &str) -> Result<usize, String> {
    let bash = type_into_shell(&["bash", "--norc", "--noediting", "-i"], lines);
    let zsh = type_into_shell(&["zsh", "-f", "-i", "+Z"], lines);

    let mut problems = [bash.errors, zsh.errors].concat();
    for call in &bash.calls {
        if !zsh.calls.contains(call) {
            problems.push(format!("only in bash: {call}"));
        }
    }
    for call in &zsh.calls {
        if !bash.calls.contains(call) {
            problems.push(format!("only in zsh: {call}"));
        }
    }

    if problems.is_empty() {
        Ok(bash.calls.len())
    } else {
        Err(problems.join("\n"))
    }
}

#[test]
#[ignore = "extended: needs zsh"]
fn documented_commands_behave_the_same_in_bash_and_zsh() {
    let functions = shell_functions(&fs::read_to_string(OPERATIONS_GUIDE).unwrap());
    for path in user_documents() {
        let lines = shell_blocks(&fs::read_to_string(&path).unwrap());
        let path = path.display();
        let redirections = lines.replace(">/dev/null", "");
        assert!(
            !redirections.contains(">/") && !redirections.contains("> /"),
            "{path}: this would write outside of the test"
        );
        if !lines.is_empty() {
            let call_count = compare_shells(&format!("{functions}{lines}"))
                .unwrap_or_else(|problems| panic!("{path}:\n{problems}"));
            assert!(call_count > 0, "{path}: no program was called");
        }
    }
}

#[test]
#[ignore = "extended: needs zsh"]
fn syntax_that_zsh_interprets_differently_is_detected() {
    assert_eq!(compare_shells("show '~3' |\nless\n"), Ok(2));
    for line in [
        "show ~3",
        "show # a comment",
        "FLAGS='-a -b'; show $FLAGS",
        "show *.json",
    ] {
        assert!(compare_shells(&format!("{line}\n")).is_err(), "{line}");
    }
}

/// Appends the files in `directory` and below it to `files`.
fn collect_files(directory: &Path, files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        // The Compose deployment keeps its state in docker/work.
        if !path.is_dir() {
            files.push(path);
        } else if !path.ends_with("work") {
            collect_files(&path, files);
        }
    }
}

/// `--raft.round-robin-leader-transfer` avoids one halt and causes another.
#[test]
fn round_robin_transfer_is_named_only_as_a_known_issue() {
    let mut files = vec![PathBuf::from("README.md")];
    for directory in ["deploy", "docker", "docs"] {
        collect_files(Path::new(directory), &mut files);
    }
    files.retain(|path| {
        // The flag and its environment variable differ only in case and separators.
        let text = String::from_utf8_lossy(&fs::read(path).unwrap()).to_lowercase();
        text.replace('_', "-")
            .contains("round-robin-leader-transfer")
    });
    assert_eq!(files, [Path::new("docs/reference/compatibility.md")]);
}
