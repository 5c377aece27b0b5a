//! `--nodes` with `ID=HOST:PORT` pairs, in each command that has the flag.

use crate::common::command::run_in;
use crate::common::state::read_file_tree;
use crate::common::temp_dir;
use crate::fixtures::cluster::{block_chain, identical_servers};
use crate::fixtures::command_line::run_line;

const PAIRS: &str = "b=b.example:1,a=[fd00::1]:1,c=c.example:1";
const LISTS: &str = "--server-ids b,a,c --nodes b.example:1,[fd00::1]:1,c.example:1";

#[test]
fn pairs_generate_the_same_files_as_two_lists() {
    let expected = temp_dir();
    run_line(
        expected.path(),
        &format!("generate --initial-leader a {LISTS}"),
    )
    .expect_exit(0);

    for nodes in [
        PAIRS,
        "b = b.example:1, a = [fd00::1]:1, c = c.example:1,",
        "['b=b.example:1', 'a=[fd00::1]:1', 'c=c.example:1']",
        "b=b.example:1\r\na=[fd00::1]:1\r\nc=c.example:1\r\n",
        "{\n  \"b\" = \"b.example:1\"\n  \"a\" = \"[fd00::1]:1\"\n  \"c\" = \"c.example:1\"\n}",
    ] {
        let dir = temp_dir();
        run_in(
            dir.path(),
            &["generate", "--initial-leader=a", "--nodes", nodes],
        )
        .expect_exit(0);
        assert!(
            read_file_tree(dir.path()) == read_file_tree(expected.path()),
            "{nodes}"
        );
    }
}

#[test]
fn pairs_override_the_servers_of_a_members_file() {
    let dir = temp_dir();
    run_line(dir.path(), &format!("generate --initial-leader a {LISTS}")).expect_exit(0);
    let line = "generate --members raft-state/cluster.json --nodes a=new:1 --output-dir new --json";
    let output = run_line(dir.path(), line).expect_exit(0).json();
    assert_eq!(output["nodes"][0]["address"], "new:1");
}

#[test]
fn pairs_give_the_same_recovery_plan_as_two_lists() {
    let cluster = identical_servers(&block_chain(1));
    let [from_pairs, from_lists] = [&format!("--nodes {PAIRS}"), LISTS].map(|flags| {
        let line = format!("recover plan . --json {flags}");
        run_line(cluster.path(), &line)
            .expect_exit(0)
            .expect_in_stdout("[fd00::1]:1")
            .json()
    });
    assert_eq!(from_pairs, from_lists);

    let line = format!("recover plan . --nodes {PAIRS} --remove c");
    run_line(cluster.path(), &line).expect_exit(2);
}

#[test]
fn invalid_pairs_are_refused_with_the_responsible_flag() {
    let dir = temp_dir();
    for (flags, origin) in [
        ("--nodes a:1,b:1", "--nodes: item 1"),
        ("--nodes a=a:1,b:1", "--nodes: item 2"),
        ("--nodes a=a:1,b:1 --server-ids a,b", "--nodes: item 2"),
        ("--nodes a=a:1,b=", "--nodes: item 2"),
        ("--nodes a=a:1,=b:1", "--nodes: item 2"),
        ("--nodes a=a:1,a=b:1", "--nodes: item 2"),
        ("--nodes a=a:1,b=a:1", "--nodes: item 2"),
        ("--nodes a=a:1,b!=b:1", "--nodes: item 2"),
        ("--nodes a=http://user:hunter2@a:1", "--nodes: item 1"),
        ("--nodes http://a:1/?key=hunter2", "--nodes: item 1"),
        ("--nodes a=a:1,b=b:1 --server-ids b,a", "--server-ids: "),
    ] {
        let output = run_line(dir.path(), &format!("generate --initial-leader a {flags}"))
            .expect_exit(2)
            .expect_in_stderr(origin);
        assert!(!output.stderr.contains("hunter2"), "{output}");
        assert!(read_file_tree(dir.path()).is_empty(), "{flags}");
    }
}

#[test]
fn commented_line_or_placeholder_does_not_become_a_voter() {
    let cluster = identical_servers(&block_chain(1));
    for command in [
        &["generate", "-o", "new", "--dry-run"][..],
        &["recover", "plan", "."],
    ] {
        for id in ["#b", "# b", "${ID}"] {
            let nodes = format!("a=a:1\n{id}=b:1\nc=c:1");
            run_in(
                cluster.path(),
                &[command, &["--leader=a", "--nodes", &nodes]].concat(),
            )
            .expect_exit(2)
            .expect_in_stderr("--nodes");
        }
    }
}

#[test]
fn pairs_in_another_flag_lead_to_nodes() {
    for flags in [
        "--node a=a:1 --node b=b:1",
        "--members a=a.example:1,b=b.example:1",
    ] {
        run_line(temp_dir().path(), &format!("generate --leader a {flags}"))
            .expect_exit(2)
            .expect_in_stderr("use --nodes");
    }
}
