//! `verify --expect PLAN` on running nodes: fine for those that have gone on from the plan, and for
//! no others.

use super::histories::History;
use super::loopback_node::ACKNOWLEDGED;
use super::plan;
use super::recovered_cluster::{Recovered, verify};

#[test]
fn verify_tells_a_recovered_cluster_from_the_old_one_while_both_run() {
    let mut history = History::new(1, "1.7.3");
    history.lives_for(4);
    history.end();
    let directories: Vec<_> = history
        .ids()
        .iter()
        .map(|id| history.state().join(id))
        .collect();
    let file = plan(
        &directories.iter().map(AsRef::as_ref).collect::<Vec<_>>(),
        None,
    )
    .unwrap()
    .file;
    let recovered = Recovered::start(
        "recovered".to_owned(),
        &file,
        history.place(),
        "1.7.3",
        None,
    );
    recovered.leads_as_planned();
    recovered.is_what_verify_expects();
    let block = recovered.commits_after(&file.head.bytes().unwrap());
    recovered.is_what_verify_expects();
    // The plan's own entries are cut off behind a snapshot.
    for node in recovered.nodes() {
        assert!(
            node.call("POST", "/snapshot", "", ACKNOWLEDGED).is_some(),
            "{}",
            node.id
        );
    }
    let block = recovered.commits_after(&recovered.commits_after(&block));
    for node in recovered.nodes() {
        assert!(
            node.call("POST", "/snapshot", "", ACKNOWLEDGED).is_some(),
            "{}",
            node.id
        );
    }
    recovered.commits_after(&block);
    recovered.is_what_verify_expects();
    let plan = recovered.end();

    history.start_again();
    history.lives_for(8);
    for directory in directories {
        let (code, output) = verify(&directory, &plan);
        let is_old = ["RECOVER-009", "RECOVER-014"]
            .iter()
            .any(|id| output.contains(id));
        assert!(
            code == Some(1) && is_old,
            "{}: {output}",
            directory.display()
        );
    }
}
