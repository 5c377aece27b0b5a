//! Builds a bootable cluster from backups that each hold only some of its servers.
//!
//! Hosts make their backups at different times, so together they are a state that never existed:
//! `verify` would report the older servers as rolled back. The latest backup of each voter is
//! therefore verified alone, and the cluster is the first of these that applies:
//!
//! 1. A backup that contains a quorum, and has the latest members and block version.
//! 2. New state with the members and the unsafe head of the most advanced server, if that server is
//!    a follower that has never run.
//! 3. A copy of the most advanced server for every member.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::Serialize;

use super::{StateCopy, describe_finding};
use crate::backup::{Advancement, most_advanced};
use crate::cluster::{ClusterSpec, check_existing_id};
use crate::durable::{TempDir, temp_dir};
use crate::gate::Error;
use crate::plan::Plan;
use crate::raft::{Configuration, Term};
use crate::report::{Finding, FindingId, Severity, lossy_path};
use crate::state::copy::copy_state;
use crate::state::read_server_network;
use crate::state::{Node, ServerDirs, StateDir};
use crate::verify::verify;

/// A backup that was restored to a temporary directory.
#[derive(Debug)]
pub(crate) struct RestoredBackup {
    /// The path of the backup itself.
    pub(crate) path: PathBuf,
    /// The directory with one subdirectory per server.
    pub(crate) directory: TempDir,
}

/// The backup from which the tested cluster was built, and the method.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct BackupUse {
    #[serde(serialize_with = "lossy_path")]
    pub(crate) backup: PathBuf,
    #[serde(flatten)]
    method: Method,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "method", rename_all = "snake_case")]
enum Method {
    /// The backup holds a quorum, and was used as it is.
    Unchanged,
    /// Every member got a copy of this server's state.
    Copied { server: String },
    /// The state was generated with this server's members and unsafe head.
    Generated { server: String },
}

impl fmt::Display for BackupUse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let backup = self.backup.display();
        match &self.method {
            Method::Unchanged => write!(
                f,
                "the test uses {backup}, because it has more servers; to test a later backup of \
                 one server, pass its path"
            ),
            Method::Copied { server } => {
                write!(f, "every server starts on a copy of the state of {server}")
            }
            Method::Generated { server } => write!(
                f,
                "every server starts on new state with the members and the unsafe head of \
                 {server}, which has not run yet"
            ),
        }
    }
}

/// One server of a backup, with the findings from verifying it alone.
struct VerifiedServer<'a> {
    backup: &'a RestoredBackup,
    node: Node,
    findings: Vec<Finding>,
}

impl StateCopy {
    /// Builds the cluster from `backups`, which are in `path` and are sorted with the newest first.
    ///
    /// The errors and warnings of the result include those of the servers that it does not use.
    pub(crate) fn from_backups(
        path: &Path,
        backups: &[RestoredBackup],
    ) -> anyhow::Result<StateCopy> {
        let mut servers = verify_servers(backups)?;
        let with_members = servers
            .iter()
            .filter_map(|server| Some((server, members_of(&server.node)?)));
        let (source, members) = most_advanced(with_members, |(server, _)| {
            Advancement::from_node(&server.node)
        })
        .ok_or_else(|| Error::NoMembers {
            path: path.to_owned(),
        })?;

        // Blocks of a future hard fork have no version that could be compared.
        let has_unknown_blocks = source.findings.iter().any(|finding| {
            finding.is_any(&[FindingId::CommandNotAPayload, FindingId::NewerPayloadFormat])
        });
        let with_quorum = backups.iter().find(|backup| {
            !has_unknown_blocks && holds_current_quorum(backup, &servers, &source.node)
        });
        let mut state = if let Some(backup) = with_quorum {
            // These servers are verified together instead.
            servers.retain(|server| server.backup.path != backup.path);
            StateCopy::copy(backup.directory.path())?.with_origin(backup, Method::Unchanged)
        } else {
            StateCopy::from_one_server(source, &members)?
        };
        for server in servers {
            state.add_findings(server);
        }
        Ok(state)
    }

    /// Gives all `members` the state of `source`. The result has no findings, because they would
    /// either repeat those of `source` or be caused by the copying.
    fn from_one_server(
        source: &VerifiedServer<'_>,
        members: &Configuration,
    ) -> anyhow::Result<StateCopy> {
        let node = &source.node;
        let server = node.id.clone();
        let (mut state, method) = if waits_for_initial_leader(node, members) {
            (generate_like(node, members)?, Method::Generated { server })
        } else {
            (copy_to_members(node, members)?, Method::Copied { server })
        };
        state.network = read_server_network(node);
        state.errors.clear();
        state.warnings.clear();
        Ok(state.with_origin(source.backup, method))
    }

    fn with_origin(mut self, backup: &RestoredBackup, method: Method) -> StateCopy {
        let backup = backup.path.clone();
        self.backup_use = Some(BackupUse { backup, method });
        self
    }

    fn add_findings(&mut self, server: VerifiedServer<'_>) {
        let backup = server.backup.path.display();
        for finding in server.findings {
            if finding.severity == Severity::Error {
                self.errors
                    .push(format!("{backup}: {}", describe_finding(&finding)));
            } else if finding.severity == Severity::Warning && !self.warnings.contains(&finding) {
                self.warnings.push(finding);
            }
        }
    }
}

fn verify_servers(backups: &[RestoredBackup]) -> Result<Vec<VerifiedServer<'_>>, Error> {
    let mut servers = Vec::new();
    for backup in backups {
        for dir in ServerDirs::find(backup.directory.path())?.dirs() {
            let mut report = verify(dir.path(), None, &())?;
            servers.extend(report.nodes.pop().map(|node| VerifiedServer {
                backup,
                node,
                findings: report.findings,
            }));
        }
    }
    Ok(servers)
}

/// Returns whether `backup` holds a quorum with the members and the block version of `newest`. A
/// backup from before a change of the members or a hard fork says nothing about today's cluster.
fn holds_current_quorum(
    backup: &RestoredBackup,
    servers: &[VerifiedServer<'_>],
    newest: &Node,
) -> bool {
    let Some(members) = members_of(newest) else {
        return false;
    };
    let current_voters = servers.iter().filter(|server| {
        server.backup.path == backup.path
            && members.voters().any(|voter| voter.id == server.node.id)
            && members_of(&server.node).as_ref() == Some(&members)
            && server.node.head_layout() == newest.head_layout()
    });
    current_voters.count() >= members.quorum()
}

fn members_of(node: &Node) -> Option<Arc<Configuration>> {
    node.members().map(|entry| entry.configuration)
}

/// Returns whether the server's log still ends with the temporary configuration that a plan gives
/// to a follower. A cluster of its copies would commit that configuration.
fn waits_for_initial_leader(node: &Node, members: &Configuration) -> bool {
    node.latest_configuration()
        .is_some_and(|latest| *latest.configuration != *members)
}

/// Generates the state of `members`, with the unsafe head of `node`.
fn generate_like(node: &Node, members: &Configuration) -> anyhow::Result<StateCopy> {
    let leader = members.voters().next().map_or("", |voter| &voter.id);
    let spec = ClusterSpec::from_members(members, leader, Term(1))?;
    if node.head.is_none() {
        return StateCopy::from_plan(&Plan::new(&spec));
    }
    let Some(head) = node.read_head_envelope() else {
        anyhow::bail!("the unsafe head of {} cannot be read", node.id);
    };
    StateCopy::from_plan(&Plan::new(&spec).with_payload(&head))
}

/// Copies the state of `node` for each member whose id can be the name of a directory.
fn copy_to_members(node: &Node, members: &Configuration) -> Result<StateCopy, Error> {
    let root = temp_dir("gate").map_err(Error::Copy)?;
    let source = StateDir::new(node.path.clone());
    for member in &members.servers {
        if check_existing_id(&member.id).is_ok() {
            copy_state(&source, &root.path().join(&member.id)).map_err(Error::Copy)?;
        }
    }
    let report = verify(root.path(), None, &())?;
    let mut state = StateCopy::prepare(root, &report, &node.path)?;
    // All logs are equal, so any voter can win.
    state.candidates = members.voters().map(|voter| voter.id.clone()).collect();
    Ok(state)
}
