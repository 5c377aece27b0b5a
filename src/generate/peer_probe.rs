//! Answers of a cluster's other servers before one is generated alone: whether the cluster runs,
//! and which server leads it.
//!
//! A server that has lost its state and gets a generated one has forgotten its votes and entries,
//! and still votes: blocks can be lost. One that starts on an empty directory has forgotten them
//! too, but when another server leads, a quorum without it has every committed entry, and the
//! leader sends it the log.

use std::time::{Duration, Instant};

use super::{Error, indented, unfit};
use crate::cluster::{canonical_address, have_common_member};
use crate::host::threads;
use crate::raft::Configuration;
use crate::rpc::{ConductorClient, Endpoint, MembershipError};
use crate::state::Node;

/// For each question.
const TIMEOUT: Duration = Duration::from_secs(1);
/// An election takes a few seconds: until then the question for the leader is repeated.
const ELECTION: Duration = Duration::from_secs(10);

/// An op-conductor that answered.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Answer {
    /// Its URL, without what may be secret.
    url: String,
    /// The members of its cluster.
    members: Configuration,
    /// Id of the leader, when it knows one; or why it didn't say.
    leader: Result<Option<String>, String>,
}

/// Facts learned from the other servers.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    /// The op-conductors that answered.
    answers: Vec<Answer>,
    /// Those where nothing runs, each with the reason.
    silent: Vec<String>,
    /// Those that could not be asked, each with the reason: something may run there.
    unasked: Vec<String>,
    /// Directories that hold no state, each with the reason.
    pub without_state: Vec<String>,
    /// State in the directories of other servers.
    pub nodes: Vec<Node>,
}

/// Facts for a server that joins a cluster that has run: its directory stays empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Join {
    /// Id of the leader, when one is known.
    pub leader: Option<String>,
    /// URL or directory that shows that the cluster has run.
    pub source: String,
    /// Whether it is a member.
    pub is_member: bool,
    /// The address that it has as one, if the flags have another.
    pub other_address: Option<String>,
}

impl Peers {
    /// Asks op-conductors, all at a time. Those that answer without a leader are asked again while
    /// an election may go on.
    pub(crate) fn ask(endpoints: &[Endpoint], may_wait: bool) -> Peers {
        let end = Instant::now() + ELECTION;
        loop {
            let mut peers = Peers::default();
            for result in threads::map_concurrently(endpoints, ask) {
                match result {
                    Ok(Ok(answer)) => peers.answers.push(answer),
                    Ok(Err((reason, true))) => peers.silent.push(reason),
                    Ok(Err((reason, false))) => peers.unasked.push(reason),
                    Err(panicked) => peers.unasked.push(panicked.to_string()),
                }
            }
            let elects = !peers.answers.is_empty() && peers.leader().is_none();
            let is_unclear = peers.answers.iter().any(|answer| answer.leader.is_err());
            if !(elects && (may_wait || is_unclear)) || Instant::now() > end {
                return peers;
            }
            std::thread::sleep(TIMEOUT / 2);
        }
    }

    /// The first answer that names a leader, and that.
    fn leader(&self) -> Option<(&Answer, String)> {
        self.answers
            .iter()
            .find_map(|answer| Some((answer, answer.leader.clone().ok()??)))
    }

    /// How the server `id`, which has no state, joins the cluster that the flags name; none if it
    /// is to be generated, as nothing says that the cluster has run. `is_first_start`: the
    /// operator says that it never has, or it has no other server that could know.
    ///
    /// # Errors
    /// Neither can be done yet: wait, or let the operator decide.
    pub(crate) fn decide(
        &self,
        id: &str,
        flags: &Configuration,
        is_first_start: bool,
    ) -> Result<Option<Join>, Error> {
        // Ids such as sequencer-1 are those of many clusters.
        let names_others = flags.servers.iter().any(|server| server.id != id);
        let is_stranger =
            |answer: &&Answer| names_others && !have_common_member(&answer.members, flags);
        if let Some(Answer { url, members, .. }) = self.answers.iter().find(is_stranger) {
            let members: Vec<String> = members
                .servers
                .iter()
                .map(|it| format!("{} at {}", it.id, it.address))
                .collect();
            let hint = "correct --peer-rpc. If the cluster is the right one and all its addresses have changed, correct --nodes instead";
            return unfit(
                format!(
                    "{url} belongs to another cluster (members: {})",
                    members.join(", ")
                ),
                hint,
            );
        }
        let wait = |why: String, hint| unfit(format!("server {id} has no state, {why}"), hint);
        if let Some((Answer { url, members, .. }, leader)) = self.leader() {
            if leader == id {
                let hint = "stop the other op-conductor that uses this server id, or wait until it has exited";
                return wait(format!("but {url} reports that {id} is the leader"), hint);
            }
            let (own, source) = (members.server(id), url.clone());
            let is_other = |found: &String| {
                flags
                    .server(id)
                    .is_some_and(|it| canonical_address(found) != canonical_address(&it.address))
            };
            let other_address = own.map(|own| own.address.clone()).filter(is_other);
            return Ok(Some(Join {
                leader: Some(leader),
                source,
                is_member: own.is_some(),
                other_address,
            }));
        }
        if let Some((url, reason)) = self
            .answers
            .iter()
            .find_map(|it| Some((&it.url, it.leader.as_ref().err()?)))
        {
            let hint = "run this command again when that server responds";
            return wait(
                format!("and {url} did not report whether the cluster has a leader: {reason}"),
                hint,
            );
        }
        if let Some(node) = self.nodes.iter().find(|it| {
            it.members()
                .is_some_and(|at| at.configuration.server(id).is_none())
        }) {
            let source = node.path.display().to_string();
            return Ok(Some(Join {
                leader: None,
                source,
                is_member: false,
                other_address: None,
            }));
        }
        // What can't be read may have run.
        let ran = self
            .nodes
            .iter()
            .find(|node| node.has_run() || node.is_recovered() || !node.is_readable());
        match (self.answers.first(), ran) {
            (_, None) if is_first_start && self.unasked.is_empty() => Ok(None),
            (_, None) if is_first_start => wait(
                format!(
                    "and the cluster may be running, because these servers are unreachable:{}",
                    indented(&self.unasked)
                ),
                "check --peer-rpc, the firewall, http_proxy and no_proxy, then run this command again. If a server no longer exists, remove it from --peer-rpc",
            ),
            (Some(answer), _) => wait(
                format!("and {} reports that the cluster has no leader", answer.url),
                "run this command again when the cluster has a leader, because an empty server could help to elect a leader that lacks blocks. If no leader is ever elected, the quorum is lost (see `recover --help`). If the cluster has never run, add --first-start",
            ),
            // An empty server votes for anybody: it must not complete a quorum that lacks blocks.
            (None, Some(node)) => wait(
                format!(
                    "and no leader is known, although {} shows that the cluster has already run",
                    node.path.display()
                ),
                "start the servers that still have state. This server can start once --peer-rpc reports a leader. If no leader is ever elected, the quorum is lost (see `recover --help`)",
            ),
            (None, None) => {
                let silent =
                    indented(&[&self.silent[..], &self.unasked, &self.without_state].concat());
                let hint = "if the cluster has never run, add --first-start. Otherwise, first start the servers that still have state. If no server has state, restore a backup (see `recover --help`)";
                wait(
                    format!(
                        "and no other server can confirm whether the cluster has already run{silent}"
                    ),
                    hint,
                )
            }
        }
    }
}

/// Asks one op-conductor for its members and its leader, at the same time.
///
/// # Errors
/// The reason for a missing answer, and whether it is that nothing runs there.
fn ask(endpoint: &Endpoint) -> Result<Answer, (String, bool)> {
    let client = ConductorClient::new(endpoint.clone(), TIMEOUT);
    let (leader, members) = threads::join(|| client.leader_id(), || client.members());
    let members = members.map_err(|error| match error {
        MembershipError::Request(error) => (error.to_string(), error.proves_server_is_down()),
        MembershipError::NoConfiguration => (
            format!("{endpoint} is running, but has no cluster configuration"),
            true,
        ),
        MembershipError::InvalidResponse { reason } => (
            format!("cannot read the cluster membership from {endpoint}: {reason}"),
            false,
        ),
    })?;
    let leader = leader
        .map_err(|panicked| panicked.to_string())
        .and_then(|it| it.map_err(|error| error.to_string()));
    // The id is empty while nobody leads. While leadership is overridden, it is some words.
    // (op-conductor conductor/service.go LeaderWithID)
    let leader = leader.map(|leader| leader.filter(|id| members.server(id).is_some()));
    Ok(Answer {
        url: endpoint.to_string(),
        members,
        leader,
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::raft::{Server, Suffrage};

    fn members(ids: &[&str]) -> Configuration {
        let server = |id: &&str| Server {
            suffrage: Suffrage::Voter,
            id: (*id).to_owned(),
            address: format!("{id}.example:1"),
        };
        ids.iter().map(server).collect()
    }

    fn peers(leader: Option<&str>) -> Peers {
        let (url, members, leader) = (
            "http://b:8547".to_owned(),
            members(&["a", "b", "c"]),
            leader.map(str::to_owned),
        );
        Peers {
            answers: vec![Answer {
                url,
                members,
                leader: Ok(leader),
            }],
            ..Peers::default()
        }
    }

    fn waits(decision: Result<Option<Join>, Error>, words: &str) -> bool {
        decision.is_err_and(|error| error.is_refusal() && error.to_string().contains(words))
    }

    #[test]
    fn an_empty_server_waits_until_another_one_leads() {
        let decide = |leader, is_first_start| {
            peers(leader).decide("a", &members(&["a", "b", "c"]), is_first_start)
        };
        assert!(waits(decide(None, false), "http://b:8547"));
        assert_eq!(
            decide(None, true).unwrap(),
            None,
            "the named leader may be this one"
        );
        for is_first_start in [false, true] {
            assert!(waits(decide(Some("a"), is_first_start), "http://b:8547"));
            let join = decide(Some("c"), is_first_start).unwrap().unwrap();
            assert_eq!(
                (join.leader.as_deref(), join.is_member, join.other_address),
                (Some("c"), true, None)
            );
        }
    }

    #[test]
    fn a_leader_knows_a_server_by_id_and_address() {
        let membership = |id, flags: &[&str], address: &str| {
            let mut flags = members(flags);
            let own = flags.servers.iter_mut().find(|server| server.id == id);
            own.into_iter()
                .for_each(|own| Arc::make_mut(own).address = address.to_owned());
            let join = peers(Some("c")).decide(id, &flags, false).unwrap().unwrap();
            (join.is_member, join.other_address)
        };
        assert_eq!(
            membership("a", &["a", "b"], "a.new:1"),
            (true, Some("a.example:1".to_owned()))
        );
        assert_eq!(membership("a", &["a", "b"], "A.example.:1"), (true, None));
        assert_eq!(membership("a", &["b"], ""), (true, None));
        assert_eq!(membership("d", &["b", "d"], "d.example:1"), (false, None));
    }

    #[test]
    fn a_cluster_with_other_members_is_not_joined_and_nothing_is_generated_beside_it() {
        for (leader, is_first_start) in [(Some("b"), false), (Some("a"), true), (None, true)] {
            let decision = peers(leader).decide("x", &members(&["x", "y"]), is_first_start);
            assert!(waits(decision, "c.example:1"));
        }
    }

    /// Nobody can tell which cluster a single server means.
    #[test]
    fn a_server_that_names_no_other_is_told_who_leads() {
        assert!(
            !peers(Some("b"))
                .decide("x", &members(&["x"]), false)
                .unwrap()
                .unwrap()
                .is_member
        );
    }

    #[test]
    fn an_answer_without_a_word_on_the_leader_is_no_answer_that_nobody_leads() {
        let mut peers = peers(None);
        peers.answers[0].leader = Err("no complete answer".to_owned());
        for is_first_start in [false, true] {
            assert!(waits(
                peers.decide("a", &members(&["a", "b", "c"]), is_first_start),
                "no complete answer"
            ));
        }
    }

    #[test]
    fn a_server_that_cannot_be_asked_is_no_reason_to_generate() {
        let mut peers = Peers {
            unasked: vec!["a firewall".to_owned()],
            ..Peers::default()
        };
        let decide = |peers: &Peers| peers.decide("a", &members(&["a", "b", "c"]), true);
        assert!(waits(decide(&peers), "a firewall"));
        peers.answers = self::peers(None).answers;
        assert!(
            waits(decide(&peers), "a firewall"),
            "another one may lead it"
        );
        peers.unasked.clear();
        assert_eq!(decide(&peers).unwrap(), None);
    }
}
