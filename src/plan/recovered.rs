//! The plan for a recovery: a snapshot with the unsafe head, followed by the entries of a named
//! election.
//!
//! Let S be above every index, and T0 above every term, that any server of the cluster ever stored.
//! There are n voters: the initial leader L, and followers numbered i = 1 to n-1 in the order of
//! the members.
//!
//! ```text
//!                   L                       follower i                    nonvoter
//! snapshots/T0-S-0  the head, all members   the same snapshot             the same snapshot
//! index S+1         all members, term T0    the same entry                the same entry
//! index S+2         no-op, term T0+n        i as a nonvoter, term T0+i    (none)
//!
//! On all servers: CurrentTerm = LastVoteTerm = T0+n, LastVoteCand = L's address
//! ```
//!
//! op-conductor's state machine is a single block, so the unsafe head is all that must be
//! preserved. No log entry is copied. Copying the source server's log would make it impossible to
//! choose a lower head, and appending to each survivor's own log would lose entries.
//!
//! The snapshot is above every old index in case an old directory is started as a member by
//! mistake. That server is then behind, and receives the snapshot. If the snapshot were at the
//! source server's last index, the old log would match it, and the server would keep its old head.
//!
//! Index S+1 must be in the log. A follower looks up the entry that precedes the leader's first one
//! in its log, and uses its snapshot only if that is its last entry (hashicorp/raft raft.go
//! appendEntries). If only the snapshot had the configuration, each follower's demotion would be at
//! S+1, the lookup of S would fail, and nothing could ever be committed.

use crate::cluster::ClusterSpec;
use crate::raft::{
    Index, MAX_INDEX_OR_TERM, META_FILE, STATE_FILE, SnapshotMeta, checksum, codec, encode_meta,
};

/// The reason why a snapshot index cannot be used for a recovery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages document the fields")]
pub enum Error {
    /// The indexes of the entries after the snapshot would overflow.
    #[error("expected an index of at most {max}, so that the cluster can continue, found {index}")]
    IndexTooHigh { index: Index, max: Index },
    /// Raft treats index 0 as the absence of a snapshot.
    #[error("expected an index of at least 1, found 0")]
    ZeroIndex,
}

/// The snapshot that all servers of a recovered cluster start from. It is the same on each of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot<'a> {
    /// The content of meta.json.
    pub meta: SnapshotMeta,
    /// The content of state.bin: the unsafe head.
    pub state: &'a [u8],
}

impl<'a> Snapshot<'a> {
    /// Creates the snapshot at `index`, with the members and the initial term of `spec`.
    pub(super) fn new(spec: &ClusterSpec, index: Index, state: &'a [u8]) -> Snapshot<'a> {
        let term = spec.initial_term();
        // Raft ends the id with a timestamp. Using 0 makes the snapshot identical on every host.
        let id = format!("{term}-{index}-0");
        let configuration = spec.configuration().clone();
        let mut peers = Vec::new();
        codec::encode_peers(&configuration, &mut peers);
        let meta = SnapshotMeta {
            directory: id.clone(),
            id,
            index,
            term,
            configuration,
            configuration_index: index,
            size: state.len() as u64,
            crc: checksum(state).to_vec(),
            peers,
            version: 1,
        };
        Snapshot { meta, state }
    }

    /// Returns the name and content of each file in the snapshot's directory.
    pub fn files(&self) -> [(&'static str, Vec<u8>); 2] {
        [
            (META_FILE, encode_meta(&self.meta)),
            (STATE_FILE, self.state.to_vec()),
        ]
    }
}

/// Checks that `index` is not 0, and leaves space for the two entries that follow the snapshot.
pub(super) fn check_snapshot_index(index: Index) -> Result<(), Error> {
    let max = Index(MAX_INDEX_OR_TERM - 2);
    match index {
        Index(0) => Err(Error::ZeroIndex),
        index if index > max => Err(Error::IndexTooHigh { index, max }),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{Plan, Role};
    use crate::raft::{Configuration, Log, LogType, Server, Suffrage, Term};

    const HEAD: &[u8] = b"the head";

    /// Returns a configuration of `node-0`, `node-1` and so on, in which the voters come first.
    fn members(voters: usize, nonvoters: usize) -> Configuration {
        (0..voters + nonvoters)
            .map(|number| Server {
                suffrage: if number < voters {
                    Suffrage::Voter
                } else {
                    Suffrage::Nonvoter
                },
                id: format!("node-{number}"),
                address: format!("node-{number}.example:50050"),
            })
            .collect()
    }

    fn spec(voters: usize, nonvoters: usize, leader: &str, term: u64) -> ClusterSpec {
        ClusterSpec::from_members(&members(voters, nonvoters), leader, Term(term)).unwrap()
    }

    /// Formats an entry as `INDEX/TERM TYPE`. For a configuration, ` -ID` is appended for each
    /// nonvoter.
    fn describe_entry(log: &Log<'_>) -> String {
        let demoted = match log.kind {
            LogType::Configuration => {
                let decoded = codec::decode_configuration(log.data.as_deref().unwrap()).unwrap();
                let others = decoded
                    .servers
                    .into_iter()
                    .filter(|server| server.suffrage != Suffrage::Voter);
                others.map(|server| format!(" -{}", server.id)).collect()
            }
            _ => String::new(),
        };
        format!("{}/{} {}{demoted}", log.index, log.term, log.kind)
    }

    /// The source server ends at index 67 in term 6. This plan was run on op-conductor v1.19.0.
    #[test]
    fn leader_gets_a_noop_and_followers_demote_themselves() {
        let spec = spec(3, 0, "node-1", 7);
        let plan = Plan::recovered(&spec, Index(68), HEAD).unwrap();
        let entries: Vec<Vec<String>> = plan
            .nodes()
            .map(|node| node.entries.iter().map(describe_entry).collect())
            .collect();
        assert_eq!(
            entries[0],
            ["69/7 Configuration", "70/8 Configuration -node-0"]
        );
        assert_eq!(entries[1], ["69/7 Configuration", "70/10 Noop"]);
        assert_eq!(
            entries[2],
            ["69/7 Configuration", "70/9 Configuration -node-2"]
        );
        for node in plan.nodes() {
            let stable = node.stable_state();
            assert_eq!(stable.term(), Term(10));
            assert_eq!(
                stable.vote(),
                Some((Term(10), "node-1.example:50050".to_owned()))
            );
        }
    }

    #[test]
    fn snapshot_has_the_head_and_all_members() {
        let spec = spec(3, 1, "node-1", 7);
        let plan = Plan::recovered(&spec, Index(68), HEAD).unwrap();
        let Snapshot { meta, state } = plan.snapshot().unwrap();
        assert_eq!(
            (meta.id.as_str(), meta.directory.as_str()),
            ("7-68-0", "7-68-0")
        );
        assert_eq!(
            (meta.index, meta.term, meta.configuration_index),
            (Index(68), Term(7), Index(68))
        );
        assert_eq!(meta.configuration, members(3, 1));
        assert_eq!(
            codec::decode_peers(&meta.peers).unwrap().len(),
            3,
            "voters only"
        );
        assert_eq!((state, meta.size), (HEAD, HEAD.len() as u64));
        assert_eq!(meta.crc, checksum(HEAD));
        assert!(
            Plan::new(&spec).snapshot().is_none(),
            "a new cluster has no snapshot"
        );
    }

    #[test]
    fn nonvoter_gets_only_the_configuration() {
        let spec = spec(1, 1, "node-0", 2);
        let plan = Plan::recovered(&spec, Index(1), HEAD).unwrap();
        let nodes: Vec<_> = plan.nodes().collect();
        assert_eq!(
            nodes[0]
                .entries
                .iter()
                .map(describe_entry)
                .collect::<Vec<_>>(),
            ["2/2 Configuration -node-1", "3/3 Noop"]
        );
        assert_eq!(nodes[1].role, Role::Nonvoter);
        assert_eq!(
            nodes[1]
                .entries
                .iter()
                .map(describe_entry)
                .collect::<Vec<_>>(),
            ["2/2 Configuration -node-1"]
        );
        assert_eq!(nodes[1].stable_state().term(), Term(3));
    }

    #[test]
    fn plan_is_deterministic() {
        let spec = spec(3, 1, "node-2", 7);
        let first = Plan::recovered(&spec, Index(68), HEAD).unwrap();
        let second = Plan::recovered(&spec, Index(68), HEAD).unwrap();

        assert_eq!(
            first.snapshot().unwrap().files(),
            second.snapshot().unwrap().files()
        );
        for (a, b) in first.nodes().zip(second.nodes()) {
            assert_eq!(a.files(4096).unwrap(), b.files(4096).unwrap());
        }
    }

    #[test]
    fn snapshot_index_must_be_positive_and_leave_space_for_two_entries() {
        let spec = spec(1, 0, "node-0", 2);
        let max = Index(MAX_INDEX_OR_TERM - 2);
        assert!(Plan::recovered(&spec, max, HEAD).is_ok());

        let index = Index(u64::MAX);
        assert_eq!(
            Plan::recovered(&spec, index, HEAD).unwrap_err(),
            Error::IndexTooHigh { index, max }
        );
        assert_eq!(
            Plan::recovered(&spec, Index(0), HEAD).unwrap_err(),
            Error::ZeroIndex
        );
    }
}
