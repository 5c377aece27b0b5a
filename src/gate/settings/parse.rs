//! Finds op-conductor's flags and environment variables in a settings file.
//!
//! The file can be a command line, an environment file, a systemd unit, or YAML for Compose or
//! Kubernetes. One tokenizer serves all of them, because the values that the gate applies never
//! contain spaces or quotes.

use std::collections::BTreeSet;

use super::layout::Layout;
use super::words::{VARIABLE_PREFIX, is_variable, split_words};
use super::{is_go_boolean, is_switch};

/// The flags of op-conductor whose names contain no dot. (op-conductor/flags/flags.go)
const UNDOTTED_FLAGS: [&str; 2] = ["paused", "network"];
/// The token for the start of a YAML list item or of an inline map.
const ITEM_START: &str = "-";

/// A flag or an environment variable of op-conductor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Setting {
    /// The name, such as `--raft.trailing-logs` or `OP_CONDUCTOR_RAFT_TRAILING_LOGS`.
    pub name: String,
    pub value: Value,
    /// The number of the line that contains the name, counted from 1.
    pub line: usize,
    /// Identifies the container or the command that has the setting. A setting outside of them, as
    /// in a ConfigMap, may apply to any server.
    pub server: Option<usize>,
}

/// The value of a [`Setting`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Value {
    Literal(String),
    /// The value comes from elsewhere: `$NAME`, a template, a YAML alias or `valueFrom`.
    External,
}

/// The content of a settings file.
#[derive(Debug, Default)]
pub(super) struct ParsedFile {
    pub settings: Vec<Setting>,
    /// The number of containers and commands that may run op-conductor.
    pub server_count: usize,
    /// Numbers of the lines that are not blank, not comments and not part of a setting.
    pub other_lines: Vec<usize>,
}

/// A settings file cannot be used. Messages omit the line's text, which may contain a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SettingsError {
    #[error("line {line}: expected --flag=value, NAME=value or NAME: value")]
    Syntax { line: usize },
    #[error(
        "line {line}: op-conductor cannot parse the value of {name}; its --help shows the type"
    )]
    InvalidValue { line: usize, name: String },
    #[error(
        "line {line}: op-conductor ignores the separate value of --{name}, and all flags after it; \
         write --{name}=true or --{name}=false"
    )]
    SeparateSwitchValue { line: usize, name: String },
}

#[derive(Debug)]
struct Token {
    text: String,
    line: usize,
}

/// Parses a settings file.
pub(super) fn parse(text: &str) -> Result<ParsedFile, SettingsError> {
    let text = text.trim_start_matches('\u{feff}');
    let lines: Vec<&str> = text.lines().map(strip_comment).collect();
    let layout = Layout::new(&lines);
    let mut tokens = Vec::new();
    for (index, line) in lines.iter().enumerate() {
        if !layout.is_skipped(index) {
            tokens.extend(split_words(line).into_iter().map(|text| Token {
                text,
                line: index + 1,
            }));
        }
    }

    let mut parser = Parser {
        tokens: &tokens,
        ..Parser::default()
    };
    parser.run()?;
    for setting in &mut parser.settings {
        setting.server = layout.server_of(setting.line - 1);
    }

    let is_script = text.starts_with("#!");
    let mut other_lines = Vec::new();
    for (number, line) in (1..).zip(&lines) {
        if line.trim().is_empty() || parser.used_lines.contains(&number) {
            continue;
        }
        if !is_script && is_prose(line) {
            return Err(SettingsError::Syntax { line: number });
        }
        other_lines.push(number);
    }
    Ok(ParsedFile {
        settings: parser.settings,
        server_count: layout.server_count(),
        other_lines,
    })
}

/// A Kubernetes `env` item whose `name` or `value` has not been read yet.
#[derive(Debug, Default)]
struct EnvItem<'a> {
    name: Option<&'a Token>,
    /// The value and its line number.
    value: Option<(Value, usize)>,
}

#[derive(Debug, Default)]
struct Parser<'a> {
    /// The tokens that have not been read yet.
    tokens: &'a [Token],
    env_item: EnvItem<'a>,
    settings: Vec<Setting>,
    used_lines: BTreeSet<usize>,
}

impl<'a> Parser<'a> {
    /// Reads all tokens, and collects the settings that they contain.
    fn run(&mut self) -> Result<(), SettingsError> {
        while let Some((token, rest)) = self.tokens.split_first() {
            self.tokens = rest;
            let line = token.line;
            match strip_wrapper(&token.text) {
                ITEM_START => self.finish_env_item(),
                "name:" => self.env_item.name = self.next_on_line(line),
                "value:" => self.env_item.value = Some((self.value_on_line(line), line)),
                "valueFrom:" => self.env_item.value = Some((Value::External, line)),
                // The key of a ConfigMap or a Secret is often named after the variable.
                "key:" => _ = self.next_on_line(line),
                word if is_variable(word) => self.read_variable(word, line)?,
                word if is_flag(word) => self.read_flag(word, line)?,
                word if is_malformed_setting(word) => return Err(SettingsError::Syntax { line }),
                _ => {}
            }
            if self.env_item.name.is_some() && self.env_item.value.is_some() {
                self.finish_env_item();
            }
        }
        self.finish_env_item();
        Ok(())
    }

    /// Adds the pending item of a Kubernetes `env` list as a setting, if it names a variable of
    /// op-conductor.
    fn finish_env_item(&mut self) {
        let EnvItem {
            name: Some(name),
            value,
        } = std::mem::take(&mut self.env_item)
        else {
            return;
        };
        if is_variable(&name.text) {
            let (value, value_line) = value.unwrap_or((Value::Literal(String::new()), name.line));
            self.used_lines.insert(value_line);
            self.add(name.text.clone(), value, name.line);
        }
    }

    /// Reads `NAME=value`, `NAME: value`, `NAME = value`, or a bare `NAME` that passes a variable
    /// through.
    fn read_variable(&mut self, word: &str, line: usize) -> Result<(), SettingsError> {
        let name_len = word
            .find(|c: char| !c.is_ascii_alphanumeric() && c != '_')
            .unwrap_or(word.len());
        let (name, rest) = word.split_at(name_len);
        let value = match rest {
            "" => match self.next_on_line(line).map(|token| token.text.as_str()) {
                None => Value::External,
                Some("=" | ":") => self.value_on_line(line),
                Some(_) => return Err(SettingsError::Syntax { line }),
            },
            ":" => self.value_on_line(line),
            _ => parse_value(
                rest.strip_prefix(['=', ':'])
                    .ok_or(SettingsError::Syntax { line })?,
            ),
        };
        self.add(name.to_owned(), value, line);
        Ok(())
    }

    /// Reads `--name=value`, `--name value` or a boolean `--name`.
    fn read_flag(&mut self, word: &str, line: usize) -> Result<(), SettingsError> {
        let flag = word.trim_start_matches('-');
        let (name, value) = match flag.split_once('=') {
            Some((name, value)) => (name, value),
            // Go's flag package stops at the first word that is neither a flag nor its value.
            None if is_switch(flag) && self.is_boolean_next() && !self.is_final_true_next() => {
                return Err(SettingsError::SeparateSwitchValue {
                    line,
                    name: flag.to_owned(),
                });
            }
            None if is_switch(flag) => (flag, "true"),
            None => (flag, self.next_flag_value().unwrap_or("true")),
        };
        self.add(format!("--{name}"), parse_value(value), line);
        Ok(())
    }

    /// Returns whether the next word or list item is meant as the value of a switch. An unexpanded
    /// variable does not count, because it may hold further flags.
    fn is_boolean_next(&self) -> bool {
        let next = self.tokens.iter().find(|token| token.text != ITEM_START);
        next.is_some_and(|token| {
            is_go_boolean(&token.text) || ["yes", "no", "on", "off"].contains(&token.text.as_str())
        })
    }

    /// Returns whether the next word is `true`, and no flag follows. op-conductor ignores that word,
    /// but the result is the intended one.
    fn is_final_true_next(&self) -> bool {
        let mut rest = self.tokens.iter().filter(|token| token.text != ITEM_START);
        rest.next().is_some_and(|token| token.text == "true")
            && rest.all(|token| !token.text.starts_with('-'))
    }

    /// Takes the next word if it can be a flag's value. In a YAML list, the value is the next item.
    fn next_flag_value(&mut self) -> Option<&'a str> {
        let position = self
            .tokens
            .iter()
            .position(|token| token.text != ITEM_START)?;
        let token = &self.tokens[position];
        if token.text.starts_with('-') || token.text.ends_with(':') || token.text.contains('=') {
            return None;
        }
        if is_variable(&token.text) {
            return None;
        }
        self.tokens = &self.tokens[position + 1..];
        self.used_lines.insert(token.line);
        Some(&token.text)
    }

    /// Takes the next token, unless it is on another line or starts a new list item.
    fn next_on_line(&mut self, line: usize) -> Option<&'a Token> {
        let (token, rest) = self.tokens.split_first()?;
        if token.line != line || token.text == ITEM_START {
            return None;
        }
        self.tokens = rest;
        Some(token)
    }

    /// Takes the next token on the line as a value. If there is none, the value is empty.
    fn value_on_line(&mut self, line: usize) -> Value {
        parse_value(self.next_on_line(line).map_or("", |token| &token.text))
    }

    fn add(&mut self, name: String, value: Value, line: usize) {
        self.used_lines.insert(line);
        self.settings.push(Setting {
            name,
            value,
            line,
            server: None,
        });
    }
}

/// Classifies a value. One that contains `$` refers to a variable or a template outside of the
/// file, and one that starts with `*` is a YAML alias.
fn parse_value(text: &str) -> Value {
    if text.contains('$') || text.starts_with('*') {
        Value::External
    } else {
        Value::Literal(text.to_owned())
    }
}

/// Returns whether `word` can be a flag of op-conductor. The options of programs such as `docker`,
/// `curl` and `test` have no dot in their names.
fn is_flag(word: &str) -> bool {
    let flag = word.trim_start_matches('-');
    let name = flag.split('=').next().unwrap_or(flag);
    flag != word
        && name.starts_with(|c: char| c.is_ascii_alphabetic())
        && (name.contains('.') || UNDOTTED_FLAGS.contains(&name))
}

/// Returns whether `word` names a setting in a form that this parser does not support.
fn is_malformed_setting(word: &str) -> bool {
    let is_flag_without_dashes =
        word.starts_with("raft.") && (word.contains('=') || word.ends_with(':'));
    let contains_variable = word
        .find(VARIABLE_PREFIX)
        .is_some_and(|start| is_variable(&word[start..]));
    is_flag_without_dashes || (contains_variable && !word.contains('$'))
}

/// Returns whether `line` is a sentence rather than a line of any supported format.
fn is_prose(line: &str) -> bool {
    let has_syntax =
        line.starts_with([' ', '\t']) || line.contains(['=', ':', '[', '{', '\\', '/', '$', '-']);
    !has_syntax && line.split_whitespace().count() > 1
}

/// Removes the key from `Environment=NAME=value` or `FLAGS=--name=value`.
fn strip_wrapper(word: &str) -> &str {
    match word.split_once('=') {
        Some((key, rest)) if !key.contains('.') && !is_variable(key) => {
            let is_flag = rest.starts_with('-') && rest.contains('.') && !key.starts_with('-');
            if is_variable(rest) || (is_flag && !rest.starts_with("-/")) {
                rest
            } else {
                word
            }
        }
        _ => word,
    }
}

/// Removes a comment that fills the line, or a `#` comment that follows white space.
fn strip_comment(line: &str) -> &str {
    if line.trim_start().starts_with(['#', ';']) {
        return "";
    }
    let comment_start = [" #", "\t#"]
        .iter()
        .filter_map(|marker| line.find(marker))
        .min();
    &line[..comment_start.unwrap_or(line.len())]
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Returns the settings in `text` as `name=value`, with `$` for an external value.
    fn settings(text: &str) -> Vec<String> {
        let mut found = Vec::new();
        for setting in parse(text).unwrap().settings {
            match setting.value {
                Value::Literal(value) => found.push(format!("{}={value}", setting.name)),
                Value::External => found.push(format!("{}=$", setting.name)),
            }
        }
        found
    }

    #[test]
    fn a_variable_is_read_in_every_form() {
        for form in [
            "NAME=5s",
            "\u{feff}export NAME=\"5s\" # comment\r\n",
            "NAME: '5s'",
            "NAME: &timeout 5s",
            "NAME = \"5s\"",
            "{\"NAME\":\"5s\"}",
            "environment:\n  - NAME=5s",
            "[Service]\nEnvironment=NAME=5s",
            "Environment=\"OTHER=1\" \"NAME=5s\"",
            "env:\n  - name: OTHER\n    value: 1s\n  - name: NAME\n    value: \"5s\"",
            "env:\n  - value: 5s\n    name: NAME\n  - value: 1s\n    name: OTHER",
            "env: [{ name: NAME, value: 5s }, { name: OTHER, value: 1s }]",
            "docker run -e NAME=5s image",
        ] {
            let text = form.replace("NAME", "OP_CONDUCTOR_RAFT_LEASE_TIMEOUT");
            assert_eq!(
                settings(&text),
                ["OP_CONDUCTOR_RAFT_LEASE_TIMEOUT=5s"],
                "{form}"
            );
        }
    }

    #[test]
    fn a_flag_is_read_in_every_form() {
        for form in [
            "--raft.lease-timeout=5s --paused",
            "-raft.lease-timeout 5s -paused",
            "#!/bin/sh\nset -eu\nsleep 1\nexec op-conductor \\\n  --raft.lease-timeout \\\n  5s \
             --paused",
            "ExecStartPre=/bin/true \\\n --other\nExecStart=/bin/op-conductor \
             -raft.lease-timeout=5s -paused\nUser=x",
            "args:\n  - --raft.lease-timeout\n  - \"5s\"\n  - --paused\nports: []",
            "args: [\"--raft.lease-timeout=5s\",\"--paused\"]",
            "FLAGS=\"--raft.lease-timeout=5s --paused\"",
        ] {
            assert_eq!(
                settings(form),
                ["--raft.lease-timeout=5s", "--paused=true"],
                "{form}"
            );
        }
    }

    #[test]
    fn a_value_from_outside_the_file_is_marked() {
        for form in [
            "NAME=${TIMEOUT}",
            "NAME: {{ .Values.timeout }}",
            "NAME: *timeout",
            "- NAME",
            "- name: NAME\n  valueFrom:\n    configMapKeyRef: { name: settings, key: NAME, \
             optional: true }",
        ] {
            assert_eq!(
                settings(&form.replace("NAME", "OP_CONDUCTOR_X")),
                ["OP_CONDUCTOR_X=$"],
                "{form}"
            );
        }
    }

    #[test]
    fn the_shipped_manifests_yield_only_settings_of_op_conductor() {
        let compose = parse(include_str!("../../../docker/compose.yaml")).unwrap();
        assert_eq!(compose.server_count, 3);
        let stateful_set = include_str!("../../../deploy/kubernetes/statefulset.yaml");
        assert_eq!(parse(stateful_set).unwrap().server_count, 1);
        let found = settings(stateful_set);
        assert!(
            found.contains(&"OP_CONDUCTOR_RAFT_BOOTSTRAP=false".to_owned()),
            "{found:?}"
        );
        assert!(
            found.iter().all(|setting| is_variable(setting)),
            "{found:?}"
        );
        assert_eq!(
            settings(include_str!("../../../deploy/systemd/op-conductor.service")),
            [""; 0]
        );
    }

    #[test]
    fn flags_of_a_sidecar_are_not_settings() {
        let pod = "containers:\n- args:\n  - --l1=x\n  image: op-node\n- image: ha\n  args: \
                   [--raft.trailing-logs=1]";
        assert_eq!(settings(pod), ["--raft.trailing-logs=1"]);
        assert_eq!(parse(pod).unwrap().other_lines, [1, 2, 3, 4, 5]);
    }

    #[test]
    fn flags_of_other_services_and_commands_are_not_settings() {
        const CONDUCTOR: &str =
            "  conductor:\n    build: .\n    command: [op-conductor, --paused]\n";
        let mut files = Vec::new();
        for key in [
            "build: ./op-node",
            "entrypoint:\n    - /bin/op-node",
            "<<: *node",
            "image: op-conductor-mon:v1",
            "image: ${OP_NODE_IMAGE}",
            "image: prom/prometheus",
            "entrypoint: [sh, -c, exec kona-node]",
            "image: op-node:v1\n    environment: [OP_CONDUCTOR_PAUSED=false]",
        ] {
            let flags = "[--sequencer.stopped, --conductor.rpc, http://conductor:8547]";
            files.push(format!(
                "x-node: &node\n  image: op-node\n\
                 services:\n  other:\n    {key}\n    command: {flags}\n{CONDUCTOR}"
            ));
        }
        let pod = serde_json::json!({"containers": [
            {"image": "op-node:v1", "args": ["--sequencer.stopped"]},
            {"image": "op-conductor:v1", "args": ["--paused"]},
        ]});
        files.extend([
            format!("{pod:#}"),
            format!("services:\n  node:\n    command: [op-node, --metrics.port=1]\n{CONDUCTOR}"),
            "ExecStart=/bin/op-conductor \\\n --rpc.port=1\nExecStart=\n\
             ExecStart=/bin/op-conductor --paused"
                .to_owned(),
            "/bin/op-node --rpc.enable-admin \\\n --metrics.enabled &\nop-conductor --paused &"
                .to_owned(),
            format!("{CONDUCTOR}    healthcheck:\n      test: [CMD, wget, --spider, localhost]"),
            "ExecStart=/bin/docker run --rm --name ha op-conductor:v1 --paused".to_owned(),
            "#!/bin/sh\nuntil curl --silent node; do :; done\nexec op-conductor --paused"
                .to_owned(),
        ]);
        for file in files {
            assert_eq!(settings(&file), ["--paused=true"], "{file}");
        }
    }

    #[test]
    fn service_that_names_no_other_program_is_read() {
        for key in [
            "build: .",
            "extends: {service: base}",
            "<<: *base",
            "image: ${IMAGE}",
            "image: op-node:v1\n    entrypoint: op-conductor",
        ] {
            let file = format!("services:\n  ha:\n    {key}\n    command: [--paused]");
            assert_eq!(settings(&file), ["--paused=true"], "{file}");
        }
    }

    #[test]
    fn service_that_may_be_another_program_sets_nothing_beside_op_conductor() {
        for (keys, server_count) in [
            ("build: ./da-server", 1),
            ("image: ${EL_IMAGE}", 1),
            ("extends: {file: conductor.yaml, service: op-node}", 1),
            ("image: op-node\n    env_file: node.env", 1),
            (
                "image: op-node\n    entrypoint: wait-for op-conductor -- op-node",
                1,
            ),
            ("extends: {service: base}", 2),
            ("image: acme/ha\n    env_file: ha.env", 2),
            (
                "image: acme/ha\n    envFrom:\n    - secretRef: {name: ha}",
                2,
            ),
            ("image: ${IMAGE}\n    environment: *shared", 2),
            ("restart: always", 2),
        ] {
            let file = format!(
                "services:\n  other:\n    {keys}\n    command: [--metrics.enabled=false]\n\
                 \x20 ha:\n    image: op-conductor\n    command: [--paused]"
            );
            assert_eq!(settings(&file), ["--paused=true"], "{keys}");
            assert_eq!(parse(&file).unwrap().server_count, server_count, "{keys}");
        }
    }

    #[test]
    fn command_that_names_an_unknown_program_sets_nothing() {
        let file = "da:\n  build: .\n  command: [da-server, --metrics.enabled=false]\n\
                    ha:\n  build: .\n  command: [/start.sh, --paused]";
        assert_eq!(settings(file), ["--paused=true"]);
        assert_eq!(parse(file).unwrap().server_count, 1);
    }

    #[test]
    fn nested_map_with_an_image_is_a_container_of_its_own() {
        for file in [
            "node:\n  image: op-node\n  ha:\n    image: op-conductor\n    args: [--paused]\n\
             \x20 args: [--rpc.port=1]",
            "node:\n  ha:\n    args: [--paused]\n    image: op-conductor\n  image: op-node",
            "image: op-conductor\nnode:\n  image: op-node\n  args: [--rpc.port=1]\nargs: [--paused]",
        ] {
            assert_eq!(settings(file), ["--paused=true"], "{file}");
            let parsed = parse(file).unwrap();
            assert_eq!(parsed.server_count, 1, "{file}");
            assert!(parsed.settings[0].server.is_some(), "{file}");
        }
    }

    #[test]
    fn command_that_runs_op_conductor_outranks_the_image() {
        let file =
            "ha:\n  image: op-node-stack\n  entrypoint: [sh, -c, exec op-conductor --paused]";
        assert_eq!(settings(file), ["--paused=true"]);
    }

    #[test]
    fn server_that_only_mentions_another_program_is_read() {
        for (keys, name) in [
            ("command: [--node.rpc=http://op-node]", "--node.rpc"),
            ("command: [--node.rpc, http://op-node]", "--node.rpc"),
            (
                "image: op-conductor\n    command: sh -c 'wait-for op-node && /ha --paused'",
                "--paused",
            ),
            (
                "build: {args: [OP_NODE_TAG=1]}\n    environment: [OP_CONDUCTOR_PAUSED]",
                "OP_CONDUCTOR_PAUSED",
            ),
        ] {
            let file = parse(&format!("services:\n  ha:\n    {keys}")).unwrap();
            let names = Vec::from_iter(file.settings.iter().map(|setting| &setting.name));
            assert_eq!(names, [name], "{keys}");
        }
    }

    #[test]
    fn copies_that_kubernetes_adds_to_a_pod_are_skipped() {
        let spec = serde_json::json!({"containers": [
            {"image": "op-node:v1", "args": ["--sequencer.stopped"]},
            {"image": "op-conductor:v1", "env": [{"name": "OP_CONDUCTOR_PAUSED", "value": "true"}]},
        ]});
        let annotation = "kubectl.kubernetes.io/last-applied-configuration";
        let json = serde_json::json!({
            "metadata": {"annotations": {annotation: spec.to_string()}},
            "spec": spec,
            "status": {"containerStatuses": [{"image": "op-conductor:v1"}]},
        });
        let yaml = format!(
            "metadata:\n  annotations:\n    {annotation}: |\n      {spec}\n\
             \x20 labels:\n    environment: production\n\
             spec:\n  containers:\n  - env:\n    - name: OP_CONDUCTOR_PAUSED\n      value: 'true'\n\
             \x20   image: op-conductor:v1\n\
             status:\n  containerStatuses:\n  - image: op-conductor:v1"
        );
        for file in [format!("{json:#}"), yaml] {
            assert_eq!(settings(&file), ["OP_CONDUCTOR_PAUSED=true"], "{file}");
            assert_eq!(parse(&file).unwrap().server_count, 1, "{file}");
        }
    }

    #[test]
    fn a_line_that_cannot_be_parsed_is_an_error() {
        for line in [
            "OP_CONDUCTOR_X 5s",
            "raft.lease-timeout=5s",
            "env.OP_CONDUCTOR_X: 5s",
            "lease of five seconds",
        ] {
            let error = parse(&format!("# comment\n{line}")).unwrap_err();
            assert_eq!(error, SettingsError::Syntax { line: 2 }, "{line}");
        }
    }

    proptest! {
        #[test]
        fn no_input_causes_a_panic(text in "(OP_CONDUCTOR_|image:|<<:|x-|ExecStart=|name:|value:|- |\n|[ -~]|\u{a0}|\u{b5}){0,40}") {
            let _ = parse(&text);
        }
    }
}
