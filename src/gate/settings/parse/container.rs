//! Selects the containers that run op-conductor, and reads their commands. Kubernetes and Compose
//! share these rules.

use std::collections::BTreeSet;

use super::arguments::starts_like_flag;
use super::error::FileError;
use super::list::{read_script, split_script, starts_conductor};
use super::{
    Invocation, Omission, OmissionKind, ParsedFile, Security, Value, Word, is_conductor_program,
    last_path_element,
};
use crate::gate::settings::names::{SERVER_ID_FLAG, variable_for_flag};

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
    /// The container's environment and omissions, without arguments.
    pub invocation: Invocation,
    pub security: Security,
}

/// The way in which a container's command can start op-conductor.
enum Start<'a> {
    /// The image's entry point gets these arguments.
    Image(&'a [Word]),
    /// The command names op-conductor, and gives it these arguments.
    Conductor(&'a [Word]),
    /// A shell runs this script.
    Script(&'a Word),
    /// The command names another program, and gives it these arguments.
    Other(&'a Word, &'a [Word]),
}

/// Reads the `containers` whose image or program is op-conductor, or else the only container.
pub(super) fn read_containers(containers: Vec<Container>) -> Result<ParsedFile, FileError> {
    let count = containers.len();
    let mut file = ParsedFile::default();
    let mut server_ids = BTreeSet::new();
    let mut others = Vec::new();
    for container in containers {
        if count == 1 || container.runs_conductor()? {
            server_ids.extend(container.server_id_variable());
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
        if container.has_unknown_program() || container.has_own_server_id(&server_ids) {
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
            Start::Conductor(_) => true,
            // A fault in the script of another program is no reason to refuse the file.
            Start::Script(script) if script.text.contains("op-conductor") => {
                split_script(script)?.iter().any(starts_conductor)
            }
            Start::Image(_) | Start::Script(_) | Start::Other(..) => false,
        })
    }

    /// Returns whether the name of the container's program is outside of the file.
    fn has_unknown_program(&self) -> bool {
        match self.start() {
            Start::Image(_) => is_external(self.image_name()),
            Start::Other(program, _) => is_external(last_path_element(&program.text)),
            Start::Conductor(_) | Start::Script(_) => false,
        }
    }

    fn server_id_variable(&self) -> Option<String> {
        let environment = &self.invocation.environment;
        let id = environment.get(&variable_for_flag(SERVER_ID_FLAG))?;
        Some(id.text.clone())
    }

    /// Returns whether the container has a server id that is not one of the `known_ids`, as a canary
    /// with a fork's image does. Another program that shares an environment file has a known one.
    fn has_own_server_id(&self, known_ids: &BTreeSet<String>) -> bool {
        let flag = format!("-{SERVER_ID_FLAG}");
        self.command.iter().any(|word| word.text.contains(&flag))
            || self
                .server_id_variable()
                .is_some_and(|id| is_external(&id) || !known_ids.contains(&id))
    }

    fn start(&self) -> Start<'_> {
        let Some((program, arguments)) = self.command.split_first() else {
            return Start::Image(&[]);
        };
        if starts_like_flag(&program.text) {
            Start::Image(&self.command)
        } else if is_conductor_program(&program.text) {
            Start::Conductor(arguments)
        } else if SHELLS.contains(&last_path_element(&program.text))
            && let Some(script) = find_script(arguments)
        {
            Start::Script(script)
        } else {
            Start::Other(program, arguments)
        }
    }

    fn add_to(mut self, file: &mut ParsedFile) -> Result<(), FileError> {
        let mut invocation = std::mem::take(&mut self.invocation);
        match self.start() {
            Start::Image(arguments) | Start::Conductor(arguments) => {
                invocation.arguments = arguments.to_vec();
            }
            Start::Script(script) => invocation = read_script(&split_script(script)?, invocation)?,
            Start::Other(program, arguments) => {
                invocation.omit(OmissionKind::EntryPoint, program.line);
                invocation.arguments = forwarded_arguments(arguments).to_vec();
            }
        }
        file.add_server(self.line, invocation, self.security)
    }
}

fn is_external(name: &str) -> bool {
    Value::from_text(name) == Value::External
}

/// Returns the script in the `arguments` of a shell, if they have the option `-c`.
fn find_script(arguments: &[Word]) -> Option<&Word> {
    let mut has_script = false;
    let mut words = arguments.iter();
    while let Some(word) = words.next() {
        let Some(letters) = word.text.strip_prefix('-') else {
            return has_script.then_some(word);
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

/// Returns the arguments that an entry point appears to pass on, as in `tini -- op-conductor --paused`
/// or `start.sh --paused`. They are tested if the user accepts that entry point.
fn forwarded_arguments(arguments: &[Word]) -> &[Word] {
    let flags_start = arguments
        .windows(2)
        .position(|pair| is_conductor_program(&pair[0].text) && starts_like_flag(&pair[1].text));
    match (flags_start, arguments.first()) {
        (Some(index), _) => &arguments[index + 1..],
        (None, Some(first)) if first.text.starts_with("--") && starts_like_flag(&first.text) => {
            arguments
        }
        (None, _) => &[],
    }
}
