//! The `own-log`, `rollback-log` and `vote` checks: a release must load the state that the previous
//! release, or the release itself, left.
//!
//! A running cluster hides a release that discards its state, because the leader refills the
//! emptied server. So the release is also started on a copy of that state, in a network in which it
//! cannot reach any peer.

use std::path::Path;

use futures_util::future::join_all;

use super::launch::{PAUSED_FLAG, Profile};
use super::server_files::read_state;
use super::start::describe_difference;
use super::{CheckContext, CheckResult, SavedState, Side, ensure_running, fail};
use crate::durable::temp_dir;
use crate::gate::cluster::conductor_cluster::ConductorCluster;
use crate::gate::cluster::conductor_image::{ConductorImage, ROLLUP_CONFIG_PATH};
use crate::gate::cluster::node_spec::{NodeCommand, NodeSpec, RaftAddress};
use crate::gate::cluster::sequencer_containers::{ChainHead, SequencerUrls};
use crate::gate::container::Storage;
use crate::gate::docker::network::Network;
use crate::gate::settings::Phase;
use crate::gate::{Error, Image, poll_until};

/// The name under which the logs list the stub that the isolated servers share. Other stubs are
/// listed under the id of their server.
const SHARED_STUB_OWNER: &str = "all servers";

/// The values of a server's state that never decrease while it runs alone.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Watermarks {
    /// The last index in the log or in the newest snapshot.
    last_index: u64,
    term: u64,
    /// The term of the last vote, or 0 if there is none.
    vote_term: u64,
    /// The candidate that got the last vote.
    candidate: Option<Vec<u8>>,
    /// The number of the unsafe head.
    head_number: Option<u64>,
}

impl Watermarks {
    /// Reads the watermarks from a server's directory. An unreadable state fails the check.
    fn read(directory: &Path) -> CheckResult<Watermarks> {
        let node = read_state(directory)?;
        let (last_index, _) = node.last();
        Ok(Watermarks {
            last_index: last_index.0,
            term: node.stable.current_term.map_or(0, |term| term.0),
            vote_term: node.stable.last_vote_term.map_or(0, |term| term.0),
            candidate: node.stable.last_vote_cand,
            head_number: node.head.map(|stored| stored.head.number),
        })
    }

    /// Describes what was lost since `before`, if anything was.
    fn describe_loss(&self, before: &Watermarks) -> Option<String> {
        if self.last_index < before.last_index {
            Some(format!(
                "its last index went from {} to {}",
                before.last_index, self.last_index
            ))
        } else if self.term < before.term {
            Some(format!(
                "its term went from {} to {}",
                before.term, self.term
            ))
        } else if self.vote_term < before.vote_term
            || (self.vote_term == before.vote_term && self.candidate != before.candidate)
        {
            Some(format!("its vote of term {} was lost", before.vote_term))
        } else if self.head_number < before.head_number {
            Some("its unsafe head was lost".to_owned())
        } else {
            None
        }
    }
}

impl CheckContext<'_> {
    pub(super) async fn check_own_log(&mut self) -> CheckResult {
        self.load_replaced_states(Side::New).await
    }

    pub(super) async fn check_rollback_log(&mut self) -> CheckResult {
        self.load_replaced_states(Side::Old).await
    }

    /// Checks every server that the last round replaced.
    async fn load_replaced_states(&mut self, side: Side) -> CheckResult {
        let servers = std::mem::take(&mut self.replaced);
        self.check_isolated_load(side, &servers).await?;
        Ok("every server loaded its own log without peers".to_owned())
    }

    /// Checks that the servers store their votes, and keep all of their state across a restart.
    pub(super) async fn check_vote(&mut self) -> CheckResult {
        let leader = self.wait_for_leader().await?;
        self.stop_cluster().await?;
        let mut servers = Vec::new();
        for id in &self.state.nodes {
            let server = SavedState {
                id: id.clone(),
                state_root: temp_dir("gate")?,
            };
            self.cluster.copy_out(id, &server.state_dir()).await?;
            servers.push(server);
        }
        self.start_cluster(Profile::Checks).await?;

        // The leader that wrote the last entry was elected by a quorum, in that entry's term.
        let mut vote_terms = Vec::new();
        let mut election_term = 0;
        for server in &servers {
            let node = read_state(&server.state_dir())?;
            vote_terms.push(node.stable.last_vote_term.map_or(0, |term| term.0));
            if server.id == leader {
                election_term = node.log.last.map_or(0, |(_, term)| term.0);
            }
        }
        let vote_count = vote_terms
            .iter()
            .filter(|term| **term >= election_term)
            .count();
        if vote_count < self.state.members.quorum() {
            return fail(format!(
                "a leader was elected in term {election_term}, but only {vote_count} of {} \
                 servers stored their vote",
                servers.len()
            ));
        }

        self.check_isolated_load(Side::New, &servers).await?;
        self.expect_recovery("all servers restarted").await?;
        Ok("every server kept its vote, term and log without peers".to_owned())
    }

    /// Starts the release of `side` on the saved states, in a network of its own and with all of
    /// the user's settings.
    pub(super) async fn check_isolated_load(
        &mut self,
        side: Side,
        servers: &[SavedState],
    ) -> CheckResult<()> {
        let mut isolated = ConductorCluster::new(Network::create().await?);
        let program = self.program(side).in_phase(Phase::Boot);
        let result = self
            .load_in_isolation(&mut isolated, &program, servers)
            .await;
        if result.is_err() {
            self.isolated_logs = format!(
                "==== servers started in isolation\n{}",
                isolated.logs().await
            );
        }
        let removal = isolated.tear_down().await;
        result.map_err(|error| {
            error.after(&format!("{} was started without peers", self.target(side)))
        })?;
        Ok(removal?)
    }

    /// Starts the servers without peers, and fails if one reports other members, is not paused, or
    /// discards part of its state.
    async fn load_in_isolation(
        &self,
        isolated: &mut ConductorCluster,
        program: &ConductorImage,
        servers: &[SavedState],
    ) -> CheckResult<()> {
        self.start_isolated(isolated, program, servers).await?;
        let checks = servers
            .iter()
            .map(|server| self.check_isolated_server(isolated, program, server));
        // The first failure is that of the first server, whichever finishes first.
        join_all(checks).await.into_iter().collect()
    }

    /// Checks one server that runs without peers, and kills it.
    async fn check_isolated_server(
        &self,
        isolated: &ConductorCluster,
        program: &ConductorImage,
        server: &SavedState,
    ) -> CheckResult<()> {
        let id = &server.id;
        // The membership shows that the server opened its state, and the files show that it
        // kept all of it.
        let members = poll_until(self.options.timeout, || async {
            ensure_running(isolated).await?;
            CheckResult::Ok(isolated.members(id).await.ok())
        });
        let Some(members) = members.await? else {
            return fail(format!(
                "{id} did not report its members within {} s",
                self.timeout_secs()
            ));
        };
        if let Some(difference) = describe_difference(&members, &self.expected_members()) {
            return fail(format!("{id} {difference}"));
        }

        if program.supports(PAUSED_FLAG) {
            self.expect_started_paused(isolated, id).await?;
        }

        let root = temp_dir("gate")?;
        let copy = root.path().join(id);
        isolated.kill(id).await?;
        isolated.copy_out(id, &copy).await?;
        let before = Watermarks::read(&server.state_dir())?;
        if let Some(loss) = Watermarks::read(&copy)?.describe_loss(&before) {
            return fail(format!("{id} discarded state: {loss}"));
        }
        Ok(())
    }

    /// Starts one stub for all isolated servers, which can share it because they are paused.
    async fn start_shared_stub(
        &self,
        isolated: &mut ConductorCluster,
    ) -> Result<SequencerUrls, Error> {
        let image = Image::stub(&|_| ()).await?;
        isolated
            .start_stub(
                &image,
                SHARED_STUB_OWNER,
                self.head_payload(),
                ChainHead::Seeded,
            )
            .await?;
        Ok(isolated.sequencer(SHARED_STUB_OWNER)?.urls())
    }

    /// Starts each server under a host name that is not in the configuration, so that no server
    /// finds another.
    async fn start_isolated(
        &self,
        isolated: &mut ConductorCluster,
        program: &ConductorImage,
        servers: &[SavedState],
    ) -> Result<(), Error> {
        let urls = if program.is_raft_only() {
            SequencerUrls::default()
        } else {
            self.start_shared_stub(isolated).await?
        };

        let hosts: Vec<String> = (1..=servers.len())
            .map(|number| format!("isolated-{number}.gate.test"))
            .collect();
        let directories: Vec<_> = servers.iter().map(SavedState::state_dir).collect();
        // The flag would hide that the release ignores the user's variable.
        let flags: &[&str] = if program.settings.starts_paused() {
            &[]
        } else {
            &[PAUSED_FLAG]
        };
        let mut commands = Vec::new();
        for (index, server) in servers.iter().enumerate() {
            let port = self.state.address(&server.id)?.port;
            let node = NodeSpec {
                id: &server.id,
                address: RaftAddress {
                    host: &hosts[index],
                    port,
                },
                storage: Storage::Copy(&directories[index]),
            };
            commands.push(NodeCommand {
                node,
                arguments: program.arguments(&node, &urls, flags),
            });
        }
        isolated
            .start_containers(
                &program.image,
                commands,
                &[(ROLLUP_CONFIG_PATH, &program.rollup_config)],
            )
            .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_decrease_is_a_loss_and_progress_is_not() {
        let before = Watermarks {
            last_index: 20,
            term: 5,
            vote_term: 5,
            candidate: Some(b"a".to_vec()),
            head_number: Some(110),
        };
        assert_eq!(before.describe_loss(&before), None);
        assert_eq!(
            Watermarks {
                last_index: 21,
                term: 6,
                vote_term: 6,
                candidate: Some(b"b".to_vec()),
                ..before.clone()
            }
            .describe_loss(&before),
            None
        );
        for after in [
            Watermarks {
                last_index: 19,
                ..before.clone()
            },
            Watermarks {
                vote_term: 0,
                ..before.clone()
            },
            Watermarks {
                candidate: None,
                ..before.clone()
            },
            Watermarks {
                term: 0,
                ..before.clone()
            },
            Watermarks {
                head_number: None,
                ..before.clone()
            },
        ] {
            assert!(after.describe_loss(&before).is_some(), "{after:?}");
        }
    }
}
