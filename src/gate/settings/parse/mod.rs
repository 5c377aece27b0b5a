//! Reads the settings of each op-conductor that a settings file describes.
//!
//! A file is a list for one op-conductor (`list`), rendered Kubernetes objects (`kubernetes`) or a
//! Compose file (`compose`). Data is read by its owner's published rules. A program or a template is
//! never interpreted, because no reader can know what it will pass. A value that the file does not
//! contain becomes [`Value::External`], and any other missing part becomes an [`Omission`].

mod arguments;
mod compose;
mod container;
mod error;
mod kubernetes;
mod launch;
mod list;
mod placeholder;
mod shell;
mod yaml;

use std::collections::BTreeMap;

pub(crate) use self::error::FileError;
pub(in crate::gate) use self::launch::{Launch, Program};
use self::yaml::{Content, Node};
use super::names::{OWN_VARIABLE_PREFIX, VARIABLE_PREFIX, is_service_variable, option_name};

/// A flag or an environment variable of op-conductor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Setting {
    /// The name, such as `--raft.trailing-logs` or `OP_CONDUCTOR_RAFT_TRAILING_LOGS`.
    pub name: String,
    pub value: Value,
    /// The number of the line, counted from 1. Within a YAML value, it is the value's first line.
    pub line: usize,
}

impl Setting {
    pub(super) fn is_flag(&self) -> bool {
        self.name.starts_with('-')
    }
}

/// A value in a settings file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Value {
    Literal(String),
    /// At least a part of the value comes from elsewhere, such as `$NAME` or a missing ConfigMap.
    External,
}

impl Value {
    fn from_text(text: &str) -> Value {
        // No setting has these characters, so a template engine or `envsubst` has yet to run.
        let is_template = text.contains("{{") || text.contains("${");
        if is_template || placeholder::is_in(text) {
            Value::External
        } else {
            Value::Literal(text.to_owned())
        }
    }

    fn into_literal(self) -> Option<String> {
        match self {
            Value::Literal(text) => Some(text),
            Value::External => None,
        }
    }

    pub(super) fn literal(&self) -> Option<&str> {
        match self {
            Value::Literal(text) => Some(text),
            Value::External => None,
        }
    }
}

/// A part of a deployment that can configure op-conductor, and that the file does not contain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Omission {
    pub kind: OmissionKind,
    pub line: usize,
}

/// The kind of an [`Omission`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum OmissionKind {
    /// The commands of a script, apart from assignments and the start of op-conductor.
    Script,
    /// A command that may start op-conductor, and whose arguments are not read.
    Start,
    /// Whole arguments come from elsewhere. The field names their variable, if there is one.
    Arguments(Option<String>),
    /// This variable holds flags of op-conductor, and the file has no command that could pass them.
    FlagsInVariable(String),
    /// A container starts another program than op-conductor or `sh -c`.
    EntryPoint,
    /// A variable is part of the path of a container's op-conductor.
    ProgramPath,
    /// `envFrom` refers to a missing object, such as `configmap/tuning`.
    Object(String),
    /// This key of a Compose file refers to other files or to the caller's environment.
    ComposeKey(&'static str),
    /// The container with this name may run op-conductor, although the file does not say so.
    Container(String),
}

/// The user and the root file system that a file gives to a container.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Security {
    /// The user as `USER[:GROUP]`, or as `:GROUP` if the file only replaces the group.
    pub user: Option<Value>,
    pub read_only: Option<Value>,
    /// Whether Kubernetes refuses to start the container as root.
    pub requires_non_root: bool,
}

/// One op-conductor, or one template for several.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Server {
    pub line: usize,
    /// The variables, followed by the flags in the order of the command. Of the settings of one
    /// option, the last one therefore takes effect. (urfave/cli v2)
    pub settings: Vec<Setting>,
    pub security: Security,
    pub launch: Launch,
    /// The name of the container's image, if the file has one.
    pub image: Option<Value>,
    /// The paths in the container that volumes cover.
    pub mount_points: Vec<String>,
    /// Whether a part that the file does not contain may add settings.
    pub has_omissions: bool,
}

impl Server {
    /// Returns the setting that takes effect for the option of `flag`.
    pub(super) fn find(&self, flag: &str) -> Option<&Setting> {
        let option = option_name(flag);
        let mut settings = self.settings.iter();
        settings.rfind(|setting| option_name(&setting.name) == option)
    }
}

/// The content of a settings file.
#[derive(Debug, Default)]
pub(super) struct ParsedFile {
    pub servers: Vec<Server>,
    pub omissions: Vec<Omission>,
    /// The numbers of the lines of a list that have a command, but no setting of op-conductor.
    pub other_lines: Vec<usize>,
}

/// An argument or a value, with a [`placeholder`] for each part that the file does not contain.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Word {
    text: String,
    line: usize,
}

impl Word {
    fn new(text: impl Into<String>, line: usize) -> Word {
        let text = text.into();
        Word { text, line }
    }

    /// Returns the text, if the file contains all of it.
    fn literal(&self) -> Option<String> {
        Value::from_text(&self.text).into_literal()
    }

    /// Returns a value that the file does not contain.
    fn external(line: usize) -> Word {
        Word::new(placeholder::new(""), line)
    }
}

/// The value of each environment variable, including those of other programs.
type Environment = BTreeMap<String, Word>;

/// The environment and the arguments with which a file starts op-conductor.
#[derive(Debug, Default)]
struct Invocation {
    environment: Environment,
    /// The word that names op-conductor, if there is one.
    program: Option<Word>,
    arguments: Vec<Word>,
    omissions: Vec<Omission>,
}

impl Invocation {
    fn omit(&mut self, kind: OmissionKind, line: usize) {
        self.omissions.push(Omission { kind, line });
    }
}

impl ParsedFile {
    /// Adds `server`, with the settings and the omissions of its `invocation`.
    fn add_server(&mut self, server: Server, mut invocation: Invocation) -> Result<(), FileError> {
        let mut settings = read_variables(&invocation.environment);
        settings.extend(arguments::read_flags(
            &invocation.arguments,
            &mut invocation.omissions,
        )?);
        self.servers.push(Server {
            settings,
            has_omissions: !invocation.omissions.is_empty(),
            ..server
        });
        self.omissions.append(&mut invocation.omissions);
        Ok(())
    }

    /// Returns the content of a list, which describes one op-conductor and no container.
    fn from_list(invocation: Invocation) -> Result<ParsedFile, FileError> {
        let mut server = Server {
            line: 1,
            ..Server::default()
        };
        if let Some(path) = invocation.program.as_ref().and_then(Word::literal) {
            server.launch.program = Program::Listed(path);
        }
        let mut file = ParsedFile::default();
        file.add_server(server, invocation)?;
        Ok(file)
    }
}

/// Returns the variables that are meant for op-conductor, in the order of their lines.
fn read_variables(environment: &Environment) -> Vec<Setting> {
    let mut settings = Vec::new();
    for (name, value) in environment {
        if is_conductor_variable(name)
            && !is_service_variable(name, |other| environment.contains_key(other))
        {
            settings.push(Setting {
                name: name.clone(),
                value: Value::from_text(&value.text),
                line: value.line,
            });
        }
    }
    settings.sort_by_key(|setting| setting.line);
    settings
}

fn is_conductor_variable(name: &str) -> bool {
    name.starts_with(VARIABLE_PREFIX) && !name.starts_with(OWN_VARIABLE_PREFIX)
}

/// Returns whether the last element of a program's path is exactly op-conductor's name.
fn is_conductor_program(path: &str) -> bool {
    last_path_element(path) == "op-conductor"
}

fn last_path_element(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

fn is_identifier(text: &str) -> bool {
    !text.is_empty() && text.chars().all(is_identifier_char)
}

fn is_identifier_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

/// Parses a settings file. `text` begins with a byte order mark if the file does.
pub(super) fn parse(text: &str) -> Result<ParsedFile, FileError> {
    let has_windows_encoding = text.starts_with('\u{feff}') || text.contains("\r\n");
    let text = text
        .trim_start_matches('\u{feff}')
        .replace("\r\n", "\n")
        .replace('\r', "\n");
    if is_unit(&text) {
        Err(FileError::Unit)
    } else if placeholder::is_in(&text) {
        Err(FileError::UnknownForm)
    } else if is_yaml(&text) {
        parse_yaml(&text)
    } else if has_windows_encoding && text.starts_with("#!") {
        Err(FileError::ScriptEncoding)
    } else {
        list::read_file(&text)
    }
}

fn parse_yaml(text: &str) -> Result<ParsedFile, FileError> {
    let mut documents = yaml::parse_documents(text)?;
    documents.retain(|document| !matches!(document.content, Content::Null));
    if documents.iter().all(kubernetes::is_object) {
        return kubernetes::read_objects(&documents);
    }
    match &documents[..] {
        [document] if compose::is_project(document) => compose::read_project(document),
        [document] => {
            let environment = read_yaml_list(document)?;
            ParsedFile::from_list(Invocation {
                omissions: list::find_flags_in_variables(&environment),
                environment,
                ..Invocation::default()
            })
        }
        _ => Err(FileError::UnknownForm),
    }
}

/// Reads a map of variables or an `env` list, which may be the value of the document's only key.
///
/// Any other key shows that the document is something else, such as the values of a Helm chart.
fn read_yaml_list(document: &Node<'_>) -> Result<Environment, FileError> {
    let list = match &document.content {
        Content::Map(entries) if entries.len() == 1 => document
            .get("env")
            .or(document.get("environment"))
            .unwrap_or(document),
        _ => document,
    };
    let entries = match &list.content {
        Content::List(items) if items.iter().all(kubernetes::is_variable) => {
            return kubernetes::read_env_list(items);
        }
        Content::Map(entries) => entries,
        _ => return Err(FileError::UnknownForm),
    };

    let mut environment = Environment::new();
    for (key, value) in entries {
        let name = key.text().unwrap_or_default();
        if !is_identifier(name) || name.contains(char::is_lowercase) {
            return Err(FileError::UnknownForm);
        }
        let word = match &value.content {
            Content::Text(text) => Word::new(text.replace('$', &placeholder::new("")), key.line),
            Content::Null => Word::external(key.line),
            Content::List(_) | Content::Map(_) => return Err(FileError::UnknownForm),
        };
        environment.insert(name.to_owned(), word);
    }
    Ok(environment)
}

/// Returns whether a line of `text` begins as only a line of a systemd unit does. To a shell, most
/// of those lines would be harmless assignments.
fn is_unit(text: &str) -> bool {
    const STARTS: [&str; 5] = [
        "[Unit]",
        "[Service]",
        "ExecStart=",
        "Environment=",
        "EnvironmentFile=",
    ];
    text.lines()
        .any(|line| STARTS.iter().any(|start| line.starts_with(start)))
}

/// Returns whether the first line with content begins a YAML document, list or map.
fn is_yaml(text: &str) -> bool {
    let first_word = text
        .lines()
        .filter_map(|line| line.split_whitespace().next())
        .find(|word| !word.starts_with(['#', ';']));
    let is_marked = first_word.is_some_and(|word| {
        // A lone colon is a command of the shell.
        let is_key = word.ends_with(':') && word != ":" && !word.contains('=');
        is_key || ["---", "-", "%YAML"].contains(&word) || word.starts_with(['{', '['])
    });
    is_marked && !text.starts_with("#!/")
}

#[cfg(test)]
mod tests;
