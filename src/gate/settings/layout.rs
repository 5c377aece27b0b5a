//! Finds the lines of a settings file that belong to each server, and those of other programs.
//!
//! The file need not be valid YAML, because it may be a template. Its structure is therefore taken
//! from the indentation, which shows nothing in JSON on a single line.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::OWN_FLAG_PREFIXES;
use super::words::{RELATED_PROGRAMS, is_variable, split_words};

/// The name of op-conductor's binary.
const CONDUCTOR: &str = "op-conductor";
/// The programs that run beside op-conductor, and have flags of the same names.
const OTHER_PROGRAMS: [&str; 9] = [
    "op-node",
    "kona-node",
    "op-geth",
    "geth",
    "op-reth",
    "op-rbuilder",
    "rollup-boost",
    "op-batcher",
    "op-proposer",
];
/// The keys that show that a YAML or JSON map describes a container.
const CONTAINER_KEYS: [&str; 8] = [
    "image",
    "build",
    "extends",
    "<<",
    "command",
    "entrypoint",
    "environment",
    "env_file",
];
/// The keys that hold the parts of a container's command, in the order of those parts.
const COMMAND_KEYS: [&str; 3] = ["entrypoint", "command", "args"];
/// The keys with which a container includes settings from other files or objects.
const INCLUDE_KEYS: [&str; 3] = ["env_file", "envFrom", "extends"];
/// The keys under which Kubernetes repeats parts of an object.
const COPY_KEYS: [&str; 4] = [
    "kubectl.kubernetes.io/last-applied-configuration",
    "managedFields",
    "containerStatuses",
    "initContainerStatuses",
];
/// Keys of a systemd unit whose commands are not op-conductor.
const OTHER_COMMANDS: [&str; 5] = [
    "ExecCondition",
    "ExecStartPre",
    "ExecStartPost",
    "ExecReload",
    "ExecStop",
];
/// The key of a systemd unit's main command.
const MAIN_COMMAND: &str = "ExecStart=";

/// The owners of a file's lines. A line is identified by its index.
#[derive(Debug, Default)]
pub(super) struct Layout {
    /// The lines that do not configure op-conductor.
    skipped: BTreeSet<usize>,
    /// The first line of a server, for each of that server's lines.
    servers: BTreeMap<usize, usize>,
}

/// The program that a container runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Program {
    Conductor,
    /// A program that is known not to be op-conductor.
    Other,
    /// The image or the command has an unknown name, which a fork of op-conductor may have too.
    Unknown,
    /// The file does not name the program, so it may be op-conductor.
    Unnamed,
}

/// A YAML or JSON map that describes a container, without the containers that are nested in it.
#[derive(Debug, Default)]
struct Container<'a> {
    indexes: Vec<usize>,
    lines: Vec<&'a str>,
}

impl Layout {
    /// Analyzes the `lines` of a file, from which the comments have been removed.
    pub(super) fn new(lines: &[&str]) -> Layout {
        let mut layout = Layout::default();
        layout.skip_copies(lines);
        layout.add_containers(lines);
        layout.add_commands(lines);
        layout
    }

    pub(super) fn is_skipped(&self, index: usize) -> bool {
        self.skipped.contains(&index)
    }

    /// Returns the first line of the server to which a line belongs.
    pub(super) fn server_of(&self, index: usize) -> Option<usize> {
        self.servers.get(&index).copied()
    }

    pub(super) fn server_count(&self) -> usize {
        BTreeSet::from_iter(self.servers.values()).len()
    }

    fn add_server(&mut self, start: usize, indexes: impl IntoIterator<Item = usize>) {
        self.servers
            .extend(indexes.into_iter().map(|index| (index, start)));
    }

    /// Skips the values of [`COPY_KEYS`].
    fn skip_copies(&mut self, lines: &[&str]) {
        for (index, line) in lines.iter().enumerate() {
            if !self.is_skipped(index) && COPY_KEYS.contains(&key(line)) {
                self.skipped.extend(entry_lines(lines, index));
            }
        }
    }

    /// Adds each container that may run op-conductor as a server, and skips each container that
    /// may run another program. A container to which both apply is a server that sets nothing.
    fn add_containers(&mut self, lines: &[&str]) {
        let templates = template_lines(lines);
        let containers = self.find_containers(lines);
        let programs = identify_programs(lines, &containers);
        let has_conductor = programs
            .iter()
            .any(|(start, program)| *program == Program::Conductor && !templates.contains(start));

        for (start, container) in containers {
            let is_template = templates.contains(&start);
            let program = programs[&start];
            let is_read = match program {
                Program::Conductor => true,
                Program::Unnamed => is_template || !has_conductor,
                Program::Other | Program::Unknown => false,
            };
            let may_be_server =
                is_read || (program != Program::Other && has_settings_elsewhere(&container.lines));
            if !is_read {
                self.skipped.extend(&container.indexes);
            }
            if may_be_server && !is_template {
                self.add_server(start, container.indexes);
            }
        }
    }

    /// Returns each container by its first line. A map within a container, such as a probe, is part
    /// of it, unless that map has an image of its own.
    fn find_containers<'a>(&self, lines: &[&'a str]) -> BTreeMap<usize, Container<'a>> {
        let mut maps = self.find_outer_containers(lines);
        for (index, line) in lines.iter().enumerate() {
            if !self.is_skipped(index) && key(line) == "image" {
                maps.push(enclosing_map(lines, index));
            }
        }
        // An inner map starts later, and so takes its lines from the outer one.
        maps.sort_by_key(|map| map.start);
        let mut starts_by_line = BTreeMap::new();
        for map in maps {
            starts_by_line.extend(map.clone().map(|index| (index, map.start)));
        }

        let mut containers: BTreeMap<usize, Container<'a>> = BTreeMap::new();
        for (index, start) in starts_by_line {
            let container = containers.entry(start).or_default();
            container.indexes.push(index);
            container.lines.push(lines[index]);
        }
        containers
    }

    /// Returns the lines of each container that is not within another one.
    fn find_outer_containers(&self, lines: &[&str]) -> Vec<Range<usize>> {
        let mut containers: Vec<Range<usize>> = Vec::new();
        for (index, line) in lines.iter().enumerate() {
            let is_known = containers.last().is_some_and(|last| last.contains(&index));
            if is_known || self.is_skipped(index) || !is_container_key(line) {
                continue;
            }
            let container = enclosing_map(lines, index);
            let earlier_count = containers.partition_point(|other| other.start < container.start);
            containers.truncate(earlier_count);
            containers.push(container);
        }
        containers
    }

    /// Skips each command of a script or a systemd unit that runs another program, and adds each
    /// command that runs op-conductor as a server.
    fn add_commands(&mut self, lines: &[&str]) {
        let mut main_command: Option<Range<usize>> = None;
        let mut start = 0;
        for command in lines.split_inclusive(|line| !line.ends_with('\\')) {
            let range = start..start + command.len();
            start = range.end;
            let first_line = command[0].trim();
            // With an empty value, a drop-in file removes the unit's command. (systemd.service(5))
            if first_line == MAIN_COMMAND {
                if let Some(removed) = main_command.take() {
                    self.servers.retain(|_, start| *start != removed.start);
                    self.skipped.extend(removed);
                }
                continue;
            }
            if first_line.starts_with(MAIN_COMMAND) {
                main_command = Some(range.clone());
            }

            let program = program_of_command(first_line);
            if OTHER_PROGRAMS.contains(&program)
                || OTHER_COMMANDS.iter().any(|key| first_line.starts_with(key))
            {
                self.skipped.extend(range);
            } else if program == CONDUCTOR
                && !self.is_skipped(range.start)
                && self.server_of(range.start).is_none()
            {
                self.add_server(range.start, range);
            }
        }
    }
}

/// Returns the program of each of a file's `containers`, by the container's first line.
fn identify_programs(
    lines: &[&str],
    containers: &BTreeMap<usize, Container<'_>>,
) -> BTreeMap<usize, Program> {
    let mut programs = BTreeMap::new();
    let mut programs_by_anchor = BTreeMap::new();
    for (&start, container) in containers {
        let mut program = identify_program(&container.lines);
        if program == Program::Unnamed {
            program = words_of_keys(&container.lines, &["image", "<<"])
                .iter()
                .find_map(|alias| programs_by_anchor.get(alias.strip_prefix('*')?).copied())
                .unwrap_or(program);
        }
        if program == Program::Unnamed && starts_named_program(&container.lines) {
            program = Program::Unknown;
        }
        // An anchor of the container, or of its image, stands for the same program.
        let image_line = container.lines.iter().find(|line| key(line) == "image");
        for line in lines[..start].last().into_iter().chain(image_line) {
            let anchor = line.split(' ').find_map(|word| word.strip_prefix('&'));
            programs_by_anchor.extend(anchor.map(|anchor| (anchor, program)));
        }
        programs.insert(start, program);
    }
    programs
}

/// Returns the program that the container with these lines runs, without following its aliases.
fn identify_program(container: &[&str]) -> Program {
    let words: Vec<String> = container
        .iter()
        .flat_map(|line| split_words(line))
        .collect();
    let command = words_of_keys(container, &COMMAND_KEYS);
    let programs: Vec<&str> = command
        .iter()
        .filter(|word| !word.contains('=') && !word.contains("://"))
        .map(|word| file_name(word))
        .collect();
    // A flag may also be the value of a variable, as in `FLAGS=--raft.bootstrap`.
    let has_own_flag = words
        .iter()
        .flat_map(|word| word.split('='))
        .any(is_own_flag);
    // A shell may wait for one program, and then run another. A flag's value may name either.
    let last_program = programs
        .iter()
        .take_while(|word| **word == "--" || !word.starts_with("--"))
        .filter(|word| **word == CONDUCTOR || OTHER_PROGRAMS.contains(word))
        .last();
    if programs.first() == Some(&CONDUCTOR) || last_program == Some(&CONDUCTOR) || has_own_flag {
        return Program::Conductor;
    }

    let has_variable = words.iter().any(|word| is_variable(word));
    // The top level of Helm values has the chart's image, and also the values of other charts.
    if has_variable && map_column(container) == 0 {
        return Program::Conductor;
    }
    // An environment file that several services share gives op-conductor's variables to all of them.
    let image = program_of_source(container, "image");
    let starts_other = programs
        .first()
        .is_some_and(|name| OTHER_PROGRAMS.contains(name));
    if image == Program::Other || starts_other {
        return Program::Other;
    }
    if image == Program::Conductor || programs.contains(&CONDUCTOR) || has_variable {
        return Program::Conductor;
    }

    // A shell script or the arguments of a build may only mention a program, so they count last.
    if programs.iter().any(|name| OTHER_PROGRAMS.contains(name)) {
        return Program::Other;
    }
    let built = program_of_source(container, "build");
    if built != Program::Unnamed {
        return built;
    }
    let extends = words_of_keys(container, &["extends"]);
    let base = extends.iter().skip_while(|word| *word != "service:").nth(1);
    match words_of_keys(container, &["image"]).first() {
        Some(image) if !image.starts_with('*') && !file_name(image).starts_with('$') => {
            Program::Unknown
        }
        _ => base.map_or(Program::Unnamed, |service| program_of_image(service)),
    }
}

/// Returns whether a container's command begins with a program that is not a shell or a script.
fn starts_named_program(container: &[&str]) -> bool {
    let command = words_of_keys(container, &COMMAND_KEYS);
    command.first().is_some_and(|word| {
        let name = file_name(word);
        !word.starts_with('-')
            && name.starts_with(char::is_alphabetic)
            && !["sh", "bash"].contains(&name)
            && !name.ends_with(".sh")
    })
}

/// Returns whether a container may get the settings that op-conductor requires from other lines or
/// files. A service with neither an image nor a build is completed by another Compose file.
fn has_settings_elsewhere(container: &[&str]) -> bool {
    let has_include = !words_of_keys(container, &INCLUDE_KEYS).is_empty();
    let has_alias = words_of_keys(container, &["<<", "environment", "env", "command", "args"])
        .iter()
        .any(|word| word.starts_with('*') && word != "*");
    has_include || has_alias || words_of_keys(container, &["image", "build"]).is_empty()
}

/// Returns the known program that the value of a container's `key` names, preferring op-conductor.
fn program_of_source(container: &[&str], key: &str) -> Program {
    let words = words_of_keys(container, &[key]);
    let named: Vec<Program> = words.iter().map(|word| program_of_image(word)).collect();
    [Program::Conductor, Program::Other]
        .into_iter()
        .find(|program| named.contains(program))
        .unwrap_or(Program::Unnamed)
}

/// Returns the known program that the name of an image contains. The name may be a variable, such
/// as `$OP_NODE_IMAGE`.
fn program_of_image(image: &str) -> Program {
    let name = file_name(image)
        .to_ascii_lowercase()
        .replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    let name = format!("-{name}-");
    let is_related = RELATED_PROGRAMS
        .iter()
        .any(|suffix| name.contains(&format!("conductor-{suffix}-")));
    let is_other = OTHER_PROGRAMS
        .iter()
        .any(|program| name.contains(&format!("-{program}-")));
    if name.contains("conductor") && !is_related {
        Program::Conductor
    } else if is_related || is_other {
        Program::Other
    } else {
        Program::Unnamed
    }
}

/// Returns the name of the program that a line of a script or a systemd unit runs. It is empty for
/// an assignment.
fn program_of_command(line: &str) -> &str {
    let command = line.strip_prefix(MAIN_COMMAND).unwrap_or(line);
    match command.split_whitespace().find(|word| *word != "exec") {
        Some(path) if !path.contains('=') => file_name(path),
        _ => "",
    }
}

/// Returns whether `word` is a flag that no other program of a sequencer has.
fn is_own_flag(word: &str) -> bool {
    // Go accepts a flag with one dash too.
    let flag = format!("--{}", word.trim_start_matches('-'));
    word.starts_with('-') && OWN_FLAG_PREFIXES.iter().any(|own| flag.starts_with(own))
}

/// Returns the last component of a path or of an image's name.
fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// Returns whether a line has a key of a container. `environment: production` is only a label.
fn is_container_key(line: &str) -> bool {
    let value = line.split_once(':').map_or("", |(_, value)| value);
    let is_text = value
        .trim_start_matches([' ', '"', '\''])
        .starts_with(char::is_alphanumeric);
    CONTAINER_KEYS.contains(&key(line)) && !(key(line) == "environment" && is_text)
}

/// Returns the lines of Compose's extensions, such as `x-common`, which only services refer to.
fn template_lines(lines: &[&str]) -> BTreeSet<usize> {
    let mut templates = BTreeSet::new();
    for (index, line) in lines.iter().enumerate() {
        if line.starts_with("x-") {
            templates.extend(entry_lines(lines, index));
        }
    }
    templates
}

/// Returns the words in the values of the `keys` of a map, in the order of the `keys`.
fn words_of_keys(map: &[&str], keys: &[&str]) -> Vec<String> {
    let column = map_column(map);
    let mut words = Vec::new();
    for wanted in keys {
        let position = map
            .iter()
            .position(|line| key_column(line) == column && key(line) == *wanted);
        let Some(index) = position else {
            continue;
        };
        let entry = map[entry_lines(map, index)].join(" ");
        let value = entry.split_once(':').map_or("", |(_, value)| value);
        words.extend(split_words(value).into_iter().filter(|word| word != "-"));
    }
    words
}

/// Returns the offset of the keys of a map.
fn map_column(map: &[&str]) -> usize {
    let first_line = map.iter().find(|line| !line.trim().is_empty());
    first_line.map_or(0, |line| key_column(line))
}

/// Returns the key of a line of YAML or JSON, or an empty string if it has none.
fn key(line: &str) -> &str {
    line[key_column(line)..]
        .split_once(':')
        .map_or("", |(key, _)| key.trim_matches('"'))
}

/// Returns the lines of the key in line `index` and of its value.
fn entry_lines(lines: &[&str], index: usize) -> Range<usize> {
    let column = key_column(lines[index]);
    // The items of a list may be indented like its key.
    let value_count = lines[index + 1..]
        .iter()
        .take_while(|line| {
            is_indented_to(line, column + 1)
                || (is_indented_to(line, column) && key_column(line) > column)
        })
        .count();
    index..index + 1 + value_count
}

/// Returns the lines of the YAML map that contains the key in line `index`.
fn enclosing_map(lines: &[&str], index: usize) -> Range<usize> {
    let column = key_column(lines[index]);
    let mut start = index;
    // The first key of a list item follows the dash, so that line is indented less than the others.
    while start > 0 && is_indented_to(lines[start], column) {
        let previous = lines[start - 1];
        if !is_indented_to(previous, column) && key_column(previous) != column {
            break;
        }
        start -= 1;
    }
    let following_count = lines[index + 1..]
        .iter()
        .take_while(|line| is_indented_to(line, column))
        .count();
    start..index + 1 + following_count
}

fn is_indented_to(line: &str, column: usize) -> bool {
    line.trim().is_empty() || line.len() - line.trim_start().len() >= column
}

/// Returns the offset of a YAML line's key, after the indentation and a list item's dash.
fn key_column(line: &str) -> usize {
    let content = line.trim_start();
    line.len()
        - content
            .strip_prefix("- ")
            .unwrap_or(content)
            .trim_start()
            .len()
}
