//! A snapshot of the next steps that `verify` prints for each kind of broken cluster.

use std::fs;

use insta::assert_snapshot;
use op_conductor_init::raft::Suffrage;
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};

use crate::common::command::run_in;
use crate::common::state::{V3_PAYLOAD_PATH, generate_file_tree};
use crate::fixtures::cluster::{ABC, Cluster, members_with_suffrage, noops, zero_log_metas};
use crate::fixtures::command_line::{split_args, transcript};
use crate::fixtures::disk_state::DiskState;
use crate::fixtures::sample_state::{corrupt_second_entry, used_cluster};
use crate::replace::stage_interrupted_replacement;

/// The output of `verify` for a series of situations, each under its title.
#[derive(Default)]
struct AdviceLog {
    text: String,
}

impl AdviceLog {
    /// Runs `verify` on `state_dir`, which is relative to the cluster's directory, and appends the
    /// output.
    fn record(&mut self, title: &str, cluster: &Cluster, state_dir: &str) {
        let output = transcript(
            cluster.path(),
            &[&format!("verify --state-dir {state_dir}")],
        );
        self.text += &format!("## {title}\n{}", output.replace("-- stderr\n", ""));
    }
}

#[test]
fn advice_is_printed_for_each_state() {
    let mut advice = AdviceLog::default();
    record_logs_of_different_lengths(&mut advice);
    record_unreadable_logs(&mut advice);
    record_interrupted_replacement(&mut advice);
    record_corrupt_nonvoter(&mut advice);
    record_missing_servers(&mut advice);
    record_lost_volumes(&mut advice);
    record_corrupt_generated_state(&mut advice);
    assert_snapshot!(advice.text);
}

fn record_logs_of_different_lengths(advice: &mut AdviceLog) {
    let cluster = used_cluster([3, 7, 4]);
    advice.record("one has the newest entries", &cluster, ".");
    advice.record("one server of them", &cluster, "b");

    // Add a corrupt server of another cluster.
    cluster.server("x", 2, &["x", "b"], &noops(2, 1));
    corrupt_second_entry(&cluster, "x");
    advice.record("a stranger is damaged", &cluster, ".");
}

/// Records a cluster in which first one log and then all logs are unreadable.
fn record_unreadable_logs(advice: &mut AdviceLog) {
    let cluster = used_cluster([3, 3, 3]);
    zero_log_metas(&cluster, "b");
    advice.record("one of three is damaged", &cluster, ".");
    advice.record("alone", &cluster, "b");

    let server_dir = cluster.path().join("a");
    stage_interrupted_replacement(&server_dir, &[(LOG_FILE, &server_dir.join(LOG_FILE))]);
    advice.record("interrupted in its own directory", &cluster, ".");

    for id in ABC {
        zero_log_metas(&cluster, id);
    }
    fs::remove_dir_all(server_dir.join(".op-conductor-init-dead")).unwrap();
    advice.record("none can be read", &cluster, ".");

    for id in ABC {
        fs::write(cluster.path().join(id).join(LOG_FILE), "").unwrap();
    }
    advice.record("nothing is left", &cluster, ".");
    advice.record("nothing is left of one", &cluster, "b");
}

fn record_interrupted_replacement(advice: &mut AdviceLog) {
    let cluster = used_cluster([3, 3, 3]);
    stage_interrupted_replacement(cluster.path(), &[("a", &cluster.path().join("a"))]);
    advice.record("interrupted", &cluster, ".");
}

/// Records a cluster of one healthy voter and one nonvoter with an empty stable store.
fn record_corrupt_nonvoter(advice: &mut AdviceLog) {
    let cluster = Cluster::new();
    let configuration = members_with_suffrage(&[("a", Suffrage::Voter), ("b", Suffrage::Nonvoter)]);
    let entries = [(2, configuration)];
    for id in ["a", "b"] {
        cluster.server(id, 2, &["a", "b"], &entries);
    }
    fs::write(cluster.path().join("b").join(STABLE_FILE), "").unwrap();
    advice.record("the only voter is sound", &cluster, ".");
}

fn record_missing_servers(advice: &mut AdviceLog) {
    let cluster = Cluster::new();
    for id in ["a", "b"] {
        cluster.server(id, 2, ABC, &noops(2, 3));
    }
    advice.record("two of three", &cluster, ".");

    fs::remove_dir_all(cluster.path().join("b")).unwrap();
    advice.record("the only one that is left", &cluster, ".");
    advice.record("its own directory", &cluster, "a");

    corrupt_second_entry(&cluster, "a");
    advice.record("it is damaged too", &cluster, ".");
}

/// Records servers that lost their volumes, and were then generated again by an init container or
/// started without state.
fn record_lost_volumes(advice: &mut AdviceLog) {
    let generated_state = generate_file_tree(&[]);

    let cluster = used_cluster([0, 0, 3]);
    for id in ["a", "b"] {
        DiskState::Generated.apply(&cluster, id, &generated_state);
    }
    advice.record("two were generated again", &cluster, ".");

    let cluster = used_cluster([0, 0, 3]);
    for id in ["a", "b"] {
        DiskState::Restarted.apply(&cluster, id, &generated_state);
    }
    advice.record("two were started on empty volumes", &cluster, ".");

    DiskState::Restarted.apply(&cluster, "c", &generated_state);
    advice.record("all were started on empty volumes", &cluster, ".");
    advice.record("one was started on an empty volume", &cluster, "a");
}

/// Records freshly generated state with an empty stable store, without and with an unsafe head.
fn record_corrupt_generated_state(advice: &mut AdviceLog) {
    let generate = split_args(
        "generate --output-dir . --server-ids a,b,c --nodes a:1,b:1,c:1 --initial-leader a \
         --nonvoters c",
    );
    for head_flags in [&[][..], &["--unsafe-head", V3_PAYLOAD_PATH]] {
        let cluster = Cluster::new();
        run_in(cluster.path(), &[&generate[..], head_flags].concat()).expect_exit(0);
        fs::write(cluster.path().join("b").join(STABLE_FILE), "").unwrap();
        advice.record("generated, and damaged", &cluster, ".");
    }
}
