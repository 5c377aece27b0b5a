//! Refusals and the checks against execution clients, as users of the library see them.

use std::fs;
use std::path::Path;
use std::time::Duration;

use op_conductor_init::head::Endpoint;
use op_conductor_init::raft::STABLE_FILE;
use op_conductor_init::recover::{
    self, ApplyOptions, ClientAddress, Destination, Error, HeadChoice, MemberChanges, Members,
    PlanOptions, PlanOutcome,
};
use op_conductor_init::report::Severity;
use op_conductor_init::restore::{self, RestoreOptions};
use op_conductor_init::salvage::{self, WhichLog, salvage};

use super::StoppedCluster;
use super::kept_blocks::{CLIENT_BLOCKS_DISCARDED, main_branch, start_client};
use crate::backup::back_up;
use crate::common::state::read_file_tree;

/// Starts an execution client whose latest block has this number.
fn client_at(number: u64) -> Endpoint {
    Endpoint::new(&start_client(main_branch(number)), []).unwrap()
}

fn plan_with_clients(state: &Path, clients: &[ClientAddress]) -> PlanOutcome {
    let members = Members::Changed(MemberChanges::default());
    let mut options = PlanOptions::new(&members, &HeadChoice::Base(None));
    options.clients = clients;
    recover::plan(recover::read_inputs(&[state]).unwrap().list, &options).unwrap()
}

#[test]
fn only_a_plan_that_is_not_refused_has_an_accepted_file() {
    let cluster = StoppedCluster::new();
    let accepted = plan_with_clients(&cluster.state, &[]);
    assert_eq!(accepted.accepted_file().unwrap().head().number, 101);

    let refused = plan_with_clients(&cluster.state.join("a"), &[]);
    let Err(Error::Refused {
        refused_by,
        findings,
    }) = refused.accepted_file()
    else {
        panic!("{refused:?}");
    };
    assert!(refused_by.contains(&"RECOVER-001"), "{refused_by:?}");
    assert_eq!(findings.len(), refused.findings.len());
}

#[test]
fn refused_restore_is_an_error_and_changes_nothing() {
    let cluster = StoppedCluster::new();
    let backup = back_up(
        &cluster.state.join("a"),
        &cluster.dir.path().join("backups"),
        &[],
    );
    let destination = cluster.dir.path().join("restored");
    let mut options = RestoreOptions::new(&backup, &destination);

    let error = restore::prepare(&options, &())
        .unwrap()
        .apply()
        .unwrap_err();
    assert!(error.is_refusal());
    let restore::Error::Refused { refused_by, .. } = error else {
        panic!("{error}");
    };
    assert_eq!(refused_by, ["GUARD-005"]);
    assert!(!destination.join("a").exists());

    let allow = ["GUARD-005".to_owned()];
    options.allow = &allow;
    let restored = restore::prepare(&options, &()).unwrap().apply().unwrap();
    assert_eq!(restored.plan.nodes.len(), 1);
    assert!(destination.join("a").exists());
}

#[test]
fn salvage_that_may_have_lost_data_is_not_lossless() {
    let cluster = StoppedCluster::new();
    let server_dir = cluster.state.join("a");
    let salvage_in_place = || {
        let destination = salvage::Destination::InPlace;
        salvage(
            &server_dir,
            WhichLog::Newest,
            destination,
            Duration::ZERO,
            &(),
        )
        .unwrap()
        .into_lossless()
    };
    assert_eq!(
        salvage_in_place().unwrap().directory,
        Some(server_dir.clone())
    );

    fs::write(server_dir.join(STABLE_FILE), [0xaa; 16384]).unwrap();
    let Err(salvage::Error::PossibleLoss { id, findings }) = salvage_in_place() else {
        panic!("the term and the vote are lost");
    };
    assert_eq!(id, "a");
    assert!(!findings.is_empty());
}

#[test]
fn plan_keeps_the_blocks_of_its_clients() {
    let cluster = StoppedCluster::new();
    let clients = [ClientAddress::execution_client("a", client_at(102))];
    assert_eq!(
        plan_with_clients(&cluster.state, &[])
            .accepted_file()
            .unwrap()
            .head()
            .number,
        101
    );
    assert_eq!(
        plan_with_clients(&cluster.state, &clients)
            .accepted_file()
            .unwrap()
            .head()
            .number,
        102
    );
}

#[test]
fn apply_refuses_to_discard_the_blocks_of_a_client_unless_that_is_allowed() {
    let cluster = StoppedCluster::new();
    let planned = plan_with_clients(&cluster.state, &[]);
    let plan = planned.accepted_file().unwrap();
    let destination = Destination::InPlace(&cluster.state);
    let before = read_file_tree(&cluster.state);
    let clients = [ClientAddress::execution_client("a", client_at(103))];
    let mut options = ApplyOptions::default();
    options.clients = &clients;

    let error = recover::apply(plan, destination, &options).unwrap_err();
    assert!(error.is_refusal());
    let Error::Refused { refused_by, .. } = error else {
        panic!("{error}");
    };
    assert_eq!(refused_by, [CLIENT_BLOCKS_DISCARDED]);
    assert!(read_file_tree(&cluster.state) == before);

    let allow = [CLIENT_BLOCKS_DISCARDED.to_owned()];
    options.allow = &allow;
    let applied = recover::apply(plan, destination, &options).unwrap();
    assert_eq!(applied.replaced_dirs.len(), 1);
    assert_eq!(applied.findings[0].id, CLIENT_BLOCKS_DISCARDED);
    assert_eq!(applied.findings[0].severity, Severity::Warning);
}

#[test]
fn restore_is_committed_only_if_the_client_fits_its_head() {
    let cluster = StoppedCluster::new();
    let backup = back_up(&cluster.state, &cluster.dir.path().join("backups"), &[]);
    let destination = cluster.dir.path().join("restored");

    for (latest, fits) in [(103, false), (101, true)] {
        let clients = [ClientAddress::execution_client("a", client_at(latest))];
        let mut options = RestoreOptions::new(&backup, &destination);
        options.clients = &clients;
        let prepared = restore::prepare(&options, &()).unwrap();
        assert_eq!(prepared.plan.refused_by.is_empty(), fits);

        let restored = prepared.apply();
        assert_eq!(restored.is_ok(), fits, "{restored:?}");
        assert_eq!(destination.join("a").exists(), fits);
    }
}
