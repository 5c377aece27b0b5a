//! Tests of encoding, decoding and validating plan files.

use std::sync::Arc;

use super::*;

#[test]
fn plan_does_not_depend_on_input_order() {
    let (cluster, file) = TestCluster::with_plan();
    assert_eq!(cluster.plan(&["c", "a", "b"]).file.encode(), file.encode());
}

#[test]
fn plan_round_trips_and_truncation_is_detected() {
    let (_cluster, file) = TestCluster::with_plan();
    let bytes = file.encode();
    assert_eq!(PlanFile::decode(&bytes).unwrap().encode(), bytes);
    // The second length removes only the closing brace and the line breaks around it.
    for len in [bytes.len() / 2, bytes.len() - 3] {
        assert!(matches!(
            PlanFile::decode(&bytes[..len]),
            Err(FormatError::Truncated)
        ));
    }
}

/// Applies an edited copy of `file` to a new directory, checks that nothing is created, and returns
/// the error.
fn apply_edited(file: &PlanFile, edit: fn(&mut PlanFile)) -> Error {
    let mut file = file.clone();
    edit(&mut file);
    let temp = tempfile::tempdir().unwrap();
    let destination = temp.path().join("x");

    let error = apply(
        &file,
        Destination::New(&destination),
        &ApplyOptions::default(),
    )
    .unwrap_err();
    assert!(!destination.exists(), "nothing is left behind");
    error
}

#[test]
fn inconsistent_plan_is_not_applied() {
    let file = TestCluster::with_three_voters().plan(&["a", "b"]).file;

    let error = apply_edited(&file, |file| file.term = Term(99));
    assert!(matches!(error, Error::Inconsistent(_)), "{error}");
    let error = apply_edited(&file, |file| file.head.number += 1);
    assert!(matches!(error, Error::Inconsistent(_)), "{error}");
    let error = apply_edited(&file, |file| file.page_size = 8192);
    assert!(matches!(error, Error::Inconsistent(_)), "{error}");
    let error = apply_edited(&file, |file| drop(file.servers.pop()));
    assert!(
        matches!(error, Error::Inconsistent(Inconsistency::Servers)),
        "{error}"
    );
    let error = apply_edited(&file, |file| {
        Arc::make_mut(&mut file.members[0]).id = "../a".to_owned();
    });
    assert!(matches!(error, Error::Members(_)), "{error}");
    let error = apply_edited(&file, |file| file.index = Index(u64::MAX));
    assert!(matches!(error, Error::Plan(_)), "{error}");
}
