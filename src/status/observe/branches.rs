//! Establishes whether the unsafe heads of several op-nodes lie on one branch, and where they part.

use crate::host::threads::map_concurrently;
use crate::payload::{Ancestry, Hash, Relation};
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{Backend, BlockRef, Branches, Observations, ServerObservation};

/// A server, and the unsafe head of its op-node.
#[derive(Clone, Copy)]
struct Tip<'a> {
    server: &'a ServerObservation,
    head: BlockRef,
}

/// Sets `chain.branches`, and marks the op-nodes that have left the main branch. `block_hash`
/// returns a server's hash at a block number, and is called only if `ancestry` does not tell.
pub(super) fn compare_branches(
    observations: &mut Observations,
    ancestry: &Ancestry,
    block_hash: impl Fn(&ServerObservation, u64) -> Option<Hash> + Sync,
) {
    let tips = tips(observations);
    let (Some(main), Some(highest)) = (
        main_tip(observations),
        tips.iter().max_by_key(|tip| tip.head.number),
    ) else {
        return;
    };
    let to_highest = compare_all(&tips, *highest, ancestry, &block_hash);
    let has_evident_fork = tips.iter().any(|tip| {
        tips.iter()
            .any(|other| ancestry.relation(tip.head, other.head) == Relation::Diverged)
    });
    if !has_evident_fork && !to_highest.contains(&Branches::Diverged) {
        // An active sequencer that reports no head may be building any branch.
        let has_unseen_branch = observations.all_servers().any(|server| {
            server.is_sequencing() == Some(true) && server.op_node.status().is_none()
        });
        observations.chain.branches =
            if has_unseen_branch || to_highest.contains(&Branches::Unknown) {
                Branches::Unknown
            } else {
                Branches::Same
            };
        return;
    }

    // `tips` has one entry for each responding op-node, in the order of this loop.
    let mut to_main = compare_all(&tips, main, ancestry, &block_hash).into_iter();
    observations.chain.branches = Branches::Diverged;
    for server in observations.all_servers_mut() {
        if let Backend::Responding(op_node) = &mut server.op_node {
            op_node.is_on_other_branch = to_main.next() == Some(Branches::Diverged);
        }
    }
    debug_assert!(to_main.next().is_none());
}

/// Returns the head of the chain: the highest one or, in a fork, that of the main branch.
pub(super) fn chain_head(observations: &Observations) -> Option<BlockRef> {
    if observations.chain.branches == Branches::Diverged {
        return Some(main_tip(observations)?.head);
    }
    Some(observations.highest_op_node()?.unsafe_head)
}

/// Returns the number of the last block that all branches share with the main one.
pub(super) fn find_last_common_block(
    observations: &Observations,
    block_hash: impl Fn(&ServerObservation, u64) -> Option<Hash>,
) -> Option<u64> {
    let main = main_tip(observations)?;
    let mut numbers = Vec::new();
    for tip in tips(observations) {
        if tip.server.op_node.status()?.is_on_other_branch {
            numbers.push(search_last_common(
                main.head.number.min(tip.head.number),
                |number| Some(block_hash(main.server, number)? == block_hash(tip.server, number)?),
            )?);
        }
    }
    numbers.into_iter().min()
}

/// Returns the highest common number below `differing`. The search begins at the top, because most
/// forks are short and old blocks may be pruned.
fn search_last_common(mut differing: u64, is_common: impl Fn(u64) -> Option<bool>) -> Option<u64> {
    let mut step: u64 = 1;
    while differing > 0 {
        let number = differing.saturating_sub(step);
        if !is_common(number)? {
            differing = number;
            step = step.saturating_mul(2);
        } else if number + 1 == differing {
            return Some(number);
        } else {
            // The step may have passed the fork, so the search continues below `differing`.
            step = 1;
        }
    }
    None
}

fn tips(observations: &Observations) -> Vec<Tip<'_>> {
    observations
        .all_servers()
        .filter_map(|server| {
            Some(Tip {
                server,
                head: server.op_node.status()?.unsafe_head,
            })
        })
        .collect()
}

/// Returns the tip against which the others are described, which is preferably the leader's.
fn main_tip(observations: &Observations) -> Option<Tip<'_>> {
    let view = ClusterView::new(observations);
    tips(observations).into_iter().max_by_key(|tip| {
        (
            view.is_leader(tip.server),
            tip.server.conductor.is_ok(),
            tip.head.number,
        )
    })
}

/// Compares each of the `tips` with `other`.
fn compare_all(
    tips: &[Tip<'_>],
    other: Tip<'_>,
    ancestry: &Ancestry,
    block_hash: &(impl Fn(&ServerObservation, u64) -> Option<Hash> + Sync),
) -> Vec<Branches> {
    let results = map_concurrently(tips, |tip| {
        let [lower, higher] = if tip.head.number < other.head.number {
            [*tip, other]
        } else {
            [other, *tip]
        };
        let relation = ancestry.relation_with_lookup(lower.head, higher.head, |number| {
            block_hash(higher.server, number)
        });
        match relation {
            Relation::Same | Relation::Ancestor | Relation::Descendant => Branches::Same,
            Relation::Diverged => Branches::Diverged,
            Relation::Unknown => Branches::Unknown,
        }
    });
    results.into_iter().map(Result::unwrap_or_default).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::tests::builder::Cluster;

    fn block(number: u64, hash: u8, parent_hash: u8) -> BlockRef {
        BlockRef {
            number,
            hash: Hash([hash; 32]),
            parent_hash: Some(Hash([parent_hash; 32])),
            timestamp: 0,
        }
    }

    #[test]
    fn heads_are_on_one_branch_only_if_their_ancestry_is_known() {
        for (head, ancestor, expected) in [
            (block(9, 9, 8), None, Branches::Same),
            (block(8, 8, 7), None, Branches::Same),
            (block(9, 99, 8), None, Branches::Diverged),
            (block(8, 88, 7), None, Branches::Diverged),
            (block(5, 5, 4), None, Branches::Unknown),
            (block(5, 5, 4), Some(Hash([5; 32])), Branches::Same),
            (block(5, 55, 4), Some(Hash([5; 32])), Branches::Diverged),
            (block(20, 20, 19), Some(Hash([99; 32])), Branches::Diverged),
        ] {
            let Cluster(mut observations) = Cluster::healthy()
                .op_node("a", |op_node| op_node.unsafe_head = block(9, 9, 8))
                .op_node("c", |op_node| op_node.unsafe_head = head);
            compare_branches(&mut observations, &Ancestry::default(), |_, _| ancestor);
            assert_eq!(observations.chain.branches, expected, "{head:?}");
            let marks = [0, 2].map(|index| {
                observations.servers[index]
                    .op_node
                    .status()
                    .unwrap()
                    .is_on_other_branch
            });
            assert_eq!(marks, [false, expected == Branches::Diverged]);
        }
    }

    #[test]
    fn search_finds_the_last_common_block() {
        for common in 0..40 {
            assert_eq!(
                search_last_common(40, |number| Some(number <= common)),
                Some(common)
            );
        }
        assert_eq!(search_last_common(u64::MAX, |_| Some(false)), None);
        assert_eq!(search_last_common(40, |_| None), None);
    }
}
