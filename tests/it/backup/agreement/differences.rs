//! The cases in which a command is meant to arrive at another block than the others.

pub(super) struct Difference {
    pub(super) directories: &'static [&'static str],
    pub(super) commands: &'static [&'static str],
    /// The hour of the block at which these commands arrive, or `None` if they refuse.
    pub(super) head_hour: Option<i64>,
    pub(super) reason: &'static str,
}

pub(super) const DIFFERENCES: &[Difference] = &[
    Difference {
        directories: &[
            "nightly backups of each host",
            "the job of one host has stopped",
            "the host of a replaced server uploads last",
            "a retired host has the id of its successor, whose job has stopped",
            "only one host has the new name",
        ],
        commands: &["restore"],
        head_hour: None,
        reason: "backups of different times could elect a leader that lacks blocks, so `restore` \
                 prints a `recover plan` command for the same backups",
    },
    Difference {
        directories: &[
            "a retired site uploads last",
            "the former name has the later blocks",
        ],
        commands: &["backups prune"],
        head_hour: Some(-4),
        reason: "`backups prune` chooses no cluster, and keeps the backups of each",
    },
    Difference {
        directories: &["only one host has the new name"],
        commands: &["recover plan"],
        head_hour: None,
        reason: "a plan mixes different names only with `--allow RECOVER-021`",
    },
    Difference {
        directories: &[
            "another network with the same addresses has stopped backing up its only host",
        ],
        commands: &["restore"],
        head_hour: None,
        reason: "no backup has all servers",
    },
    Difference {
        directories: &["a reset and then a hard fork"],
        commands: &["recover plan"],
        head_hour: None,
        reason: "a plan must decode the head, whereas the other commands only copy or report it",
    },
    Difference {
        directories: &["the state was rolled back"],
        commands: &["restore"],
        head_hour: None,
        reason: "only the operator knows whether the rollback was intended. A check reports the \
                 latest backup as it is, with a warning",
    },
    Difference {
        directories: &["the state was rolled back"],
        commands: &["recover plan", "backups prune"],
        head_hour: Some(-28),
        reason: "a plan and pruning keep the latest blocks, whatever the date of their backup",
    },
    Difference {
        directories: &["the latest backup is corrupt"],
        commands: &["restore", "recover plan"],
        head_hour: None,
        reason: "the older backup lacks blocks that the corrupt one is known to have had",
    },
    Difference {
        directories: &[
            "the latest backup is corrupt",
            "the latest backup is corrupt, and the chain was halted",
        ],
        commands: &["gate"],
        head_hour: None,
        reason: "`gate` cannot start the corrupt backup, and an older one would hide the problem",
    },
];
