//! Tests the behavior that only a terminal shows: the pager, folded commands and a declined prompt.

use std::io::Write;
use std::path::Path;
use std::process::Stdio;

use crate::common::output::RunOutput;
use crate::common::program::{PROGRAM, launcher};
use crate::common::simulated_cluster::Layout;
use crate::common::state::create_test_cluster;
use crate::common::temp_dir;
use crate::fixtures::site::Site;

/// Runs the shell command `line` on a terminal at which `input` is typed. The `stdout` of the result
/// is everything that the terminal showed.
fn run_on_terminal(dir: &Path, line: &str, input: &str) -> RunOutput {
    let mut child = launcher("script")
        .args(["-qec", line, "/dev/null"])
        .current_dir(dir)
        .envs([("TERM", "xterm"), ("NO_COLOR", "1")])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(input.as_bytes()).unwrap();
    RunOutput::from_child(child)
}

#[test]
#[ignore = "extended: needs script from util-linux"]
fn long_document_is_paged_if_the_pager_works() {
    for (pager, is_paged) in [("sed s/^/paged:/", true), ("", false), ("./missing", false)] {
        let line = format!("PAGER='{pager}' '{PROGRAM}' explain runbooks/chain-halted");
        let output = run_on_terminal(temp_dir().path(), &line, "")
            .expect_exit(0)
            .expect_in_stdout("leader");
        assert_eq!(output.stdout.contains("paged:"), is_paged, "{output}");
    }
}

#[test]
#[ignore = "extended: needs script from util-linux"]
fn long_command_is_folded_before_a_flag() {
    let dir = temp_dir();
    create_test_cluster(dir.path());
    let line =
        format!("'{PROGRAM}' recover plan state --allow RECOVER-001 --output recovery-plan.json");
    let output = run_on_terminal(dir.path(), &line, "").expect_exit(0);
    output.expect_in_stdout("--only a \\\r\n         --execution-rpc");
}

#[test]
#[ignore = "extended: needs script from util-linux"]
fn declined_removal_is_not_reported_as_a_refusal() {
    let site = Site::start(Layout::SeparateHosts);
    let line = format!("'{PROGRAM}' member remove c --members config.toml --timeout 10s");
    let output = run_on_terminal(site.dir.path(), &line, "n\n")
        .expect_exit(1)
        .expect_in_stdout("cancelled");
    assert!(!output.stdout.contains("--yes"), "{output}");
    assert_eq!(site.cluster.state().world.clusters[0].voters(), [0, 1, 2]);
}
