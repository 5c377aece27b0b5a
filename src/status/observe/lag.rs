//! Tells an op-node that lags from one whose head was merely read earlier than the others.

use crate::host::threads::map_concurrently;
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{Backend, BlockRef, Observations, ServerObservation};

/// Sets `is_lag_confirmed` for each op-node that still lags in a second measurement. `query_head`
/// reads a server's head.
///
/// If responses are slow, the heads of a sample are read at different times, so more lag is
/// tolerated. That can hide a real lag, so an op-node that needs this allowance is measured again.
pub(super) fn confirm_lag(
    observations: &mut Observations,
    query_head: impl Fn(&ServerObservation) -> Option<BlockRef> + Sync,
) {
    let view = ClusterView::new(observations);
    let Some(highest) = view
        .servers()
        .find(|server| view.blocks_behind(server) == Some(0))
    else {
        return;
    };
    let results = map_concurrently(&observations.servers, |server| {
        let highest_head = highest.op_node.status()?.unsafe_head;
        let head = server.op_node.status()?.unsafe_head;
        if view.excessive_lag_seconds(server).is_some() || !is_too_old(&view, head, highest_head) {
            return None;
        }
        // The highest head is read first, so that a delay between the two requests can only make
        // the lag appear smaller.
        let highest_head = query_head(highest)?;
        Some(is_too_old(&view, query_head(server)?, highest_head))
    });
    for (server, result) in observations.servers.iter_mut().zip(results) {
        if let Backend::Responding(op_node) = &mut server.op_node {
            op_node.is_lag_confirmed = matches!(result, Ok(Some(true)));
        }
    }
}

fn is_too_old(view: &ClusterView<'_>, head: BlockRef, highest: BlockRef) -> bool {
    u64::try_from(highest.timestamp.saturating_sub(head.timestamp))
        .is_ok_and(|seconds| seconds > view.tolerated_lag_seconds())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::status::classify::classify;
    use crate::status::cluster_status::State;
    use crate::status::tests::builder::Cluster;

    #[test]
    fn slow_response_excuses_only_a_lag_that_does_not_last() {
        let Cluster(mut observations) = Cluster::healthy()
            .op_node("a", |node| node.response_time = Duration::from_secs(6))
            .op_node("c", |node| {
                node.unsafe_head.number -= 4;
                node.unsafe_head.timestamp -= 8;
            });
        let highest = observations.highest_op_node().unwrap().unsafe_head;
        confirm_lag(&mut observations, |_| Some(highest));
        assert_eq!(classify(&observations).state, State::Healthy);

        confirm_lag(&mut observations, |server| {
            Some(server.op_node.status()?.unsafe_head)
        });
        assert_eq!(classify(&observations).state, State::Degraded);
    }
}
