//! Asks the program which commands and flags it accepts.

use std::collections::BTreeMap;

use crate::common::command::run;

/// The program's answers so far, by command line.
#[derive(Default)]
pub(super) struct CommandLine {
    outputs: BTreeMap<String, String>,
}

impl CommandLine {
    /// Returns the output of `line` with `--help`, which keeps the command from running. The
    /// program reports an unknown argument instead of printing the help.
    fn help(&mut self, line: &str) -> &str {
        self.outputs.entry(line.to_owned()).or_insert_with(|| {
            // A flag may take the first `--help` as its value.
            let arguments: Vec<&str> = line.split_whitespace().chain(["--help"; 2]).collect();
            run(&arguments).text()
        })
    }

    /// Returns whether `words`, such as `member add`, are the name of a command.
    pub(super) fn is_command(&mut self, words: &str) -> bool {
        let help = self.help(words);
        !help.starts_with("error") && help.contains(&format!("Usage: op-conductor-init {words} "))
    }

    /// Returns whether `command` only groups subcommands.
    pub(super) fn needs_subcommand(&mut self, command: &str) -> bool {
        let usage = self
            .help(command)
            .lines()
            .find(|line| line.starts_with("Usage: "));
        usage.is_some_and(|usage| usage.ends_with("<COMMAND>"))
    }

    /// Returns whether `command` has `flag`. The flag's value is not checked.
    pub(super) fn accepts(&mut self, command: &str, flag: &str) -> bool {
        !self
            .help(&format!("{command} {flag}"))
            .contains("unexpected argument")
    }
}
