//! Answers of both sides before anything changes, and what follows from them.

use super::error::start_hint;
use super::nodes::{Block, Chain, Conductor, OpNode, Peer, StartObstacle, StartObstacleKind};
use super::{Error, Nodes};
use crate::head::RpcError;
use crate::raft::Configuration;

/// An op-node, as it answers.
#[derive(Debug)]
pub(super) struct Side {
    pub url: String,
    /// Whether it sequences.
    pub is_active: bool,
    /// Whether it asks an op-conductor.
    pub has_conductor: bool,
    pub head: Block,
    pub chain: Chain,
    pub peer: Option<Peer>,
    /// Whether its machine can say that it has ended.
    pub is_direct: bool,
    /// Why it would not start: asked of one that is to, and of both if both sequence.
    pub obstacle: Option<StartObstacle>,
}

/// An op-conductor, as it answers.
#[derive(Debug)]
pub(super) struct Member {
    pub url: String,
    pub leads: bool,
    /// Id of the leader that it follows, or is.
    pub leader: String,
    pub is_paused: bool,
    pub is_healthy: bool,
    pub members: Option<Configuration>,
    /// The chain of its op-node, and whether that sequences: known of a leader.
    pub chain: Option<Chain>,
    pub sequences: bool,
    /// Why it can't ask its execution client.
    pub client_error: Option<String>,
}

/// Everything that was asked.
#[derive(Debug)]
pub(crate) struct Survey {
    pub(super) from: Side,
    pub(super) to: Side,
    /// The first is beside the op-node that has one, and beside the new one if both have.
    pub(super) conductors: Vec<Member>,
}

/// The part of a handover that is left to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Task {
    /// All of it: the old one sequences.
    Switch,
    /// Neither sequences: an earlier call ended between stop and start.
    TakeUp,
    /// The new one sequences already.
    Finish,
}

impl Survey {
    pub(crate) fn of(nodes: &Nodes) -> Result<Survey, Error> {
        check_urls(nodes)?;
        let conductors = nodes
            .conductors
            .iter()
            .map(Member::of)
            .collect::<Result<_, _>>()?;
        let (mut from, mut to) = (Side::of(&nodes.from)?, Side::of(&nodes.to)?);
        if from.is_active || !to.is_active {
            to.obstacle = nodes.to.obstacle();
        }
        if from.is_active && to.is_active {
            from.obstacle = nodes.from.obstacle();
        }
        Ok(Survey {
            from,
            to,
            conductors,
        })
    }

    /// Whether an op-conductor is of the old sequencer's cluster.
    pub(super) fn is_left(&self, member: &Member) -> bool {
        let is_of_first = self
            .conductors
            .first()
            .is_some_and(|first| first.members == member.members);
        self.from.has_conductor && !(self.to.has_conductor && is_of_first)
    }

    /// Whether an op-conductor of the new sequencer starts and stops it already.
    pub(super) fn is_awake(&self) -> bool {
        self.conductors
            .iter()
            .any(|member| !self.is_left(member) && !member.is_paused)
    }

    /// The part of a handover that is left to do, or the reason why nothing can be done.
    pub(super) fn task(&self) -> Result<Task, Error> {
        let Survey { from, to, .. } = self;
        let leader = self.conductors.iter().find(|member| member.leads);
        let chains = [
            Some((&to.url, &to.chain)),
            leader.and_then(|it| Some((&it.url, it.chain.as_ref()?))),
        ];
        if let Some((other, _)) = chains
            .into_iter()
            .flatten()
            .find(|(_, chain)| **chain != from.chain)
        {
            return Err(Error::OtherChain {
                from: from.url.clone(),
                to: other.clone(),
            });
        }
        let task = match (from.is_active, to.is_active) {
            (true, false) => Task::Switch,
            (false, false) => Task::TakeUp,
            (false, true) => Task::Finish,
            (true, true)
                if from
                    .peer
                    .as_ref()
                    .zip(to.peer.as_ref())
                    .is_some_and(|(from, to)| from.id == to.id) =>
            {
                return Err(Error::OnePeer {
                    from: from.url.clone(),
                    to: to.url.clone(),
                });
            }
            (true, true) => {
                return Err(Error::BothActive {
                    from: from.url.clone(),
                    to: to.url.clone(),
                });
            }
        };
        let (left, joined): (Vec<&Member>, Vec<&Member>) =
            self.conductors.iter().partition(|it| self.is_left(it));
        // One cluster has one leader.
        for cluster in [&left, &joined] {
            if let Some(second) = cluster.iter().filter(|member| member.leads).nth(1) {
                return Err(Error::OneConductor {
                    url: second.url.clone(),
                });
            }
        }
        match (
            from.has_conductor,
            to.has_conductor,
            self.conductors.as_slice(),
        ) {
            (true, true, _) if !left.is_empty() => {}
            (true, true, _) if task == Task::TakeUp => {
                return Err(Error::BothWait {
                    from: from.url.clone(),
                });
            }
            (true, true, _) => return Err(Error::BothHaveConductor),
            (false, false, []) => {}
            (false, false, _) => return Err(Error::NoneHasConductor),
            (_, _, []) => {
                let node = if to.has_conductor { to } else { from };
                return Err(Error::ConductorNeeded {
                    node: node.url.clone(),
                });
            }
            _ => {}
        }
        if let Some(third) = joined
            .iter()
            .find(|it| it.sequences && task == Task::Switch)
        {
            return Err(Error::BothActive {
                from: from.url.clone(),
                to: third.url.clone(),
            });
        }
        if task != Task::Finish {
            // Each that is awake could start a second sequencer.
            let all = left
                .first()
                .and_then(|it| it.members.as_ref())
                .map_or(0, |members| members.servers.len());
            if to.has_conductor && left.len() < all {
                return Err(Error::NotAll {
                    all,
                    given: left.len(),
                });
            }
            check_cluster(&left, task)?;
        }
        check_cluster(&joined, task)?;
        if let Some(cause) = joined.iter().find_map(|it| it.client_error.clone()) {
            return Err(Error::NoClient { cause });
        }
        match &to.obstacle {
            Some(obstacle) if task != Task::Finish => Err(Error::NoStart {
                url: to.url.clone(),
                cause: obstacle.reason.clone(),
            }),
            _ => Ok(task),
        }
    }

    /// Returns the fix for the reason why the new op-node rejects a start, if it does.
    pub(crate) fn start_hint(&self) -> Option<&'static str> {
        self.to
            .obstacle
            .as_ref()
            .map(|obstacle| start_hint(obstacle.kind))
    }

    /// Whether the old sequencer has op-conductors.
    pub(crate) fn leaves_cluster(&self) -> bool {
        self.from.has_conductor
    }

    /// Which of two sequencers should stop, if that is known: others have the blocks of the one
    /// whose op-conductor leads.
    pub(crate) fn surplus(&self) -> Option<&String> {
        let Survey { from, to, .. } = self;
        let is_led = self.conductors.first().is_some_and(|it| it.leads);
        let is_idle = |side: &Side, other: &Side| {
            let is_refused = side
                .obstacle
                .as_ref()
                .is_some_and(|obstacle| obstacle.kind == StartObstacleKind::NotLeader);
            is_refused || is_led && other.has_conductor && !side.has_conductor
        };
        match (is_idle(from, to), is_idle(to, from)) {
            (is_from, is_to) if is_from == is_to && to.is_active => None,
            (false, true) if to.is_active => Some(&to.url),
            _ => Some(&from.url),
        }
    }
}

/// Without a quorum that follows the leader, op-node can't commit its blocks.
fn check_cluster(cluster: &[&Member], task: Task) -> Result<(), Error> {
    let [first, followers @ ..] = cluster else {
        return Ok(());
    };
    if !first.leads {
        let (url, leader) = (first.url.clone(), first.leader.clone());
        return Err(if leader.is_empty() {
            Error::NoLeader { url }
        } else {
            Error::NotLeader { url, leader }
        });
    }
    if let Some(other) = followers
        .iter()
        .find(|member| member.leader != first.leader)
    {
        return Err(Error::OtherLeader {
            url: other.url.clone(),
            leader: first.leader.clone(),
        });
    }
    let quorum = first.members.as_ref().map_or(1, Configuration::quorum);
    if cluster.len() < quorum {
        return Err(Error::NoQuorum {
            quorum,
            given: cluster.len(),
        });
    }
    // After a halt the head is too old for op-conductor, until there are blocks again.
    match cluster.iter().find(|member| !member.is_healthy) {
        Some(member) if task == Task::Switch => Err(Error::Unhealthy {
            url: member.url.clone(),
        }),
        _ => Ok(()),
    }
}

/// Two URLs of one server would count it twice, and leave out the one that was meant.
fn check_urls(nodes: &Nodes) -> Result<(), Error> {
    if nodes.from.is_same_server(&nodes.to) {
        return Err(Error::OneNode {
            url: nodes.to.to_string(),
        });
    }
    let is_known = |(at, it): &(usize, &Conductor)| {
        nodes.conductors[..*at]
            .iter()
            .any(|other| it.is_same_server(other))
    };
    match nodes.conductors.iter().enumerate().find(is_known) {
        Some((_, again)) => Err(Error::OneConductor {
            url: again.to_string(),
        }),
        None => Ok(()),
    }
}

impl Side {
    fn of(node: &OpNode) -> Result<Side, Error> {
        let failed = |hint: &'static str| {
            move |cause: RpcError| {
                let found = cause.refusal().and_then(|_| node.program());
                let is_refused = cause.refusal().is_some();
                let other = Error::of_program(node.to_string(), "an op-node", found);
                other.unwrap_or(if is_refused {
                    Error::NoMethod {
                        cause: cause.to_string(),
                        hint,
                    }
                } else {
                    cause.into()
                })
            }
        };
        // First, because admin calls are those that may not be allowed.
        let is_active = node.is_active().map_err(failed(
            "restart op-node with --rpc.enable-admin. If it is the active sequencer, do not add --conductor.* flags, because op-node would then start with sequencing stopped",
        ))?;
        let has_conductor = node
            .has_conductor()
            .map_err(failed("upgrade op-node to v1.9.4 or later"))?;
        let peer = node.peer();
        let is_direct = peer.as_ref().is_some_and(|peer| node.is_direct(peer));
        let (url, head, chain, obstacle) = (node.to_string(), node.head()?, node.chain()?, None);
        Ok(Side {
            url,
            is_active,
            has_conductor,
            head,
            chain,
            peer,
            is_direct,
            obstacle,
        })
    }
}

impl Member {
    fn of(conductor: &Conductor) -> Result<Member, Error> {
        let ask = || -> Result<Member, RpcError> {
            let leads = conductor.leads()?;
            Ok(Member {
                url: conductor.to_string(),
                leads,
                leader: conductor.leader()?,
                is_paused: conductor.is_paused()?,
                is_healthy: conductor.is_healthy()?,
                members: conductor.members()?,
                chain: conductor.chain().filter(|_| leads),
                sequences: leads && conductor.sequences(),
                client_error: conductor.client_error(),
            })
        };
        ask().map_err(|cause| {
            let found = cause.refusal().and_then(|_| conductor.program());
            Error::of_program(conductor.to_string(), "an op-conductor", found)
                .unwrap_or(Error::Conductor { cause })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::Hash;
    use crate::raft::{Server, Suffrage};

    fn side(url: &str, is_active: bool, has_conductor: bool) -> Side {
        let chain = Chain {
            genesis: Hash([1; 32]),
            block_seconds: 1,
        };
        let (url, head) = (
            url.to_owned(),
            Block {
                number: 7,
                hash: Hash([7; 32]),
            },
        );
        Side {
            url,
            is_active,
            has_conductor,
            head,
            chain,
            peer: None,
            is_direct: false,
            obstacle: None,
        }
    }

    fn member() -> Member {
        Member {
            url: String::new(),
            leads: false,
            leader: "b".to_owned(),
            is_paused: true,
            is_healthy: true,
            members: None,
            chain: None,
            sequences: false,
            client_error: None,
        }
    }

    /// The old one sequences alone, and two of three op-conductors run.
    fn survey() -> Survey {
        let server = |id: &str| Server {
            suffrage: Suffrage::Voter,
            id: id.to_owned(),
            address: format!("{id}:1"),
        };
        let members: Configuration = ["a", "b", "c"].map(server).into_iter().collect();
        let member = |url: &str, leads| Member {
            url: url.to_owned(),
            leads,
            members: Some(members.clone()),
            ..member()
        };
        let conductors = vec![member("b", true), member("c", false)];
        Survey {
            from: side("old", true, false),
            to: side("new", false, true),
            conductors,
        }
    }

    #[test]
    fn the_task_follows_from_who_sequences() {
        for (from, to, task) in [
            (true, false, Task::Switch),
            (false, false, Task::TakeUp),
            (false, true, Task::Finish),
        ] {
            let mut it = survey();
            (it.from.is_active, it.to.is_active) = (from, to);
            assert_eq!(it.task().unwrap(), task);
            std::mem::swap(&mut it.from.has_conductor, &mut it.to.has_conductor);
            assert_eq!(it.task().unwrap(), task, "and back");
            it.from.has_conductor = false;
            it.conductors.clear();
            assert_eq!(it.task().unwrap(), task, "without op-conductor");
        }
        let mut it = survey();
        it.to.is_active = true;
        assert!(matches!(it.task(), Err(Error::BothActive { .. })));
    }

    #[test]
    fn whatever_could_fail_later_is_refused_with_its_reason() {
        let refused = |change: &dyn Fn(&mut Survey)| {
            let mut it = survey();
            change(&mut it);
            it.task().unwrap_err()
        };
        assert!(matches!(
            refused(&|it| it.to.chain.genesis = Hash([2; 32])),
            Error::OtherChain { .. }
        ));
        assert!(matches!(
            refused(&|it| it.from.has_conductor = true),
            Error::BothHaveConductor
        ));
        let both_wait =
            |it: &mut Survey| (it.from.has_conductor, it.from.is_active) = (true, false);
        assert!(matches!(refused(&both_wait), Error::BothWait { from } if from == "old"));
        assert!(matches!(
            refused(&|it| it.to.has_conductor = false),
            Error::NoneHasConductor
        ));
        assert!(
            matches!(refused(&|it| it.conductors.clear()), Error::ConductorNeeded { node } if node == "new")
        );
        assert!(
            matches!(refused(&|it| it.conductors.reverse()), Error::NotLeader { leader, .. } if leader == "b")
        );
        assert!(matches!(
            refused(&|it| it.conductors[1].leader.clear()),
            Error::OtherLeader { .. }
        ));
        // By another name of its machine.
        assert!(
            matches!(refused(&|it| it.conductors[1].leads = true), Error::OneConductor { url } if url == "c")
        );
        let one_peer = |it: &mut Survey| {
            let peer: Peer = serde_json::from_str(r#"{"peerID": "a", "addresses": null}"#).unwrap();
            (it.to.is_active, it.from.peer, it.to.peer) = (true, Some(peer.clone()), Some(peer));
        };
        assert!(matches!(refused(&one_peer), Error::OnePeer { .. }));
        let mut third = survey();
        third.conductors[0].sequences = true;
        assert!(matches!(third.task(), Err(Error::BothActive { from, .. }) if from == "old"));
        assert_eq!(third.surplus().unwrap(), "old");
        assert!(matches!(
            refused(&|it| drop(it.conductors.pop())),
            Error::NoQuorum {
                quorum: 2,
                given: 1
            }
        ));
        assert!(matches!(
            refused(&|it| it.conductors[1].is_healthy = false),
            Error::Unhealthy { .. }
        ));
        let leaderless = |it: &mut Survey| {
            it.conductors[0].leads = false;
            it.conductors[0].leader.clear();
        };
        assert!(matches!(refused(&leaderless), Error::NoLeader { .. }));
    }

    #[test]
    fn after_a_halt_op_conductor_need_not_be_healthy() {
        let mut it = survey();
        it.from.is_active = false;
        it.conductors[0].is_healthy = false;
        assert_eq!(it.task().unwrap(), Task::TakeUp);
    }

    /// From a cluster of two to one of three.
    #[test]
    fn an_old_cluster_is_left_whole() {
        let mut it = survey();
        it.from.has_conductor = true;
        for url in ["x", "y"] {
            let server = |id: &str| Server {
                suffrage: Suffrage::Voter,
                id: id.to_owned(),
                address: format!("{id}:1"),
            };
            let members = Some(["x", "y"].map(server).into_iter().collect());
            let (url, leader) = (url.to_owned(), "x".to_owned());
            let leads = url == "x";
            it.conductors.push(Member {
                url,
                leads,
                leader,
                members,
                ..member()
            });
        }
        assert_eq!(it.task().unwrap(), Task::Switch);
        let left = it
            .conductors
            .iter()
            .filter(|member| it.is_left(member))
            .map(|it| it.url.as_str());
        assert_eq!(left.collect::<Vec<_>>(), ["x", "y"]);
        it.conductors.pop();
        assert!(matches!(it.task(), Err(Error::NotAll { all: 2, given: 1 })));
    }
}
