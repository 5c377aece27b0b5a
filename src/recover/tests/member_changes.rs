//! Tests of changing the members, and of choosing the initial leader.

use super::*;

/// Plans a recovery of three voters with these changes.
fn plan_with_changes(changes: MemberChanges) -> Result<PlanFile, Error> {
    let cluster = TestCluster::with_three_voters();
    let members = Members::Changed(changes);
    Ok(plan(
        cluster.inputs(ABC),
        &PlanOptions::new(&members, &SOURCE_HEAD),
    )?
    .file)
}

fn member(id: &str, address: &str) -> (String, String) {
    (id.to_owned(), address.to_owned())
}

#[test]
fn members_are_moved_added_removed_and_demoted() {
    let changes = MemberChanges {
        set: vec![member("a", "a.new:1")],
        add: vec![member("d", "d:1")],
        remove: vec!["b".to_owned()],
        nonvoters: Some(vec!["c".to_owned()]),
    };
    let file = plan_with_changes(changes).unwrap();

    let members: Vec<_> = file
        .members
        .iter()
        .map(|server| (server.id.as_str(), server.address.as_str(), server.suffrage))
        .collect();
    assert_eq!(
        members,
        [
            ("a", "a.new:1", Suffrage::Voter),
            ("c", "c.example:50050", Suffrage::Nonvoter),
            ("d", "d:1", Suffrage::Voter)
        ]
    );
    let roles: Vec<&str> = file
        .servers
        .iter()
        .map(|server| server.role.as_str())
        .collect();
    assert_eq!(roles, ["leader", "nonvoter", "follower"]);
}

#[test]
fn changing_a_member_twice_is_an_error() {
    let moved_twice = MemberChanges {
        set: vec![member("c", "x:1"), member("c", "x:1")],
        ..MemberChanges::default()
    };
    let moved_and_removed = MemberChanges {
        set: vec![member("c", "x:1")],
        remove: vec!["c".to_owned()],
        ..MemberChanges::default()
    };
    for changes in [moved_twice, moved_and_removed] {
        assert!(matches!(plan_with_changes(changes), Err(Error::ChangedTwice { id }) if id == "c"));
    }
}

#[test]
fn member_can_be_removed_and_added_in_one_plan() {
    let changes = MemberChanges {
        remove: vec!["c".to_owned()],
        add: vec![member("c", "x:1")],
        ..MemberChanges::default()
    };
    let file = plan_with_changes(changes).unwrap();
    let voter_count = file
        .members
        .iter()
        .filter(|server| server.suffrage == Suffrage::Voter)
        .count();
    assert_eq!(voter_count, 3);
}

#[test]
fn best_voter_is_the_leader_if_the_source_is_a_nonvoter() {
    let cluster = TestCluster::empty();
    let log = [
        bootstrap_with_nonvoter(&["b", "c", "d"], "a"),
        noop(2, 2),
        block(3, 2, BLOCK_100),
        block(4, 2, BLOCK_101),
    ];
    cluster.write_server("a", &log, 2, None);
    cluster.write_server("b", &log[..2], 2, Some("c"));
    cluster.write_server("c", &log[..3], 2, Some("c"));

    let survivors = ["a", "b", "c"];
    let file = cluster.plan(&survivors).file;
    assert_eq!(file.source_server.id, "a");
    assert_eq!(file.head.number, 101);
    assert_eq!(
        file.leader, "c",
        "c has a longer log than b, and d has no input"
    );
    assert_eq!(file.coverage.counted, ["b", "c"]);
}

#[test]
fn removing_the_source_requires_another_voter_or_a_named_leader() {
    let cluster = TestCluster::with_three_voters();
    let members = Members::Changed(MemberChanges {
        remove: vec!["a".to_owned()],
        ..MemberChanges::default()
    });
    let mut options = PlanOptions::new(&members, &SOURCE_HEAD);
    assert_eq!(
        plan(cluster.inputs(&["a", "c"]), &options)
            .unwrap()
            .file
            .leader,
        "c"
    );
    assert!(
        matches!(plan(cluster.inputs(&["a"]), &options), Err(Error::InitialLeaderRequired { source_id }) if source_id == "a")
    );

    options.leader = Some("c");
    assert_eq!(
        plan(cluster.inputs(&["a", "c"]), &options)
            .unwrap()
            .file
            .leader,
        "c"
    );

    options.leader = Some("x");
    assert!(
        matches!(plan(cluster.inputs(&["a", "c"]), &options), Err(Error::UnknownMember { id, .. }) if id == "x")
    );
}
