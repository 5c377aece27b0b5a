//! The commands and flags that the program's messages name are accepted by the program.
//!
//! The messages are read from the source, so that rare ones are covered too. A flag belongs to the
//! command that it is quoted with. Any other flag must suit a command that its sentence names, or
//! else the commands that print the message. Text that is inserted at run time is not checked.

mod command_line;
pub(crate) mod messages;
mod printers;

use std::path::Path;

use self::command_line::CommandLine;
use self::messages::messages_in;
use self::printers::{Printers, printers_of};
use crate::project::layers::read_sources;

const PROGRAM_PREFIX: &str = "op-conductor-init ";

/// The first words of quoted text that is no command of this program.
const OTHER_QUOTED_WORDS: &[&str] = &[
    "base64",
    "bbolt",
    "cast",
    "chmod",
    "chown",
    "command",
    "cp",
    "dmesg",
    "docker",
    "drain",
    "entrypoint",
    "export",
    "git",
    "helm",
    "jq",
    "just",
    "kill",
    "kubectl",
    "live",
    "network",
    "rpc",
    "rsync",
    "set",
    "sha256sum",
    "ssh",
    "tune2fs",
    "xxd",
];

/// Flags of other programs. Those of the OP Stack that contain a dot need not be listed.
const OTHER_FLAGS: &[&str] = &[
    "--features",
    "--full",
    "--mode",
    "--no-pager",
    "--noproxy",
    "--path",
    "--paused",
    "--profile",
    "--property",
    "--syncmode",
];

/// The starts of literals that only look like advice: a file format's name, syntax descriptions,
/// text for other programs, and statements about op-conductor's flags.
const NO_ADVICE: &[&str] = &[
    "op-conductor-init recover facts",
    "expected --name",
    "line {line}: expected --flag",
    "FROM golang",
    "kept: docker ps",
    "Upstream plans to remove",
    "--rollup-config was not used",
];

/// Returns the long flags in `text` that can be flags of this program.
fn flags_in(text: &str) -> Vec<&str> {
    text.split(|c: char| !c.is_ascii_alphanumeric() && !"-.{".contains(c))
        .map(|word| word.trim_end_matches('.'))
        .filter(|word| word.strip_prefix("--").is_some_and(is_name))
        .collect()
}

/// Returns whether `word` can be the name of a command or a flag, unlike a placeholder or a path.
fn is_name(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_lowercase())
        && word
            .chars()
            .all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
}

/// Collects the mistakes in messages.
#[derive(Default)]
struct Checker {
    program: CommandLine,
    mistakes: Vec<String>,
    flag_count: usize,
}

impl Checker {
    fn check_message(&mut self, file: &Path, message: &str) {
        let mut prose = String::new();
        for line in message.replace("\\\n", " ").replace("```", "").lines() {
            if line.trim_start().starts_with(PROGRAM_PREFIX) {
                for invocation in line.split(PROGRAM_PREFIX).skip(1) {
                    self.check_invocation(file, invocation);
                }
            } else {
                prose += &format!("{line} ");
            }
        }
        // A full stop ends a sentence only outside of quoted text.
        let mut named = Vec::new();
        for (position, part) in prose.split('`').enumerate() {
            if position % 2 == 1 {
                named.extend(self.check_invocation(file, part.trim_start_matches(PROGRAM_PREFIX)));
                continue;
            }
            for (position, clause) in part.split(". ").enumerate() {
                if position > 0 {
                    named.clear();
                }
                self.check_bare_flags(file, clause, &named);
            }
        }
    }

    /// Checks a command with its arguments, and returns the name of the command.
    fn check_invocation(&mut self, file: &Path, text: &str) -> Option<String> {
        let text = text.split(['|', '&', ';']).next()?;
        let mut words = text.split_whitespace().take_while(|word| is_name(word));
        let mut command = words.next()?.to_owned();
        if OTHER_QUOTED_WORDS.contains(&command.as_str()) {
            return None;
        }
        if let Some(word) = words.next() {
            let subcommand = format!("{command} {word}");
            if self.program.needs_subcommand(&command) || self.program.is_command(&subcommand) {
                command = subcommand;
            }
        }
        if !self.program.is_command(&command) {
            self.report(file, &format!("`{command}` is no command"), text);
            return None;
        }
        // `pages` takes its file before the subcommand.
        if command == "pages" && text.contains(" show ") {
            command += " FILE show";
        }
        for flag in flags_in(text) {
            self.flag_count += 1;
            if !self.program.accepts(&command, flag) {
                self.report(file, &format!("`{command}` rejects {flag}"), text);
            }
        }
        Some(command)
    }

    /// Checks the flags in `text`, whose sentence has named the commands in `named`.
    fn check_bare_flags(&mut self, file: &Path, text: &str, named: &[String]) {
        for flag in flags_in(text) {
            self.flag_count += 1;
            if OTHER_FLAGS.contains(&flag)
                || named
                    .iter()
                    .any(|command| self.program.accepts(command, flag))
            {
                continue;
            }
            let printers = printers_of(file, flag);
            let is_accepted = match printers {
                Some(Printers::All(commands)) => commands
                    .iter()
                    .all(|command| self.program.accepts(command, flag)),
                Some(Printers::OneOf(commands)) => commands
                    .iter()
                    .any(|command| self.program.accepts(command, flag)),
                None => false,
            };
            if !is_accepted {
                self.report(file, &format!("{flag} does not suit {printers:?}"), text);
            }
        }
    }

    fn report(&mut self, file: &Path, mistake: &str, text: &str) {
        self.mistakes
            .push(format!("{}: {mistake}: {text}", file.display()));
    }
}

#[test]
fn every_named_command_and_flag_is_accepted() {
    let mut checker = Checker::default();
    for (file, source) in read_sources() {
        for message in messages_in(&source) {
            if !NO_ADVICE
                .iter()
                .any(|start| message.trim_start().starts_with(start))
            {
                checker.check_message(&file, &message);
            }
        }
    }
    assert!(
        checker.mistakes.is_empty(),
        "{}",
        checker.mistakes.join("\n")
    );
    assert!(
        checker.flag_count > 300,
        "only {} flags were found",
        checker.flag_count
    );
}

#[test]
fn wrong_commands_and_flags_are_detected() {
    let mut checker = Checker::default();
    for (message, mistake_count) in [
        ("run `member drain ID --members FILE`, or add --verbose", 0),
        ("run `status` with --members", 0),
        ("run `status`. Then use --members.", 1),
        ("run `member drain ID --node-rpc URL`", 1),
        ("run `member evict` or `repair`", 2),
        ("op-conductor-init recover apply {plan} --head last", 1),
    ] {
        checker.mistakes.clear();
        checker.check_message(Path::new("src/cli/render/cluster_status/text.rs"), message);
        assert_eq!(
            checker.mistakes.len(),
            mistake_count,
            "{message}: {:?}",
            checker.mistakes
        );
    }
}

#[test]
fn raw_calls_are_advised_only_where_member_has_another_effect() {
    let methods = [
        "conductor_addServerAs",
        "conductor_removeServer",
        "conductor_transferLeader",
    ];
    let mut files = Vec::new();
    for (file, source) in read_sources() {
        for message in messages_in(&source) {
            // The notes of the releases say how a method has changed, and advise no call.
            if methods.iter().any(|method| message.contains(method))
                && file != Path::new("src/payload/release/notes.rs")
            {
                files.push(file.clone());
            }
        }
    }
    // A comment beside each of these messages gives the reason.
    assert_eq!(
        files,
        ["src/handover/hints.rs", "src/verify/checks/bootstrap.rs"].map(Path::new)
    );
}
