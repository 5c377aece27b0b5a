//! For every combination of disk failures on three servers, the advice of `verify` loses no
//! committed entry that any server still has.

use op_conductor_init::testing::verify::{QuorumLoss, Repair, repair};
use op_conductor_init::verify::verify;

use crate::common::state::{generate_file_tree, read_file_tree, write_file_tree};
use crate::fixtures::cluster::{ABC, Cluster, noops};
use crate::fixtures::disk_state::DiskState;

const DISK_STATES: [DiskState; 7] = [
    DiskState::Intact,
    DiskState::Restarted,
    DiskState::Generated,
    DiskState::CorruptLog,
    DiskState::MissingStableStore,
    DiskState::EmptyFiles,
    DiskState::Missing,
];

/// Returns whether `advice` keeps the committed entries that survive on these disks, of which
/// `verify` found `server_count`.
fn is_safe_advice(advice: &Repair, disks: [DiskState; 3], server_count: usize) -> bool {
    let intact_count = disks
        .iter()
        .filter(|disk| **disk == DiskState::Intact)
        .count();
    let relies_on_absent_server = matches!(advice, Repair::RejoinWithUnchecked(_));
    let has_salvageable_disk =
        disks.contains(&DiskState::CorruptLog) || disks.contains(&DiskState::MissingStableStore);

    match intact_count {
        // Any leader that the intact servers elect has all committed entries.
        2 | 3 => matches!(advice, Repair::Rejoin { .. } | Repair::ReadWarnings(_)),
        // The others may be running elsewhere.
        1 if server_count == 1 => matches!(advice, Repair::NotNeededOnThisHost { .. }),
        // The intact server can form a quorum with one that runs elsewhere.
        1 if disks.contains(&DiskState::Missing) && relies_on_absent_server => true,
        1 => matches!(
            advice,
            Repair::Recover(QuorumLoss {
                newest: Some(_),
                ..
            })
        ),
        _ if has_salvageable_disk => {
            relies_on_absent_server
                || matches!(advice, Repair::Recover(_) | Repair::RejoinOrSalvage { .. })
        }
        // No entry is left to lose.
        _ => !matches!(advice, Repair::NotNeeded { .. }),
    }
}

/// Servers a and b have committed entries that c has not received yet.
#[test]
fn advice_never_loses_committed_entries() {
    let generated_state = generate_file_tree(&[]);
    let cluster = Cluster::new();
    for (id, count) in ABC.iter().zip([9, 9, 6]) {
        cluster.server(id, 2, ABC, &noops(2, count));
    }

    let before = read_file_tree(cluster.path());

    // Servers a and b are identical, so their order does not matter.
    for (position, a) in DISK_STATES.into_iter().enumerate() {
        for &b in &DISK_STATES[position..] {
            for c in DISK_STATES {
                let cluster = Cluster::new();
                write_file_tree(cluster.path(), &before);
                let disks = [a, b, c];
                for (id, disk) in ABC.iter().zip(disks) {
                    disk.apply(&cluster, id, &generated_state);
                }

                if disks == [DiskState::Missing; 3] {
                    assert!(verify(cluster.path(), None, &()).is_err());
                    continue;
                }
                let report = verify(cluster.path(), None, &()).unwrap();
                let advice = repair(&report);
                assert!(
                    is_safe_advice(&advice, disks, report.nodes.len()),
                    "{disks:?}: {advice:?}"
                );
            }
        }
    }
}
