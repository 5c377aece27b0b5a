//! Tests that what a new user tries first either works or leads to the right command.

use crate::common::simulated_cluster::{Layout, Process};
use crate::common::temp_dir;
use crate::fixtures::command_line::run_line;
use crate::fixtures::site::Site;

#[test]
fn version_works_as_a_command() {
    run_line(temp_dir().path(), "version")
        .expect_exit(0)
        .expect_in_stdout(env!("CARGO_PKG_VERSION"));
}

#[test]
fn wrong_guess_leads_to_the_right_form() {
    for (line, suggestion) in [
        ("test", "'gate'"),
        ("pause", "member pause"),
        ("resume a", "member resume"),
        ("backup list", "backups list"),
        ("backup state backups --keep 3", "backups prune"),
        ("diff a b", "log diff"),
        ("diff v0.9.4 v0.9.9", "explain OLD..NEW"),
        ("changes v0.9.4..v0.9.9", "explain OLD..NEW"),
        ("upgrade --to v0.9.9", "explain guides/upgrade`"),
        ("member upgrade a", "explain guides/upgrade`"),
        ("backup http://127.0.0.1:0 backups", "ssh HOST"),
        ("member list http://127.0.0.1:0", "--conductor-rpc"),
        ("status seq-1", "http://HOST:8547"),
        ("status 127.0.0.1", "http://127.0.0.1:8547"),
        (
            "status ::1,127.0.0.1",
            "http://[::1]:8547 http://127.0.0.1:8547",
        ),
        ("status a:1,b:2", "http://a:1 http://b:2"),
    ] {
        run_line(temp_dir().path(), line)
            .expect_exit(2)
            .expect_in_stderr(suggestion);
    }
}

#[cfg(feature = "gate")]
#[test]
fn releases_without_their_flag_lead_to_upgrade_and_target() {
    for line in [
        "gate v0.9.3 v0.9.4",
        "gate --from v0.9.3 --to v0.9.4 --junit out.xml",
        "gate --from=v0.9.3 --to=v0.9.4",
        "gate v0.9.3..v0.9.4",
        "gate v0.9.4",
    ] {
        run_line(temp_dir().path(), line)
            .expect_exit(2)
            .expect_in_stderr("--upgrade OLD..NEW")
            .expect_in_stderr("--target RELEASE");
    }
    for line in ["gate missing", "gate --formt json"] {
        let output = run_line(temp_dir().path(), line).expect_exit(2);
        assert!(!output.stderr.contains("--upgrade"), "{output}");
    }
}

#[cfg(feature = "gate")]
#[test]
fn wrong_argument_of_gate_leads_to_the_right_form() {
    for (line, suggestion) in [
        ("gate --list-versions", "reference/compatibility#releases"),
        ("gate --env-file conductor.env", "--conductor-settings"),
        (
            "gate --upgrade v0.9.4..v0.9.9 --dry-run",
            "explain OLD..NEW",
        ),
        ("gate --markdown report.md", "--format markdown"),
        ("gate http://127.0.0.1:0", "op-conductor-init backup"),
    ] {
        run_line(temp_dir().path(), line)
            .expect_exit(2)
            .expect_in_stderr(suggestion);
    }
}

#[test]
fn port_of_op_node_is_not_called_silent() {
    let site = Site::start(Layout::Localhost);
    let url = site.cluster.url(Process::Node(0));
    run_line(site.dir.path(), &format!("status {url} --timeout 10s"))
        .expect_exit(2)
        .expect_in_stdout("not as an op-conductor");
}
