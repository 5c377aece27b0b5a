mod compose;
mod compose_config;
mod kubernetes;
mod list;

use proptest::prelude::*;

use super::*;

/// The variable that `NAME` stands for in the files of these tests.
const NAME: &str = "OP_CONDUCTOR_RAFT_LEASE_TIMEOUT";

/// Describes what `text` sets as `name=value`, with `$` for an external value and `|` between two
/// servers. The omissions follow.
#[track_caller]
fn read(text: &str) -> String {
    let file = parse(&text.replace("NAME", NAME)).expect(text);
    let mut servers = Vec::new();
    for server in &file.servers {
        let settings = server.settings.iter().map(|setting| {
            let value = setting.value.literal().unwrap_or("$");
            format!("{}={value}", setting.name.replace(NAME, "NAME"))
        });
        servers.push(Vec::from_iter(settings).join(" "));
    }
    let mut summary = servers.join(" | ");
    for omission in &file.omissions {
        summary += &format!(" {:?}", omission.kind);
    }
    summary.trim().to_owned()
}

#[track_caller]
fn refusal(text: &str) -> FileError {
    parse(&text.replace("NAME", NAME)).expect_err(text)
}

#[test]
fn yaml_map_and_env_list_are_lists() {
    for form in [
        "NAME: '5s' # comment",
        "NAME: &timeout 5s\nGOMAXPROCS: 2",
        "{\"NAME\":\"5s\"}",
        "---\nNAME: >-\n  5s\n---\n",
        "environment:\n  NAME: 5s",
        "- { name: NAME, value: 5s }",
        "env:\n  - value: 5\n    name: seconds\n  - name: NAME\n    value: $(seconds)s",
    ] {
        assert_eq!(read(form), "NAME=5s", "{form}");
    }
    for form in [
        "NAME:",
        "NAME: $TIMEOUT",
        "NAME: \"{{ .Values.timeout }}\"",
        "- { name: NAME, valueFrom: { secretKeyRef: { name: a, key: b } } }",
    ] {
        assert_eq!(read(form), "NAME=$", "{form}");
    }
}

#[test]
fn units_chart_values_and_other_documents_are_refused() {
    for unit in [
        include_str!("../../../../../deploy/systemd/op-conductor.service"),
        "Environment=NAME=5s",
        "NAME=5s\nEnvironmentFile=/etc/other.env",
    ] {
        assert_eq!(refusal(unit), FileError::Unit);
    }
    for text in [
        "config:\n  healthcheck: {interval: 1s}\nextraArgs: [--raft.trailing-logs=2048]",
        "replicaCount: 3\nenv:\n  NAME: 5s",
        "replicaCount: 3\nNAME: 5s",
        "replicaCount: 3\nservices:\n  rpc: {image: op-conductor, command: [--paused]}",
        "- --paused",
        "- {name: a, image: op-conductor}",
        "NAME: 5s\n---\nNAME: 1s",
        "op-conductor\0--paused\0",
    ] {
        assert_eq!(refusal(text), FileError::UnknownForm, "{text}");
    }
}

#[test]
fn unrendered_template_is_an_error() {
    for line in [
        "NAME: {{ .Values.timeout }}",
        "NAME: {{ .Values.timeout | quote }}s",
        "NAME: *undefined",
        "{{- if .Values.paused }}",
    ] {
        let error = refusal(&format!("env:\n  {line}\n"));
        assert!(
            matches!(error, FileError::Yaml { line: 2, .. }),
            "{line}: {error}"
        );
    }
}

#[test]
fn aliases_that_expand_the_file_too_far_are_refused() {
    let mut aliases = "a0: &a0 [x, x, x, x, x, x, x, x]\n".to_owned();
    for level in 1..20 {
        let items = format!("*a{}, ", level - 1).repeat(8);
        aliases += &format!("a{level}: &a{level} [{items}]\n");
    }
    let long_text = format!("a: &a {}\nb: [{}]", "x".repeat(50_000), "*a, ".repeat(1000));
    let document = format!(
        "---\na: &a {}\nb: [{}]\n",
        "x".repeat(5000),
        "*a, ".repeat(200)
    );
    for text in [aliases, long_text, document.repeat(10)] {
        let error = refusal(&text);
        assert!(matches!(error, FileError::YamlLimit { .. }), "{error}");
    }
    assert_eq!(refusal(&document), FileError::UnknownForm);
}

proptest! {
    #[test]
    fn no_input_causes_a_panic(
        start in "|#!/bin/sh\n|services:\n a:\n  command: |kind: Pod\nspec:\n containers:\n - args:\n   - ",
        rest in "(OP_CONDUCTOR_|op-conductor |export |if |<<|--paused|sh -c |\\$[({]?|\\\\?\n|[ -~]|\u{a0}|\u{b5}){0,40}",
    ) {
        let _ = parse(&(start + &rest));
    }
}
