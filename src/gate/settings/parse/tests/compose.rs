use super::*;

/// Returns a Compose file whose service `a` runs op-conductor's image with these keys, beside op-node.
fn project(keys: &str) -> String {
    format!(
        "services:\n  node: {{image: op-node, command: [--rpc.port=1]}}\n  a:\n    \
         image: registry.example:5000/op-conductor:v1@sha256:ab\n    {}\n",
        keys.replace('\n', "\n    ")
    )
}

#[test]
fn project_may_have_jobs() {
    let text = project("command: --paused") + "jobs:\n  backup: {image: op-conductor-init}";
    assert_eq!(read(&text), "--paused=true");
}

#[test]
fn command_is_read_in_every_form() {
    for keys in [
        "command: [--raft.lease-timeout, 5s, --paused]",
        "command: op-conductor --raft.lease-timeout \"5s\" --paused > log --raft.bootstrap",
        "entrypoint: /bin/op-conductor --raft.lease-timeout=5s\ncommand: |\n  --paused",
        "command: sh -ec 'exec op-conductor --raft.lease-timeout=5s --paused'",
        "entrypoint: [/bin/bash, -euo, pipefail, -c, --]\n\
         command: ['op-conductor --raft.lease-timeout=5s --paused', name]",
    ] {
        assert_eq!(
            read(&project(keys)),
            "--raft.lease-timeout=5s --paused=true",
            "{keys}"
        );
    }
}

#[test]
fn comment_or_backslash_in_a_command_ends_the_flags() {
    for keys in [
        "command: |\n  --paused\n  # comment\n  --raft.bootstrap",
        "command: |\n  --paused \\\n  --raft.bootstrap",
        "command: [--raft.lease-timeout 5s]",
    ] {
        let error = refusal(&project(keys));
        assert!(
            matches!(error, FileError::PositionalArgument { .. }),
            "{keys}"
        );
    }
}

#[test]
fn flag_that_no_program_gets_is_refused() {
    let line = 5;
    for (keys, error) in [
        (
            "command: sh -c op-conductor --paused",
            FileError::FlagAfterScript { line },
        ),
        ("entrypoint: [--paused]", FileError::FlagAsProgram { line }),
        (
            "command: --paused\nentrypoint: []",
            FileError::FlagAsProgram { line },
        ),
    ] {
        assert_eq!(refusal(&project(keys)), error, "{keys}");
    }
    let forwarding = project(r#"command: [sh, -c, 'op-conductor "$$@"', sh, --paused]"#);
    assert_eq!(read(&forwarding), "Arguments(None)");
}

#[test]
fn what_the_file_does_not_contain_is_external_or_an_omission() {
    for (keys, expected) in [
        ("environment: [NAME]", "NAME=$"),
        ("environment: {NAME: }", "NAME=$"),
        ("environment: ['NAME=${A:-${B}}']", "NAME=$"),
        (
            "environment: [NAME=$$A, $B=1]",
            r#"NAME=$A ComposeKey("environment")"#,
        ),
        (
            "command: --a=$A ${MORE:-} --b",
            r#"--a=$ --b=true Arguments(Some("MORE"))"#,
        ),
        ("command: [sh, -c, 'op-conductor --a=$$A']", "--a=$"),
        ("env_file: [a.env]", r#"ComposeKey("env_file")"#),
        ("extends: {service: base}", r#"ComposeKey("extends")"#),
        (
            "entrypoint: /start.sh\ncommand: --paused",
            "--paused=true EntryPoint",
        ),
        (
            "command: tini -g -- op-conductor --paused",
            "--paused=true EntryPoint",
        ),
        ("command: [sh, /start.sh]", "EntryPoint"),
        (
            "command: sh -c '. /env; op-conductor --paused'",
            "--paused=true Script",
        ),
    ] {
        assert_eq!(read(&project(keys)), expected, "{keys}");
    }
    let included = format!("include: [other.yaml]\n{}", project("command: --paused"));
    assert_eq!(read(&included), r#"--paused=true ComposeKey("include")"#);
}

#[test]
fn only_the_exact_name_selects_a_container() {
    for (keys, expected) in [
        (
            "image: op-challenger, environment: [OP_CONDUCTOR_RPC=a], command: [--pprof.enabled]",
            "",
        ),
        (
            "image: cometbft, command: [--consensus.create_empty_blocks=false]",
            "",
        ),
        ("image: op-conductor-mon, env_file: a.env", ""),
        (
            "image: op-conductor/tools, command: [sh, -c, \"echo it's\"]",
            "",
        ),
        (
            "image: op-node, entrypoint: wait-for op-conductor -- op-node",
            "",
        ),
        ("image: $STACK, command: [op-batcher, --rpc.port=1]", ""),
        (
            "image: $STACK, command: [/app/op-conductor, --b]",
            " | --b=true",
        ),
        (
            "image: stack, command: [sh, -c, exec op-conductor --b]",
            " | --b=true",
        ),
        (
            "image: '${REGISTRY}/op-conductor:${TAG}', command: [--b]",
            " | --b=true",
        ),
        (
            "image: op-conductor-fork, env_file: a.env",
            r#" Container("b")"#,
        ),
        ("image: $IMAGE, command: [--b]", r#" Container("b")"#),
        ("extends: a, command: [--b]", r#" Container("b")"#),
    ] {
        let text = format!("{}  b: {{{keys}}}", project("command: --a"));
        assert_eq!(read(&text), format!("--a=true{expected}"), "{keys}");
    }
}

#[test]
fn container_of_another_name_with_settings_of_its_own_is_an_omission() {
    let servers = project("environment: [OP_CONDUCTOR_RAFT_SERVER_ID=a]");
    for (keys, is_omission) in [
        ("environment: [OP_CONDUCTOR_RAFT_SERVER_ID=a]", false),
        ("environment: [OP_CONDUCTOR_RAFT_SERVER_ID=b]", true),
        ("environment: [NAME=5s]", true),
        ("command: [--raft.lease-timeout=5s]", true),
        ("command: tini -- op-conductor --raft.server.id b", true),
    ] {
        let summary = read(&format!("{servers}  b: {{image: fork, {keys}}}"));
        assert_eq!(
            summary.ends_with(r#"Container("b")"#),
            is_omission,
            "{keys}"
        );
    }
}

#[test]
fn container_of_another_name_is_read_only_if_it_is_alone() {
    let text = "services:\n  a: {image: acme/ha, command: [--paused]}\n";
    assert_eq!(read(text), "--paused=true");
    let error = refusal(&format!("{text}  b: {{image: op-node}}"));
    assert_eq!(error, FileError::NoConductor { count: 2 });
}

#[test]
fn extensions_and_labels_count_only_where_they_are_merged() {
    let keys =
        "environment: {<<: *used, NAME: 5s}\nlabels: {note: --raft.bootstrap}\nports: !reset []";
    let text = format!(
        "x-unused: {{OP_CONDUCTOR_A: 1}}\nx-used: &used {{NAME: 1s, OP_CONDUCTOR_B: 2}}\n{}",
        project(keys)
    );
    assert_eq!(read(&text), "OP_CONDUCTOR_B=2 NAME=5s");
}
