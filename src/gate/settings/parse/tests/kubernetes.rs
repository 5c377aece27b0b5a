use super::*;

const SOURCES: &str = "\
kind: ConfigMap
metadata: {name: chain}
data: {NAME: 5s, RAFT_LEASE_TIMEOUT: 4s, raw: $(NAME)}
---
kind: ConfigMap
metadata: {name: defaults}
data: {NAME: 1s}
---
kind: Secret
metadata: {name: secret}
data: {NAME: M3M=, replaced: M3M=, masked: '***'}
stringData: {replaced: 2s}
";

/// Returns the sources, and a StatefulSet whose container of op-conductor has these keys.
fn objects(keys: &str) -> String {
    format!(
        "{SOURCES}---\nkind: StatefulSet\nspec: {{template: {{spec: {{containers: [\
         {{name: node, image: op-node, args: [--rpc.port=1], envFrom: [secretRef: {{name: a}}]}}, \
         {{name: a, image: op-conductor, {keys}}}]}}}}}}"
    )
}

#[test]
fn later_sources_replace_earlier_ones_and_env_replaces_all() {
    const CHAIN: &str = "configMapRef: {name: chain}";
    const DEFAULTS: &str = "configMapRef: {name: defaults}";
    for (keys, expected) in [
        (format!("envFrom: [{DEFAULTS}, {CHAIN}]"), "NAME=5s"),
        (format!("envFrom: [{CHAIN}, {DEFAULTS}]"), "NAME=1s"),
        (
            format!("envFrom: [{CHAIN}, secretRef: {{name: secret}}]"),
            "NAME=3s",
        ),
        (
            format!("env: [{{name: NAME, value: 2s}}], envFrom: [{CHAIN}]"),
            "NAME=2s",
        ),
        (format!("env: [name: NAME], envFrom: [{CHAIN}]"), "NAME="),
        (
            "env: [{name: NAME, value: 1s}, {name: NAME, value: 2s}]".to_owned(),
            "NAME=2s",
        ),
    ] {
        assert_eq!(read(&objects(&keys)), expected, "{keys}");
    }
    let prefixed = read(&objects(&format!(
        "envFrom: [{{prefix: OP_CONDUCTOR_, {CHAIN}}}]"
    )));
    assert!(prefixed.contains(" NAME=4s"), "{prefixed}");
}

#[test]
fn key_reference_gets_the_value_of_its_object() {
    for (source, expected) in [
        ("configMapKeyRef: {name: chain, key: NAME}", "5s"),
        ("configMapKeyRef: {name: chain, key: raw}", "$(NAME)"),
        ("secretKeyRef: {name: secret, key: NAME}", "3s"),
        ("secretKeyRef: {name: secret, key: replaced}", "2s"),
        (
            "configMapKeyRef: {name: chain, key: absent, optional: true}",
            "1s",
        ),
        (
            "configMapKeyRef: {name: absent, key: NAME, optional: true}",
            "$",
        ),
        ("secretKeyRef: {name: chain, key: NAME}", "$"),
        ("secretKeyRef: {name: secret, key: masked}", "$"),
        ("fieldRef: {fieldPath: metadata.name}", "$"),
    ] {
        let keys =
            format!("env: [{{name: NAME, value: 1s}}, {{name: NAME, valueFrom: {{{source}}}}}]");
        let expected = format!("NAME={}", expected.replace("NAME", NAME));
        assert_eq!(read(&objects(&keys)), expected, "{source}");
    }
}

#[test]
fn missing_key_is_an_error_only_in_a_container_of_op_conductor() {
    let env = "env: [{name: A, valueFrom: {configMapKeyRef: {name: chain, key: absent}}}]";
    assert!(matches!(
        refusal(&objects(env)),
        FileError::MissingKey { .. }
    ));
    let other = objects("args: [--a]").replace("image: op-node", &format!("image: op-node, {env}"));
    assert_eq!(read(&other), "--a=true");
}

#[test]
fn service_sets_the_port_of_its_name_unless_something_prevents_it() {
    const LINK: &str = "OP_CONDUCTOR_METRICS_PORT=tcp://CLUSTER_IP:PORT";
    let text = "kind: Service\nmetadata: {name: op-conductor-metrics, namespace: a}\nspec: {type: ClusterIP}\n---\n\
                kind: Pod\nmetadata: {namespace: a }\nspec: {hostname: a, containers: [env: []]}";
    assert_eq!(read(text), LINK);
    for (old, new, expected) in [
        ("type: ClusterIP", "clusterIP: None", ""),
        ("ClusterIP", "ExternalName", ""),
        ("-metrics", "-metrics-0", ""),
        ("namespace: a }", "namespace: b}", ""),
        ("hostname: a", "enableServiceLinks: false", ""),
        (
            "[]",
            "[{name: OP_CONDUCTOR_METRICS_PORT, value: '1'}]",
            "OP_CONDUCTOR_METRICS_PORT=1",
        ),
    ] {
        assert_eq!(read(&text.replace(old, new)), expected, "{new}");
    }
}

#[test]
fn references_to_variables_are_expanded_once() {
    for (argument, expected) in [
        ("--a=$(A)s", "--a=5s"),
        ("--a=$(B)", "--a=55"),
        ("--a=$$(A)$A$(A", "--a=$(A)$A$(A"),
        ("--a=$(FORWARD)", "--a=$"),
        ("--a=$(UNSET)", "--a=$"),
        ("$(FLAG)", "--b=5"),
        ("$(UNSET)", r#"Arguments(Some("UNSET"))"#),
    ] {
        let keys = format!(
            "args: [op-conductor, '{argument}'], env: [{{name: FORWARD, value: $(A)}}, {{name: A, value: '5'}}, \
             {{name: B, value: $(A)$(A)}}, {{name: FLAG, value: --b=$(A)}}]"
        );
        assert_eq!(read(&objects(&keys)), expected, "{argument}");
    }
}

#[test]
fn missing_object_is_an_omission_unless_its_prefix_excludes_op_conductor() {
    for (source, expected) in [
        ("configMapRef: {name: a}", r#"Object("configmap/a")"#),
        (
            "secretRef: {name: a, optional: true}",
            r#"Object("secret/a")"#,
        ),
        ("prefix: OP_, secretRef: {name: a}", r#"Object("secret/a")"#),
        ("prefix: OP_NODE_, secretRef: {name: a}", ""),
    ] {
        assert_eq!(
            read(&objects(&format!("envFrom: [{{{source}}}]"))),
            expected
        );
    }
}

#[test]
fn reference_stays_in_its_namespace() {
    let pod = "kind: List\nitems:\n\
        - {kind: ConfigMap, metadata: {name: a, namespace: one}, data: {NAME: 1s}}\n\
        - {kind: ConfigMap, metadata: {name: a, namespace: two}, data: {NAME: 2s}}\n\
        - {kind: Pod, metadata: {KEY}, spec: {containers: [envFrom: [configMapRef: {name: a}]]}}";
    for (key, expected) in [
        ("namespace: one", "NAME=1s"),
        ("namespace: three", r#"Object("configmap/a")"#),
        ("", r#"Object("configmap/a")"#),
    ] {
        assert_eq!(read(&pod.replace("KEY", key)), expected);
    }
}

#[test]
fn script_of_a_chart_is_read_without_being_interpreted() {
    let pod = "\
kind: Pod
spec:
  initContainers:
    - {image: op-conductor, command: [sh, /prepare.sh]}
  containers:
    - image: alpine
    - image: stack
      env: [{name: NAME, value: 1s}, {name: LOGS, value: '9'}]
      command: [/bin/sh, -c]
      args:
        - |
          ID=$(echo $HOST | sed 's/a-//')
          NAME=2s
          if [ $ID = 0 ]; then first=--raft.bootstrap; fi
          exec /bin/op-conductor \\
            --node.rpc=$(cat /data/url) $first \\
            --raft.trailing-logs=$(LOGS) \\
";
    assert_eq!(
        read(pod),
        r#"NAME=2s --node.rpc=$ --raft.trailing-logs=9 Script Arguments(Some("first"))"#
    );
}

#[test]
fn security_context_of_the_container_replaces_that_of_the_pod() {
    let pod = "kind: Pod\nspec:\n  securityContext: {runAsUser: 1, runAsGroup: 2, runAsNonRoot: true}\n  \
               containers: [securityContext: {runAsUser: 3, readOnlyRootFilesystem: true}]";
    let expected = Security {
        user: Some(Value::from_text("3:2")),
        read_only: Some(Value::from_text("true")),
        requires_non_root: true,
    };
    assert_eq!(parse(pod).unwrap().servers[0].security, expected);
}

#[test]
fn objects_without_a_usable_container_are_refused() {
    assert_eq!(refusal(SOURCES), FileError::NoContainer);
    for keys in [
        "args: --paused",
        "args: [--paused: true]",
        "env: {NAME: 5s}",
        "envFrom: [a: b]",
    ] {
        let error = refusal(&objects(keys));
        assert!(matches!(error, FileError::WrongType { .. }), "{keys}");
    }
}

#[test]
fn references_that_double_a_value_too_often_are_refused() {
    let doubling = "{name: A, value: $(A)$(A)}, ".repeat(64);
    let error = refusal(&objects(&format!(
        "env: [{{name: A, value: a}}, {doubling}]"
    )));
    assert!(matches!(error, FileError::TooLong { .. }), "{error}");
}
