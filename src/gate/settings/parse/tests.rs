use proptest::prelude::*;

use super::words::is_variable;
use super::*;

/// Returns the settings in `text` as `name=value`, with `$` for an external value.
fn settings(text: &str) -> Vec<String> {
    let file = parse(text).unwrap();
    assert_eq!(file.unread_line, None, "{text}");
    let mut found = Vec::new();
    for setting in file.settings {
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
        "docker run --env=NAME=5s image",
        "NAME=5s op-conductor",
        "A=it's\nNAME=5s\nB=that's all",
        ": \"${A:=1}\"\nexport NAME=5s",
        "docker run --network container:op-node -e NAME=5s $IMAGE",
        "docker run -v /srv/op-geth:/geth -e NAME=5s acme/ha",
        "data:\n  start.sh: |\n    #!/bin/sh\n    if true; then export NAME=5s; fi",
        "; it's a comment\nKEY=\"first\nsecond==\"\nNAME=5s",
        "x-all: &all {NAME: 5s}\nenvironment: *all",
        "x-all: &all {NAME: 1s}\nenvironment: {<<: *all, NAME: 5s}",
        "environment: !override\n  NAME: !custom 5s\nports: !reset []\nuser: !reset null",
        "data:\n  op-conductor.env: |\n    OTHER=1\n    NAME=5s",
        "image: {repository: acme/ha, tag: 1e999}\nconfig:\n  NAME: 5s",
        "[Service]\nEnvironment=NAME=1s\n[Service]\nEnvironment=\nEnvironment=NAME=5s",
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
        "FLAGS=\"\n  --raft.lease-timeout=5s\n  --paused\"\nNODE_FLAGS=--rpc.port=1",
        "NODE=(\n --rpc.port=1\n)\nHA=(\n --raft.lease-timeout=5s\n --paused\n)",
        "op-conductor\n--raft.lease-timeout\n5s\n--paused",
        "command: [bash, -c, --]\nargs: ['op-conductor --raft.lease-timeout=5s --paused']",
        "data:\n  start.sh: |\n    #!/bin/sh\n    \
         cd /data && exec op-conductor \"$@\" --raft.lease-timeout=5s --paused",
        "[\"--raft.lease-timeout=5s\", \"--paused\"]",
        "docker run --network host op-conductor:v1 --raft.lease-timeout=5s --paused",
        "[Unit]\nDescription=Bob's --raft.bootstrap\n[Service]\nExecStart=-/bin/ha \\\n\
         # --raft.bootstrap\n --raft.lease-timeout=5s\\\n--paused",
        "[Service]\nExecStart=/bin/op-conductor $FLAGS\nFLAGS=--raft.lease-timeout=5s --paused",
        "command: [sh, -c, 'op-conductor --raft.lease-timeout=5s \"$@\"', --, --paused]",
        "opNode:\n  extraArgs: [--rpc.port=1]\nha:\n  extraArgs: [--raft.lease-timeout 5s, --paused]",
    ] {
        assert_eq!(
            settings(form),
            ["--raft.lease-timeout=5s", "--paused=true"],
            "{form}"
        );
    }
}

#[test]
fn substitution_does_not_end_the_command_around_it() {
    for value in [
        "$(hostname | cut -d. -f1)",
        "$(hostname -i | awk '{print $1}'):50050",
        "$(cat $(ls a || ls b); true)",
        "`hostname | cut -d- -f2`",
    ] {
        let text = format!(
            "op-conductor --raft.server.id={value} --paused && da-server --rpc.port=1\n\
             echo '$('\ntrue && da-server --rpc.port=2"
        );
        let expected = ["--raft.server.id=$", "--paused=true"];
        assert_eq!(settings(&text), expected, "{value}");
    }
}

#[test]
fn flags_that_are_appended_to_a_variable_are_read() {
    for line in [
        "FLAGS=\"$FLAGS --raft.bootstrap\"",
        "FLAGS+=\" --raft.bootstrap\"",
    ] {
        let text = format!("if true; then\n  {line}\nfi\nexec op-conductor $FLAGS --paused");
        let expected = ["--raft.bootstrap=true", "--paused=true"];
        assert_eq!(settings(&text), expected, "{line}");
        assert_eq!(parse(&text).unwrap().server_count, 1, "{line}");
    }
}

#[test]
fn fault_counts_only_in_a_container_of_op_conductor() {
    for keys in [
        "command: [sh, -c, \"cat <<END\\ngeth isn't ready\\nEND\"]",
        "command: echo it's",
        "environment: {SEQUENCER_OP_CONDUCTOR_URL: url}",
    ] {
        let text = format!("a:\n  image: IMAGE\n  {keys}\nb:\n  command: op-conductor --paused");
        for image in ["busybox", "op-geth"] {
            let found = settings(&text.replace("IMAGE", image));
            assert_eq!(found, ["--paused=true"], "{image}: {keys}");
        }
        let result = parse(&text.replace("IMAGE", "op-conductor"));
        assert!(result.is_err(), "{keys}");
    }
}

#[test]
fn setting_that_is_named_but_not_read_is_noticed() {
    for text in [
        "[Unit]\n[Container]\nExec=op-conductor --raft.trailing-logs=5",
        "labels: {a: b}\nvalues: |\n  extraArgs: [--raft.trailing-logs=5]",
        "image: op-conductor\ncommand: [/start.sh]\nargs: [op-conductor --raft.bootstrap]",
        "image: acme/ha\ncommand: >\n  echo it's; OP_CONDUCTOR_PAUSED=true ha",
        "a: {image: op-conductor,\n command: [/conductor-init.sh],\n env: [{name: OP_CONDUCTOR_X, value: 1}]}",
        "[Unit]\n[Service]\nExecStartPre=docker create op-conductor --raft.trailing-logs=5",
        "kind: Application\nvalues: |\n  env: {\"OP_CONDUCTOR_PAUSED\": true}",
    ] {
        assert_eq!(parse(text).unwrap().unread_line, Some(3), "{text}");
    }
    for text in [
        "# --raft.bootstrap\nop-conductor --paused # not --raft.bootstrap",
        "docker run ${OP_CONDUCTOR_IMAGE} --paused $OP_CONDUCTOR_FLAGS",
        "OP_CONDUCTOR_INIT_NODES=a op-conductor-init verify",
        "[Unit]\nDescription=No --raft.bootstrap\nExecStartPre=check \\\n --raft.server.id=a",
        "ExecStart=ha \\\n --raft.bootstrap\nExecStart=\nExecStart=ha --paused",
        "Environment=OP_CONDUCTOR_RAFT_BOOTSTRAP=true\nEnvironment=",
        "a: {image: op-conductor}\nb: {image: op-node, environment: {OP_CONDUCTOR_PAUSED: true}}",
        "data:\n- secretKey: OP_CONDUCTOR_BUILDER_URL\n- prefix: OP_CONDUCTOR_",
        "image: op-conductor:${OP_CONDUCTOR_VERSION:?set OP_CONDUCTOR_VERSION in .env}",
        "echo 'error: set OP_CONDUCTOR_NETWORK'\nop-conductor --paused\t# not --raft.bootstrap",
        "image: busybox\ncommand: [sh, -c, 'echo \"export OP_CONDUCTOR_RAFT_SERVER_ID=$HOST\" >env']",
        "annotations:\n  a: b\n  note: |\n    Never add\n    --raft.bootstrap\nargs: [--paused]",
    ] {
        assert_eq!(parse(text).unwrap().unread_line, None, "{text}");
    }
}

#[test]
fn a_value_from_outside_the_file_is_marked() {
    for form in [
        "NAME=${TIMEOUT}",
        "NAME: \"{{ .Values.timeout }}\"",
        "NAME={{ timeout }}",
        "NAME:",
        "NAME: {valueFrom: {secretKeyRef: {key: NAME}}}",
        "docker run -e NAME image",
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
    let compose = parse(include_str!("../../../../docker/compose.yaml")).unwrap();
    assert_eq!(compose.server_count, 3);
    assert_eq!(compose.unread_line, None);
    let stateful_set = include_str!("../../../../deploy/kubernetes/statefulset.yaml");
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
        settings(include_str!(
            "../../../../deploy/systemd/op-conductor.service"
        )),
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
    const CONDUCTOR: &str = "  conductor:\n    build: .\n    command: [op-conductor, --paused]\n";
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
        "sudo op-node --rpc.port=1\nda-server --rpc.port=2\nop-conductor --paused".to_owned(),
        "services:\r  a:\r    image: op-node\r    command: [--rpc.port=1]\r  b:\r    \
         image: op-conductor\r    command: [--paused]"
            .to_owned(),
        "ExecStart=/bin/docker run --rm --name ha op-conductor:v1 --paused".to_owned(),
        "#!/bin/sh\nuntil curl --silent node; do :; done\nexec op-conductor --paused".to_owned(),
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
    let file = "ha:\n  image: op-node-stack\n  entrypoint: [sh, -c, exec op-conductor --paused]";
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
fn valid_yaml_is_read_as_yaml() {
    const CONDUCTOR: &str = "image: op-conductor\n  environment: {NAME: 100}";
    let pod = serde_json::json!({"containers": [
        {"image": "op-node:v1", "args": ["--sequencer.stopped"]},
        {"image": "op-conductor:v1", "env": [{"name": "NAME", "value": "100"}]},
    ]});
    for form in [
        "NAME: >-\n  100",
        "NAME:\n  100",
        "NAME: !!str 100",
        &format!("x-unused: &unused\n  OP_CONDUCTOR_PAUSED: true\nha:\n  {CONDUCTOR}"),
        &format!("ha:\n  {CONDUCTOR}\n  labels:\n    note: --raft.bootstrap is not needed"),
        &format!("metadata:\n  annotations:\n    note: --raft.bootstrap\nspec:\n  {CONDUCTOR}"),
        &pod.to_string(),
    ] {
        let text = form.replace("NAME", "OP_CONDUCTOR_X");
        assert_eq!(settings(&text), ["OP_CONDUCTOR_X=100"], "{form}");
        assert_eq!(parse(&text).unwrap().unread_line, None, "{form}");
    }
}

#[test]
fn merged_settings_of_the_supplied_deployments_are_read() {
    let systemd = concat!(
        "# /etc/systemd/system/op-conductor.service\n",
        include_str!("../../../../deploy/systemd/op-conductor.service"),
        include_str!("../../../../deploy/systemd/op-conductor.env"),
    );
    let compose = include_str!("../../../../tests/vectors/settings/compose-config.yaml");
    let kubernetes = include_str!("../../../../tests/vectors/settings/kustomize.yaml");
    for (text, server_count) in [(systemd, 1), (compose, 3), (kubernetes, 1)] {
        assert_eq!(parse(text).unwrap().server_count, server_count);
        assert_eq!(parse(text).unwrap().unread_line, None);
        let found = settings(text);
        assert_eq!(found.len(), 14 * server_count, "{found:?}");
        let intervals = found
            .iter()
            .filter(|setting| *setting == "OP_CONDUCTOR_HEALTHCHECK_UNSAFE_INTERVAL=10");
        assert_eq!(intervals.count(), server_count, "{found:?}");
    }
}

#[test]
fn file_of_another_program_sets_nothing() {
    for file in [
        "op-node\n--rpc.port=1\n--metrics.enabled",
        "docker run op-node:v1 --rpc.port=1",
        "da-server --rpc.port=1",
        "OP_NODE_FLAGS=--rpc.port=1",
        "[Service]\nExecStart=/bin/op-node \\\n  --rpc.port=1",
        "containers:\n- name: op-node\n  args: [--rpc.port=1]",
        "services:\n  op-node:\n    command: [--rpc.port=1]",
        "data:\n  start.sh: |\n    exec geth \\\n      --metrics.port=1",
    ] {
        assert_eq!(settings(file), [""; 0], "{file}");
    }
}

#[test]
fn setting_in_a_long_value_has_its_own_line() {
    for text in [
        "image: op-conductor\ncommand: >\n  --paused\n  --rpc.port=1",
        "command: [sh, -c]\nargs:\n- \"cd /\\n\\nop-conductor --paused\n  --rpc.port=1\"",
        "#!/bin/sh\nop-conductor \\\n--paused \\\n  --rpc.port=1",
        "[Service]\nExecStart=op-conductor \\\n--paused \\\n  --rpc.port=1",
    ] {
        let file = parse(text).unwrap();
        let lines = Vec::from_iter(file.settings.iter().map(|setting| setting.line));
        assert_eq!(lines, [3, 4], "{text}");
    }
}

#[test]
fn setting_in_an_unsupported_form_is_an_error() {
    for line in [
        "OP_CONDUCTOR_X 5s",
        "OP_CONDUCTOR_X:5s",
        "raft.lease-timeout=5s",
        "raft.lease-timeout: 5s",
        "env.OP_CONDUCTOR_X: 5s",
        "FLAGS=(--raft.bootstrap)",
        "A=\"1\nOP_CONDUCTOR_X=5s\nB=\"2",
    ] {
        let error = parse(&format!("# comment\n{line}")).unwrap_err();
        assert_eq!(error, SettingsError::Syntax { line: 2 }, "{line}");
    }
}

#[test]
fn unclosed_quote_is_an_error_with_its_position() {
    for (text, column) in [
        ("A=1\nB=\"it's\nC=\"3\"", 3),
        ("[Service]\nEnvironment=\"A=1\" 'B=2", 19),
    ] {
        let error = parse(text).unwrap_err();
        assert_eq!(error, SettingsError::UnclosedQuote { line: 2, column });
    }
}

#[test]
fn unrendered_template_is_an_error() {
    for line in [
        "OP_CONDUCTOR_X: {{ .Values.timeout }}",
        "OP_CONDUCTOR_X: {{ .Values.timeout | quote }}s",
        "OP_CONDUCTOR_X: *undefined",
        "{{- if .Values.paused }}",
    ] {
        let error = parse(&format!("env:\n  {line}\n")).unwrap_err();
        assert!(
            matches!(error, SettingsError::Yaml { line: 2, .. }),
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
        let error = parse(&text).unwrap_err();
        assert!(matches!(error, SettingsError::YamlLimit { .. }), "{error}");
    }
    assert!(parse(&document).is_ok());
}

#[test]
fn thousands_of_documents_are_separate_servers() {
    let text = "---\nimage: op-conductor\nargs: [--paused]\n".repeat(5000);
    assert_eq!(parse(&text).unwrap().server_count, 5000);
}

proptest! {
    #[test]
    fn no_input_causes_a_panic(text in "(OP_CONDUCTOR_|image:|<<:|x-|ExecStart=|name:|value:|args: |--paused|sh -c |- |\n|[ -~]|\u{a0}|\u{b5}){0,40}") {
        let _ = parse(&text);
    }
}
