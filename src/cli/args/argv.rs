//! The words of the command line, each with what it is to the command that is called. They are split once, here: directories get
//! their flags, variables add values, and `words` cleans them, all on the same parts.

use std::any::TypeId;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use clap::{Arg, ArgAction, Command};

use crate::cli::failure::Failure;

/// Flags whose directories can be typed without them.
const DIRECTORIES: [&str; 2] = ["state_dir", "backup_dir"];
/// Flags whose values begin with a server id, and may therefore begin with a dash.
const SERVER_ID_FLAGS: [&str; 10] = [
    "only",
    "initial-leader",
    "server-ids",
    "nonvoters",
    "nodes",
    "set",
    "add",
    "remove",
    "rename-server",
    "rename-address",
];
/// Words that ask for help or the version.
const HELP: [&str; 4] = ["-h", "--help", "-V", "--version"];
/// Flags of the Go tool of this name that mean nothing here. The first two take the next word. As they aren't declared, they are never in
/// help, in completions, or suggested.
const OF_GO_TOOL: [&str; 4] = ["--log.level", "--log.format", "--log.color", "--log.pid"];

/// A command line.
pub(crate) struct Line<'a> {
    /// The command that is called, after those that hold it.
    pub(crate) verbs: Vec<&'a Command>,
    pub(crate) parts: Vec<Part<'a>>,
    pub(crate) is_help: bool,
    /// The flags that are not valid where they were typed, each with the word that may be its value.
    unknown_flags: Vec<(OsString, OsString)>,
}

/// A flag with its value, or one word.
#[derive(Default)]
pub(crate) struct Part<'a> {
    /// None for the program, a verb, and what nobody declared.
    pub(crate) arg: Option<&'a Arg>,
    /// The value, or the word; none for a flag without a value.
    pub(crate) text: Option<OsString>,
    /// Whether it is a value without a flag.
    pub(crate) is_argument: bool,
    /// The variable or the file that the value comes from.
    pub(crate) from: Option<String>,
}

impl<'a> Line<'a> {
    /// `words` begin with the program's name.
    pub(crate) fn new(command: &'a Command, words: &[OsString]) -> Line<'a> {
        let mut words = words.iter().cloned().peekable();
        let parts = vec![Part {
            text: words.next(),
            ..Part::default()
        }];
        let mut line = Line {
            verbs: vec![command],
            parts,
            is_help: false,
            unknown_flags: Vec::new(),
        };
        let (mut position, mut has_flags) = (0, true);
        while let Some(word) = words.next() {
            let mut part = Part {
                text: Some(word.clone()),
                ..Part::default()
            };
            if has_flags && word.len() > 1 && word.as_bytes().starts_with(b"-") {
                has_flags = word != "--";
                let mut halves = word
                    .as_bytes()
                    .splitn(2, |byte| *byte == b'=')
                    .map(OsStr::from_bytes);
                let (name, value) = (
                    halves.next().unwrap_or_default(),
                    halves.next().map(OsStr::to_owned),
                );
                if let Some(number) = OF_GO_TOOL.iter().position(|flag| name == *flag) {
                    words.next_if(|_| number < 2 && value.is_none());
                    continue;
                }
                line.is_help |= HELP.iter().any(|help| word == *help);
                if let Some(arg) = line.flag(name) {
                    let takes_next =
                        arg.get_action().takes_values() && !arg.is_require_equals_set();
                    let text = value
                        .or_else(|| words.next_if(|next| takes_next && !line.is_flag(next, arg)));
                    part = Part {
                        arg: Some(arg),
                        text,
                        ..part
                    };
                } else if name == "--state-dir"
                    && let Some(arg) = line
                        .verb()
                        .get_positionals()
                        .find(|it| is_path(it) && is_repeatable(it))
                {
                    // It takes its directories as arguments, and others take them by this flag.
                    part = Part {
                        arg: Some(arg),
                        text: value.or_else(|| words.next()),
                        ..part
                    };
                } else if let Some(value) = value.or_else(|| words.peek().cloned()) {
                    line.unknown_flags.push((name.to_owned(), value));
                }
            } else if line.parts.len() == 1 && word == "raft" {
                // The Go tool has all verbs below this one.
                continue;
            } else if let Some(below) = line.verb().find_subcommand(&word).filter(|_| has_flags) {
                line.verbs.push(below);
                position = 0;
            } else {
                line.is_help |= word == "help" && line.verb().has_subcommands();
                let last = line
                    .verb()
                    .get_positionals()
                    .last()
                    .filter(|arg| is_repeatable(arg));
                let arg = line.verb().get_positionals().nth(position).or(last);
                part = Part {
                    arg,
                    is_argument: !line.is_help,
                    ..part
                };
                position += 1;
            }
            line.parts.push(part);
        }
        line
    }

    pub(crate) fn verb(&self) -> &'a Command {
        self.verbs[self.verbs.len() - 1]
    }

    /// The flags and arguments that can be given, those of the command itself first.
    pub(crate) fn arguments(&self) -> impl Iterator<Item = &'a Arg> {
        let above = self
            .verbs
            .iter()
            .rev()
            .skip(1)
            .flat_map(|verb| verb.get_arguments());
        self.verb()
            .get_arguments()
            .chain(above.filter(|arg| arg.is_global_set()))
    }

    /// The flag that is typed so, as `--quiet` or `-q`.
    pub(crate) fn flag(&self, name: impl AsRef<OsStr>) -> Option<&'a Arg> {
        let name = name.as_ref().to_str()?.strip_prefix('-')?;
        self.arguments().find(|arg| match name.strip_prefix('-') {
            Some(long) => arg.get_long() == Some(long),
            None => arg
                .get_short()
                .is_some_and(|short| name.chars().eq([short])),
        })
    }

    /// Whether the word after `arg` is the next flag. An id such as -n1 or --n1 is a value, though it begins as a flag does.
    fn is_flag(&self, word: &OsStr, arg: &Arg) -> bool {
        let is_id = arg
            .get_long()
            .is_some_and(|long| SERVER_ID_FLAGS.contains(&long));
        let name = OsStr::from_bytes(
            word.as_bytes()
                .split(|byte| *byte == b'=')
                .next()
                .unwrap_or_default(),
        );
        word.as_bytes().starts_with(b"--") && !is_id
            || word == "--"
            || self.flag(name).is_some()
            || HELP.iter().any(|help| word == *help)
    }

    pub(crate) fn has(&self, arg: &Arg) -> bool {
        self.parts
            .iter()
            .any(|part| part.arg.is_some_and(|given| given.get_id() == arg.get_id()))
    }

    /// Returns whether a boolean flag is given, and not as `--flag=false`.
    pub(crate) fn is_enabled(&self, arg: &Arg) -> bool {
        let mut given = self
            .parts
            .iter()
            .filter(|part| part.arg.is_some_and(|given| given.get_id() == arg.get_id()));
        given.any(|part| {
            part.text
                .as_ref()
                .is_none_or(|text| text != "false" && text != "0")
        })
    }

    /// Returns the values of a flag. This also works for a line that clap rejects, and for a flag that the subcommand lacks.
    pub(crate) fn values_of(&self, flag: &str) -> Vec<OsString> {
        let long = flag.strip_prefix("--");
        let known = self
            .parts
            .iter()
            .filter(|part| part.arg.is_some_and(|arg| arg.get_long() == long));
        let unknown = self
            .unknown_flags
            .iter()
            .filter(|(name, value)| name == flag && !value.as_bytes().starts_with(b"-"));
        known
            .filter_map(|part| part.text.clone())
            .chain(unknown.map(|(_, value)| value.clone()))
            .collect()
    }

    /// Adds a value, before the words that can't be flags.
    pub(crate) fn add(&mut self, arg: &'a Arg, text: impl Into<OsString>, from: Option<String>) {
        let end = self
            .parts
            .iter()
            .position(|part| part.arg.is_none() && part.text.as_ref().is_some_and(|it| it == "--"));
        let part = Part {
            arg: Some(arg),
            text: Some(text.into()),
            is_argument: arg.is_positional(),
            from,
        };
        self.parts.insert(end.unwrap_or(self.parts.len()), part);
    }

    /// The line for clap. A flag and its value are one word.
    pub(crate) fn words(&self) -> Vec<OsString> {
        let word = |part: &Part<'_>| {
            let mut word = OsString::from(match (part.arg.and_then(Arg::get_long), &part.text) {
                (Some(long), text) => format!("--{long}{}", if text.is_some() { "=" } else { "" }),
                // A variable's path is not taken for a flag.
                (None, Some(text)) if part.from.is_some() && text.as_bytes().starts_with(b"-") => {
                    "./".to_owned()
                }
                _ => String::new(),
            });
            word.extend(part.text.as_deref());
            word
        };
        self.parts.iter().map(word).collect()
    }

    /// Gives directories their flags, as in `info DIR` and `restore BACKUP DIR`: those that aren't given, in the order of the help.
    /// `is_set` says whether a variable has a flag's value.
    ///
    /// # Errors
    /// When one of two directories is missing: which one can't be known.
    pub(crate) fn place_directories(
        &mut self,
        is_set: impl Fn(&Arg) -> bool,
    ) -> Result<(), Failure> {
        let is_flag =
            |arg: &&Arg| DIRECTORIES.contains(&arg.get_id().as_str()) && !arg.is_positional();
        let mut flags: Vec<&Arg> = self
            .arguments()
            .filter(is_flag)
            .filter(|arg| !self.has(arg))
            .collect();
        flags.dedup_by_key(|arg| arg.get_id());
        if let ([flag], true) = (
            &flags[..],
            self.verb()
                .get_positionals()
                .any(|it| is_path(it) && !it.is_required_set()),
        ) {
            // The directory comes before a file that may be left out.
            let mut typed: Vec<&mut Part<'a>> = self
                .parts
                .iter_mut()
                .filter(|part| part.is_argument)
                .collect();
            let is_typed = typed.len() > 1 || !is_set(flag);
            let mut file = typed
                .first_mut()
                .filter(|_| is_typed)
                .and_then(|part| part.arg.take());
            typed
                .iter_mut()
                .skip(1)
                .for_each(|part| part.arg = file.take());
        }
        let count = self.parts.iter().filter(|part| part.is_directory()).count();
        if count == 0 || flags.is_empty() {
            return Ok(());
        }
        if flags.len() > count && flags.iter().any(|arg| !is_set(arg)) {
            let names = flags
                .iter()
                .map(|arg| format!("<{}>", arg.get_value_names().unwrap_or_default().join(" ")));
            let long = |(arg, name): (&&Arg, String)| {
                format!("--{} {name}", arg.get_long().unwrap_or_default())
            };
            let [short, long] = [
                names.clone().collect::<Vec<_>>(),
                flags.iter().zip(names).map(long).collect(),
            ];
            flags.retain(|arg| !is_set(arg));
            if flags.len() > count {
                let verb = self.verb().get_name();
                let hint = format!(
                    "run op-conductor-init {verb} {}, or pass {}",
                    short.join(" "),
                    long.join(" ")
                );
                let error =
                    anyhow::anyhow!("{verb} requires two directories, but only one was given");
                return Err(Failure::unable(error).hint(hint));
            }
        }
        let spare = count.saturating_sub(flags.len());
        for arg in flags {
            // Several directories are values of one flag.
            for _ in 0..=if is_repeatable(arg) { spare } else { 0 } {
                self.take_directory(|_| true)
                    .into_iter()
                    .for_each(|text| self.add(arg, text, None));
            }
        }
        Ok(())
    }

    /// Takes the first directory that was typed without a flag, if it is one that is `wanted`.
    pub(crate) fn take_directory(&mut self, wanted: impl Fn(&Path) -> bool) -> Option<OsString> {
        let at = self.parts.iter().position(Part::is_directory)?;
        wanted(self.parts[at].text.as_ref()?.as_ref()).then(|| self.parts.remove(at).text)?
    }
}

impl Part<'_> {
    /// `./15` is a directory, and 15 an entry of `log`.
    fn is_directory(&self) -> bool {
        let text = self.text.as_deref().unwrap_or_default().to_string_lossy();
        let names_one = || {
            text.contains('/')
                || (text.starts_with(char::is_alphabetic) && Path::new(&*text).is_dir())
        };
        self.is_argument && self.arg.is_none_or(|arg| !is_path(arg) && names_one())
    }
}

pub(crate) fn is_path(arg: &Arg) -> bool {
    arg.get_value_parser().type_id() == TypeId::of::<PathBuf>()
}

pub(crate) fn is_repeatable(arg: &Arg) -> bool {
    matches!(arg.get_action(), ArgAction::Append)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The words after the program's name; `variable` is the flag that has a variable.
    fn placed(line: &str, variable: &str) -> Result<String, String> {
        let words: Vec<OsString> = ["x"]
            .into_iter()
            .chain(line.split(' '))
            .map(OsString::from)
            .collect();
        let command = crate::cli::command();
        let mut line = Line::new(&command, &words);
        line.place_directories(|arg| arg.get_id() == variable)
            .map_err(|error| error.to_string())?;
        Ok(line.words()[1..]
            .iter()
            .map(|word| word.to_str().unwrap())
            .collect::<Vec<_>>()
            .join(" "))
    }

    #[test]
    fn a_directory_needs_no_flag() {
        for (typed, meant) in [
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
            assert_eq!(placed(typed, ""), Ok(meant.to_owned()), "{typed}");
        }
    }

    #[test]
    fn words_with_another_meaning_stay() {
        for line in [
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
            assert_eq!(placed(line, "state_dir"), Ok(line.to_owned()));
        }
    }

    #[test]
    fn placeholders_in_help_do_not_affect_parsing() {
        let command = crate::cli::command().mut_subcommand("generate", |generate| {
            generate.mut_arg("only", |arg| arg.value_name("SERVER"))
        });
        let line = Line::new(
            &command,
            &["x", "generate", "--only", "--n1"].map(OsString::from),
        );
        assert_eq!(line.words()[2..], ["--only=--n1"]);
    }

    #[test]
    fn words_of_the_go_tool_are_left_out() {
        for line in [
            "raft info",
            "--log.level debug info --log.color --log.pid=true",
            "--log.format=json raft info",
        ] {
            assert_eq!(placed(line, ""), Ok("info".to_owned()));
        }
        for line in ["explain raft --log.levels", "explain -- --log.level"] {
            assert_eq!(placed(line, ""), Ok(line.to_owned()));
        }
    }

    #[test]
    fn one_directory_of_two_is_enough_when_a_variable_has_the_other() {
        assert_eq!(
            placed("backup TO", "state_dir"),
            Ok("backup --backup-dir=TO".to_owned())
        );
        assert_eq!(
            placed("backup DIR", "backup_dir"),
            Ok("backup --state-dir=DIR".to_owned())
        );
        assert_eq!(
            placed("info DIR", "state_dir"),
            Ok("info --state-dir=DIR".to_owned()),
            "what is typed counts"
        );
        let refused = placed("backup DIR", "").unwrap_err();
        assert!(
            refused.contains("backup <DIR> <TO>")
                && refused.contains("--state-dir <DIR> --backup-dir <TO>"),
            "{refused}"
        );
        assert!(
            placed("restore K", "")
                .unwrap_err()
                .contains("restore <BACKUP> <DIR>")
        );
    }
}
