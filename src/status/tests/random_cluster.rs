//! Generates random observations, by applying random faults to a healthy cluster.

use proptest::prelude::RngExt;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::builder::{Cluster, HEAD, NOW, block};
use crate::host::{StartupStage, UnitActivity};
use crate::raft::Suffrage;
use crate::status::observation::{
    Backend, Branches, ChainProgress, DeletedDatabases, DeletedState, Identity, LogRelation,
    NoResponse, Observations, PortState, StateCondition,
};

const IDS: [&str; 5] = ["a", "b", "c", "d", "e"];

/// A reproducible source of clusters.
pub(super) struct RandomClusters {
    rng: TestRng,
}

impl RandomClusters {
    /// Returns a generator whose clusters depend only on `seed`.
    pub(super) fn new(seed: u8) -> RandomClusters {
        RandomClusters {
            rng: TestRng::from_seed(RngAlgorithm::XorShift, &[seed; 16]),
        }
    }

    /// Returns a cluster of one to five servers with up to five faults.
    pub(super) fn generate(&mut self) -> Observations {
        let ids = &IDS[..self.pick(&[1, 2, 3, 3, 3, 4, 5])];
        let mut cluster = Cluster::with_voters(ids);
        if self.below(2) == 0 {
            cluster = ids
                .iter()
                .fold(cluster, |cluster, id| cluster.direct_op_node(id));
        }
        let local_id = (self.below(4) > 0).then(|| self.pick(ids));
        if let Some(id) = local_id {
            cluster = cluster.on_host(id);
        }
        if self.below(3) == 0 {
            cluster = cluster.halted();
        }
        if self.below(8) == 0 {
            cluster = cluster.rotating();
        }
        for _ in 0..self.below(6) {
            let id = self.pick(ids);
            cluster = match (self.below(4), local_id) {
                (0, Some(local_id)) => self.host_fault(cluster, local_id),
                (1, _) => self.cluster_fault(cluster, ids),
                (2, _) => self.op_node_fault(cluster, id),
                _ => self.conductor_fault(cluster, id),
            };
        }
        cluster.0
    }

    fn below(&mut self, limit: usize) -> usize {
        self.rng.random_range(0..limit)
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    fn cluster_fault(&mut self, mut cluster: Cluster, ids: &[&str]) -> Cluster {
        match self.below(7) {
            0 | 1 => cluster.paused(ids),
            2 => cluster.unhealthy(ids),
            3 => cluster.leader(ids.get(self.below(ids.len() + 1)).copied()),
            4 => cluster.without_proxy(),
            5 => cluster.progress(self.pick(&[
                ChainProgress::Unknown,
                ChainProgress::Syncing,
                ChainProgress::Undecided,
                ChainProgress::Stalled,
                ChainProgress::BeforeGenesis {
                    starts_in_seconds: 60,
                },
            ])),
            _ => {
                cluster.0.chain.branches = self.pick(&[Branches::Unknown, Branches::Diverged]);
                cluster
            }
        }
    }

    fn conductor_fault(&mut self, cluster: Cluster, id: &str) -> Cluster {
        match self.below(13) {
            0 => cluster.down(id),
            1 => cluster.unreachable(id),
            2 => cluster.silent(
                id,
                self.pick(&[
                    NoResponse::Refused,
                    NoResponse::Timeout,
                    NoResponse::OtherCluster,
                ]),
                PortState::Open,
            ),
            3 => cluster.paused(&[id]),
            4 => cluster.unhealthy(&[id]),
            5 => cluster.overridden(id),
            6 => cluster.conductors(&[id], |response| response.leader_id = None),
            7 => cluster.conductors(&[id], |response| {
                response.is_leader = !response.has_override;
            }),
            8 => cluster.conductors(&[id], |response| response.is_stopped = Some(true)),
            9 => cluster.conductors(&[id], |response| response.members.clear()),
            10 => cluster.server(id, |server| server.identity = Identity::Assumed),
            11 => cluster.server(id, |server| server.member = None),
            _ => cluster.server(id, |server| {
                if let Some(member) = &mut server.member {
                    member.suffrage = Suffrage::Nonvoter;
                }
            }),
        }
    }

    fn op_node_fault(&mut self, cluster: Cluster, id: &str) -> Cluster {
        let failure = self.pick(&[
            NoResponse::Refused,
            NoResponse::BackendError,
            NoResponse::Timeout,
        ]);
        match self.below(8) {
            0..=2 => cluster.sequencing(id, self.pick(&[Some(true), Some(false), None])),
            3 | 4 => cluster.op_node(id, |op_node| {
                op_node.unsafe_head =
                    block(self.pick(&[0, HEAD - 5, HEAD - 1, HEAD + 5, u64::MAX]));
            }),
            5 => cluster.server(id, |server| server.op_node = Backend::Failed(failure)),
            6 => cluster.server(id, |server| {
                server.execution_client = Backend::Failed(failure);
            }),
            _ => cluster.op_node(id, |op_node| {
                op_node.clock = Some(self.pick(&[i64::MIN, NOW + 900, i64::MAX]));
            }),
        }
    }

    fn host_fault(&mut self, cluster: Cluster, id: &str) -> Cluster {
        match self.below(12) {
            0 | 1 => cluster.stopped(id),
            2 => cluster
                .stopped(id)
                .local(id, |local| local.unit_activity = UnitActivity::Restarting),
            3 => cluster.down(id).local(id, |local| {
                local.stage = self.pick(&[
                    StartupStage::NotListening,
                    StartupStage::Starting,
                    StartupStage::WaitingForLock(None),
                    StartupStage::PermissionDenied,
                ]);
            }),
            4 | 5 => cluster.local(id, |local| {
                local.state = self.pick(&[
                    StateCondition::Missing,
                    StateCondition::Unknown,
                    StateCondition::Unresponsive,
                    StateCondition::Corrupt {
                        message: String::new(),
                    },
                ]);
            }),
            6 => cluster.local(id, |local| {
                let state = self.pick(&[
                    DeletedState::CanStart,
                    DeletedState::SnapshotLost,
                    DeletedState::Unreadable,
                ]);
                local.deleted_databases = Some(DeletedDatabases {
                    files: Vec::new(),
                    missing_dir_owner: None,
                    state,
                });
                local.is_process_one = self.below(2) == 0;
            }),
            7 => cluster.local(id, |local| local.log = None),
            _ => {
                let (last_block, relation) = self.pick(&[
                    (None, LogRelation::Behind),
                    (Some(2), LogRelation::Behind),
                    (Some(HEAD + 1), LogRelation::Ahead),
                    (Some(HEAD + 9), LogRelation::Ahead),
                    (
                        Some(HEAD + 9),
                        LogRelation::AheadWithGap {
                            last_missing: Some(HEAD + 4),
                        },
                    ),
                    (Some(HEAD + 9), LogRelation::AheadButRolledBack),
                    (Some(HEAD + 9), LogRelation::OtherBranch),
                ]);
                cluster.log(id, last_block, relation)
            }
        }
    }
}
