//! Reads the services of a Compose file.
//!
//! The caller's environment and the file `.env` are not known, so every interpolated variable becomes
//! a placeholder, even if it has a default. The output of `docker compose config` has none.

use super::container::{Container, read_containers};
use super::error::FileError;
use super::yaml::{Content, Node};
use super::{
    Invocation, Omission, OmissionKind, ParsedFile, Security, Value, Word, is_identifier_char,
    placeholder,
};

/// The keys of a project, apart from extensions. (compose-spec schema/compose-spec.json)
const PROJECT_KEYS: [&str; 10] = [
    "configs", "include", "jobs", "models", "name", "networks", "secrets", "services", "version",
    "volumes",
];

/// Returns whether `document` is a Compose file. The values of a Helm chart can have the key
/// `services` too, but they have others beside it.
pub(super) fn is_project(document: &Node<'_>) -> bool {
    let Content::Map(entries) = &document.content else {
        return false;
    };
    let mut keys = entries
        .iter()
        .map(|(key, _)| key.text().unwrap_or_default());
    document.get("services").is_some()
        && keys.all(|key| PROJECT_KEYS.contains(&key) || key.starts_with("x-"))
}

/// Reads the services that run op-conductor.
pub(super) fn read_project(project: &Node<'_>) -> Result<ParsedFile, FileError> {
    let mut containers = Vec::new();
    for (name, service) in project.entries_of("services")? {
        containers.push(read_service(name, service)?);
    }
    let mut file = read_containers(containers)?;
    file.omissions.extend(find_reference(project, "include"));
    Ok(file)
}

/// Reads a service of any program.
pub(super) fn read_service(name: &Node<'_>, service: &Node<'_>) -> Result<Container, FileError> {
    let mut invocation = Invocation::default();
    read_environment(service, &mut invocation)?;
    for key in ["env_file", "extends"] {
        invocation.omissions.extend(find_reference(service, key));
    }
    let image = match service.get("image") {
        Some(image) => interpolate(image.scalar()?),
        None if service.get("extends").is_some() => placeholder::new(""),
        None => String::new(),
    };
    let mut command = read_command(service, "entrypoint")?;
    command.extend(read_command(service, "command")?);
    Ok(Container {
        name: name.scalar()?.to_owned(),
        line: name.line,
        image,
        command,
        // Unlike Kubernetes, Compose removes the image's entry point if this one is empty.
        replaces_entry_point: service.get("entrypoint").is_some(),
        working_dir: service
            .get("working_dir")
            .and_then(Node::text)
            .map(interpolate),
        mount_points: read_mount_points(service),
        fault: None,
        invocation,
        security: Security {
            user: read_value(service, "user")?,
            read_only: read_value(service, "read_only")?,
            requires_non_root: false,
        },
    })
}

/// Returns the paths at which a service has a volume, a tmpfs or a config. The short syntax of a volume is
/// `[SOURCE:]TARGET[:MODE]`, and the source may begin with a drive letter.
fn read_mount_points(service: &Node<'_>) -> Vec<String> {
    let mut paths = Vec::new();
    for key in ["volumes", "tmpfs", "configs"] {
        // A single tmpfs needs no list.
        let single = service.get(key).map(std::slice::from_ref);
        for mount in service.items_of(key).ok().or(single).unwrap_or_default() {
            let text = mount.get("target").unwrap_or(mount).text();
            let text = interpolate(text.unwrap_or_default());
            let target = text.rsplit(':').find(|part| part.starts_with('/'));
            paths.extend(target.map(str::to_owned));
        }
    }
    paths
}

/// Returns the omission for a key that refers to other files, if `node` has that key.
fn find_reference(node: &Node<'_>, key: &'static str) -> Option<Omission> {
    let value = node.get(key)?;
    let is_empty = matches!(&value.content, Content::List(items) if items.is_empty());
    (!is_empty).then_some(Omission {
        kind: OmissionKind::ComposeKey(key),
        line: value.line,
    })
}

fn read_value(service: &Node<'_>, key: &str) -> Result<Option<Value>, FileError> {
    let text = service.get(key).map(Node::scalar).transpose()?;
    Ok(text
        .filter(|text| !text.is_empty())
        .map(|text| Value::from_text(&interpolate(text))))
}

/// Reads a map of variables or a list of `NAME=value`. A name without a value gets the caller's.
fn read_environment(service: &Node<'_>, invocation: &mut Invocation) -> Result<(), FileError> {
    if let Ok(items) = service.items_of("environment") {
        for item in items {
            let text = interpolate(item.scalar()?);
            let (name, value) = match text.split_once('=') {
                Some((name, value)) => (name, Word::new(value, item.line)),
                None => (text.as_str(), Word::external(item.line)),
            };
            if placeholder::is_in(name) {
                invocation.omit(OmissionKind::ComposeKey("environment"), item.line);
            } else {
                invocation.environment.insert(name.to_owned(), value);
            }
        }
        return Ok(());
    }
    for (key, value) in service.entries_of("environment")? {
        let word = match value.content {
            Content::Null => Word::external(key.line),
            _ => Word::new(interpolate(value.scalar()?), key.line),
        };
        invocation
            .environment
            .insert(key.scalar()?.to_owned(), word);
    }
    Ok(())
}

/// Returns the words of `entrypoint` or `command`, which is a list or a text.
fn read_command(service: &Node<'_>, key: &str) -> Result<Vec<Word>, FileError> {
    if let Some(node) = service.get(key)
        && let Some(text) = node.text()
    {
        let line = node.line;
        let words = split_command(&interpolate(text)).ok_or(FileError::Unclosed { line })?;
        return Ok(Vec::from_iter(
            words.into_iter().map(|word| Word::new(word, line)),
        ));
    }
    let mut words = Vec::new();
    for item in service.items_of(key)? {
        words.push(Word::new(interpolate(item.scalar()?), item.line));
    }
    Ok(words)
}

/// Replaces `$$` with `$`, and each `$NAME` and `${...}` with a placeholder. (compose-go
/// template/template.go)
fn interpolate(text: &str) -> String {
    let mut result = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('$') {
        result += before;
        let braced = after.strip_prefix('{');
        let expression = braced.unwrap_or(after);
        let after_name = expression.trim_start_matches(is_identifier_char);
        let name = &expression[..expression.len() - after_name.len()];
        if braced.is_some() {
            result += &placeholder::new(name);
            rest = skip_braces(after_name);
        } else if name.starts_with(|c: char| !c.is_ascii_digit()) {
            result += &placeholder::new(name);
            rest = after_name;
        } else {
            result.push('$');
            rest = after.strip_prefix('$').unwrap_or(after);
        }
    }
    result + rest
}

/// Returns the text after the brace that closes one which precedes `text`.
fn skip_braces(text: &str) -> &str {
    let mut depth = 1_usize;
    for (index, c) in text.char_indices() {
        match c {
            '{' => depth += 1,
            '}' if depth == 1 => return &text[index + 1..],
            '}' => depth -= 1,
            _ => {}
        }
    }
    ""
}

/// Splits a command as Compose does, or returns `None` if a quote is not closed.
///
/// No shell is involved, so `#` is an ordinary character, a backslash at the end of a line makes the
/// line break an argument, and an operator ends the command. (mattn/go-shellwords `Parser.Parse`)
fn split_command(text: &str) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote = None;
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' if quote != Some('\'') => word.get_or_insert_default().extend(chars.next()),
            _ if quote == Some(c) => quote = None,
            _ if quote.is_some() => word.get_or_insert_default().push(c),
            '\'' | '"' => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            ' ' | '\t' | '\r' | '\n' => words.extend(word.take()),
            ';' | '&' | '|' | '<' | '>' => {
                // The number in `2>` is a file descriptor.
                word.take_if(|word| c == '>' && word.starts_with(|c: char| c.is_ascii_digit()));
                break;
            }
            _ => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    quote.is_none().then_some(words)
}
