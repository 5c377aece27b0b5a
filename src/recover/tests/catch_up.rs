//! Tests of the prediction whether the followers of a recovered cluster need a replay.

use jiff::Timestamp;

use super::*;

fn predict_after_outage(file: &PlanFile, outage_seconds: i64) -> CatchUp {
    let head_timestamp = i64::try_from(file.head.timestamp).unwrap();
    let now = Timestamp::from_second(head_timestamp + outage_seconds).unwrap();
    CatchUp::predict(file, now)
}

#[test]
fn replay_is_needed_if_the_first_blocks_are_too_old_for_gossip() {
    let (_cluster, file) = TestCluster::with_plan();
    assert_eq!(predict_after_outage(&file, 10), CatchUp::Unaided);
    assert_eq!(predict_after_outage(&file, 60), CatchUp::Replay);
}

#[test]
fn replay_is_needed_after_any_outage_if_only_backups_are_left() {
    let (_cluster, mut file) = TestCluster::with_plan();
    file.inputs[0].origin = Origin::Backup;
    assert_eq!(predict_after_outage(&file, 10), CatchUp::Unaided);

    for input in &mut file.inputs {
        input.origin = Origin::Backup;
    }
    assert_eq!(predict_after_outage(&file, 10), CatchUp::Replay);
}

#[test]
fn single_server_needs_no_replay() {
    let (_cluster, mut file) = TestCluster::with_plan();
    file.members.truncate(1);
    assert_eq!(predict_after_outage(&file, 3600), CatchUp::Unaided);
}
