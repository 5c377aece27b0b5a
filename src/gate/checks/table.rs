//! The table of all checks. docs/reference/gate-checks.md describes each of them.

use super::{CheckContext, CheckResult, Side};

/// Defines [`CheckKind`] from rows of the form `Variant = "name", method, columns...;`, where the
/// method belongs to [`CheckContext`], and the columns are the fields of [`Properties`].
///
/// Every row must fill every column, so a new check cannot be added without being classified.
macro_rules! checks {
    ($(
        $variant:ident = $name:literal, $method:ident, $jobs:ident, $stage:ident, $selection:ident,
        $subject:ident, $clusters:ident, $stacks:ident, $servers:ident;
    )*) => {
        /// A check of the gate.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum CheckKind {
            $($variant,)*
        }

        impl CheckKind {
            /// Every check, in the order in which a job runs them.
            pub(in crate::gate) const ALL: &[CheckKind] = &[$(CheckKind::$variant,)*];

            /// Returns the stable name that reports use, without the number of a step.
            pub(super) const fn name(self) -> &'static str {
                match self {
                    $(CheckKind::$variant => $name,)*
                }
            }

            pub(super) const fn properties(self) -> Properties {
                match self {
                    $(CheckKind::$variant => Properties {
                        jobs: Jobs::$jobs,
                        stage: Stage::$stage,
                        selection: Selection::$selection,
                        subject: Subject::$subject,
                        clusters: Clusters::$clusters,
                        stacks: Stacks::$stacks,
                        servers: Servers::$servers,
                    },)*
                }
            }
        }

        impl CheckContext<'_> {
            /// Makes one attempt at a check, on a cluster that has been prepared for it.
            pub(super) async fn run_once(&mut self, kind: CheckKind) -> CheckResult {
                match kind {
                    $(CheckKind::$variant => self.$method().await,)*
                }
            }
        }
    };
}

checks! {
    //            name            method              jobs     stage     selection  subject    clusters         stacks  servers
    State       = "state",        check_state,        All,     Start,    Always,    Raft,      FirstAndSecond,  Stub,   AsBooted;
    Boot        = "boot",         check_boot,         All,     Start,    Always,    Raft,      FirstAndSecond,  Stub,   AsBooted;
    FirstLeader = "first-leader", check_first_leader, All,     Start,    Always,    Raft,      FirstAndSecond,  Stub,   AsBooted;
    Members     = "members",      check_members,      All,     Start,    Always,    Raft,      FirstAndSecond,  Stub,   AsBooted;
    Health      = "health",       check_health,       All,     Start,    Always,    Conductor, FirstAndSecond,  Stub,   Running;
    Sequencing  = "sequencing",   check_sequencing,   All,     Start,    Always,    Conductor, FirstAndSecond,  Stub,   Running;
    NextBlock   = "next-block",   check_next_block,   All,     Start,    Always,    Raft,      FirstAndSecond,  Stub,   Running;
    Chain       = "chain",        check_chain,        All,     Start,    Always,    Conductor, First,           Real,   Running;

    OldSnapshot = "snapshot",     check_snapshot,     Upgrade, Start,    Optional,  Conductor, First,           Any,    Snapshotting;
    Upgrade     = "upgrade",      check_upgrade,      Upgrade, Upgrade,  Always,    Raft,      Each,            Any,    Running;
    MixedLead   = "mixed-lead",   check_mixed_lead,   Upgrade, Mixed,    Optional,  Raft,      First,           Stub,   Running;
    MixedVote   = "mixed-vote",   check_mixed_vote,   Upgrade, Mixed,    Optional,  Raft,      First,           Stub,   Running;
    MixedSync   = "mixed-sync",   check_mixed_sync,   Upgrade, Mixed,    Optional,  Conductor, Third,           Stub,   Snapshotting;
    OwnLog      = "own-log",      check_own_log,      Upgrade, Upgraded, Optional,  Raft,      First,           Any,    AsLeft;
    NewHealth   = "new-health",   check_health,       Upgrade, Upgraded, Always,    Conductor, First,           Any,    Running;

    Soak        = "soak",         check_soak,         All,     Release,  Soak,      Raft,      First,           Any,    Running;
    Follower    = "follower",     check_follower,     All,     Release,  Optional,  Conductor, Second,          Stub,   Running;
    Proxy       = "proxy",        check_proxy,        All,     Release,  Optional,  Conductor, Second,          Stub,   Running;
    LargeBlock  = "large-block",  check_large_block,  All,     Release,  Optional,  Raft,      Second,          Stub,   Running;
    Transfer    = "transfer",     check_transfer,     All,     Release,  Optional,  Raft,      Second,          Any,    Running;
    Behind      = "behind",       check_behind,       All,     Release,  Optional,  Conductor, Second,          Stub,   Running;
    Pause       = "pause",        check_pause,        All,     Release,  Optional,  Conductor, Second,          Stub,   Running;
    Unhealthy   = "unhealthy",    check_unhealthy,    All,     Release,  Optional,  Conductor, Second,          Stub,   Running;
    Failover    = "failover",     check_failover,     All,     Release,  Optional,  Raft,      SecondInUpgrade, Any,    Running;
    Quorum      = "quorum",       check_quorum,       All,     Release,  Optional,  Raft,      SecondInUpgrade, Stub,   Running;
    Restart     = "restart",      check_restart,      All,     Release,  Optional,  Raft,      SecondInUpgrade, Any,    Running;
    Crash       = "crash",        check_crash,        All,     Release,  Optional,  Raft,      First,           Stub,   Restarting;
    Vote        = "vote",         check_vote,         All,     Release,  Optional,  Raft,      First,           Stub,   Restarting;
    Restored    = "restored",     check_restored,     All,     Release,  Optional,  Conductor, First,           Real,   Running;
    Snapshot    = "snapshot",     check_snapshot,     Target,  Release,  Optional,  Conductor, Third,           Any,    Snapshotting;
    NewSnapshot = "new-snapshot", check_snapshot,     Upgrade, Release,  Optional,  Conductor, Third,           Any,    Snapshotting;
    OwnSnapshot = "own-snapshot", check_own_snapshot, All,     Release,  Optional,  Conductor, Third,           Stub,   Snapshotting;
    CatchUp     = "catch-up",     check_catch_up,     All,     Release,  Optional,  Conductor, Third,           Stub,   Snapshotting;
    // After the snapshot checks, the new member receives a snapshot instead of a log of any length.
    Membership  = "membership",   check_membership,   All,     Release,  Optional,  Conductor, Third,           Stub,   Running;
    Standalone  = "standalone",   check_standalone,   All,     Release,  Optional,  Conductor, Own,             Stub,   Running;

    Rollback    = "rollback",     check_rollback,     Upgrade, Rollback, Always,    Raft,      Third,           Any,    Running;
    RollbackLog = "rollback-log", check_rollback_log, Upgrade, Reverted, Optional,  Raft,      Third,           Any,    AsLeft;
    StateLeft   = "state-left",   check_final_state,  All,     End,      Always,    Raft,      Each,            Any,    AsLeft;
    // A report has this check only if Docker fails to remove the containers.
    CleanUp     = "clean-up",     check_clean_up,     None,    End,      Always,    Raft,      First,           Stub,   AsLeft;
}

/// The columns of a check's row.
#[derive(Debug, Clone, Copy)]
pub(super) struct Properties {
    pub jobs: Jobs,
    pub stage: Stage,
    pub selection: Selection,
    pub subject: Subject,
    pub clusters: Clusters,
    pub stacks: Stacks,
    pub servers: Servers,
}

/// The jobs that have a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Jobs {
    All,
    Target,
    Upgrade,
    None,
}

/// The part of a job to which a check belongs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// Every server runs the release that has started on the state.
    Start,
    /// The check upgrades one server, and runs once for each.
    Upgrade,
    /// The check runs when one server is upgraded, and when all but one are.
    Mixed,
    /// The last server has just been upgraded.
    Upgraded,
    /// The check tests the target, or the new release of an upgrade, on all servers.
    Release,
    /// The check rolls back one server, and runs once for each.
    Rollback,
    /// The last server has just been rolled back.
    Reverted,
    End,
}

/// The option that decides whether a check runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Selection {
    Always,
    /// `--checks` can leave the check out.
    Optional,
    /// The check runs only with `--soak`.
    Soak,
}

/// The program that a check needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Subject {
    /// The check applies to op-conductor, and to Raft alone.
    Raft,
    /// The check needs a sequencer, the JSON-RPC API or the snapshots of op-conductor.
    Conductor,
}

/// The clusters that run a check, if the job starts all three.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Clusters {
    First,
    Second,
    /// The cluster that takes frequent snapshots from its first start.
    Third,
    /// An upgrade moves the check to the second cluster, because the first runs the mixed checks.
    SecondInUpgrade,
    /// The check observes the first start, which only these clusters make with the user's settings.
    FirstAndSecond,
    /// Each cluster needs the check to get the new release, or to verify its final state.
    Each,
    /// The check starts servers of its own, and the first cluster only waits for its result.
    Own,
}

/// The op-nodes and execution clients with which a check can run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stacks {
    /// The check chooses its blocks or injects faults, which only the stub allows.
    Stub,
    /// The check moves to the real stack if that is requested.
    Any,
    Real,
}

/// The state in which a check needs the servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Servers {
    /// The check observes the first start, with all of the user's settings.
    AsBooted,
    /// The servers run with the overrides that all checks share.
    Running,
    /// Like `Running`, but the check begins by restarting all servers. They can therefore keep the
    /// `--paused` flag of an earlier check, which saves a restart.
    Restarting,
    /// The check itself gives the servers the gate's snapshot settings, unless they have them.
    Snapshotting,
    /// The check only reads the state that the servers have left.
    AsLeft,
}

impl CheckKind {
    /// Returns the name of the check's entry in the reference, which is also its name in
    /// `--checks`. A repetition of a check has no entry of its own.
    pub(in crate::gate) const fn entry_name(self) -> &'static str {
        let original = match self {
            CheckKind::NewHealth => CheckKind::Health,
            CheckKind::NewSnapshot => CheckKind::Snapshot,
            CheckKind::Rollback => CheckKind::Upgrade,
            CheckKind::RollbackLog => CheckKind::OwnLog,
            _ => self,
        };
        original.name()
    }

    /// Returns whether `--checks` can leave the check out.
    pub(in crate::gate) fn is_optional(self) -> bool {
        self.properties().selection == Selection::Optional
    }

    /// Returns the release of an upgrade that alone can fail the check, if there is one. After the
    /// rollback, the new release may be to blame for the state that it has left.
    pub(in crate::gate) fn tested_side(self) -> Option<Side> {
        match self.properties().stage {
            Stage::Start if self != CheckKind::State => Some(Side::Old),
            Stage::Upgraded | Stage::Release => Some(Side::New),
            _ => None,
        }
    }

    /// Returns whether the check starts servers of its own, which are in no cluster's timeline.
    pub(crate) fn has_own_servers(self) -> bool {
        self.properties().clusters == Clusters::Own
    }

    /// Returns whether the check runs op-conductor with the gate's snapshot settings.
    pub(in crate::gate) fn overrides_snapshot_settings(self) -> bool {
        self.properties().servers == Servers::Snapshotting
    }
}
