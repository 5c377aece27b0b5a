//! Finds the containers of Compose files, Kubernetes objects and Helm values, and their settings.
//!
//! A chart can put settings under any key, so they are recognized by their form, and not by a
//! schema.

use std::collections::BTreeMap;

use super::command::{Command, collect_settings, read_commands};
use super::program::{CONDUCTOR, Program};
use super::words::{
    MAX_WORD_COUNT, Word, has_setting_line, is_flag, is_identifier, is_malformed_setting,
    is_own_flag, is_variable, split_assignment, split_value,
};
use super::yaml::{Content, Node, parse_documents};
use super::{ParsedFile, Setting, SettingsError, Value};

/// The maximum number of settings in all documents.
const MAX_SETTING_COUNT: usize = 100_000;

/// The keys that show that a map describes a container, apart from `environment`.
const CONTAINER_KEYS: [&str; 6] = [
    "image",
    "build",
    "extends",
    "command",
    "entrypoint",
    "env_file",
];
/// The keys that hold the parts of a container's command, in the order of those parts.
const COMMAND_KEYS: [&str; 3] = ["entrypoint", "command", "args"];
/// The keys with which a container includes settings from other files or objects.
const INCLUDE_KEYS: [&str; 3] = ["env_file", "envFrom", "extends"];
/// The keys whose values describe an object, or configure its build, its hooks or its health check.
const SKIPPED_KEYS: [&str; 7] = [
    "metadata",
    "status",
    "build",
    "lifecycle",
    "post_start",
    "pre_stop",
    "test",
];
/// The endings of further keys of that kind, such as `podLabels`, in lower case.
const SKIPPED_SUFFIXES: [&str; 3] = ["labels", "annotations", "probe"];

/// A container, or the part of a document that is outside of all containers.
#[derive(Debug)]
struct Scope {
    program: Program,
    /// Whether the scope is outside of all containers, so that any server may use its settings.
    is_shared: bool,
    /// Whether other files or objects may complete the container.
    is_incomplete: bool,
    settings: Result<Vec<Setting>, Box<SettingsError>>,
}

/// The place of a node in its document.
#[derive(Debug, Clone, Copy, Default)]
struct Context {
    is_nested: bool,
    is_in_container: bool,
    /// Whether the nearest key or `name` that names a program names another one than op-conductor.
    has_other_name: bool,
}

impl Context {
    /// Returns the context of a value that has this key or `name`.
    fn under(mut self, name: &str) -> Context {
        let program = Program::from_name(name);
        if program.is_known() {
            self.has_other_name = program == Program::Other;
        }
        self
    }
}

#[derive(Debug, Default)]
struct Reader {
    scopes: Vec<Scope>,
    /// The commands of the scope that is being read.
    commands: Vec<Command>,
    setting_count: usize,
    /// The value of [`ParsedFile::skipped_lines`].
    skipped_lines: BTreeMap<usize, usize>,
    /// The value of [`ParsedFile::other_settings`].
    other_settings: Vec<Setting>,
}

/// Returns the settings and the servers in the YAML documents of `text`.
pub(super) fn read_manifests(text: &str) -> Result<ParsedFile, SettingsError> {
    let mut reader = Reader::default();
    for document in parse_documents(text) {
        reader.read_node(&document?, Context::default())?;
        let commands = std::mem::take(&mut reader.commands);
        if !commands.is_empty() {
            reader.scopes.push(Scope {
                program: Program::Unnamed,
                is_shared: true,
                is_incomplete: false,
                settings: collect_settings(commands, Program::Unnamed).map_err(Box::new),
            });
        }
    }

    let has_conductor = reader
        .scopes
        .iter()
        .any(|scope| scope.program == Program::Conductor);
    let mut file = ParsedFile {
        skipped_lines: reader.skipped_lines,
        other_settings: reader.other_settings,
        ..ParsedFile::default()
    };
    for scope in reader.scopes {
        let is_read = scope.is_shared
            || scope.program == Program::Conductor
            || (scope.program == Program::Unnamed && !has_conductor);
        let server = (!scope.is_shared).then_some(file.server_count);
        // An incomplete container may be a server that sets nothing in this file.
        if !scope.is_shared && (is_read || scope.is_incomplete) {
            file.server_count += 1;
        }
        if is_read {
            for setting in scope.settings.map_err(|error| *error)? {
                file.settings.push(Setting { server, ..setting });
            }
        }
    }
    correct_lines(&mut file.settings, text);
    Ok(file)
}

impl Reader {
    fn read_node(&mut self, node: &Node<'_>, context: Context) -> Result<(), SettingsError> {
        match &node.content {
            Content::Text(text) if has_settings(text) => {
                self.add_words(split_value(text, node.line), context)
            }
            Content::Text(_) | Content::Null => Ok(()),
            Content::List(items) => self.read_list(items, context),
            Content::Map(entries) => {
                let name = node.get("name");
                if let Some(name) = name.filter(|name| name.text().is_some_and(is_variable)) {
                    return self.add_variable(name, node);
                }
                let context = context.under(name.and_then(Node::text).unwrap_or_default());
                if is_container(node, context) {
                    self.read_container(node, entries, context)
                } else {
                    self.read_entries(node, entries, context)
                }
            }
        }
    }

    /// Reads a list of arguments, or of anything else.
    fn read_list(&mut self, items: &[Node<'_>], mut context: Context) -> Result<(), SettingsError> {
        context.is_nested = true;
        let mut texts = items.iter().filter_map(Node::text);
        let is_command = texts.any(|text| text.split_whitespace().next().is_some_and(is_flag));
        if is_command {
            self.add_words(list_words(items), context)?;
        }
        for item in items {
            match item.text() {
                Some(_) if is_command => {}
                Some(text) if is_identifier(text) || split_assignment(text).is_some() => {
                    self.add_words(list_words(std::slice::from_ref(item)), context)?;
                }
                _ => self.read_node(item, context)?,
            }
        }
        Ok(())
    }

    fn read_entries(
        &mut self,
        map: &Node<'_>,
        entries: &[(Node<'_>, Node<'_>)],
        context: Context,
    ) -> Result<(), SettingsError> {
        let inner = Context {
            is_nested: true,
            ..context
        };
        let mut has_read_command = false;
        for (key, value) in entries {
            let name = key.text().unwrap_or_default();
            if is_variable(name) {
                self.add_variable(key, value)?;
            } else if COMMAND_KEYS.contains(&name) && !matches!(value.content, Content::Map(_)) {
                if !has_read_command {
                    self.add_words(command_words(map), context)?;
                }
                has_read_command = true;
            } else if is_malformed_setting(name) || name.starts_with("raft.") {
                self.add_words(Err(SettingsError::Syntax { line: key.line }), context)?;
            } else if is_skipped(name, context) {
                self.skipped_lines
                    .insert(key.line, value.last_line().max(key.line));
            } else {
                self.read_node(value, inner.under(name))?;
            }
        }
        Ok(())
    }

    fn read_container(
        &mut self,
        map: &Node<'_>,
        entries: &[(Node<'_>, Node<'_>)],
        context: Context,
    ) -> Result<(), SettingsError> {
        let outer_commands = std::mem::take(&mut self.commands);
        let inner = Context {
            is_in_container: true,
            has_other_name: false,
            ..context
        };
        self.read_entries(map, entries, inner)?;
        let commands = std::mem::replace(&mut self.commands, outer_commands);

        let program = identify_container(map, &commands, context);
        // In the image of another program, only the flags that show it are op-conductor's.
        let owner = match program_of_key(map, "image") {
            Program::Other => Program::Other,
            _ => program,
        };
        let has_include = INCLUDE_KEYS.iter().any(|key| map.get(key).is_some());
        let has_source = map.get("image").is_some() || map.get("build").is_some();
        let is_incomplete = has_include || !has_source;
        if program == Program::Other {
            // In op-conductor's image, a script such as wait-for-op-node.sh may still start it.
            if program_of_key(map, "image") != Program::Conductor {
                let settings = collect_settings(commands, Program::Conductor);
                self.other_settings.extend(settings.unwrap_or_default());
            }
        } else if program != Program::Unknown || is_incomplete {
            self.scopes.push(Scope {
                program,
                is_shared: false,
                is_incomplete,
                settings: collect_settings(commands, owner).map_err(Box::new),
            });
        }
        Ok(())
    }

    /// Adds the variable `name`. Its `value` is a scalar, or a map with `value` or `valueFrom`.
    fn add_variable(&mut self, name: &Node<'_>, value: &Node<'_>) -> Result<(), SettingsError> {
        let line = name.line;
        let Some(name) = name.text().filter(|name| is_identifier(name)) else {
            return Err(SettingsError::Syntax { line });
        };
        let source = value.get("value").unwrap_or(value);
        let setting = match source.text() {
            Some(text) => Setting::new(name, Value::from_text(text), line, source.line),
            None => Setting::new(name, Value::External, line, line),
        };
        self.add_command(Command::from_variable(setting), line)
    }

    /// Adds the commands that `words` form. A fault in them is kept for later, because it does not
    /// matter in the container of another program.
    fn add_words(
        &mut self,
        words: Result<Vec<Word>, SettingsError>,
        context: Context,
    ) -> Result<(), SettingsError> {
        let first_word = words.iter().flatten().next();
        let line = first_word.map_or(1, |word| word.line);
        let commands = match words.and_then(read_commands) {
            Ok(commands) => commands,
            Err(error @ SettingsError::TooLong { .. }) => return Err(error),
            Err(error) => vec![Command::from_error(error)],
        };
        for mut command in commands {
            if context.has_other_name && !command.program.is_known() && !command.has_variables() {
                command.program = Program::Other;
            }
            self.add_command(command, line)?;
        }
        Ok(())
    }

    fn add_command(&mut self, command: Command, line: usize) -> Result<(), SettingsError> {
        self.setting_count += command.setting_count();
        if self.setting_count > MAX_SETTING_COUNT || self.commands.len() == MAX_WORD_COUNT {
            return Err(SettingsError::TooLong { line });
        }
        self.commands.push(command);
        Ok(())
    }
}

/// Returns whether a text outside of a command is read as settings or as a script.
fn has_settings(text: &str) -> bool {
    let mut words = text.split_whitespace();
    let is_own_script = text.starts_with("#!")
        && words.any(|word| is_own_flag(word) || is_variable(word) || word.ends_with(CONDUCTOR));
    // A bare name, as in `key: OP_CONDUCTOR_PAUSED`, refers to a variable and sets nothing.
    is_own_script || (!is_identifier(text) && has_setting_line(text))
}

/// Returns whether `map` describes a container. A map within a container is part of it, unless that
/// map has an image of its own.
fn is_container(map: &Node<'_>, context: Context) -> bool {
    if context.is_in_container {
        return map.get("image").is_some();
    }
    // `environment: production` is only a label.
    let has_environment = map
        .get("environment")
        .is_some_and(|value| value.text().is_none());
    has_environment || CONTAINER_KEYS.iter().any(|key| map.get(key).is_some())
}

/// Returns whether the value of `key` cannot configure a server. Compose's extensions, such as
/// `x-common`, count where a service refers to them.
fn is_skipped(key: &str, context: Context) -> bool {
    let lower_case = key.to_ascii_lowercase();
    SKIPPED_KEYS.contains(&key)
        || SKIPPED_SUFFIXES.iter().any(|end| lower_case.ends_with(end))
        || (!context.is_nested && key.starts_with("x-"))
}

/// Returns the program that the container `map` runs.
fn identify_container(map: &Node<'_>, commands: &[Command], context: Context) -> Program {
    let has_variables = commands.iter().any(Command::has_variables);
    // The top level of Helm values has the chart's image, and also the values of other charts.
    if commands
        .iter()
        .any(|command| command.program == Program::Conductor)
        || (has_variables && !context.is_nested)
    {
        return Program::Conductor;
    }

    // An environment file that several services share gives op-conductor's variables to all of them.
    let image = program_of_key(map, "image");
    let last_command = commands.iter().rfind(|command| command.has_program);
    let started = last_command.map_or(Program::Unnamed, |command| command.program);
    if image == Program::Other || started == Program::Other {
        return Program::Other;
    }
    if image == Program::Conductor || has_variables {
        return Program::Conductor;
    }

    let base = map.get("extends").map_or(Program::Unnamed, |extends| {
        program_of_node(extends.get("service").unwrap_or(extends))
    });
    for program in [program_of_key(map, "build"), base] {
        if program.is_known() {
            return program;
        }
    }
    if context.has_other_name {
        return Program::Other;
    }
    image.min(started)
}

fn program_of_key(map: &Node<'_>, key: &str) -> Program {
    map.get(key).map_or(Program::Unnamed, program_of_node)
}

/// Returns the program that any text in `node` names, preferring op-conductor.
fn program_of_node(node: &Node<'_>) -> Program {
    let program = match &node.content {
        Content::Null => None,
        Content::Text(text) => Some(Program::from_name(text)),
        Content::List(items) => items.iter().map(program_of_node).min(),
        Content::Map(entries) => entries
            .iter()
            .map(|(_, value)| program_of_node(value))
            .min(),
    };
    program.unwrap_or(Program::Unnamed)
}

/// Returns the words of the command of `map`. Compose splits a string as a shell does.
fn command_words(map: &Node<'_>) -> Result<Vec<Word>, SettingsError> {
    let mut words = Vec::new();
    for part in COMMAND_KEYS.iter().filter_map(|key| map.get(key)) {
        match &part.content {
            Content::Text(text) => words.extend(split_value(text, part.line)?),
            Content::List(items) => words.extend(list_words(items)?),
            Content::Null | Content::Map(_) => {}
        }
    }
    Ok(words)
}

/// Returns the arguments in a list. An item that begins with a flag may hold several words, because
/// some charts join the items into a script.
fn list_words(items: &[Node<'_>]) -> Result<Vec<Word>, SettingsError> {
    let mut words = Vec::new();
    for item in items {
        let line = item.line;
        let text = item.text().unwrap_or_default();
        if text.starts_with('-') && text.contains(char::is_whitespace) {
            words.extend(split_value(text, line)?);
        } else {
            let text = text.to_owned();
            words.push(Word { text, line });
        }
        if words.len() > MAX_WORD_COUNT {
            return Err(SettingsError::TooLong { line });
        }
    }
    Ok(words)
}

/// Moves each setting to the next line that contains its name. A setting within a scalar of several
/// lines has the scalar's first line until then.
fn correct_lines(settings: &mut [Setting], text: &str) {
    let mut lines_by_name: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for setting in settings.iter() {
        lines_by_name.insert(setting.name.clone(), Vec::new());
    }
    for (number, line) in (1..).zip(text.lines()) {
        for name in line.split(|c: char| !c.is_ascii_alphanumeric() && !"-_.".contains(c)) {
            if let Some(lines) = lines_by_name.get_mut(name) {
                lines.push(number);
            }
        }
    }
    for setting in settings {
        let lines = &lines_by_name[&setting.name];
        let next = lines.get(lines.partition_point(|&line| line < setting.line));
        if let Some(&line) = next.filter(|&&line| line != setting.line) {
            setting.line = line;
            setting.value_line = line;
        }
    }
}
