//! Predicts the result of `member drain`, for advice that stops a running server.

use super::situation::{Situation, Step};
use super::{Obstacle, Request};
use crate::status::cluster_status::ClusterStatus;
use crate::status::cluster_view::ClusterView;
use crate::status::observation::Observations;

/// The expected result of `member drain` for one server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DrainForecast {
    Succeeds,
    /// No obstacle is known, but the command needs the URLs of the other servers.
    NeedsMembersFile,
    /// The command is refused. The reason is a clause without a full stop.
    Refused(String),
}

impl DrainForecast {
    /// Returns the forecast for server `id`, or `None` if it takes no part in the cluster, and so
    /// can be stopped without a drain.
    pub(crate) fn new(
        id: &str,
        observations: &Observations,
        status: &ClusterStatus,
    ) -> Option<DrainForecast> {
        let server = observations.server(id)?;
        let is_empty = server
            .response()
            .is_some_and(|response| response.members.is_empty());
        let is_down = ClusterView::new(observations).is_down(server);
        if is_down || server.member.is_none() || server.is_in_other_cluster() || is_empty {
            return None;
        }

        let step = Situation::new(observations, status, &[])
            .and_then(|situation| situation.decide(&Request::Drain(id.to_owned()), None));
        Some(match step {
            Ok(Step::Done | Step::Send(_, None)) => DrainForecast::Succeeds,
            Ok(Step::Send(_, Some(_))) => {
                DrainForecast::Refused(Obstacle::NotProducing.to_string())
            }
            Err(Obstacle::OpNodeNotVisible(_)) => DrainForecast::NeedsMembersFile,
            // The other servers are up, but their RPC servers cannot be reached from here.
            Err(Obstacle::NoLeader | Obstacle::QuorumUnproven { .. })
                if status
                    .problems
                    .iter()
                    .all(|problem| problem.cause.is_latent()) =>
            {
                DrainForecast::NeedsMembersFile
            }
            Ok(Step::Wait(obstacle)) | Err(obstacle) => {
                DrainForecast::Refused(obstacle.to_string())
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::observation::{ClientSync, NoResponse};
    use crate::status::tests::builder::Cluster;

    fn forecast(cluster: &Cluster, id: &str) -> Option<DrainForecast> {
        DrainForecast::new(id, &cluster.0, &cluster.status())
    }

    #[test]
    fn only_the_leader_needs_to_see_the_blocks_of_another_server() {
        let mut cluster = Cluster::healthy();
        assert_eq!(forecast(&cluster, "a"), Some(DrainForecast::Succeeds));

        for server in &mut cluster.0.servers {
            server.client_sync = ClientSync::Unknown;
        }
        assert_eq!(
            forecast(&cluster, "a"),
            Some(DrainForecast::NeedsMembersFile)
        );
        assert_eq!(forecast(&cluster, "b"), Some(DrainForecast::Succeeds));
        assert_eq!(
            forecast(&cluster.with_members_file(), "a"),
            Some(DrainForecast::Succeeds)
        );
    }

    #[test]
    fn stopped_voter_needs_no_drain_and_prevents_that_of_the_others() {
        let cluster = Cluster::healthy().with_members_file().down("c");
        assert_eq!(forecast(&cluster, "c"), None);
        for id in ["a", "b"] {
            assert!(
                matches!(forecast(&cluster, id), Some(DrainForecast::Refused(_))),
                "{id}"
            );
        }
    }

    #[test]
    fn server_without_the_state_of_this_cluster_needs_no_drain() {
        for cluster in [
            Cluster::healthy().server("c", |server| server.member = None),
            Cluster::healthy().server("c", |server| server.conductor = Err(NoResponse::OwnCluster)),
            Cluster::healthy().conductors(&["c"], |response| response.members.clear()),
        ] {
            assert_eq!(forecast(&cluster, "c"), None);
        }
    }

    #[test]
    fn members_file_does_not_help_a_cluster_without_a_leader() {
        let refused = DrainForecast::Refused(Obstacle::NoLeader.to_string());
        let cluster = Cluster::healthy().halted().leader(None);
        assert_eq!(forecast(&cluster, "b"), Some(refused));
    }
}
