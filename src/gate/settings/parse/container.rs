//! Selects the containers that run op-conductor, and reads their commands. Kubernetes and Compose
//! share these rules.

use std::collections::BTreeSet;

use super::arguments::{starts_like_conductor_flag, starts_like_flag};
use super::error::FileError;
use super::list::{read_script, split_script, starts_conductor};
use super::{
    Invocation, Launch, Omission, OmissionKind, ParsedFile, Program, Security, Server, Value, Word,
    is_conductor_program, is_conductor_variable, last_path_element,
};
use crate::gate::settings::names::{SERVER_ID_FLAG, is_unique_to_conductor, variable_for_flag};
use crate::host::SIMILARLY_NAMED_PROGRAMS;

const SHELLS: [&str; 5] = ["sh", "ash", "bash", "dash", "zsh"];

/// A container of any program.
#[derive(Debug)]
pub(super) struct Container {
    pub name: String,
    pub line: usize,
    /// The image's name, which may contain placeholders. It is empty if the container has none.
    pub image: String,
    /// The entry point and the arguments, as far as the file replaces those of the image.
    pub command: Vec<Word>,
    /// Whether `command` replaces the image's entry point, instead of following it.
    pub replaces_entry_point: bool,
    /// The working directory, which may contain placeholders.
    pub working_dir: Option<String>,
    /// The paths that volumes cover.
    pub mount_points: Vec<String>,
    /// The reason why the container cannot start, which matters only if it runs op-conductor.
    pub fault: Option<FileError>,
    /// The container's environment and omissions, without arguments.
    pub invocation: Invocation,
    pub security: Security,
}

/// The way in which a container's command can start op-conductor.
enum Start<'a> {
    /// The image's entry point gets these arguments.
    Image(&'a [Word]),
    /// The command names this op-conductor, and gives it these arguments.
    Conductor(&'a Word, &'a [Word]),
    /// A shell runs this script, with these positional parameters.
    Script(&'a Word, &'a [Word]),
    /// The command names another program, and gives it these arguments.
    Other(&'a Word, &'a [Word]),
}

/// Reads the `containers` whose image or program is op-conductor, or else the only container.
pub(super) fn read_containers(containers: Vec<Container>) -> Result<ParsedFile, FileError> {
    let count = containers.len();
    let mut file = ParsedFile::default();
    let mut server_variables = BTreeSet::new();
    let mut others = Vec::new();
    for container in containers {
        if count == 1 || container.runs_conductor()? {
            server_variables.extend(container.conductor_variables());
            container.add_to(&mut file)?;
        } else {
            others.push(container);
        }
    }
    if count == 0 {
        return Err(FileError::NoContainer);
    }
    if file.servers.is_empty() {
        return Err(FileError::NoConductor { count });
    }
    for container in others {
        if container.has_unknown_program() || container.resembles_server(&server_variables) {
            file.omissions.push(Omission {
                kind: OmissionKind::Container(container.name),
                line: container.line,
            });
        }
    }
    Ok(file)
}

impl Container {
    /// Returns the last path element of the image, without its tag and its digest.
    fn image_name(&self) -> &str {
        let name = last_path_element(&self.image);
        name.split([':', '@']).next().unwrap_or(name)
    }

    fn runs_conductor(&self) -> Result<bool, FileError> {
        if is_conductor_program(self.image_name()) {
            return Ok(true);
        }
        Ok(match self.start() {
            Start::Conductor(..) => true,
            // A fault in the script of another program is no reason to refuse the file.
            Start::Script(script, _) if script.text.contains("op-conductor") => {
                split_script(script)?.iter().any(starts_conductor)
            }
            Start::Image(_) | Start::Script(..) | Start::Other(..) => false,
        })
    }

    /// Returns whether the name of the container's program is outside of the file.
    fn has_unknown_program(&self) -> bool {
        match self.start() {
            Start::Image(_) => is_external(self.image_name()),
            Start::Other(program, _) => is_external(last_path_element(&program.text)),
            Start::Conductor(..) | Start::Script(..) => false,
        }
    }

    /// Returns the name and the value of each variable that only op-conductor has a use for.
    fn conductor_variables(&self) -> impl Iterator<Item = (String, String)> {
        let variables = self.invocation.environment.iter();
        variables
            .filter(|(name, _)| is_conductor_variable(name) && is_unique_to_conductor(name))
            .map(|(name, value)| (name.clone(), value.text.clone()))
    }

    /// Returns whether the container has settings of its own, as a canary with a fork's image does.
    /// Another program that shares an environment file has only the `server_variables`.
    fn resembles_server(&self, server_variables: &BTreeSet<(String, String)>) -> bool {
        let has_flag = self
            .command
            .iter()
            .flat_map(|word| word.text.split_whitespace())
            .any(|word| starts_like_flag(word) && is_unique_to_conductor(word));
        let id_variable = variable_for_flag(SERVER_ID_FLAG);
        let has_variable = self.conductor_variables().any(|variable| {
            let (name, value) = &variable;
            !server_variables.contains(&variable) || (*name == id_variable && is_external(value))
        });
        let image = self.image_name();
        let may_be_fork = image.contains("conductor") && !SIMILARLY_NAMED_PROGRAMS.contains(&image);
        has_flag || has_variable || (may_be_fork && !self.invocation.omissions.is_empty())
    }

    fn start(&self) -> Start<'_> {
        let Some((program, arguments)) = self.command.split_first() else {
            return Start::Image(&[]);
        };
        if starts_like_flag(&program.text) {
            Start::Image(&self.command)
        } else if is_conductor_program(&program.text) {
            Start::Conductor(program, arguments)
        } else if SHELLS.contains(&last_path_element(&program.text))
            && let Some((script, parameters)) = find_script(arguments)
        {
            Start::Script(script, parameters)
        } else {
            Start::Other(program, arguments)
        }
    }

    fn add_to(mut self, file: &mut ParsedFile) -> Result<(), FileError> {
        if let Some(fault) = self.fault {
            return Err(fault);
        }
        let mut invocation = std::mem::take(&mut self.invocation);
        let mut launch = Launch {
            program: Program::Unknown,
            replaces_entry_point: self.replaces_entry_point,
            has_arguments: self.command.len() > 1,
            ..Launch::default()
        };
        match self.start() {
            Start::Image([]) => launch.program = Program::ImageCommand,
            Start::Image([flag, ..]) if self.replaces_entry_point => {
                return Err(FileError::FlagAsProgram { line: flag.line });
            }
            Start::Image(arguments) => {
                launch.program = Program::EntryPoint;
                invocation.arguments = arguments.to_vec();
            }
            Start::Conductor(program, arguments) => {
                invocation.program = Some(program.clone());
                invocation.arguments = arguments.to_vec();
            }
            Start::Script(script, parameters) => {
                if let Some(flag) = parameters.iter().find(|word| starts_like_flag(&word.text))
                    && !uses_parameters(&script.text)
                {
                    return Err(FileError::FlagAfterScript { line: flag.line });
                }
                let shell = &self.command[..self.command.len() - parameters.len() - 1];
                match shell.iter().map(Word::literal).collect() {
                    Some(words) => launch.shell = words,
                    None => invocation.omit(OmissionKind::EntryPoint, script.line),
                }
                invocation = read_script(&split_script(script)?, invocation)?;
            }
            Start::Other(wrapper, arguments) => {
                invocation.omit(OmissionKind::EntryPoint, wrapper.line);
                if SHELLS.contains(&last_path_element(&wrapper.text))
                    && let Some(shell) = wrapper.literal()
                {
                    launch.shell = vec![shell, "-c".to_owned()];
                }
                let (program, arguments) = find_forwarded_command(arguments);
                invocation.program = program.cloned();
                invocation.arguments = arguments.to_vec();
            }
        }
        if let Some(program) = &invocation.program {
            match program.literal() {
                Some(path) => launch.program = Program::Named(path),
                // This omission is the file's and not the server's, because it adds no settings.
                None => file.omissions.push(Omission {
                    kind: OmissionKind::ProgramPath,
                    line: program.line,
                }),
            }
        }
        let working_dir = self.working_dir.as_deref().map(Value::from_text);
        launch.working_dir = working_dir.and_then(Value::into_literal);
        launch.search_path = invocation.environment.get("PATH").and_then(Word::literal);

        let server = Server {
            line: self.line,
            security: self.security,
            launch,
            image: (!self.image.is_empty()).then(|| Value::from_text(&self.image)),
            mount_points: self.mount_points,
            ..Server::default()
        };
        file.add_server(server, invocation)
    }
}

fn is_external(name: &str) -> bool {
    Value::from_text(name) == Value::External
}

/// Returns whether `script` refers to a positional parameter, as `$1` and `"$@"` do.
fn uses_parameters(script: &str) -> bool {
    script.split('$').skip(1).any(|expansion| {
        let name = expansion.trim_start_matches('{');
        name.starts_with(|c: char| c.is_ascii_digit() || c == '@' || c == '*')
    })
}

/// Returns the script in the `arguments` of a shell and the words after it, if they have the option
/// `-c`.
fn find_script(arguments: &[Word]) -> Option<(&Word, &[Word])> {
    let mut has_script = false;
    let mut words = arguments.iter();
    while let Some(word) = words.next() {
        let Some(letters) = word.text.strip_prefix('-') else {
            return has_script.then_some((word, words.as_slice()));
        };
        if !letters.starts_with('-') {
            has_script |= letters.contains('c');
            // The option `-o` has a value, such as `pipefail`.
            if letters.contains('o') {
                words.next();
            }
        }
    }
    None
}

/// Returns the op-conductor that a wrapper appears to start, and the flags that it appears to pass on,
/// as in `tini -- op-conductor --paused` or `start.sh --paused`. They are tested if the user accepts
/// that wrapper.
fn find_forwarded_command(arguments: &[Word]) -> (Option<&Word>, &[Word]) {
    for (index, word) in arguments.iter().enumerate() {
        let rest = &arguments[index + 1..];
        let is_followed_by_flags = rest.first().is_none_or(|next| starts_like_flag(&next.text));
        // The value of a flag such as --raft.storage.dir may also end in op-conductor's name.
        let is_value = word.text.contains('=')
            || (index > 0 && starts_like_conductor_flag(&arguments[index - 1].text));
        if is_conductor_program(&word.text) && is_followed_by_flags && !is_value {
            return (Some(word), rest);
        }
    }
    match arguments.first() {
        Some(first) if first.text.starts_with("--") && starts_like_flag(&first.text) => {
            (None, arguments)
        }
        _ => (None, &[]),
    }
}
