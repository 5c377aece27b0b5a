//! The safety check that refuses to replace a member's state while its cluster has a leader.

use std::ffi::OsString;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::{env, fs};

use op_conductor_init::recover::{
    self, ApplyOptions, Destination, HeadChoice, MemberChanges, Members, PlanOptions,
};
use op_conductor_init::restore::{self, RestoreOptions};
use op_conductor_init::testing::recover::unchecked_file;
use serde_json::{Value, json};

use super::ABC;
use super::finding_ids::{CLUSTER_HAS_LEADER, COMMITTED_ENTRIES_AT_RISK};
use crate::backup::back_up;
use crate::common::command::command;
use crate::common::http_server::{Request, Response, exchange, serve_connections};
use crate::common::output::{Capture, RunOutput};
use crate::common::program::launcher;
use crate::common::state::{V3_PAYLOAD_PATH, read_file_tree};
use crate::common::temp_dir;

/// The variable that makes the test binary run [`call_library`]. Its value is the argument.
const ENABLED_OPTION_VARIABLE: &str = "LIBRARY_OPTION_UNDER_TEST";

/// The state that a test shares with its mock servers.
struct MockCluster {
    /// The RPC addresses of `a`, `b` and `c`, which are also their Raft addresses.
    addresses: [String; 3],
    /// Whether `b` is the leader. Otherwise there is no leader.
    has_leader: AtomicBool,
    connection_count: AtomicUsize,
}

impl MockCluster {
    /// Starts three mock members on local ports, with `b` as the leader.
    fn start() -> Arc<MockCluster> {
        Arc::new_cyclic(|mock: &Weak<MockCluster>| MockCluster {
            addresses: ABC.map(|id| {
                let mock = mock.clone();
                let address = serve_connections(move |stream| {
                    let Some(mock) = mock.upgrade() else {
                        return Ok(());
                    };
                    mock.connection_count.fetch_add(1, Ordering::SeqCst);
                    exchange(stream, |request| mock.respond(id, request))
                });
                address.to_string()
            }),
            has_leader: AtomicBool::new(true),
            connection_count: AtomicUsize::new(0),
        })
    }

    /// Responds to one batch of RPC calls. Server `a` closes the connection without a response.
    fn respond(&self, id: &str, request: &Request) -> Response {
        if id == "a" {
            return Response::Disconnect;
        }
        Response::json_rpc(request, |method, _| Ok(self.result(id, method)))
    }

    /// Returns the result of server `id` for one RPC call.
    fn result(&self, id: &str, method: &str) -> Value {
        let leader = if self.has_leader.load(Ordering::SeqCst) {
            "b"
        } else {
            ""
        };
        let servers: Vec<Value> = ABC
            .iter()
            .zip(&self.addresses)
            .map(|(id, address)| json!({"id": id, "addr": address, "suffrage": 0}))
            .collect();
        let now = jiff::Timestamp::now().as_second();
        let block = json!({"number": 7, "hash": "0xab", "timestamp": now});
        match method {
            "conductor_clusterMembership" => json!({"servers": servers}),
            "conductor_leaderWithID" => json!({"id": leader}),
            "conductor_leader" | "admin_sequencerActive" => json!(id == leader),
            "optimism_syncStatus" => json!({"unsafe_l2": block}),
            "optimism_rollupConfig" => json!({"block_time": 1}),
            _ => json!(false),
        }
    }
}

/// The host of server `a`, whose op-conductor is configured but stopped.
struct Host<'a> {
    dir: &'a Path,
    rpc_port: &'a str,
}

impl Host<'_> {
    /// Returns the environment variables that configure op-conductor.
    fn conductor_variables(&self) -> [(&str, OsString); 3] {
        [
            ("OP_CONDUCTOR_RAFT_SERVER_ID", "a".into()),
            (
                "OP_CONDUCTOR_RAFT_STORAGE_DIR",
                self.dir.join("state").into(),
            ),
            ("OP_CONDUCTOR_RPC_PORT", self.rpc_port.into()),
        ]
    }

    /// Runs a command line with op-conductor's environment variables.
    fn run(&self, line: &str) -> RunOutput {
        command(self.dir, &line.split(' ').collect::<Vec<_>>())
            .envs(self.conductor_variables())
            .capture()
            .expect_no_signal()
    }
}

#[test]
fn state_of_a_member_is_not_replaced_while_its_cluster_has_a_leader() {
    let temp = temp_dir();
    let dir = temp.path();
    let mock = MockCluster::start();
    let addresses = &mock.addresses;
    let host = Host {
        dir,
        rpc_port: addresses[0].split_once(':').unwrap().1,
    };

    // Commands that do not replace the member's state send no request.
    fs::copy(V3_PAYLOAD_PATH, host.dir.join("head.ssz")).unwrap();
    let nodes = addresses.join(",");
    let generate = format!(
        "generate --nodes {nodes} --server-ids a,b,c --initial-leader a --unsafe-head \
         head.ssz --output-dir state"
    );
    host.run(&generate).expect_exit(0);
    host.run("backup state backups").expect_exit(0);
    host.run("restore backups copy --force").expect_exit(0);
    host.run(&format!("{generate} --if-absent --only a"))
        .expect_exit(0);
    assert_eq!(mock.connection_count.load(Ordering::SeqCst), 0);

    // Planning only prints a warning.
    let output = host
        .run(&format!(
            "recover plan state --output plan.json --allow {COMMITTED_ENTRIES_AT_RISK}"
        ))
        .expect_exit(0)
        .text();
    assert!(output.starts_with("WARNING"), "{output}");
    assert!(output.contains(CLUSTER_HAS_LEADER), "{output}");

    // A restore and a recovery are refused.
    let before = read_file_tree(&dir.join("state"));
    let restore = "restore backups state --force";
    let apply = "recover apply plan.json --state-dir state --only a";
    for (line, next_command) in [
        (restore, "op-conductor-init verify\n"),
        (apply, "explain runbooks/replace-server\n"),
    ] {
        let output = host.run(line).expect_exit(1).text();
        assert!(
            output.contains(&format!("error[{CLUSTER_HAS_LEADER}]")),
            "{output}"
        );
        assert!(output.contains(&addresses[1]), "{output}");
        assert!(!output.contains("--allow"), "{output}");
        assert!(output.ends_with(next_command), "{output}");
        assert!(read_file_tree(&dir.join("state")) == before);
    }

    // The check can be overridden, and does not apply to state that already matches the plan.
    host.run(&format!("{apply} --allow {CLUSTER_HAS_LEADER}"))
        .expect_exit(0);
    host.run(apply).expect_exit(0);

    // Without local state, the members are read from the backup.
    fs::remove_dir_all(dir.join("state")).unwrap();
    let output = host.run(restore).text();
    assert!(
        output.contains(&format!("error[{CLUSTER_HAS_LEADER}]")),
        "{output}"
    );

    // Without a leader, the restore succeeds.
    mock.has_leader.store(false, Ordering::SeqCst);
    host.run(restore).expect_exit(0);
}

/// The library finds the local op-conductor in the environment of its own process, so this test
/// starts itself again for the calls.
#[test]
fn library_sends_no_request_unless_an_option_asks_for_it() {
    if let Ok(enabled_option) = env::var(ENABLED_OPTION_VARIABLE) {
        return call_library(&enabled_option);
    }

    assert_eq!(count_library_connections("none"), 0);
    // The mocks would have seen the requests of each check.
    for option in [
        "restore check_leader",
        "plan check_leader_of",
        "apply check_leader",
        "apply check_local_clients",
    ] {
        assert_ne!(count_library_connections(option), 0, "{option}");
    }
}

/// Runs [`call_library`] on the host of server `a`, and returns the number of connections to the
/// members and to the execution client.
fn count_library_connections(enabled_option: &str) -> usize {
    let temp = temp_dir();
    let mock = MockCluster::start();
    let (_, rpc_port) = mock.addresses[0].split_once(':').unwrap();
    let host = Host {
        dir: temp.path(),
        rpc_port,
    };
    fs::copy(V3_PAYLOAD_PATH, host.dir.join("head.ssz")).unwrap();
    host.run(&format!(
        "generate --nodes {} --server-ids a,b,c --initial-leader a --unsafe-head \
         head.ssz --output-dir state",
        mock.addresses.join(",")
    ))
    .expect_exit(0);

    launcher(env::current_exe().unwrap())
        .arg("library_sends_no_request_unless_an_option_asks_for_it")
        .current_dir(host.dir)
        .envs(host.conductor_variables())
        .env(
            "OP_CONDUCTOR_EXECUTION_RPC",
            format!("http://{}", mock.addresses[0]),
        )
        .env(ENABLED_OPTION_VARIABLE, enabled_option)
        .capture()
        .expect_exit(0);
    mock.connection_count.load(Ordering::SeqCst)
}

/// Restores and then recovers `./state`, with the default options apart from `enabled_option`.
fn call_library(enabled_option: &str) {
    let dir = env::current_dir().unwrap();
    let state = dir.join("state");
    let backup = back_up(&state, &dir.join("backups"), &[]);

    let mut options = RestoreOptions::new(&backup, &state);
    options.check_leader |= enabled_option == "restore check_leader";
    match restore::prepare(&options, &()).unwrap().apply() {
        Ok(_) => assert!(!options.check_leader),
        Err(restore::Error::Refused { .. }) => assert!(options.check_leader),
        Err(error) => panic!("{error}"),
    }

    let inputs = [state.clone()];
    let members = Members::Changed(MemberChanges::default());
    let mut options = PlanOptions::new(&members, &HeadChoice::Base(None));
    if enabled_option == "plan check_leader_of" {
        options.check_leader_of = &inputs;
    }
    let planned = recover::plan(recover::read_inputs(&[&state]).unwrap().list, &options).unwrap();

    let mut options = ApplyOptions::default();
    options.check_leader |= enabled_option == "apply check_leader";
    options.check_local_clients |= enabled_option == "apply check_local_clients";
    let applied = recover::apply(
        &unchecked_file(planned),
        Destination::InPlace(&state),
        &options,
    );
    assert_eq!(applied.is_err(), options.check_leader, "{applied:?}");
}
