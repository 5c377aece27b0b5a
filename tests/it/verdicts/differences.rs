//! The cases in which an answer is meant to differ from that of `verify` on the stopped servers.

use super::answers::Answer;
use super::states::State;

pub(super) struct Difference {
    /// The names of the states, which for the catalog are those of their findings.
    states: &'static [&'static str],
    applies_to: fn(&Answer) -> bool,
    pub(super) reason: &'static str,
}

impl Difference {
    pub(super) fn covers(&self, state: &State, answer: &Answer) -> bool {
        self.states.contains(&state.name) && (self.applies_to)(answer)
    }
}

pub(super) const DIFFERENCES: &[Difference] = &[
    Difference {
        states: &[
            "CLUSTER-007",
            "CLUSTER-020",
            "CLUSTER-024",
            "bootstrapped alone",
        ],
        applies_to: |answer| answer.command == "salvage" && answer.is_valid,
        reason: "`salvage` judges one server's files, and not the server's place in the cluster",
    },
    Difference {
        states: &[
            "the older meta changed",
            "the last transaction that there can be",
        ],
        applies_to: |answer| answer.command == "salvage" && answer.is_valid,
        reason: "`salvage` writes new meta pages, so it repairs these errors without a loss",
    },
    Difference {
        states: &["SNAP-013"],
        applies_to: |answer| answer.command == "salvage" && answer.is_valid,
        reason: "the log and the snapshot are both intact, and only the chain shows which is right",
    },
    Difference {
        states: &["SNAP-001", "NODE-030", "CLUSTER-018"],
        applies_to: |answer| answer.command == "salvage" && !answer.is_valid,
        reason: "`salvage` must prove that nothing is lost. An unreadable snapshot, or a last \
                 transaction that Raft would not make, prevents that proof but not a start",
    },
    Difference {
        states: &["CLUSTER-027"],
        applies_to: |answer| answer.is_valid && answer.is_about_backup(),
        reason: "`verify` requires a quorum if it is given several servers, but a backup of any \
                 servers is valid",
    },
    Difference {
        states: &["CLUSTER-028"],
        applies_to: |answer| {
            ["directory", "archive"].contains(&answer.form)
                && answer.command == "verify"
                && !answer.is_valid
        },
        reason: "`verify` recognizes a leftover copy only in a storage directory. In a backup, the \
                 copy counts as a second server, so `verify` requires a quorum",
    },
    Difference {
        states: &["NODE-027"],
        applies_to: |answer| ["directory", "archive"].contains(&answer.form),
        reason: "`backup` warns about an empty directory, and the backup of the others is valid",
    },
    Difference {
        states: &["NODE-004", "NODE-022"],
        applies_to: |answer| answer.form == "Go tool's backup" && answer.command != "verify",
        reason: "the error is about files that are not Raft's, which are not restored",
    },
    Difference {
        states: &["PAY-009"],
        applies_to: |answer| answer.form == "running" && answer.command == "backup",
        reason: "a running server may be writing its unfinished snapshot, so that is not copied",
    },
];
