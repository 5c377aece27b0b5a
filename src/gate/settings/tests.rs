use super::*;
use crate::gate::interface::AcceptedNames;

/// The `--help` of a release.
struct Help {
    flags: BTreeSet<String>,
    hidden_flags: BTreeSet<String>,
    variables: FlagVariables,
}

impl Help {
    /// Describes a release that reads the usual variable for each of its flags.
    fn new(flags: &[&str]) -> Help {
        Help {
            flags: flags.iter().map(ToString::to_string).collect(),
            hidden_flags: BTreeSet::new(),
            variables: flags
                .iter()
                .map(|flag| (variable_for_flag(flag), flag.to_string()))
                .collect(),
        }
    }

    fn interface(&self) -> Interface<'_> {
        Interface {
            flags: &self.flags,
            hidden_flags: &self.hidden_flags,
            variables: &self.variables,
        }
    }
}

fn parse_settings(text: &str) -> Settings {
    Settings::new(None, text, Vec::new()).unwrap()
}

#[test]
fn setting_that_would_not_be_tested_is_refused() {
    let text = "kind: Application\nvalues: |\n  extraArgs: [--raft.trailing-logs=5]";
    let error = Settings::new(None, text, Vec::new()).unwrap_err();
    assert_eq!(error, SettingsError::UnreadSetting { line: 3 });
}

fn ignored(selection: &Selection) -> Vec<(&str, IgnoreReason)> {
    selection
        .ignored
        .iter()
        .map(|setting| (setting.name.as_str(), setting.reason))
        .collect()
}

#[test]
fn everything_but_addresses_paths_and_identities_is_applied_in_its_own_form() {
    let settings = parse_settings(
        "# a comment with --raft.trailing-logs=1\n\
         export OP_CONDUCTOR_HEALTHCHECK_INTERVAL=\"30\"\nOP_CONDUCTOR_NODE_RPC=http://10.0.0.1:8545\n\
         --raft.trailing-logs 7 --raft.bootstrap --raft.server.id=1 --rpc.port=1 --raft.peer=host\n\
         --metrics.port=8545 --override.holocene=1 --healthcheck.execution-p2p-check-api=admin\nOTHER=2",
    );
    let release = Help::new(&[
        "healthcheck.interval",
        "healthcheck.execution-p2p-check-api",
        "raft.trailing-logs",
        "raft.bootstrap",
    ]);
    let selection = settings.select(&[release.interface()]);
    let received = &selection.releases[0];
    assert_eq!(received.variables, ["OP_CONDUCTOR_HEALTHCHECK_INTERVAL=30"]);
    assert_eq!(
        received.arguments,
        [
            "--raft.trailing-logs=7",
            "--raft.bootstrap=true",
            "--healthcheck.execution-p2p-check-api=admin"
        ]
    );
    assert!(received.bootstraps());
    assert_eq!(
        ignored(&selection),
        [
            ("OP_CONDUCTOR_NODE_RPC", IgnoreReason::SetByGate),
            ("--raft.server.id", IgnoreReason::SetByGate),
            ("--rpc.port", IgnoreReason::SetByGate),
            ("--raft.peer", IgnoreReason::PossibleAddress),
            ("--metrics.port", IgnoreReason::SetByGate),
            ("--override.holocene", IgnoreReason::SetByGate),
        ]
    );
    assert_eq!(settings.other_lines(), [6]);
}

#[test]
fn unknown_flag_is_a_failure_only_if_it_is_certainly_meant_for_op_conductor() {
    let (old, new) = (Help::new(&["rpc.old", "paused"]), Help::new(&["paused"]));
    let releases = [old.interface(), new.interface()];
    for flag in ["--rpc.old", "--raft.next-year"] {
        let settings = parse_settings(flag);
        assert_eq!(
            settings.find_unsupported_flag(new.interface(), &releases),
            Some(flag)
        );
    }

    let settings = parse_settings("--paused\n--sequencer.stopped");
    assert_eq!(
        settings.find_unsupported_flag(new.interface(), &releases),
        None
    );
    let warnings = settings.select(&releases).warnings;
    assert!(
        matches!(&warnings[..], [warning] if warning.starts_with("line 2")),
        "{warnings:?}"
    );
}

#[test]
fn removed_chain_flag_is_a_failure_unless_the_file_also_configures_another_program() {
    let release = Help::new(&["paused"]);
    for (text, expected) in [
        ("--paused --network=op-mainnet", Some("--network")),
        ("--sequencer.enabled --network=op-mainnet", None),
    ] {
        let settings = parse_settings(text);
        let flag = settings.find_unsupported_flag(release.interface(), &[release.interface()]);
        assert_eq!(flag, expected, "{text}");
    }
}

#[test]
fn network_is_passed_only_to_a_release_that_hides_it() {
    let old = Help::new(&["network"]);
    let mut new = Help::new(&["network"]);
    new.hidden_flags.clone_from(&new.flags);
    let selection =
        parse_settings("--network=op-mainnet").select(&[old.interface(), new.interface()]);
    assert_eq!(selection.releases[0].arguments, [""; 0]);
    assert_eq!(selection.releases[1].arguments, ["--network=op-mainnet"]);
}

#[test]
fn variable_of_a_hidden_flag_is_passed_but_not_known_to_be_read() {
    let mut release = Help::new(&["network", "raft.trailing-logs"]);
    release.hidden_flags.clone_from(&release.flags);
    for (variable, warning_count) in [
        ("OP_CONDUCTOR_RAFT_TRAILING_LOGS=50000", 1),
        ("OP_CONDUCTOR_NETWORK=op-mainnet", 0),
    ] {
        let selection = parse_settings(variable).select(&[release.interface()]);
        assert_eq!(selection.releases[0].variables, [variable]);
        assert_eq!(selection.warnings.len(), warning_count, "{variable}");
    }
}

#[test]
fn renamed_variable_is_breaking_and_does_not_set_its_flag() {
    let mut renamed = Help::new(&["paused"]);
    renamed.variables = [("OP_CONDUCTOR_START_PAUSED".to_owned(), "paused".to_owned())].into();
    let selection = parse_settings("OP_CONDUCTOR_PAUSED=true\nOP_CONDUCTOR_SERVICE_PORT=1")
        .select(&[renamed.interface()]);
    assert_eq!(selection.releases[0].boolean("paused"), None);
    assert_eq!(
        unread_variables(&selection),
        ["env:OP_CONDUCTOR_PAUSED Breaking"]
    );
    assert_eq!(selection.warnings, [""; 0]);
}

fn unread_variables(selection: &Selection) -> Vec<String> {
    let changes = selection.unread_variables.iter();
    changes
        .map(|change| format!("{} {:?}", change.name, change.status))
        .collect()
}

#[test]
fn variable_that_only_the_old_release_reads_is_breaking_unless_upstream_has_removed_it() {
    let old = Help::new(&["paused", "gone", "supervisor.rpc"]);
    let new = Help::new(&["paused"]);
    let settings = parse_settings(
        "OP_CONDUCTOR_PAUSED=true\nOP_CONDUCTOR_GONE=1\nOP_CONDUCTOR_GONE=2\n\
         OP_CONDUCTOR_SUPERVISOR_RPC=http://supervisor:8545",
    );
    assert_eq!(
        unread_variables(&settings.select(&[old.interface(), new.interface()])),
        [
            "env:OP_CONDUCTOR_GONE Breaking",
            "env:OP_CONDUCTOR_SUPERVISOR_RPC Upstream"
        ]
    );
    assert_eq!(settings.select(&[new.interface()]).unread_variables, []);
}

#[test]
fn every_go_duration_is_applied_and_an_invalid_one_is_an_error() {
    let release = Help::new(&["raft.lease-timeout"]);
    for value in [
        "1.5s",
        "0.25s",
        ".5s",
        "1m30.5s",
        "+1h",
        "-5ms",
        "250000\u{b5}s",
        "0",
    ] {
        let flag = format!("--raft.lease-timeout={value}");
        assert_eq!(
            parse_settings(&flag).select(&[release.interface()]).applied,
            [flag]
        );
    }
    for value in ["host", "1e9", "5sec", "1..5s", "s", "10,240", ""] {
        let result = Settings::new(None, &format!("--raft.lease-timeout={value}"), Vec::new());
        assert!(
            matches!(result, Err(SettingsError::InvalidValue { line: 1, .. })),
            "{value}"
        );
    }
}

#[test]
fn a_setting_that_has_no_effect_is_listed_as_ignored() {
    let settings = parse_settings(
        "--raft.trailing-logs=1\nOP_CONDUCTOR_RAFT_TRAILING_LOGS=2\nOP_CONDUCTOR_RAFT_LEASE_TIMEOUT=1s\n\
         OP_CONDUCTOR_RAFT_HEARTBEAT_TIMEOUT=$TIMEOUT",
    );
    let selection = settings.select(&[Help::new(&["raft.trailing-logs"]).interface()]);
    assert_eq!(selection.applied, ["--raft.trailing-logs=1"]);
    assert_eq!(
        ignored(&selection),
        [
            ("OP_CONDUCTOR_RAFT_TRAILING_LOGS", IgnoreReason::Overridden),
            ("OP_CONDUCTOR_RAFT_LEASE_TIMEOUT", IgnoreReason::Unsupported),
            ("OP_CONDUCTOR_RAFT_HEARTBEAT_TIMEOUT", IgnoreReason::NoValue),
        ]
    );
}

#[test]
fn a_new_verbatim_flag_goes_only_to_the_new_release() {
    let verbatim = vec![
        "--cluster.name=prod".parse().unwrap(),
        "--hidden".parse().unwrap(),
    ];
    let settings = Settings::new(None, "--cluster.name=prod", verbatim).unwrap();
    let (old, new) = (Help::new(&["raft.server.id"]), Help::new(&["cluster.name"]));
    let releases = [old.interface(), new.interface()];
    let selection = settings.select(&releases);
    assert_eq!(selection.releases[0].arguments, [""; 0]);
    assert_eq!(
        selection.releases[1].arguments,
        ["--cluster.name=prod", "--hidden"]
    );
    assert_eq!(selection.applied, ["--cluster.name", "--hidden"]);
    assert_eq!(
        settings.find_unsupported_flag(old.interface(), &releases),
        None
    );
}

#[test]
fn a_verbatim_flag_cannot_replace_one_of_the_gate() {
    let reserved = "-rpc.port=1".parse::<VerbatimFlag>();
    assert_eq!(
        reserved,
        Err(ParseFlagError::Reserved("rpc.port".to_owned()))
    );
    for text in ["name=value", "--name value", "--"] {
        assert_eq!(
            text.parse::<VerbatimFlag>(),
            Err(ParseFlagError::Syntax),
            "{text}"
        );
    }
}

#[test]
fn value_on_which_every_release_exits_is_an_error() {
    for setting in ["HEALTHCHECK_SAFE_ENABLED=yes", "HEALTHCHECK_INTERVAL=5s"] {
        let result = Settings::new(None, &format!("{VARIABLE_PREFIX}{setting}"), Vec::new());
        assert!(
            matches!(result, Err(SettingsError::InvalidValue { .. })),
            "{setting}"
        );
    }
}

#[test]
fn required_setting_is_supplied_and_its_absence_is_a_warning() {
    let release = Help::new(&[
        "healthcheck.execution-p2p-min-peer-count",
        "rollup-boost.next-enabled",
    ]);
    let text = "--healthcheck.execution-p2p-min-peer-count=$PEERS --rollup-boost.next-enabled";
    let selection = parse_settings(text).select(&[release.interface()]);
    assert_eq!(
        selection.applied[0],
        "--healthcheck.execution-p2p-min-peer-count=1"
    );
    assert!(selection.warnings[0].contains("next-healthcheck-url"));
}

#[test]
fn every_switch_is_read_as_op_conductor_reads_it() {
    for switch in SWITCHES {
        for text in [
            format!("{}=yes", variable_for_flag(switch)),
            format!("--{switch} true --raft.trailing-logs=1"),
            format!("args:\n  - --{switch}\n  - \"false\""),
        ] {
            assert!(Settings::new(None, &text, Vec::new()).is_err(), "{text}");
        }
        let settings = parse_settings(&format!("--{switch} --raft.trailing-logs 1"));
        assert_eq!(settings.from_file.len(), 2, "{switch}");
        let settings = parse_settings(&format!("--raft.trailing-logs 1 --{switch} true"));
        assert_eq!(settings.from_file.len(), 2, "{switch}");
    }
}

#[test]
fn variable_for_the_tag_of_the_image_is_not_a_renamed_one() {
    let mut release = Help::new(&["paused"]);
    release.flags.insert("version".to_owned());
    let selection = parse_settings("OP_CONDUCTOR_VERSION=v0.9.4").select(&[release.interface()]);
    assert_eq!(selection.unread_variables, []);
}

/// Returns a Compose file with one service for each of the `commands`, in lines 3, 5 and so on.
fn compose_file(commands: &[&str]) -> String {
    let mut file = "services:\n".to_owned();
    for (index, command) in commands.iter().enumerate() {
        file += &format!("  s{index}:\n    command: op-conductor {command}\n");
    }
    file
}

fn select_for_cluster(text: &str) -> Selection {
    let release = Help::new(&[
        "metrics.port",
        "paused",
        "raft.bootstrap",
        "raft.lease-timeout",
        "raft.server.id",
        "rollupboost.ws-url",
    ]);
    parse_settings(text).select(&[release.interface()])
}

#[test]
fn value_of_another_server_is_a_warning_with_both_lines() {
    let selection = select_for_cluster(&compose_file(&[
        "--raft.lease-timeout=2s",
        "--raft.lease-timeout=500ms",
        "--raft.lease-timeout=$TIMEOUT",
    ]));
    assert_eq!(selection.applied, ["--raft.lease-timeout=500ms"]);
    assert_eq!(
        ignored(&selection),
        [
            ("--raft.lease-timeout", IgnoreReason::Overridden),
            ("--raft.lease-timeout", IgnoreReason::NoValue)
        ]
    );
    let [difference] = &selection.differences[..] else {
        panic!("{selection:?}");
    };
    insta::assert_snapshot!(difference.explain(&AcceptedNames::default()), @"the servers in the settings differ in --raft.lease-timeout, and gate tests 500ms (line 5) but not 2s (line 3). If that is intended, pass --accept=setting:raft.lease-timeout");
}

#[test]
fn servers_that_differ_are_found_in_every_form() {
    for form in [
        "op-conductor --raft.lease-timeout=2s &\nop-conductor --raft.lease-timeout=1s",
        "OP_CONDUCTOR_RAFT_SERVER_ID=a\nNAME=2s\nOP_CONDUCTOR_RAFT_SERVER_ID=b\nNAME=1s",
        "a:\n  environment: [NAME=2s]\nb:\n  command: [--raft.lease-timeout=1s]",
        "x-all: &all\n  NAME: 2s\na:\n  environment: *all\nb:\n  environment:\n    NAME: 1s",
        "data:\n  NAME: 2s\n---\ndata:\n  NAME: 1s\n---\n- image: op-conductor\n- image: op-conductor",
    ] {
        let selection =
            select_for_cluster(&form.replace("NAME", "OP_CONDUCTOR_RAFT_LEASE_TIMEOUT"));
        assert_eq!(selection.applied, ["--raft.lease-timeout=1s"], "{form}");
        assert_eq!(selection.differences.len(), 1, "{form}");
    }
}

#[test]
fn value_that_no_server_uses_is_no_difference() {
    let repeated = "--raft.lease-timeout=2s --raft.lease-timeout=1s";
    for form in [
        repeated,
        &compose_file(&[repeated, "--raft.lease-timeout=1s"]),
        "a:\n  environment: [NAME=1s]\nb:\n  environment: [NAME=1s]\nx-all:\n  NAME: 2s",
        "- image: op-conductor\n  env: [{name: NAME, value: 1s}]\n---\ndata:\n  NAME: 2s",
    ] {
        let selection =
            select_for_cluster(&form.replace("NAME", "OP_CONDUCTOR_RAFT_LEASE_TIMEOUT"));
        assert_eq!(selection.applied, ["--raft.lease-timeout=1s"], "{form}");
        assert_eq!(selection.differences, [], "{form}");
    }
}

#[test]
fn usual_differences_cause_no_warning_and_the_bootstrap_is_tested() {
    let selection = select_for_cluster(&compose_file(&[
        "--raft.bootstrap --raft.server.id=1 --metrics.port=1 --rollupboost.ws-url=ws://a --paused",
        "--raft.bootstrap=false --raft.server.id=2 --metrics.port=2 --rollupboost.ws-url=ws://b \
         --paused=1",
    ]));
    assert_eq!(selection.differences, []);
    assert!(selection.releases[0].bootstraps());
}

#[test]
fn metrics_are_hidden_only_by_a_setting_that_is_applied() {
    let release = Help::new(&["metrics.enabled", "metrics.addr"]);
    for (text, is_hidden) in [
        ("--metrics.enabled=false", true),
        ("--metrics.enabled --metrics.addr=127.0.0.1", false),
    ] {
        let selection = parse_settings(text).select(&[release.interface()]);
        assert_eq!(selection.hides_metrics(), is_hidden, "{text}");
    }
}
