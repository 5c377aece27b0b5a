//! Splits the command line into tokens, and links each token to its clap definition.
//!
//! The tokenizer validates nothing and never fails, which is why clap cannot replace it. clap stops
//! at the first error, even with `ignore_errors`. But a failure must be reported in the format and
//! the report files that the command line requests, and without its secrets, wherever those
//! arguments are. The later stages edit the tokens, and clap parses the result.

use std::any::TypeId;
use std::ffi::{OsStr, OsString};
use std::iter::Peekable;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::slice;

use clap::{Arg, ArgAction, Command};

use super::aliases::{self, JSON_FLAG, Meaning, YES_FLAGS};
use super::special_flags::{PATH_LIST_ALIAS, SERVER_ID_FLAGS};
use crate::cli::failure::Failure;

/// The flags that request the help or the version.
const HELP_FLAGS: [&str; 4] = ["-h", "--help", "-V", "--version"];
/// Flags of the Go tool of the same name that are accepted and ignored. They are not declared to
/// clap, so that they never appear in help, completions or suggestions.
const IGNORED_FLAGS_WITH_VALUE: [&str; 2] = ["--log.level", "--log.format"];
/// The ignored flags of the Go tool that do not consume the next argument.
const IGNORED_SWITCHES: [&str; 2] = ["--log.color", "--log.pid"];
/// The Go tool nests all its subcommands under this one, which is therefore accepted and ignored.
const IGNORED_SUBCOMMAND: &str = "raft";

/// A tokenized command line. The lifetime is that of the clap definition.
#[derive(Clone)]
pub(crate) struct Argv<'a> {
    /// The root command, followed by the nested subcommands that were invoked. It is never empty.
    commands: Vec<&'a Command>,
    /// The tokens in command-line order, starting with the name of the program.
    pub(super) tokens: Vec<Token<'a>>,
    /// Whether the command line requests the help or the version.
    pub(crate) requests_help: bool,
    /// Whether `--members` comes from the setting that names the cluster for all commands.
    pub(crate) uses_default_cluster: bool,
    unknown_flags: Vec<UnknownFlag>,
    /// The values that were given with `-o`.
    output_paths: Vec<OsString>,
}

/// A flag together with its value, or any other single argument.
#[derive(Clone, Default)]
pub(crate) struct Token<'a> {
    /// The clap definition. The program, subcommands and undeclared arguments have none.
    pub(super) arg: Option<&'a Arg>,
    /// The value of a declared flag, if it has one. For other tokens, this is the whole argument.
    pub(super) text: Option<OsString>,
    pub(super) is_positional: bool,
    /// Describes the environment variable or the config key that the value comes from.
    pub(crate) origin: Option<String>,
}

/// A flag that is not valid where it appears.
#[derive(Clone)]
struct UnknownFlag {
    name: OsString,
    /// The text after `=`, or else the next argument.
    possible_value: OsString,
}

impl<'a> Argv<'a> {
    /// Splits `args`, which start with the name of the program.
    pub(crate) fn tokenize(root: &'a Command, args: &[OsString]) -> Argv<'a> {
        let mut remaining = args.iter().peekable();
        let program = Token {
            text: remaining.next().cloned(),
            ..Token::default()
        };
        let argv = Argv {
            commands: vec![root],
            tokens: vec![program],
            requests_help: false,
            uses_default_cluster: false,
            unknown_flags: Vec::new(),
            output_paths: Vec::new(),
        };
        Tokenizer {
            argv,
            remaining,
            positional_count: 0,
            is_after_double_dash: false,
        }
        .run()
    }

    /// Returns the root command, followed by the nested subcommands that were invoked.
    pub(crate) fn commands(&self) -> &[&'a Command] {
        &self.commands
    }

    pub(crate) fn root_command(&self) -> &'a Command {
        self.commands[0]
    }

    /// Returns the innermost command that was invoked, such as `search` in `log search`.
    pub(crate) fn invoked_command(&self) -> &'a Command {
        self.commands[self.commands.len() - 1]
    }

    /// Returns the name of the top-level subcommand, whichever alias was typed.
    pub(crate) fn subcommand_name(&self) -> Option<&'a str> {
        self.commands.get(1).map(|command| command.get_name())
    }

    /// Returns the names of all invoked subcommands, such as `log search`.
    pub(super) fn full_subcommand_name(&self) -> String {
        let subcommands = self.commands.iter().skip(1);
        let names: Vec<&str> = subcommands.map(|command| command.get_name()).collect();
        names.join(" ")
    }

    /// Returns the arguments of the invoked command, followed by the global flags of its parents.
    pub(super) fn declared_args(&self) -> impl Iterator<Item = &'a Arg> {
        let parents = self.commands.iter().rev().skip(1);
        let inherited = parents
            .flat_map(|parent| parent.get_arguments())
            .filter(|arg| arg.is_global_set());
        self.invoked_command().get_arguments().chain(inherited)
    }

    /// Returns the definition of a flag such as `--quiet` or `-q`, if the invoked command has it.
    pub(crate) fn flag(&self, name: impl AsRef<OsStr>) -> Option<&'a Arg> {
        let name = name.as_ref().to_str()?;
        if let Some(long) = name.strip_prefix("--") {
            return self
                .declared_args()
                .find(|arg| arg.get_long() == Some(long));
        }
        let short: char = name.strip_prefix('-')?.parse().ok()?;
        self.declared_args()
            .find(|arg| arg.get_short() == Some(short))
    }

    /// Returns the argument that an alias such as `-v` stands for, if the invoked command has it.
    pub(crate) fn alias(&self, name: &OsStr) -> Option<(&'a Arg, Meaning)> {
        let args: Vec<&Arg> = self.declared_args().collect();
        aliases::resolve(name, self.invoked_command(), &args)
    }

    /// Refuses a value of `-o` that is the name of a format.
    pub(crate) fn check_output_paths(&self) -> Result<(), Failure> {
        for path in &self.output_paths {
            aliases::check_output_path(path)?;
        }
        Ok(())
    }

    /// Returns the occurrences of `arg`.
    pub(crate) fn tokens_of(&self, arg: &Arg) -> impl Iterator<Item = &Token<'a>> {
        self.tokens.iter().filter(move |token| {
            token
                .arg
                .is_some_and(|given| given.get_id() == arg.get_id())
        })
    }

    /// Returns whether `arg` occurs at least once.
    pub(crate) fn has(&self, arg: &Arg) -> bool {
        self.tokens_of(arg).next().is_some()
    }

    /// Returns whether the long `flag` is on the command line itself, and not only in an
    /// environment variable or a config file.
    pub(crate) fn is_typed(&self, flag: &str) -> bool {
        self.tokens
            .iter()
            .any(|token| token.is_flag(flag) && token.origin.is_none())
    }

    /// Returns the values of a long flag such as `--format`, even if the subcommand lacks that
    /// flag.
    pub(crate) fn values_of(&self, flag: &str) -> Vec<OsString> {
        let declared = self.tokens.iter().filter(|token| token.is_flag(flag));
        let mut values: Vec<OsString> = declared.filter_map(|token| token.text.clone()).collect();
        for UnknownFlag {
            name,
            possible_value,
        } in &self.unknown_flags
        {
            if name == flag && !starts_with_dash(possible_value) {
                values.push(possible_value.clone());
            }
        }
        values
    }

    /// Changes the value of the long `flag` to `new` wherever it is `old`.
    pub(crate) fn replace_value(&mut self, flag: &str, old: &str, new: &str) {
        for token in &mut self.tokens {
            if token.is_flag(flag) && token.has_text(old) {
                token.text = Some(new.into());
            }
        }
    }

    /// Adds a value for `arg` at the end, or before `--`, after which clap accepts no flags.
    pub(crate) fn add(&mut self, arg: &'a Arg, value: impl Into<OsString>, origin: Option<String>) {
        let double_dash = self
            .tokens
            .iter()
            .position(|token| token.arg.is_none() && token.has_text("--"));
        let token = Token {
            arg: Some(arg),
            text: Some(value.into()),
            is_positional: arg.is_positional(),
            origin,
        };
        self.tokens
            .insert(double_dash.unwrap_or(self.tokens.len()), token);
    }

    /// Returns the arguments for clap, one per token.
    pub(crate) fn to_clap_args(&self) -> Vec<OsString> {
        self.tokens.iter().map(Token::to_clap_arg).collect()
    }
}

#[cfg(test)]
impl<'a> Argv<'a> {
    /// Tokenizes the arguments that follow the name of the program.
    pub(crate) fn from_strs<'s>(
        root: &'a Command,
        args: impl IntoIterator<Item = &'s str>,
    ) -> Argv<'a> {
        let args: Vec<OsString> = ["op-conductor-init"]
            .into_iter()
            .chain(args)
            .map(OsString::from)
            .collect();
        Argv::tokenize(root, &args)
    }

    /// Returns the arguments for clap that follow the name of the program.
    pub(super) fn to_strings(&self) -> Vec<String> {
        self.to_clap_args()
            .into_iter()
            .skip(1)
            .map(|arg| arg.into_string().unwrap())
            .collect()
    }
}

impl<'a> Token<'a> {
    /// Creates a token that is passed to clap unchanged.
    fn verbatim(argument: &OsStr) -> Token<'a> {
        Token {
            text: Some(argument.to_owned()),
            ..Token::default()
        }
    }

    fn flag(arg: &'a Arg, value: Option<&OsStr>) -> Token<'a> {
        Token {
            arg: Some(arg),
            text: value.map(OsStr::to_owned),
            ..Token::default()
        }
    }

    /// Returns whether this is an occurrence of a declared long flag such as `--format`.
    pub(super) fn is_flag(&self, flag: &str) -> bool {
        self.arg
            .is_some_and(|arg| arg.get_long() == flag.strip_prefix("--"))
    }

    fn has_text(&self, expected: &str) -> bool {
        self.text.as_ref().is_some_and(|text| text == expected)
    }

    /// Returns the token as one argument. A flag is joined to its value, which may begin with a
    /// dash.
    fn to_clap_arg(&self) -> OsString {
        let prefix = match (self.arg.and_then(Arg::get_long), &self.text) {
            (Some(long), Some(_)) => format!("--{long}="),
            (Some(long), None) => format!("--{long}"),
            // A positional path from the environment must not be mistaken for a flag.
            (None, Some(path)) if self.origin.is_some() && starts_with_dash(path) => {
                "./".to_owned()
            }
            (None, _) => String::new(),
        };
        let mut argument = OsString::from(prefix);
        argument.extend(self.text.as_deref());
        argument
    }
}

/// The meaning of a flag for the invoked command.
enum FlagKind<'a> {
    /// One of [`IGNORED_SWITCHES`], or one of [`YES_FLAGS`] for a command without a prompt.
    IgnoredSwitch,
    /// One of [`IGNORED_FLAGS_WITH_VALUE`].
    IgnoredWithValue,
    Declared(&'a Arg),
    /// Another spelling of this argument.
    Alias(&'a Arg, Meaning),
    /// [`PATH_LIST_ALIAS`], whose value belongs to this positional.
    AliasOfPositional(&'a Arg),
    /// A flag that clap will reject or, like `--help`, handle itself.
    Unknown,
}

/// The state of [`Argv::tokenize`].
struct Tokenizer<'a, 'args> {
    argv: Argv<'a>,
    remaining: Peekable<slice::Iter<'args, OsString>>,
    /// The number of positional arguments since the last subcommand.
    positional_count: usize,
    /// Whether `--` has been read, after which every argument is positional.
    is_after_double_dash: bool,
}

impl<'a, 'args> Tokenizer<'a, 'args> {
    /// Reads all remaining arguments.
    fn run(mut self) -> Argv<'a> {
        while let Some(argument) = self.remaining.next() {
            if self.is_after_double_dash {
                self.read_positional(argument);
            } else if argument == "--" {
                self.is_after_double_dash = true;
                self.argv.tokens.push(Token::verbatim(argument));
            } else if starts_with_dash(argument) && argument != "-" {
                self.read_flags(argument);
            } else if argument == IGNORED_SUBCOMMAND && self.argv.tokens.len() == 1 {
                continue;
            } else if argument == "version" && self.argv.tokens.len() == 1 {
                self.read_flag("--version".as_ref());
            } else if let Some(subcommand) = self.argv.invoked_command().find_subcommand(argument) {
                self.argv.commands.push(subcommand);
                self.argv.tokens.push(Token::verbatim(argument));
                self.positional_count = 0;
            } else {
                self.read_positional(argument);
            }
        }
        self.argv
    }

    /// Reads an argument that is one flag or a group of short flags.
    fn read_flags(&mut self, argument: &OsStr) {
        let Some(flags) = self.split_short_flags(argument) else {
            return self.read_flag(argument);
        };
        for flag in flags {
            self.read_flag(flag.as_ref());
        }
    }

    /// Splits a group such as `-vqn3` into `-v`, `-q` and `-n=3`. Returns `None` unless the command
    /// has all these flags.
    ///
    /// Users of Go programs type long flags with one dash. An attached value must therefore be a
    /// number, or `-only a` would name the output path `nly`.
    fn split_short_flags(&self, argument: &OsStr) -> Option<Vec<String>> {
        let mut letters = argument.to_str()?.strip_prefix('-')?.chars();
        let mut flags = Vec::new();
        while let Some(letter) = letters.next() {
            let flag = format!("-{letter}");
            let takes_value = match self.classify_flag(flag.as_ref()) {
                FlagKind::Declared(arg) | FlagKind::Alias(arg, _) => takes_separate_value(arg),
                FlagKind::IgnoredSwitch => false,
                _ if HELP_FLAGS.contains(&flag.as_str()) => false,
                _ => return None,
            };
            let rest = letters.as_str();
            if takes_value && !rest.is_empty() {
                if !rest.bytes().all(|byte| byte.is_ascii_digit()) {
                    return None;
                }
                flags.push(format!("{flag}={rest}"));
                break;
            }
            flags.push(flag);
        }
        (!flags.is_empty()).then_some(flags)
    }

    /// Reads a flag, and also the next argument if that is its value. A flag of the Go tool yields
    /// no token.
    fn read_flag(&mut self, argument: &OsStr) {
        let (name, inline_value) = split_flag(argument);
        self.argv.requests_help |= is_one_of(argument, &HELP_FLAGS);

        match self.classify_flag(name) {
            FlagKind::IgnoredSwitch => {}
            FlagKind::IgnoredWithValue => {
                if inline_value.is_none() {
                    self.take_next();
                }
            }
            FlagKind::Declared(arg) | FlagKind::Alias(arg, Meaning::Same) => {
                let value = inline_value.or_else(|| self.take_value_for(arg));
                self.argv.tokens.push(Token::flag(arg, value));
            }
            FlagKind::Alias(arg, Meaning::OutputPath) => {
                let value = inline_value.or_else(|| self.take_value_for(arg));
                self.argv.output_paths.extend(value.map(OsStr::to_owned));
                self.argv.tokens.push(Token::flag(arg, value));
            }
            FlagKind::Alias(arg, Meaning::LastEntries) => {
                let mut range = OsString::from("~");
                range.extend(inline_value.or_else(|| self.take_value_for(arg)));
                self.argv.tokens.push(Token::flag(arg, Some(&range)));
            }
            FlagKind::Alias(arg, Meaning::Json) if inline_value.is_none() => {
                self.argv
                    .tokens
                    .push(Token::flag(arg, Some("json".as_ref())));
            }
            FlagKind::AliasOfPositional(arg) => {
                let value = inline_value.or_else(|| self.take_next());
                self.argv.tokens.push(Token::flag(arg, value));
            }
            FlagKind::Unknown | FlagKind::Alias(_, Meaning::Json) => {
                if argument == JSON_FLAG {
                    // The usage error is then reported as JSON, as it is for the long form.
                    self.argv.unknown_flags.push(UnknownFlag {
                        name: "--format".into(),
                        possible_value: "json".into(),
                    });
                } else if let Some(value) = inline_value.or_else(|| self.peek()) {
                    // The next argument is not consumed, because the flag may be a switch.
                    self.argv.unknown_flags.push(UnknownFlag {
                        name: name.to_owned(),
                        possible_value: value.to_owned(),
                    });
                }
                self.argv.tokens.push(Token::verbatim(argument));
            }
        }
    }

    /// Returns what the flag `name` means to the invoked command.
    fn classify_flag(&self, name: &OsStr) -> FlagKind<'a> {
        if is_one_of(name, &IGNORED_SWITCHES) {
            FlagKind::IgnoredSwitch
        } else if is_one_of(name, &IGNORED_FLAGS_WITH_VALUE) {
            FlagKind::IgnoredWithValue
        } else if let Some(arg) = self.argv.flag(name) {
            FlagKind::Declared(arg)
        } else if let Some((arg, meaning)) = self.argv.alias(name) {
            FlagKind::Alias(arg, meaning)
        } else if is_one_of(name, &YES_FLAGS) && !self.argv.invoked_command().has_subcommands() {
            FlagKind::IgnoredSwitch
        } else if name == PATH_LIST_ALIAS
            && let Some(arg) = self.path_list_positional()
        {
            FlagKind::AliasOfPositional(arg)
        } else {
            FlagKind::Unknown
        }
    }

    /// Reads a positional argument, and links it to the positional that is declared at its index.
    fn read_positional(&mut self, argument: &OsStr) {
        let command = self.argv.invoked_command();
        self.argv.requests_help |= argument == "help" && command.has_subcommands();

        let variadic = command
            .get_positionals()
            .last()
            .filter(|arg| is_repeatable(arg));
        let arg = command
            .get_positionals()
            .nth(self.positional_count)
            .or(variadic);
        // The `log` in `help log` is a topic, and must not be taken for a directory.
        let is_positional = !self.argv.requests_help;
        self.argv.tokens.push(Token {
            arg,
            is_positional,
            ..Token::verbatim(argument)
        });
        self.positional_count += 1;
    }

    fn peek(&mut self) -> Option<&'args OsStr> {
        self.remaining.peek().copied().map(OsString::as_os_str)
    }

    fn take_next(&mut self) -> Option<&'args OsStr> {
        self.remaining.next().map(OsString::as_os_str)
    }

    /// Consumes the next argument if it is the value of `flag`.
    fn take_value_for(&mut self, flag: &Arg) -> Option<&'args OsStr> {
        let next = self.peek()?;
        if !takes_separate_value(flag) || !self.can_be_value_of(flag, next) {
            return None;
        }
        self.remaining.next();
        Some(next)
    }

    /// Returns whether `argument` can be the value of `flag`, as opposed to the next flag. A server
    /// id such as `-n1` or `--n1` is a value, even if it is spelled like an alias.
    fn can_be_value_of(&self, flag: &Arg, argument: &OsStr) -> bool {
        let (name, _) = split_flag(argument);
        if argument == "--" || is_one_of(argument, &HELP_FLAGS) || self.argv.flag(name).is_some() {
            return false;
        }
        let takes_server_id = flag
            .get_long()
            .is_some_and(|long| SERVER_ID_FLAGS.contains(&long));
        let is_flag = argument.as_bytes().starts_with(b"--")
            || is_one_of(name, &YES_FLAGS)
            || self.argv.alias(name).is_some()
            || self.split_short_flags(argument).is_some();
        takes_server_id || !is_flag
    }

    /// Returns the positional of the invoked command that takes several paths, if it has one.
    fn path_list_positional(&self) -> Option<&'a Arg> {
        self.argv
            .invoked_command()
            .get_positionals()
            .find(|arg| takes_path(arg) && is_repeatable(arg))
    }
}

/// Splits `--name=value` into its name and its value.
fn split_flag(argument: &OsStr) -> (&OsStr, Option<&OsStr>) {
    let mut halves = argument
        .as_bytes()
        .splitn(2, |byte| *byte == b'=')
        .map(OsStr::from_bytes);
    let name = halves.next().unwrap_or_default();
    (name, halves.next())
}

fn is_one_of(argument: &OsStr, candidates: &[&str]) -> bool {
    candidates.iter().any(|candidate| argument == *candidate)
}

fn starts_with_dash(argument: &OsStr) -> bool {
    argument.as_bytes().starts_with(b"-")
}

/// Returns whether the argument after `flag` is its value. A switch takes a value only after `=`.
fn takes_separate_value(flag: &Arg) -> bool {
    flag.get_action().takes_values() && !flag.is_require_equals_set()
}

/// Returns whether clap parses the values of `arg` as paths.
pub(super) fn takes_path(arg: &Arg) -> bool {
    arg.get_value_parser().type_id() == TypeId::of::<PathBuf>()
}

/// Returns whether `arg` can be given more than once.
pub(super) fn is_repeatable(arg: &Arg) -> bool {
    matches!(arg.get_action(), ArgAction::Append)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a command line as it is passed to clap.
    fn retokenize(command_line: &str) -> String {
        let command = crate::cli::command();
        Argv::from_strs(&command, command_line.split(' '))
            .to_strings()
            .join(" ")
    }

    #[test]
    fn placeholders_in_help_do_not_affect_parsing() {
        let command = crate::cli::command().mut_subcommand("generate", |generate| {
            generate.mut_arg("only", |arg| arg.value_name("SERVER"))
        });
        let argv = Argv::from_strs(&command, ["generate", "--only", "--n1"]);
        assert_eq!(argv.to_strings(), ["generate", "--only=--n1"]);
    }

    #[test]
    fn group_of_short_flags_equals_the_separate_flags() {
        for (grouped, separate) in [
            ("verify -vq", "verify -v -q"),
            ("info -n3", "info -n 3"),
            ("log -qn3", "log -q -n 3"),
            ("log -qn 3", "log -q -n 3"),
            ("restore -qy a b", "restore -q -y a b"),
            ("generate -qyo out", "generate -q -y -o out"),
            ("verify --html -vq", "verify --html -v -q"),
            ("verify -vh", "verify -v -h"),
        ] {
            assert_eq!(retokenize(grouped), retokenize(separate));
        }
    }

    #[test]
    fn long_flag_with_one_dash_is_no_group() {
        for command_line in [
            "generate -only a",
            "restore -yes",
            "info -node a",
            "verify -vx",
        ] {
            assert_eq!(retokenize(command_line), command_line);
        }
    }

    #[test]
    fn arguments_of_the_go_tool_are_dropped() {
        for command_line in [
            "raft info",
            "--log.level debug info --log.color --log.pid=true",
            "--log.format=json raft info",
        ] {
            assert_eq!(retokenize(command_line), "info");
        }
        for command_line in ["explain raft --log.levels", "explain -- --log.level"] {
            assert_eq!(retokenize(command_line), command_line);
        }
    }
}
