use super::verbatim::ParseFlagError;
use super::*;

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

impl Settings {
    /// Gives these settings to each of the `releases`.
    fn select(&self, releases: &[Interface<'_>]) -> Selection {
        select(&vec![self; releases.len()], releases)
    }
}

/// The flags without which a server is refused.
const REQUIRED: &str = "--consensus.addr=a --consensus.port=50050 --raft.server.id=a \
    --raft.storage.dir=a --node.rpc=a --execution.rpc=a --healthcheck.interval=1 \
    --healthcheck.unsafe-interval=1 --healthcheck.min-peer-count=1";

/// Reads a settings file that may be partial, with the `flags` of `--conductor-flag` and the names in
/// `accept`.
fn read_with(text: &str, flags: &[&str], accept: &str) -> Result<Settings, SettingsError> {
    read_exactly(text, flags, &format!("{PARTIAL},{accept}"))
}

/// The name that accepts a partial file.
const PARTIAL: &str = "untested:required-flags";

fn read_exactly(text: &str, flags: &[&str], accept: &str) -> Result<Settings, SettingsError> {
    let accepted = Vec::from_iter(
        accept
            .split_terminator(',')
            .map(|name| name.parse().unwrap()),
    );
    Settings::new(SettingsInput {
        file: Some(text),
        verbatim: flags.iter().map(|flag| flag.parse().unwrap()).collect(),
        accepted: &accepted,
        ..SettingsInput::default()
    })
}

fn read(text: &str) -> Result<Settings, SettingsError> {
    read_with(text, &[], "")
}

#[track_caller]
fn parse_settings(text: &str) -> Settings {
    read(text).unwrap()
}

/// Returns the names that the refusal of a file offers, after checking that they excuse it.
#[track_caller]
fn untested_names(text: &str) -> String {
    let accept_flag = match read(text) {
        Ok(_) => return String::new(),
        Err(SettingsError::Untested { accept_flag, .. }) => accept_flag,
        Err(error) => panic!("{error}"),
    };
    let names = accept_flag
        .strip_prefix(&format!("--accept={PARTIAL},"))
        .unwrap();
    let mut notes = read_with(text, &[], names).unwrap().accepted_untested;
    notes.retain(|note| note.name.to_string() != PARTIAL);
    assert_eq!(notes.len(), names.split(',').count());
    names.to_owned()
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
         --raft.trailing-logs 7 --raft.bootstrap --raft.server.id=1 --rpc.port=1 --raft.peer=host:1\n\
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
            "--raft.bootstrap=true",
            "--raft.trailing-logs=7",
            "--healthcheck.execution-p2p-check-api=admin"
        ]
    );
    assert!(received.bootstraps());
    assert_eq!(
        ignored(&selection),
        [
            ("OP_CONDUCTOR_NODE_RPC", IgnoreReason::SetByGate),
            ("--raft.peer", IgnoreReason::PossibleAddress),
            ("--raft.server.id", IgnoreReason::SetByGate),
            ("--rpc.port", IgnoreReason::SetByGate),
            ("--metrics.port", IgnoreReason::SetByGate),
            ("--override.holocene", IgnoreReason::SetByGate),
        ]
    );
    assert_eq!(settings.other_lines, [6]);
}

#[test]
fn word_reaches_the_release_but_not_the_report() {
    let release = Help::new(&["cluster.name", "rpc.http-body-limit-mb"]);
    let text = "--cluster.name=prod --rpc.http-body-limit-mb=1.5MB\nOP_CONDUCTOR_TOKEN=hunter2";
    let selection = parse_settings(text).select(&[release.interface()]);
    assert_eq!(
        selection.releases[0].arguments,
        ["--cluster.name=prod", "--rpc.http-body-limit-mb=1.5MB"]
    );
    assert_eq!(selection.releases[0].variables, [""; 0]);
    assert_eq!(
        selection.applied,
        ["--cluster.name", "--rpc.http-body-limit-mb"]
    );
}

#[test]
fn no_address_reaches_a_release() {
    let release = Help::new(&["peer"]);
    for address in [
        "10.0.0.1",
        "::1",
        "seq.example",
        "seq:1",
        "ws://seq",
        "/data",
    ] {
        let selection = parse_settings(&format!("--peer={address}")).select(&[release.interface()]);
        assert_eq!(
            ignored(&selection),
            [("--peer", IgnoreReason::PossibleAddress)]
        );
    }
}

#[test]
fn every_flag_that_a_release_lacks_is_rejected() {
    let old = Help::new(&["rpc.old", "paused"]);
    let new = Help::new(&["rpc.new", "paused"]);
    let releases = [old.interface(), new.interface()];
    let text = "--paused --rpc.old --rpc.new --supervisor.rpc=$URL --network=a --verbose --verbose";
    let others = ["--supervisor.rpc", "--network", "--verbose"];
    let settings = parse_settings(text);
    for (index, flag) in [(0, "--rpc.new"), (1, "--rpc.old")] {
        let rejected = settings.find_rejected_flags(index, &releases);
        assert_eq!(rejected, [&[flag][..], &others].concat());
    }

    let settings = read_with(text, &["--rpc.old", "--rpc.new"], "").unwrap();
    assert_eq!(settings.find_rejected_flags(0, &releases), others);
    assert!(
        settings
            .find_rejected_flags(1, &releases)
            .contains(&"--rpc.old")
    );
    assert_eq!(
        unread(&settings.select(&releases)),
        ["unread:rpc.old Breaking"]
    );
}

#[test]
fn flag_of_each_unlisted_variable_is_tried() {
    let settings = parse_settings(
        "OP_CONDUCTOR_NETWORK=a\nOP_CONDUCTOR_OVERRIDE_KEEP_KARST_UPGRADE_GAS=true\n\
         OP_CONDUCTOR_ROLLUP_BOOST_NEXT_ENABLED=false\nOP_CONDUCTOR_LOG_PID=true",
    );
    let names = settings.flag_names(&Help::new(&["log.pid"]).variables);
    for flag in [
        "network",
        "override.keep-karst-upgrade-gas",
        "rollup-boost.next-enabled",
    ] {
        assert!(names.contains(flag), "{flag}");
    }
    assert!(!names.contains("log.pid"));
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

fn unread(selection: &Selection) -> Vec<String> {
    let changes = selection.unread.iter();
    changes
        .map(|change| format!("{} {:?}", change.name, change.status))
        .collect()
}

#[test]
fn renamed_variable_is_breaking_and_its_new_name_is_given() {
    let mut renamed = Help::new(&["paused"]);
    renamed.variables = [("OP_CONDUCTOR_START_PAUSED".to_owned(), "paused".to_owned())].into();
    let selection = parse_settings("OP_CONDUCTOR_PAUSED=true").select(&[renamed.interface()]);
    assert_eq!(selection.releases[0].boolean("paused"), None);
    assert_eq!(unread(&selection), ["unread:OP_CONDUCTOR_PAUSED Breaking"]);
    assert!(
        selection.unread[0]
            .description
            .ends_with("OP_CONDUCTOR_START_PAUSED")
    );

    // A value on the command line does not change the variable of the deployment.
    let settings = read_with("OP_CONDUCTOR_PAUSED=$PAUSED", &["--paused"], "").unwrap();
    assert_eq!(settings.select(&[renamed.interface()]).unread.len(), 1);
}

#[test]
fn every_unread_variable_is_breaking_unless_it_is_exempt() {
    let old = Help::new(&["paused", "gone", "supervisor.rpc"]);
    let new = Help::new(&["paused"]);
    let settings = parse_settings(
        "OP_CONDUCTOR_PAUSED=true\nOP_CONDUCTOR_GONE=1\nOP_CONDUCTOR_GONE=2\n\
         OP_CONDUCTOR_SUPERVISOR_RPC=http://supervisor:8545\nOP_CONDUCTOR_paused=false\n\
         OP_CONDUCTOR_INIT_ONLY=a\nOP_CONDUCTOR_SERVICE_PORT=1\nOP_NODE_A=1",
    );
    for releases in [&[old.interface(), new.interface()][..], &[new.interface()]] {
        let selection = settings.select(releases);
        assert_eq!(
            unread(&selection),
            [
                "unread:OP_CONDUCTOR_GONE Breaking",
                "unread:OP_CONDUCTOR_SUPERVISOR_RPC Upstream",
                "unread:OP_CONDUCTOR_paused Breaking",
            ]
        );
        assert!(selection.releases.last().unwrap().starts_paused());
    }
    assert_eq!(settings.select(&[Help::new(&[]).interface()]).unread, []);
}

#[test]
fn empty_variable_turns_a_switch_off_and_leaves_a_number_unset() {
    let release = Help::new(&["rpc.enable-proxy", "healthcheck.interval"]);
    let variables = [
        "OP_CONDUCTOR_RPC_ENABLE_PROXY=",
        "OP_CONDUCTOR_HEALTHCHECK_INTERVAL=",
    ];
    let selection = parse_settings(&variables.join("\n")).select(&[release.interface()]);
    let received = &selection.releases[0];
    assert_eq!(received.variables, variables);
    assert_eq!(received.boolean("rpc.enable-proxy"), Some(false));
    // The release must exit for lack of this flag, as it does in the deployment.
    let arguments = received.gate_arguments(Phase::Boot).join(" ");
    assert!(!arguments.contains("--healthcheck.interval"), "{arguments}");
}

#[test]
fn all_untested_items_are_refused_at_once() {
    let text = "\
services:
  a:
    image: op-conductor
    user: $OWNER
    read_only: $READ_ONLY
    env_file: a.env
    environment: [OP_CONDUCTOR_RAFT_LEASE_TIMEOUT]
    command: sh -c 'cd /; op-conductor --paused=$$PAUSED $$MORE'";
    insta::assert_snapshot!(untested_names(text), @"untested:user,untested:read-only,untested:env_file,untested:raft.lease-timeout,untested:script,untested:MORE,untested:paused");
    let Err(SettingsError::Untested { items, accept_flag }) =
        read_with(text, &[], "untested:script")
    else {
        panic!();
    };
    assert_eq!(items.len(), 6);
    assert!(accept_flag.starts_with(&format!("--accept={PARTIAL},untested:script,")));
}

#[test]
fn external_value_is_no_item_if_gate_would_not_use_it() {
    for text in [
        "--raft.server.id=$A --node.rpc $B --log.level=$C --rpc.port=$D",
        "--network=$A --rollupboost.ws-url=$B --metrics.addr=$C --metrics.port=$D",
        "--override.holocene=$A",
        "OP_CONDUCTOR_PAUSED=$A\n--paused",
        "--paused\nGOMAXPROCS=$A",
    ] {
        assert_eq!(untested_names(text), "", "{text}");
    }
    assert!(read_with("OP_CONDUCTOR_PAUSED=$A", &["--paused"], "").is_ok());
}

#[test]
fn file_that_sets_nothing_is_refused_whatever_is_accepted() {
    for text in [
        "# OP_CONDUCTOR_PAUSED=true",
        "OP_CONDUCTOR_IMAGE=registry.example/op-conductor:v1",
        "OP_CONDUCTOR_INIT_ONLY=a",
        "op-node --rpc.port=1",
        "services:\n  a: {image: op-conductor, env_file: a.env}",
    ] {
        let error = read_with(text, &[], "untested:script,untested:env_file").unwrap_err();
        assert!(matches!(error, SettingsError::NoSettings { .. }), "{text}");
    }
}

#[test]
fn supplied_deployments_need_no_acceptance() {
    let release = Help::new(&["healthcheck.unsafe-interval"]);
    for (text, user, is_read_only) in [
        (
            include_str!("../../../deploy/systemd/op-conductor.env"),
            None,
            false,
        ),
        (
            include_str!("../../../deploy/kubernetes/statefulset.yaml"),
            Some("1000:1000"),
            true,
        ),
        (
            include_str!("../../../tests/vectors/settings/kustomize.yaml"),
            Some("1000:1000"),
            true,
        ),
        (
            include_str!("../../../tests/vectors/settings/compose-config.yaml"),
            Some("1000:1000"),
            false,
        ),
    ] {
        let settings = read_exactly(text, &[], "").unwrap();
        assert!(!settings.lacks_rollup_config());
        assert_eq!(settings.options.len(), 14);
        let applied = settings.select(&[release.interface()]).applied;
        assert_eq!(applied, ["--healthcheck.unsafe-interval=10"]);
        let deployment = settings.deployment(&User::default());
        assert_eq!(deployment.user.as_deref(), user);
        assert_eq!(deployment.is_read_only, is_read_only);
    }
}

/// Returns a pod whose only container has this security context.
fn pod_with(context: &str) -> String {
    let arguments = REQUIRED.replace(' ', ", ");
    format!(
        "kind: Pod\nspec: {{containers: [{{args: [{arguments}], securityContext: {{{context}}}}}]}}"
    )
}

#[test]
fn flags_take_precedence_over_the_security_context() {
    let input = SettingsInput {
        file: Some(&pod_with("runAsUser: 1, readOnlyRootFilesystem: true")),
        container: ContainerFlags {
            user: Some("2".to_owned()),
            read_only: Some(false),
        },
        ..SettingsInput::default()
    };
    let deployment = Settings::new(input).unwrap().deployment(&User::default());
    assert_eq!(deployment.user.unwrap(), "2");
    assert!(!deployment.is_read_only);
}

#[test]
fn group_alone_keeps_the_user_of_the_image() {
    let settings = parse_settings(&pod_with("runAsGroup: 7, runAsNonRoot: true"));
    assert!(!settings.sets_user());
    for (image_user, expected, is_forbidden) in [
        ("", "0:7", true),
        ("nonroot", "nonroot:7", true),
        ("5:6", "5:7", false),
    ] {
        let user = settings
            .deployment(&User(image_user.to_owned()))
            .user
            .unwrap();
        assert_eq!(user, expected);
        assert_eq!(settings.forbids_user(&User(user)), is_forbidden);
    }
}

#[test]
fn deployment_starts_unpaused_unless_every_server_is_paused() {
    assert!(!Settings::default().starts_unpaused());
    for (text, flags, is_unpaused) in [
        ("--raft.bootstrap=false", &[][..], true),
        ("OP_CONDUCTOR_PAUSED=", &[], true),
        ("OP_CONDUCTOR_PAUSED=true\n--paused=false", &[], true),
        ("--paused", &["--paused=false"], true),
        (&compose_file(&["--paused", "--raft.bootstrap"]), &[], true),
        (&compose_file(&["--paused", "--paused=1"]), &[], false),
        ("OP_CONDUCTOR_PAUSED=true", &[], false),
        ("--raft.bootstrap=false", &["--paused"], false),
    ] {
        let settings = read_with(text, flags, "setting:paused").unwrap();
        assert_eq!(settings.starts_unpaused(), is_unpaused, "{text}");
    }
}

#[test]
fn every_go_duration_is_applied_and_an_invalid_one_that_is_overridden_is_an_error() {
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
    for value in ["host", "5", "1e9", "5sec", "1..5s", "s", "10,240", ""] {
        let result = read(&format!(
            "--raft.lease-timeout={value} --raft.lease-timeout=1s"
        ));
        assert!(
            matches!(
                result,
                Err(SettingsError::File(FileError::InvalidValue { line: 1, .. }))
            ),
            "{value}"
        );
    }
}

#[test]
fn a_setting_that_has_no_effect_is_listed_as_ignored() {
    let text = "--raft.trailing-logs=1\nOP_CONDUCTOR_RAFT_TRAILING_LOGS=2\n\
                OP_CONDUCTOR_RAFT_LEASE_TIMEOUT=1s\nOP_CONDUCTOR_RAFT_HEARTBEAT_TIMEOUT=$TIMEOUT";
    let settings = read_with(text, &[], "untested:raft.heartbeat-timeout").unwrap();
    let selection = settings.select(&[Help::new(&["raft.trailing-logs"]).interface()]);
    assert_eq!(selection.applied, ["--raft.trailing-logs=1"]);
    assert_eq!(
        ignored(&selection),
        [
            ("OP_CONDUCTOR_RAFT_TRAILING_LOGS", IgnoreReason::Overridden),
            ("OP_CONDUCTOR_RAFT_HEARTBEAT_TIMEOUT", IgnoreReason::NoValue),
            ("OP_CONDUCTOR_RAFT_LEASE_TIMEOUT", IgnoreReason::Unsupported),
        ]
    );
}

#[test]
fn a_new_verbatim_flag_goes_only_to_the_new_release() {
    let settings = read_with(
        "--cluster.name=prod",
        &["--cluster.name=prod", "--hidden"],
        "",
    )
    .unwrap();
    let (old, new) = (Help::new(&["raft.server.id"]), Help::new(&["cluster.name"]));
    let releases = [old.interface(), new.interface()];
    let selection = settings.select(&releases);
    assert_eq!(selection.releases[0].arguments, [""; 0]);
    assert_eq!(
        selection.releases[1].arguments,
        ["--cluster.name=prod", "--hidden"]
    );
    assert_eq!(selection.applied, ["--cluster.name", "--hidden"]);
    assert_eq!(settings.find_rejected_flags(0, &releases), [""; 0]);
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
fn invalid_value_is_an_error_only_if_no_release_would_see_it() {
    for setting in [
        "LOG_COLOR=yes",
        "OVERRIDE_HOLOCENE=soon",
        "RAFT_LEASE_TIMEOUT=5\n--raft.lease-timeout=5s",
    ] {
        let result = read(&format!("OP_CONDUCTOR_{setting}"));
        assert!(
            matches!(
                result,
                Err(SettingsError::File(FileError::InvalidValue { .. }))
            ),
            "{setting}"
        );
    }
    for (flag, value) in [
        ("healthcheck.safe-enabled", "yes"),
        ("healthcheck.interval", "5s"),
        ("raft.lease-timeout", "1..5s"),
        ("healthcheck.grace-interval", "5s"),
    ] {
        let variable = format!("{}={value}", variable_for_flag(flag));
        let selection = parse_settings(&variable).select(&[Help::new(&[flag]).interface()]);
        assert_eq!(selection.releases[0].variables, [variable]);
    }
}

#[test]
fn replaced_value_on_which_op_conductor_exits_is_an_error() {
    for (text, expected) in [
        ("OP_CONDUCTOR_RPC_PORT=tcp://10.0.0.1:8547", "ServiceLink"),
        ("OP_CONDUCTOR_RAFT_SERVER_ID=", "EmptyValue"),
        ("--node.rpc=", "EmptyValue"),
        ("--rpc.port=65536", "PortRange"),
        ("--rpc.port=7300 --metrics.enabled", "PortConflict"),
        ("--metrics.port=8545 --metrics.enabled", "PortConflict"),
        (
            "--rpc.port=8546 --rollupboost.ws-url=ws://a",
            "PortConflict",
        ),
        (
            "--rpc.port=1 --rpc.addr=a --consensus.port=1 --consensus.addr=a",
            "PortConflict",
        ),
    ] {
        let error = format!("{:?}", read(text).unwrap_err());
        assert!(error.contains(expected), "{text}: {error}");
    }
    for text in [
        "OP_CONDUCTOR_RAFT_SERVER_ID=\n--raft.server.id=a",
        "--rpc.port=7300 --metrics.enabled=false",
        "--rpc.port=0 --consensus.port=0",
        "--metrics.enabled --pprof.enabled --pprof.port=7300",
        "--rpc.port=1 --rpc.addr=a --consensus.port=1 --consensus.addr=b",
        "--metrics.port=8545 --metrics.enabled $MORE",
    ] {
        assert!(read_with(text, &[], "untested:MORE").is_ok(), "{text}");
    }
}

#[test]
fn release_judges_the_values_of_the_log_and_of_options_that_are_no_address() {
    let release = Help::new(&[
        "log.level",
        "log.format",
        "healthcheck.execution-p2p-check-api",
    ]);
    let text = "OP_CONDUCTOR_LOG_LEVEL=warning\nOP_CONDUCTOR_LOG_FORMAT=\n\
                --log.level=info --healthcheck.execution-p2p-check-api=net/admin";
    let selection = parse_settings(text).select(&[release.interface()]);
    assert_eq!(
        selection.releases[0].arguments,
        [
            "--healthcheck.execution-p2p-check-api=net/admin",
            "--log.level=info",
            "--log.level=warning"
        ]
    );
}

#[test]
fn list_and_container_need_the_required_flags_unless_something_else_may_set_them() {
    let partial_list = REQUIRED.replace("--healthcheck.min-peer-count=1", "");
    let partial_container = compose_file(&[""]).replace(REQUIRED, &partial_list);
    for text in [&partial_list, &partial_container] {
        let Err(SettingsError::Untested { accept_flag, .. }) = read_exactly(text, &[], "") else {
            panic!("{text}");
        };
        assert_eq!(accept_flag, format!("--accept={PARTIAL}"));
        assert!(read_exactly(text, &["--healthcheck.min-peer-count=1"], "").is_ok());
    }
    for (text, accept) in [
        (partial_list, PARTIAL),
        (partial_container + "    env_file: a", "untested:env_file"),
    ] {
        assert_eq!(
            read_exactly(&text, &[], accept)
                .unwrap()
                .describe_required_flags(),
            [
                "gate supplied --healthcheck.min-peer-count, --rollup.config, which the settings do not set"
            ]
        );
    }
}

#[test]
fn server_on_all_addresses_must_advertise_one() {
    for (flags, is_complete) in [
        ("--consensus.addr=0.0.0.0", false),
        ("--consensus.addr=:: --consensus.advertised=", false),
        (
            "--consensus.addr=0.0.0.0 --consensus.advertised=$ADDRESS",
            true,
        ),
        ("--consensus.addr=$HOST", true),
    ] {
        let result = read_exactly(&format!("{REQUIRED} {flags}"), &[], "");
        assert_eq!(result.is_ok(), is_complete, "{flags}");
    }
}

#[test]
fn storage_on_a_read_only_root_needs_a_volume() {
    for (keys, image_volume, is_writable) in [
        ("read_only: true", "/logs", false),
        ("read_only: true, volumes: ['a:/database']", "/logs", false),
        ("read_only: true", "/data", true),
        ("read_only: true, volumes: ['a:/data']", "/logs", true),
        (
            "read_only: true, volumes: ['a:/data/raft/a']",
            "/logs",
            true,
        ),
        ("read_only: true, tmpfs: '/data:mode=755'", "/logs", true),
        ("read_only: false", "/logs", true),
    ] {
        let text = format!("services:\n  a: {{command: [--raft.storage.dir=/data/raft], {keys}}}");
        let settings = parse_settings(&text);
        let directory = settings.find_read_only_storage(&[image_volume.to_owned()]);
        assert_eq!(directory.is_none(), is_writable, "{keys}");
    }
}

#[test]
fn rollup_config_is_passed_only_if_every_server_has_it_or_may_have_it() {
    let release = Help::new(&["rollup.config", "network"]);
    for (commands, accept, is_passed) in [
        (&["--rollup.config=/a", "--network=$A"][..], "", true),
        (&[""], "", false),
        (&["--rollup.config="], "", false),
        (&["--rollup.config=/a", ""], "", false),
        (&[""], PARTIAL, true),
        (&["$MORE"], "untested:MORE", true),
    ] {
        let accepted = Vec::from_iter(accept.parse());
        let input = SettingsInput {
            file: Some(&compose_file(commands)),
            rollup: Some(b"{}".to_vec()),
            accepted: &accepted,
            ..SettingsInput::default()
        };
        let settings = Settings::new(input).unwrap();
        let selection = settings.select(&[release.interface()]);
        assert_eq!(
            !selection.releases[0].lacks_rollup_config, is_passed,
            "{commands:?}"
        );
        assert_eq!(settings.accepted_untested.len(), accepted.len());
    }
    assert!(!Settings::default().lacks_rollup_config());
}

#[test]
fn each_release_of_an_upgrade_gets_only_its_own_file() {
    let old = parse_settings("--raft.trailing-logs=1\nOP_CONDUCTOR_GONE=1");
    let new = parse_settings("--raft.trailing-logs=2 --rpc.new");
    let old_help = Help::new(&["raft.trailing-logs", "gone"]);
    let new_help = Help::new(&["raft.trailing-logs", "rpc.new"]);
    let selection = select(&[&old, &new], &[old_help.interface(), new_help.interface()]);
    assert_eq!(selection.releases[0].arguments, ["--raft.trailing-logs=1"]);
    assert_eq!(selection.releases[0].variables, ["OP_CONDUCTOR_GONE=1"]);
    assert_eq!(
        selection.releases[1].arguments,
        ["--raft.trailing-logs=2", "--rpc.new=true"]
    );
    assert_eq!(selection.releases[1].variables, [""; 0]);
    assert_eq!(selection.unread, []);
    assert_eq!(selection.ignored, []);
}

#[test]
fn image_must_be_named_exactly_and_be_the_same_for_all_servers() {
    for (images, expected) in [
        (&["a:5000/b:v1", "a:5000/b:v1"][..], r#"Ok("a:5000/b:v1")"#),
        (&["b@sha256:00"], r#"Ok("b@sha256:00")"#),
        (&["op-conductor:v0.9.4"], r#"Ok("op-conductor:v0.9.4")"#),
        (&["b:v1", ""], "Err(Missing"),
        (&["b:${TAG:-v1}"], "Err(Placeholder"),
        (&["b:{{ tag }}"], "Err(Placeholder"),
        (&["a:5000/b"], "Err(Untagged"),
        (&["b:"], "Err(Untagged"),
        (&["b:v1", "b:v2"], "Err(Differs"),
    ] {
        let mut text = "services:\n".to_owned();
        for (index, image) in images.iter().enumerate() {
            text += &format!("  s{index}: {{image: '{image}', command: op-conductor --paused}}\n");
        }
        let image = format!("{:?}", parse_settings(&text).image());
        assert!(image.starts_with(expected), "{images:?}: {image}");
    }
    assert_eq!(parse_settings("--paused").image(), Err(ImageError::Missing));
}

#[test]
fn only_the_program_and_the_shell_are_taken_from_a_command() {
    let named = |path: &str| Program::Named(path.to_owned());
    for (keys, program, shell) in [
        ("user: a", Program::ImageCommand, ""),
        ("command: --paused", Program::EntryPoint, ""),
        (
            "entrypoint: /app/op-conductor",
            named("/app/op-conductor"),
            "",
        ),
        (
            "command: sh -ec 'a; exec ./op-conductor'",
            named("./op-conductor"),
            "sh -ec",
        ),
        ("command: bash -c ./start.sh", Program::Unknown, "bash -c"),
        ("command: /bin/sh /start.sh", Program::Unknown, "/bin/sh -c"),
        (
            "command: tini -g -- op-conductor",
            named("op-conductor"),
            "",
        ),
        (
            "command: gosu op-conductor /op-conductor --paused",
            named("/op-conductor"),
            "",
        ),
        (
            "command: /start.sh --raft.storage.dir /var/op-conductor",
            Program::Unknown,
            "",
        ),
        ("command: $DIR/op-conductor", Program::Unknown, ""),
    ] {
        let text = format!("services:\n  a:\n    environment: [OP_CONDUCTOR_PAUSED=1]\n    {keys}");
        let settings = read_with(&text, &[], &untested_names(&text)).unwrap();
        let launch = settings.launches()[0];
        assert_eq!(launch.program, program, "{keys}");
        assert_eq!(launch.shell.join(" "), shell, "{keys}");
    }
    for (list, program) in [
        ("--paused", Program::Unnamed),
        (
            "/opt/op-conductor --paused",
            Program::Listed("/opt/op-conductor".to_owned()),
        ),
        ("$HOME/op-conductor --paused", Program::Unnamed),
    ] {
        assert_eq!(parse_settings(list).launches()[0].program, program);
    }
}

#[test]
fn mount_points_are_read_in_every_form() {
    for text in [
        "services:\n  a: {command: [--paused], volumes: [/a, '${DIR:-.}:/b:ro', {target: /c}]}",
        "services:\n  a: {command: [--paused], volumes: ['C:/x:/a', 'x:/b'], configs: [x, {target: /c}]}",
        "kind: Pod\nspec: {containers: [{args: [--paused], volumeMounts: [{mountPath: /a}, {mountPath: /b}, {mountPath: /c}]}]}",
    ] {
        assert_eq!(
            parse_settings(text).mount_points(),
            ["/a", "/b", "/c"].into(),
            "{text}"
        );
    }
}

#[test]
fn setting_that_another_requires_is_supplied_only_if_it_is_accepted() {
    let release = Help::new(&[
        "healthcheck.execution-p2p-min-peer-count",
        "rollup-boost.next-enabled",
    ]);
    let text = "--healthcheck.execution-p2p-min-peer-count=$PEERS --rollup-boost.next-enabled";
    let names = untested_names(text);
    assert!(names.ends_with(",untested:rollup-boost.next-healthcheck-url"));
    let settings = read_with(text, &[], &names).unwrap();
    let selection = settings.select(&[release.interface()]);
    assert_eq!(
        selection.applied[0],
        "--healthcheck.execution-p2p-min-peer-count=1"
    );
}

#[test]
fn every_switch_is_read_as_op_conductor_reads_it() {
    let switches = Flag::all().iter().filter(|flag| flag.is_switch());
    for switch in switches.map(|flag| flag.name) {
        for text in [
            format!("{}=yes\n--{switch}", variable_for_flag(switch)),
            format!("--{switch} true --raft.trailing-logs=1"),
            format!("--{switch} false"),
            format!("--{switch}= --{switch}"),
        ] {
            assert!(read(&text).is_err(), "{text}");
        }
        for text in [
            format!("--{switch} --raft.trailing-logs 1"),
            format!("--raft.trailing-logs 1 --{switch} true"),
        ] {
            let settings = read_with(&text, &[], &untested_names(&text)).unwrap();
            assert_eq!(settings.all_settings().count(), 2, "{text}");
        }
    }
}

/// Returns a Compose file with one service for each of the `commands`, in lines 3, 5 and so on.
fn compose_file(commands: &[&str]) -> String {
    let mut file = "services:\n".to_owned();
    for (index, command) in commands.iter().enumerate() {
        file += &format!("  s{index}:\n    command: op-conductor {REQUIRED} {command}\n");
    }
    file
}

#[test]
fn servers_that_differ_are_refused_until_one_value_is_chosen_or_accepted() {
    for commands in [
        ["--raft.lease-timeout=2s", "--raft.lease-timeout=1s"],
        ["--raft.lease-timeout=1s", "--raft.bootstrap"],
    ] {
        let text = compose_file(&commands);
        assert_eq!(untested_names(&text), "setting:raft.lease-timeout");
        assert!(read_with(&text, &["--raft.lease-timeout=2s"], "").is_ok());
    }
    let text = compose_file(&["--raft.lease-timeout=2s", "--raft.lease-timeout=$A"]);
    assert_eq!(untested_names(&text), "untested:raft.lease-timeout");
    let text = compose_file(&["--paused", "--paused\n    user: nobody"]);
    assert_eq!(untested_names(&text), "untested:user");
}

#[test]
fn usual_differences_are_no_items_and_the_bootstrap_is_tested() {
    let settings = parse_settings(&compose_file(&[
        "--raft.bootstrap --raft.server.id=1 --metrics.port=1 --rollupboost.ws-url=ws://a --paused",
        "--raft.bootstrap=false --raft.server.id=2 --metrics.port=2 --paused=false --paused=1",
    ]));
    let selection = settings.select(&[Help::new(&["raft.bootstrap"]).interface()]);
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

#[test]
fn changes_between_two_files_name_the_options_and_not_their_values() {
    let old = parse_settings("--paused=true --raft.trailing-logs=10 --log.level=info");
    let new = parse_settings(
        "OP_CONDUCTOR_PAUSED=1\n--raft.trailing-logs=20\n--raft.snapshot-threshold=5",
    );
    assert_eq!(
        new.describe_changes_since(&old),
        [
            "--raft.trailing-logs has another value",
            "--raft.snapshot-threshold is new",
            "--log.level is removed"
        ]
    );
    assert_eq!(new.describe_changes_since(&new), [""; 0]);
}
