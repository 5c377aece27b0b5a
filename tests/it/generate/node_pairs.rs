//! `--nodes` with `ID=HOST:PORT` pairs, in each command that has the flag.

use crate::common::command::run_in;
use crate::common::state::V3_PAYLOAD_PATH;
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

#[test]
fn two_lists_must_not_give_a_server_the_host_of_another() {
    let hosts = "n1.example:50050,N2.example:50050,n3:50050";
    let swapped = format!("--nodes {hosts} --server-ids n1,n3,n2");
    let pairs = "--nodes n1=n1.example:50050,n3=N2.example:50050,n2=n3:50050";
    let generate = format!("generate --initial-leader n1 --unsafe-head {V3_PAYLOAD_PATH}");
    let dir = temp_dir();
    for flags in ["", "--dry-run", "--if-absent --first-start --only n1"] {
        run_line(dir.path(), &format!("{generate} {swapped} {flags}"))
            .expect_exit(2)
            .expect_in_stderr("item 2 \"N2.example:50050\" is named after \"n2\"")
            .expect_in_stderr("ID=HOST:PORT");
    }
    for accepted in [
        format!("--nodes {hosts} --server-ids n1,n2,n3"),
        "--nodes n1-a:1,n10:1,x.n1:1 --server-ids n3,n2,n1".to_owned(),
        "--nodes 10.0.0.1:1,10.0.0.2:1,10.0.0.3:1 --server-ids n1,10,11".to_owned(),
    ] {
        run_line(dir.path(), &format!("{generate} {accepted} --dry-run")).expect_exit(0);
    }

    // Existing state must keep starting with the flags that generated it.
    run_line(dir.path(), &format!("{generate} {pairs}")).expect_exit(0);
    for flags in ["", "--if-absent --only n2"] {
        run_line(dir.path(), &format!("{generate} {swapped} {flags}")).expect_exit(0);
    }

    let plan = "recover plan raft-state --allow RECOVER-001,RECOVER-002";
    run_line(dir.path(), &format!("{plan} {swapped}")).expect_exit(2);
    run_line(dir.path(), &format!("{plan} {pairs}")).expect_exit(0);
}
