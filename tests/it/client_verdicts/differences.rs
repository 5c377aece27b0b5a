//! The cases in which a command is meant to give another verdict than the usual one.

use super::Check::{
    self, FirstStart, GenerateFromClients, GenerateFromFile, RecoverApply, RecoverPlan,
    RecoverPlanFromFile, Restore, Verify,
};
use super::Verdict;

pub(super) struct Difference {
    pub(super) situations: &'static [&'static str],
    pub(super) checks: &'static [Check],
    pub(super) verdict: Verdict,
    pub(super) reason: &'static str,
}

pub(super) const DIFFERENCES: &[Difference] = &[
    Difference {
        situations: &["one is ahead"],
        checks: &[GenerateFromClients, RecoverPlan],
        verdict: Verdict::Passes,
        reason: "these commands take the highest block of the clients as the head",
    },
    Difference {
        situations: &["all are behind"],
        checks: &[GenerateFromClients],
        verdict: Verdict::Passes,
        reason: "the clients' block is the head, and nothing shows a later one",
    },
    Difference {
        situations: &[
            "one is ahead",
            "one is on another branch",
            "one is on a short branch below the head",
        ],
        checks: &[Verify],
        verdict: Verdict::Warns,
        reason: "`verify` replaces nothing, and the other servers can still sequence",
    },
    Difference {
        situations: &["one is behind"],
        checks: &[GenerateFromClients, GenerateFromFile, FirstStart],
        verdict: Verdict::Passes,
        reason: "only the initial leader must be able to sequence. The table shows the others",
    },
    Difference {
        situations: &["all are behind"],
        checks: &[GenerateFromFile, FirstStart, RecoverApply],
        verdict: Verdict::Warns,
        reason: "the head was fixed earlier and discards nothing, so the clients can catch up later",
    },
    Difference {
        situations: &["all are down", "the bare URL is down"],
        checks: &[GenerateFromFile, FirstStart],
        verdict: Verdict::Warns,
        reason: "the head does not come from a client, and a silent client never blocks a start",
    },
    Difference {
        situations: &["all are down"],
        checks: &[RecoverPlan, RecoverPlanFromFile],
        verdict: Verdict::Refuses,
        reason: "all clients can be lost in a disaster, so RECOVER-020 can be overridden",
    },
    Difference {
        situations: &["all are down"],
        checks: &[RecoverApply],
        verdict: Verdict::Warns,
        reason: "the plan has already needed an answer, or the override of RECOVER-020",
    },
    Difference {
        situations: &["an id is misspelled"],
        checks: &[Verify, RecoverPlan, RecoverPlanFromFile, RecoverApply],
        verdict: Verdict::Fails,
        reason: "`verify` replaces nothing, and `recover` knows the former members from its inputs",
    },
    Difference {
        situations: &[
            "one dies after its first answer",
            "the head of one is replaced meanwhile",
        ],
        checks: &[Verify, Restore, RecoverApply],
        verdict: Verdict::Passes,
        reason: "these commands choose no head, so they do not wait to see that the chain is halted",
    },
];
