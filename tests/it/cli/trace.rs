//! `OP_CONDUCTOR_INIT_TRACE` shows the requests and the rejected steps, and no secret.

use std::path::Path;

use crate::common::command::command;
use crate::common::http_server::{Response, serve};
use crate::common::output::{Capture, RunOutput};
use crate::common::simulated_cluster::Layout;
use crate::common::temp_dir;
use crate::fixtures::site::Site;

fn run_with_trace(dir: &Path, line: &str, value: &str) -> RunOutput {
    command(dir, &Vec::from_iter(line.split(' ')))
        .env("OP_CONDUCTOR_INIT_TRACE", value)
        .capture()
}

#[test]
fn trace_shows_results_and_rejected_steps_on_stderr() {
    let site = Site::start(Layout::SeparateHosts);
    {
        // The leader must not be resumed beside a follower that sequences without Raft.
        let world = &mut site.cluster.state().world;
        for server in &mut world.servers {
            server.conductor.is_paused = true;
            server.node.is_active = server.id == "b";
        }
        world.servers[1].node.flags.has_conductor = false;
    }
    let line = "member resume a --yes --members config.toml --timeout 10s --json";
    let output = run_with_trace(site.dir.path(), line, "1").expect_exit(1);
    assert_eq!(output.json()["reason"], "unsafe");
    for text in [
        "conductor_paused = true",
        "= unsafe head ",
        "rejects ResumeConductors",
    ] {
        assert!(output.stderr.contains(text), "{text}: {output}");
    }
}

#[test]
fn trace_is_off_for_a_false_value() {
    let site = Site::start(Layout::SeparateHosts);
    for value in ["", "0", "false"] {
        let line = "member pause a --members config.toml --timeout 10s";
        let output = run_with_trace(site.dir.path(), line, value).expect_exit(0);
        assert!(!output.stderr.to_lowercase().contains("trace"), "{output}");
    }
}

#[test]
fn trace_has_no_secret_and_no_record_of_a_dependency() {
    const BODY: &str = r#"{"id":1,"error":{"code":-1,"message":"SECRET"}}"#;
    let dir = temp_dir();
    for status in ["200 OK", "403 Forbidden"] {
        let host = serve(move |_| Response::new(status, BODY));
        for prefix in [
            "status",
            "generate --nodes a:1 --server-ids a --initial-leader a --execution-rpc",
        ] {
            let line = format!(
                "{prefix} http://me:SECRET@{host}/SECRET?key=SECRET --rpc-header X-Key:SECRET"
            );
            let output = run_with_trace(dir.path(), &line, "true");
            assert!(!output.transcript().contains("SECRET"), "{output}");

            let lines = output.stderr.lines();
            let records: Vec<&str> = lines.filter(|line| line.starts_with("trace: ")).collect();
            assert!(!records.is_empty(), "{output}");
            for record in records {
                assert!(
                    record.contains(&format!("Z http://{host}/... ")),
                    "{record}"
                );
            }
        }
    }
}
