//! Tests of the next step and of its shell command.

use std::process::Command;

use super::{IDS, conductor, halted, healthy, json_of, op_node, report, text_of};
use crate::cli::render::cluster_status::ClusterReport;
use crate::cli::render::cluster_status::commands::supervisor_command;
use crate::host::{StartupStage, Supervisor};
use crate::status::observation::{
    Backend, Branches, ChainProgress, LocalServer, Observations, StateCondition, Vantage,
};

/// Returns the report for a cluster that no `member` command would find, so that its step uses curl.
fn report_with_raw_calls(observations: Observations) -> ClusterReport {
    ClusterReport::new("main".to_owned(), observations, None)
}

/// Runs the printed command of the next step, with stand-ins for curl and nsenter that succeed.
/// Returns their arguments, with one line for each invocation.
fn run_step(observations: Observations) -> Vec<String> {
    let stand_ins = r#"curl() { echo "curl $*" >&2; echo '{"result":null}'; }; nsenter() { echo "nsenter $*" >&2; echo '{"result":null}'; }"#;
    let command = report_with_raw_calls(observations)
        .step
        .unwrap()
        .command_lines(2);
    let output = Command::new("sh")
        .args(["-c", &format!("{stand_ins}\n{command}")])
        .output()
        .unwrap();
    assert!(output.status.success(), "{command}\n{output:?}");
    String::from_utf8(output.stderr)
        .unwrap()
        .lines()
        .map(str::to_owned)
        .collect()
}

#[test]
fn command_that_can_start_a_sequencer_is_behind_its_condition() {
    let step = json_of(report(halted(&IDS)))["step"].take();
    assert_eq!(step["action"], "resume_conductors");
    assert_eq!(step["only_if"]["condition_id"], "no_other_sequencer");
    assert!(
        step["only_if"]["command"].is_string() && step.get("command").is_none(),
        "{step}"
    );

    let text = text_of(halted(&IDS));
    assert!(
        text.find("no other sequencer").unwrap() < text.find("member resume --all --yes").unwrap(),
        "{text}"
    );
}

#[test]
fn command_reaches_every_server_without_a_proxy() {
    let ids: Vec<String> = (0..40).map(|number| format!("n{number}")).collect();
    let calls = run_step(halted(&ids.iter().map(String::as_str).collect::<Vec<_>>()));
    assert_eq!(calls.len(), 40);
    for (host, call) in (1..).zip(&calls) {
        assert!(
            call.contains(&format!(" 10.9.0.{host}:8547 ")) && call.contains(" --noproxy * "),
            "{call}"
        );
    }
}

#[test]
fn command_enters_the_network_namespace_of_the_cluster() {
    let mut observations = halted(&IDS);
    observations.vantage = Vantage::MemberNamespace { pid: 7 };
    let calls = run_step(observations);
    assert_eq!(calls.len(), 3);
    assert!(
        calls
            .iter()
            .all(|call| call.starts_with("nsenter -n -t 7 curl ")),
        "{calls:?}"
    );
}

#[test]
fn no_command_is_printed_if_it_would_omit_a_server() {
    let mut observations = halted(&IDS);
    observations.servers[1].rpc.command_url = None;
    let step = json_of(report_with_raw_calls(observations))["step"].take();
    assert!(
        step.get("command").is_none() && step["only_if"].get("command").is_none(),
        "{step}"
    );
    assert!(
        step["text"].as_str().unwrap().contains("conductor_resume"),
        "{step}"
    );
}

#[test]
fn command_enters_the_container_of_each_server() {
    let mut observations = halted(&IDS);
    observations.vantage = Vantage::MemberNamespace { pid: 7 };
    observations.servers[2].rpc.netns_pid = Some(9);
    let calls = run_step(observations);
    assert!(
        calls[1].starts_with("nsenter -n -t 7 ") && calls[2].starts_with("nsenter -n -t 9 "),
        "{calls:?}"
    );
}

#[test]
fn commands_that_discard_a_branch_or_clear_an_override_have_a_condition() {
    let mut forked = healthy(&IDS);
    forked.chain.branches = Branches::Diverged;
    forked.servers[1].op_node = op_node(true);
    forked.servers[1].op_node_rpc = Some(forked.servers[1].rpc.clone());
    let mut overridden = healthy(&IDS);
    conductor(&mut overridden.servers[1]).has_override = true;

    for (observations, condition) in [(forked, "branch_chosen"), (overridden, "op_node_restarted")]
    {
        let step = json_of(report(observations))["step"].take();
        assert_eq!(step["only_if"]["condition_id"], condition);
        assert!(
            step["only_if"]["command"].is_string() && step.get("command").is_none(),
            "{step}"
        );
    }
}

#[test]
fn pod_is_never_restarted_by_a_command() {
    assert_eq!(
        supervisor_command(&Supervisor::KubernetesPod, "restart"),
        None
    );
}

#[cfg(target_os = "linux")]
mod deleted_databases {
    use std::fs::{self, File};
    use std::os::unix::fs::MetadataExt;
    use std::os::unix::process::ExitStatusExt;
    use std::path::PathBuf;
    use std::process::{Child, Command, Output};

    use tempfile::TempDir;

    use crate::cli::render::cluster_status::commands::restore_deleted_databases;
    use crate::cli::render::shell::fold_command;
    use crate::host::{StartupStage, Supervisor};
    use crate::status::observation::{
        DeletedDatabase, DeletedDatabases, DeletedState, LocalServer,
    };

    /// A process that has a database open, whose directory has been deleted.
    struct Holder {
        process: Child,
        database: PathBuf,
        server: LocalServer,
        _root: TempDir,
    }

    impl Holder {
        fn start() -> Holder {
            let root = tempfile::tempdir().unwrap();
            let dir = root.path().join("it's n1");
            let database = dir.join("raft-log.db");
            fs::create_dir(&dir).unwrap();
            fs::write(&database, "entries").unwrap();
            let process = Command::new("sleep")
                .arg("600")
                .stdin(File::open(&database).unwrap())
                .spawn()
                .unwrap();
            let owner = dir.metadata().unwrap();
            fs::remove_dir_all(&dir).unwrap();

            let server = LocalServer {
                pid: Some(process.id()),
                dir: Some(dir),
                supervisor: Supervisor::SystemdUnit("op-conductor".to_owned()),
                deleted_databases: Some(DeletedDatabases {
                    files: vec![DeletedDatabase {
                        fd: 0,
                        path: database.clone(),
                    }],
                    missing_dir_owner: Some((owner.uid(), owner.gid())),
                    state: DeletedState::CanStart,
                }),
                ..LocalServer::new(StartupStage::Listening)
            };
            Holder {
                process,
                database,
                server,
                _root: root,
            }
        }

        /// Runs the printed command after `setup`, with a `systemctl` that prints its arguments.
        fn restore(&self, setup: &str) -> Output {
            let command = fold_command(&restore_deleted_databases(&self.server).unwrap(), 2);
            let script = format!("systemctl() {{ echo \"$*\"; }}; {setup}\n{command}");
            Command::new("sh").args(["-c", &script]).output().unwrap()
        }
    }

    impl Drop for Holder {
        fn drop(&mut self) {
            _ = self.process.kill();
            _ = self.process.wait();
        }
    }

    #[test]
    fn databases_are_copied_and_the_unit_is_restarted() {
        let mut holder = Holder::start();
        let output = holder.restore("");
        assert!(output.status.success(), "{output:?}");
        assert_eq!(fs::read(&holder.database).unwrap(), b"entries");
        assert_eq!(holder.process.wait().unwrap().signal(), Some(9));
        assert_eq!(output.stdout, b"restart op-conductor\n");
    }

    #[test]
    fn nothing_is_copied_from_a_process_that_ignores_the_signal() {
        let holder = Holder::start();
        let output = holder.restore("kill() { true; }");
        assert!(!output.status.success(), "{output:?}");
        assert!(!holder.database.exists());
    }

    #[test]
    fn process_survives_a_failed_copy() {
        let holder = Holder::start();
        let output = holder.restore("cp() { false; }");
        assert!(
            !output.status.success() && output.stdout.is_empty(),
            "{output:?}"
        );
        assert_eq!(
            fs::read(format!("/proc/{}/fd/0", holder.process.id())).unwrap(),
            b"entries"
        );
    }
}

fn step_text(observations: Observations) -> String {
    report(observations).step.unwrap().text
}

#[test]
fn leader_whose_volume_hangs_is_replaced_before_the_volume_is_examined() {
    let mut observations = healthy(&IDS);
    observations.chain.progress = ChainProgress::Stalled;
    observations.servers[0].local = Some(LocalServer {
        state: StateCondition::Unresponsive,
        ..LocalServer::new(StartupStage::Listening)
    });
    insta::assert_snapshot!(step_text(observations), @r#"To end the halt, follow `explain "End a blocked transfer"`, which says when to stop a faulty follower, and when to kill the leader's op-conductor. Then read the kernel's log for errors of the volume of op-conductor-0:"#);
}

#[test]
fn wrong_clock_of_the_leader_is_named_as_a_cause_of_unhealthy_servers() {
    let mut observations = healthy(&IDS);
    for (server, offset) in observations.servers.iter_mut().zip([-50, 0, 0]) {
        let is_leader = offset != 0;
        conductor(server).is_healthy = Some(is_leader);
        server.op_node = op_node(is_leader);
        if let Backend::Responding(op_node) = &mut server.op_node {
            op_node.clock_offset_seconds = Some(offset);
        }
    }
    insta::assert_snapshot!(text_of(observations), @r"
    DEGRADED: producing blocks, but op-conductor-1, op-conductor-2 are unhealthy

    SERVER          ROLE      CONDUCTOR  HEALTHY  SEQUENCING
    op-conductor-0  leader    active     yes      yes
    op-conductor-1  follower  active     no       no
    op-conductor-2  follower  active     no       no

    Note: the clock of op-conductor-0 seems to be 50s behind the others, unless a
      gateway has set the time
    Quorum: 1 of 3 voters ready, but Raft has a leader. Fault tolerance: 0

    Next step: wait for one --healthcheck.interval if op-conductor has just started,
    because releases from v0.9.9 are unhealthy until their first health check.
    Otherwise, run `op-conductor-init status` on the hosts of op-conductor-1 and
    op-conductor-2, where more can be checked (the clock of op-conductor-0 seems to
    be 50s behind the others, which may be the cause).
    ");
}
