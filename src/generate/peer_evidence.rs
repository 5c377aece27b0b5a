//! Decides from the other servers whether a server without state is generated, starts empty, or
//! must wait.
//!
//! A server that lost its state has lost its votes and entries. If it gets generated state, it
//! votes again, and blocks can be lost. Starting it on an empty directory is safe once another
//! server is the leader, because a quorum without it has every committed entry, and the leader
//! replicates the log to it.

use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::error::Error;
use crate::cluster::{canonical_address, have_common_member};
use crate::host::{LookupError, NameResolver, threads};
use crate::raft::Configuration;
use crate::rpc::{CERTIFICATE_HINT, ConductorClient, Endpoint, MembershipError, RpcError};
use crate::state::Node;

/// Timeout for each RPC call. TCP repeats a lost connection request after a second.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for a leader. An election takes a few seconds.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause between two rounds of queries while waiting for a leader.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The members and the leader that an op-conductor reports.
#[derive(Debug, Clone, PartialEq, Eq)]
struct PeerReport {
    /// The redacted URL of the op-conductor.
    url: String,
    members: Configuration,
    leader: ReportedLeader,
}

/// The leader according to one op-conductor.
#[derive(Debug, Clone, PartialEq, Eq)]
enum ReportedLeader {
    Elected {
        id: String,
    },
    NoLeader,
    /// The query failed, so there may or may not be a leader.
    Unknown {
        reason: String,
    },
}

/// The reason why there is no report from an op-conductor.
enum PeerError {
    /// No member of a cluster runs at this URL.
    Down { reason: String },
    /// The query failed, but a member of the cluster may be running.
    Unreachable { reason: String },
    /// TLS has failed, so a member of the cluster may be running too.
    TlsFailed { reason: String },
}

impl PeerError {
    /// Classifies a failed request. `is_nxdomain` asks the name servers whether the host exists.
    ///
    /// Only a refused connection or a name server's own NXDOMAIN proves that no server runs at the
    /// URL. The latter must count, because a pod that is not scheduled yet has no name.
    fn from_request_error(error: &RpcError, is_nxdomain: impl FnOnce() -> bool) -> PeerError {
        let reason = error.to_string();
        if error.is_connection_refused() {
            return PeerError::Down { reason };
        }
        if error.is_tls_failure() {
            return PeerError::TlsFailed { reason };
        }
        if !error.is_unknown_host() {
            return PeerError::Unreachable { reason };
        }
        if is_nxdomain() {
            return PeerError::Down { reason };
        }
        PeerError::Unreachable {
            reason: format!("{reason}, but no name server confirmed that the name does not exist"),
        }
    }
}

/// Evidence from the other servers of whether the cluster has been started, and of its leader.
#[derive(Debug, Default)]
pub(crate) struct PeerEvidence {
    reports: Vec<PeerReport>,
    /// The reason for each URL at which no member runs.
    down: Vec<String>,
    /// The reason for each URL that could not be queried. A member may be running there.
    unreachable: Vec<String>,
    /// Whether TLS has failed for any of the `unreachable` URLs.
    has_tls_failure: bool,
    /// The reason for each directory of another server that has no state.
    pub without_state: Vec<String>,
    /// The state in the directories of other servers.
    pub nodes: Vec<Node>,
}

/// The history of the cluster, as far as it is known without querying the other servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClusterHistory {
    /// The operator has confirmed that the cluster has never run, or it has no other server.
    FirstStart,
    MayHaveRun,
}

/// How a server without state starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum StartDecision {
    /// The cluster has never run, so the server's state is generated.
    Generate,
    /// The server starts on an empty directory, and joins a cluster that has already run.
    Join(Join),
}

/// The cluster that a server joins, and the server's place in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Join {
    /// The id of the leader, if it is known.
    pub leader: Option<String>,
    /// The URL or the directory that shows that the cluster has run.
    pub source: String,
    /// Whether the server is a member of the cluster already.
    pub is_member: bool,
    /// The server's address in the cluster, if that differs from its address in the flags.
    pub other_address: Option<String>,
}

impl PeerEvidence {
    /// Queries the op-conductors at `endpoints` concurrently.
    ///
    /// If some respond but none names a leader, the queries are repeated for up to
    /// [`ELECTION_TIMEOUT`], provided that `wait_for_leader` is set or a query for the leader
    /// failed.
    pub(crate) fn query(endpoints: &[Endpoint], wait_for_leader: bool) -> PeerEvidence {
        let deadline = Instant::now() + ELECTION_TIMEOUT;
        loop {
            let evidence = PeerEvidence::query_once(endpoints);
            let may_be_electing = !evidence.reports.is_empty() && evidence.find_leader().is_none();
            let should_retry = may_be_electing
                && (wait_for_leader || evidence.find_failed_leader_query().is_some());
            if !should_retry || Instant::now() > deadline {
                return evidence;
            }
            sleep(POLL_INTERVAL);
        }
    }

    fn query_once(endpoints: &[Endpoint]) -> PeerEvidence {
        let mut evidence = PeerEvidence::default();
        for result in threads::map_concurrently(endpoints, query_peer) {
            match result {
                Ok(Ok(report)) => evidence.reports.push(report),
                Ok(Err(PeerError::Down { reason })) => evidence.down.push(reason),
                Ok(Err(PeerError::Unreachable { reason })) => evidence.unreachable.push(reason),
                Ok(Err(PeerError::TlsFailed { reason })) => {
                    evidence.unreachable.push(reason);
                    evidence.has_tls_failure = true;
                }
                Err(panicked) => evidence.unreachable.push(panicked.to_string()),
            }
        }
        evidence
    }

    /// Returns the first report that names a leader, and the id of that leader.
    fn find_leader(&self) -> Option<(&PeerReport, &str)> {
        self.reports.iter().find_map(|report| match &report.leader {
            ReportedLeader::Elected { id } => Some((report, id.as_str())),
            _ => None,
        })
    }

    /// Returns the first report whose query for the leader failed, and the reason.
    fn find_failed_leader_query(&self) -> Option<(&PeerReport, &str)> {
        self.reports.iter().find_map(|report| match &report.leader {
            ReportedLeader::Unknown { reason } => Some((report, reason.as_str())),
            _ => None,
        })
    }

    /// Decides how server `id`, which has no state, starts. `flag_members` are the members in the
    /// flags.
    ///
    /// # Errors
    /// Refuses if neither joining nor generating is safe yet.
    pub(crate) fn decide(
        &self,
        id: &str,
        flag_members: &Configuration,
        history: ClusterHistory,
    ) -> Result<StartDecision, Error> {
        self.check_same_cluster(id, flag_members)?;

        if let Some((report, leader_id)) = self.find_leader() {
            return join_leader(id, flag_members, report, leader_id).map(StartDecision::Join);
        }
        if let Some((report, reason)) = self.find_failed_leader_query() {
            return Err(must_wait(
                id,
                &format!(
                    "and {} did not report whether the cluster has a leader: {reason}",
                    report.url
                ),
                "run this command again when that server responds",
            ));
        }
        if let Some(node) = self.find_state_without_member(id) {
            return Ok(StartDecision::Join(Join {
                leader: None,
                source: node.path.display().to_string(),
                is_member: false,
                other_address: None,
            }));
        }

        // State that cannot be read may have been used.
        let used_state = self
            .nodes
            .iter()
            .find(|node| node.has_been_used() || node.is_recovered() || !node.is_readable());
        if history == ClusterHistory::FirstStart && used_state.is_none() {
            self.check_all_reachable(id)?;
            return Ok(StartDecision::Generate);
        }
        Err(self.no_leader_error(id, used_state))
    }

    /// Refuses if an op-conductor shares no member with the flags. Matching ids are not enough,
    /// because many clusters use ids such as `sequencer-1`.
    fn check_same_cluster(&self, id: &str, flag_members: &Configuration) -> Result<(), Error> {
        // If the flags list only this server, they do not identify a cluster.
        if flag_members.servers.iter().all(|server| server.id == id) {
            return Ok(());
        }
        let Some(foreign) = self
            .reports
            .iter()
            .find(|report| !have_common_member(&report.members, flag_members))
        else {
            return Ok(());
        };
        let members: Vec<String> = foreign
            .members
            .servers
            .iter()
            .map(|server| format!("{} at {}", server.id, server.address))
            .collect();
        Err(Error::refusal(
            &format!(
                "{} belongs to another cluster (members: {})",
                foreign.url,
                members.join(", ")
            ),
            "correct --peer-rpc. If the cluster is the right one and all its addresses have \
             changed, correct --nodes instead",
        ))
    }

    /// Returns the state of another server whose cluster does not include server `id`.
    fn find_state_without_member(&self, id: &str) -> Option<&Node> {
        self.nodes.iter().find(|node| {
            node.members()
                .is_some_and(|entry| entry.configuration.server(id).is_none())
        })
    }

    /// Refuses if an op-conductor is unreachable, because the cluster may then be running.
    fn check_all_reachable(&self, id: &str) -> Result<(), Error> {
        if self.unreachable.is_empty() {
            return Ok(());
        }
        Err(Error::refusal_with_details(
            &format!(
                "server {id} has no state, and the cluster may be running, because these servers \
                 are unreachable:"
            ),
            &self.unreachable,
            self.certificate_hint().unwrap_or(
                "check --peer-rpc, the firewall, http_proxy and no_proxy, then run this command \
                 again. If a server no longer exists, remove it from --peer-rpc",
            ),
        ))
    }

    /// Returns the hint for a TLS failure, if there was one. It replaces the advice for servers that
    /// are down, because the server behind that URL may well be the leader.
    fn certificate_hint(&self) -> Option<&'static str> {
        self.has_tls_failure.then_some(CERTIFICATE_HINT)
    }

    /// Returns the refusal for a cluster that has no known leader and may have run. An empty server
    /// votes for any candidate, so it must not complete a quorum that lacks blocks.
    fn no_leader_error(&self, id: &str, used_state: Option<&Node>) -> Error {
        if let Some(report) = self.reports.first() {
            return must_wait(
                id,
                &format!("and {} reports that the cluster has no leader", report.url),
                "run this command again when the cluster has a leader, because an empty server \
                 could help to elect a leader that lacks blocks. If no leader is ever elected, \
                 the quorum is lost (see `recover --help`). If the cluster has never run, add \
                 --first-start",
            );
        }
        if let Some(node) = used_state {
            return must_wait(
                id,
                &format!(
                    "and no leader is known, although {} shows that the cluster has already run",
                    node.path.display()
                ),
                "start the servers that still have state. This server can start once --peer-rpc \
                 reports a leader. If no leader is ever elected, the quorum is lost (see `recover \
                 --help`)",
            );
        }
        let reasons = [&self.down[..], &self.unreachable, &self.without_state].concat();
        Error::refusal_with_details(
            &format!(
                "server {id} has no state, and no other server can confirm whether the cluster \
                 has already run"
            ),
            &reasons,
            self.certificate_hint().unwrap_or(
                "if the cluster has never run, add --first-start. Otherwise, first start the \
                 servers that still have state. If no server has state, restore a backup (see \
                 `recover --help`)",
            ),
        )
    }
}

/// Describes how server `id` joins the cluster of `report`. Refuses if that server is the leader
/// itself, because another op-conductor is then using its id.
fn join_leader(
    id: &str,
    flag_members: &Configuration,
    report: &PeerReport,
    leader_id: &str,
) -> Result<Join, Error> {
    if leader_id == id {
        return Err(must_wait(
            id,
            &format!("but {} reports that {id} is the leader", report.url),
            "stop the other op-conductor that uses this server id, or wait until it has exited",
        ));
    }
    let member = report.members.server(id);
    let other_address = match (member, flag_members.server(id)) {
        (Some(member), Some(specified))
            if canonical_address(&member.address) != canonical_address(&specified.address) =>
        {
            Some(member.address.clone())
        }
        _ => None,
    };
    Ok(Join {
        leader: Some(leader_id.to_owned()),
        source: report.url.clone(),
        is_member: member.is_some(),
        other_address,
    })
}

/// Returns the refusal for server `id`, which has no state. `clause` completes the message.
fn must_wait(id: &str, clause: &str, hint: &'static str) -> Error {
    Error::refusal(&format!("server {id} has no state, {clause}"), hint)
}

/// Queries one op-conductor for its members and its leader, concurrently.
fn query_peer(endpoint: &Endpoint) -> Result<PeerReport, PeerError> {
    let client = ConductorClient::new(endpoint.clone(), REQUEST_TIMEOUT);
    let (leader_id, members) = threads::join(|| client.leader_id(), || client.members());

    let members = members.map_err(|error| match error {
        MembershipError::Request(error) => PeerError::from_request_error(&error, || {
            let resolver = NameResolver::from_root(Path::new("/"), REQUEST_TIMEOUT);
            resolver.lookup(endpoint.host()) == Err(LookupError::NoSuchHost)
        }),
        MembershipError::NoConfiguration => PeerError::Down {
            reason: format!("{endpoint} is running, but has no cluster configuration"),
        },
        MembershipError::InvalidResponse { reason } => PeerError::Unreachable {
            reason: format!("cannot read the cluster membership from {endpoint}: {reason}"),
        },
    })?;
    let leader = match leader_id {
        // Without a leader, or while leadership is overridden, the id is not that of a member.
        Ok(Ok(Some(id))) if members.server(&id).is_some() => ReportedLeader::Elected { id },
        Ok(Ok(_)) => ReportedLeader::NoLeader,
        Ok(Err(error)) => ReportedLeader::Unknown {
            reason: error.to_string(),
        },
        Err(panicked) => ReportedLeader::Unknown {
            reason: panicked.to_string(),
        },
    };
    Ok(PeerReport {
        url: endpoint.to_string(),
        members,
        leader,
    })
}

#[cfg(test)]
mod tests {
    use super::ClusterHistory::{FirstStart, MayHaveRun};
    use super::*;
    use crate::raft::{Server, Suffrage};
    use crate::rpc::TransportError;

    const PEER_URL: &str = "http://b:8547";

    fn voter(id: &str, address: &str) -> Server {
        Server {
            suffrage: Suffrage::Voter,
            id: id.to_owned(),
            address: address.to_owned(),
        }
    }

    fn members(ids: &[&str]) -> Configuration {
        ids.iter()
            .map(|id| voter(id, &format!("{id}.example:1")))
            .collect()
    }

    fn cluster_members() -> Configuration {
        members(&["a", "b", "c"])
    }

    /// Returns the evidence from one op-conductor of [`cluster_members`] that reports `leader_id`.
    fn evidence_with_leader(leader_id: Option<&str>) -> PeerEvidence {
        let leader = match leader_id {
            Some(id) => ReportedLeader::Elected { id: id.to_owned() },
            None => ReportedLeader::NoLeader,
        };
        PeerEvidence {
            reports: vec![PeerReport {
                url: PEER_URL.to_owned(),
                members: cluster_members(),
                leader,
            }],
            ..PeerEvidence::default()
        }
    }

    /// Returns the error of a request that failed with an I/O error.
    fn failed_request(message: &str) -> RpcError {
        RpcError::Exchange {
            url: PEER_URL.to_owned(),
            cause: TransportError::Http(std::io::Error::other(message).into()),
            proxy: None,
        }
    }

    /// Returns how server `id` joins the cluster when `c` is the leader.
    fn join_as(id: &str, flag_members: &Configuration) -> Join {
        expect_join(evidence_with_leader(Some("c")).decide(id, flag_members, MayHaveRun))
    }

    #[track_caller]
    fn expect_join(decision: Result<StartDecision, Error>) -> Join {
        match decision.unwrap() {
            StartDecision::Join(join) => join,
            StartDecision::Generate => panic!("expected the server to join"),
        }
    }

    #[track_caller]
    fn assert_refused(decision: Result<StartDecision, Error>, expected_text: &str) {
        let error = decision.unwrap_err();
        assert!(
            error.is_refusal() && error.to_string().contains(expected_text),
            "{error}"
        );
    }

    #[test]
    fn empty_server_waits_until_another_server_is_the_leader() {
        let flag_members = cluster_members();
        let leaderless = evidence_with_leader(None);
        assert_refused(leaderless.decide("a", &flag_members, MayHaveRun), PEER_URL);
        assert_eq!(
            leaderless.decide("a", &flag_members, FirstStart).unwrap(),
            StartDecision::Generate,
            "this server may be the initial leader"
        );

        for history in [MayHaveRun, FirstStart] {
            assert_refused(
                evidence_with_leader(Some("a")).decide("a", &flag_members, history),
                PEER_URL,
            );

            let join =
                expect_join(evidence_with_leader(Some("c")).decide("a", &flag_members, history));
            assert_eq!(join.leader.as_deref(), Some("c"));
            assert!(join.is_member);
            assert_eq!(join.other_address, None);
        }
    }

    #[test]
    fn join_reports_membership_and_a_changed_address() {
        let server_b = voter("b", "b.example:1");
        let moved = join_as(
            "a",
            &Configuration::from_iter([voter("a", "a.new:1"), server_b.clone()]),
        );
        assert!(moved.is_member);
        assert_eq!(moved.other_address.as_deref(), Some("a.example:1"));

        let respelled = join_as(
            "a",
            &Configuration::from_iter([voter("a", "A.example.:1"), server_b]),
        );
        assert!(respelled.is_member);
        assert_eq!(respelled.other_address, None);

        let not_in_flags = join_as("a", &members(&["b"]));
        assert!(not_in_flags.is_member);
        assert_eq!(not_in_flags.other_address, None);

        let new_server = join_as("d", &members(&["b", "d"]));
        assert!(!new_server.is_member);
        assert_eq!(new_server.other_address, None);
    }

    #[test]
    fn peer_of_another_cluster_is_refused() {
        for (leader_id, history) in [
            (Some("b"), MayHaveRun),
            (Some("a"), FirstStart),
            (None, FirstStart),
        ] {
            let decision =
                evidence_with_leader(leader_id).decide("x", &members(&["x", "y"]), history);
            assert_refused(decision, "c.example:1");
        }
    }

    #[test]
    fn flags_with_a_single_server_accept_any_cluster() {
        assert!(!join_as("x", &members(&["x"])).is_member);
    }

    #[test]
    fn failed_leader_query_does_not_mean_that_there_is_no_leader() {
        let mut evidence = evidence_with_leader(None);
        evidence.reports[0].leader = ReportedLeader::Unknown {
            reason: "no complete response".to_owned(),
        };
        for history in [MayHaveRun, FirstStart] {
            assert_refused(
                evidence.decide("a", &cluster_members(), history),
                "no complete response",
            );
        }
    }

    #[test]
    fn unknown_host_is_down_only_if_a_name_server_confirms_it() {
        let unknown_host = failed_request("Name or service not known");
        assert!(matches!(
            PeerError::from_request_error(&unknown_host, || true),
            PeerError::Down { .. }
        ));
        assert!(matches!(
            PeerError::from_request_error(&unknown_host, || false),
            PeerError::Unreachable { .. }
        ));

        // Another source than DNS may know the host.
        let other_failure = failed_request("No route to host");
        assert!(matches!(
            PeerError::from_request_error(&other_failure, || true),
            PeerError::Unreachable { .. }
        ));
    }

    #[test]
    fn unreachable_peer_prevents_generation() {
        let mut evidence = PeerEvidence {
            unreachable: vec!["a firewall".to_owned()],
            ..PeerEvidence::default()
        };
        assert_refused(
            evidence.decide("a", &cluster_members(), FirstStart),
            "a firewall",
        );

        // The unreachable peer may be the leader, even if another peer knows of none.
        evidence.reports = evidence_with_leader(None).reports;
        assert_refused(
            evidence.decide("a", &cluster_members(), FirstStart),
            "a firewall",
        );

        evidence.unreachable.clear();
        assert_eq!(
            evidence
                .decide("a", &cluster_members(), FirstStart)
                .unwrap(),
            StartDecision::Generate
        );
    }
}
