//! The `own-log` and `rollback-log` checks: a release must load the state that the previous release
//! left.
//!
//! A running cluster hides a release that discards its state, because the leader refills the
//! emptied server. So the release is also started on a copy of that state, in a network in which it
//! cannot reach any peer.

use std::path::Path;

use super::start::describe_difference;
use super::{CheckContext, CheckResult, Direction, ReplacedServer, ensure_running, fail};
use crate::gate::conductor_cluster::ConductorCluster;
use crate::gate::conductor_image::{ConductorImage, ROLLUP_CONFIG_PATH};
use crate::gate::container::Storage;
use crate::gate::network::Network;
use crate::gate::node_spec::{NodeCommand, NodeSpec, RaftAddress};
use crate::gate::sequencer_containers::{ChainHead, SequencerUrls};
use crate::gate::temp_dirs::create_temp_dir;
use crate::gate::{Error, Image, poll_until};
use crate::report::with_sources;
use crate::state::{CheckLevel, Node, StateDir};

/// The name under which the logs list the stub that the isolated servers share. Other stubs are
/// listed under the id of their server.
const SHARED_STUB_OWNER: &str = "all servers";

/// The values of a server's state that never decrease while it runs alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Watermarks {
    /// The last index in the log or in the newest snapshot.
    last_index: u64,
    term: u64,
    /// The number of the unsafe head.
    head_number: Option<u64>,
}

impl Watermarks {
    /// Reads the watermarks from a server's directory. An unreadable state fails the check.
    fn read(directory: &Path) -> CheckResult<Watermarks> {
        let node = match Node::read(StateDir::new(directory), CheckLevel::Content, &mut |_| {}) {
            Ok(node) => node,
            Err(error) => {
                return fail(format!("the state is unreadable: {}", with_sources(&error)));
            }
        };
        let log_index = node.log.last.map_or(0, |(index, _)| index.0);
        let snapshot_index = node
            .snapshots
            .listed
            .first()
            .map_or(0, |snapshot| snapshot.index.0);
        Ok(Watermarks {
            last_index: log_index.max(snapshot_index),
            term: node.stable.current_term.map_or(0, |term| term.0),
            head_number: node.head.map(|stored| stored.head.number),
        })
    }

    /// Describes what was lost since `before`, if anything was.
    fn describe_loss(self, before: Watermarks) -> Option<String> {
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
        } else if self.head_number < before.head_number {
            Some("its unsafe head was lost".to_owned())
        } else {
            None
        }
    }
}

impl CheckContext<'_> {
    /// Checks every server that the last round replaced.
    pub(super) async fn check_own_log(&mut self, direction: Direction) -> CheckResult {
        let servers = std::mem::take(&mut self.replaced);
        let mut isolated = ConductorCluster::new(Network::create().await?);
        let result = self
            .load_in_isolation(&mut isolated, self.program(direction), &servers)
            .await;
        if result.is_err() {
            self.isolated_logs = format!(
                "==== servers started in isolation\n{}",
                isolated.logs().await
            );
        }
        let removal = isolated.tear_down().await;
        result.map_err(|error| {
            error.after(&format!(
                "{} was started without peers",
                self.target_name(direction)
            ))
        })?;
        removal?;
        Ok("every server loaded its own log without peers".to_owned())
    }

    /// Starts the servers without peers, and fails if one reports other members or discards part of
    /// its state.
    async fn load_in_isolation(
        &self,
        isolated: &mut ConductorCluster,
        program: &ConductorImage,
        servers: &[ReplacedServer],
    ) -> CheckResult<()> {
        self.start_isolated(isolated, program, servers).await?;
        let isolated = &*isolated;
        let copies = create_temp_dir()?;
        for server in servers {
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

            let copy = copies.path().join(id);
            isolated.kill(id).await?;
            isolated.copy_out(id, &copy).await?;
            let before = Watermarks::read(&server.state_dir())?;
            if let Some(loss) = Watermarks::read(&copy)?.describe_loss(before) {
                return fail(format!("{id} discarded state: {loss}"));
            }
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
                self.state.head_payload(),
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
        servers: &[ReplacedServer],
    ) -> Result<(), Error> {
        let urls = if program.is_raft_only() {
            SequencerUrls::default()
        } else {
            self.start_shared_stub(isolated).await?
        };

        let hosts: Vec<String> = (1..=servers.len())
            .map(|number| format!("isolated-{number}.gate.test"))
            .collect();
        let directories: Vec<_> = servers.iter().map(ReplacedServer::state_dir).collect();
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
                arguments: program.arguments(&node, &urls, &["--paused"]),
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
            head_number: Some(110),
        };
        assert_eq!(before.describe_loss(before), None);
        assert_eq!(
            Watermarks {
                last_index: 21,
                term: 6,
                ..before
            }
            .describe_loss(before),
            None
        );
        for after in [
            Watermarks {
                last_index: 19,
                ..before
            },
            Watermarks { term: 0, ..before },
            Watermarks {
                head_number: None,
                ..before
            },
        ] {
            assert!(after.describe_loss(before).is_some(), "{after:?}");
        }
    }
}
