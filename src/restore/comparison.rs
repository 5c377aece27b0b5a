//! Comparison of the present state with the restored one, and the guards that look at both.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::destination::Destinations;
use super::rewrite_members::NewNames;
use super::stage::Staged;
use super::{Error, FileChange, NodeChange, Rename, RestoreOptions, RestorePlan, safety_checks};
use crate::backup::{NodeEntry, NodeInfo};
use crate::durable::{self, IoError};
use crate::raft::{Configuration, ConfigurationAt, Index, META_FILE, STATE_FILE, Server};
use crate::report::{Finding, with_sources};
use crate::state::dir::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use crate::state::entries::{Entries, head};
use crate::state::{Depth, Node, Servers, StateDir, has_state};

pub(super) struct Comparison<'a> {
    /// All servers of the backup, including those that are not restored.
    pub(super) nodes: &'a [NodeEntry],
    pub(super) place: &'a Destinations,
    pub(super) staged: &'a Staged,
    pub(super) options: &'a RestoreOptions<'a>,
}

/// Present state of a server.
#[derive(Default)]
struct Now {
    node: Option<Node>,
    unreadable: Option<String>,
}

/// The cluster of a server that is there, beside that of the backup.
struct Kinship {
    /// Whether they have one history, in which a server can go back.
    is_compared: bool,
    /// The finding about another cluster, and the names by which the backup can take its place.
    other: Option<(Finding, Option<Rename>)>,
}

impl Comparison<'_> {
    /// Adds the servers, the files and all findings to the plan. Returns the names under which the
    /// backup can take the place of another cluster that is there. `files` are the paths and
    /// lengths of the files that would be written.
    pub(super) fn add_to(
        &self,
        plan: &mut RestorePlan,
        files: Vec<(PathBuf, u64)>,
    ) -> Result<Option<Rename>, Error> {
        let names = self.servers(plan)?;
        plan.files = self.files(files);
        let (found, report) = (&self.staged.found, &self.staged.report);
        plan.findings.extend(safety_checks::verification(
            &[&found[..], &report.findings].concat(),
        ));
        plan.findings.extend(safety_checks::gap(&report.findings));
        plan.findings
            .extend(found.iter().chain(&report.findings).cloned());
        Ok(names)
    }

    fn servers(&self, plan: &mut RestorePlan) -> Result<Option<Rename>, Error> {
        let (report, rename) = (&self.staged.report, self.options.rename);
        let peers = self.peers()?;
        let mut has_run = peers.iter().any(Node::has_run);
        let (mut is_older, mut backs, mut other) = (false, Vec::new(), None);
        let mut configurations: Vec<ConfigurationAt> = peers
            .iter()
            .filter_map(|node| self.renamed(node.latest_configuration()?))
            .collect();
        configurations.extend(report.nodes.iter().filter_map(Node::latest_configuration));
        // A server that was removed is restored with the others as it was.
        let is_alone = self.place.nodes.len() == 1;
        for (id, name) in &self.place.nodes {
            let staged = report.nodes.iter().find(|node| node.id == *name);
            let after = staged.map(NodeInfo::from);
            let directory = self.place.places.dir(name).path().to_owned();
            let now = self.now(name)?;
            has_run |=
                staged.is_some_and(Node::has_run) || now.node.as_ref().is_some_and(Node::has_run);
            configurations.extend(
                now.node
                    .as_ref()
                    .and_then(|node| self.renamed(node.latest_configuration()?)),
            );
            let info = now.node.as_ref().map(NodeInfo::from);
            is_older |= info.is_none() || info != after;
            plan.findings.extend(
                now.unreadable
                    .iter()
                    .map(|reason| safety_checks::unreadable(name, reason)),
            );
            for known in now.node.iter().chain(&peers) {
                let (Some(staged), Some(after)) = (staged, &after) else {
                    break;
                };
                let kinship = self.kinship(known, staged);
                // Terms and votes that were planned are no way back.
                if kinship.is_compared && known.planned_term().is_none() {
                    let is_own = now
                        .node
                        .as_ref()
                        .is_some_and(|own| std::ptr::eq(own, known));
                    let known_info = rename.info(NodeInfo::from(known));
                    backs.extend(safety_checks::backwards(
                        name,
                        &known_info,
                        is_own,
                        known.has_run(),
                        after,
                    ));
                }
                other = other.or(kinship.other);
            }
            plan.findings.extend(safety_checks::names(
                name,
                &rename.id(id),
                staged.filter(|_| is_alone),
            ));
            let head = staged.and_then(|node| node.head).map(|stored| stored.head);
            let (id, folder, now_unreadable) = (id.clone(), directory.clone(), now.unreadable);
            // Numbers of which some are made up are not shown.
            let now = info.filter(|_| now_unreadable.is_none());
            plan.nodes.push(NodeChange {
                id,
                directory,
                folder,
                now,
                now_unreadable,
                after,
                head,
            });
        }
        let ids: Vec<String> = self
            .place
            .nodes
            .iter()
            .map(|(id, _)| rename.id(id))
            .collect();
        let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
        let missing = safety_checks::missing_voters(&configurations, &ids);
        plan.findings.extend(safety_checks::back(
            &backs,
            missing.is_empty() && peers.is_empty(),
        ));
        let (other, names) = other.unzip();
        plan.findings.extend(other);
        let has_run = has_run
            || self
                .nodes
                .iter()
                .any(|node| !node.info.snapshots.is_empty());
        if !missing.is_empty() && has_run && is_older {
            plan.findings.push(safety_checks::alone(&missing, &ids));
        }
        // A cluster that never ran has no servers elsewhere.
        let members = super::newest_members(self.nodes).filter(|_| has_run);
        plan.findings.extend(
            members.and_then(|at| safety_checks::kept_addresses(&at.configuration, rename)),
        );
        Ok(names.flatten())
    }

    /// These members in the new names.
    fn renamed(&self, mut at: ConfigurationAt) -> Option<ConfigurationAt> {
        at.configuration = Arc::new(self.options.rename.configuration(&at.configuration).ok()?);
        Some(at)
    }

    /// Compares the cluster of the server `known`, which may have the old names or the new ones,
    /// with the backup's.
    fn kinship(&self, known: &Node, staged: &Node) -> Kinship {
        let now = known
            .members()
            .filter(|at| !at.configuration.servers.is_empty());
        let (Some(now), Some(restored)) = (now, staged.members()) else {
            return Kinship {
                is_compared: true,
                other: None,
            };
        };
        let is_one = super::newest_members(self.nodes)
            .is_none_or(|backed_up| !safety_checks::are_others(&now, &backed_up));
        // All members can have moved since the backup.
        let is_compared = is_one || has_its_block(known, staged);
        let other = (!is_one && safety_checks::are_others(&now, &restored)).then(|| {
            let names = self.names_of(&now.configuration).filter(|_| !is_compared);
            (
                safety_checks::other_cluster(
                    &staged.id,
                    &known.id,
                    &now.configuration,
                    &restored.configuration,
                ),
                names,
            )
        });
        Kinship { is_compared, other }
    }

    /// The names under which the backup's members take the place of those that are there, in their
    /// order.
    fn names_of(&self, now: &Configuration) -> Option<Rename> {
        let old = super::newest_members(self.nodes).filter(|_| self.options.rename.is_empty())?;
        let pairs = |name: fn(&Server) -> &String| -> Vec<(String, String)> {
            let pairs = old.configuration.servers.iter().zip(&now.servers);
            let pairs = pairs.map(|(old, new)| (name(old).clone(), name(new).clone()));
            pairs.filter(|(old, new)| old != new).collect()
        };
        let names = Rename {
            servers: pairs(|server| &server.id),
            addresses: pairs(|server| &server.address),
        };
        (old.configuration.servers.len() == now.servers.len()).then_some(names)
    }

    /// State of the server `name` at present, or when what was interrupted is settled.
    fn now(&self, name: &str) -> Result<Now, Error> {
        let (root, places) = (self.staged.new.files.root(), &self.place.places);
        let mut now = if places.is_within && root.is_interrupted() {
            // Some of its files are still in a stage: a directory of links shows them together.
            let together = durable::temp_dir("restore")?;
            let fail = IoError::when("creating a directory in", together.path());
            for file in [LOG_FILE, STABLE_FILE, SNAPSHOTS_DIR] {
                let target = std::path::absolute(root.path_after(file)).map_err(&fail)?;
                symlink(target, together.path().join(file)).map_err(&fail)?;
            }
            read_now(together.path())?
        } else {
            read_now(places.dir_after(root, name).path())?
        };
        // Wherever it is now.
        now.node
            .iter_mut()
            .for_each(|node| name.clone_into(&mut node.id));
        Ok(now)
    }

    /// Other servers of the cluster, as far as the user named them or they are in the same
    /// directory.
    fn peers(&self) -> Result<Vec<Node>, Error> {
        let is_named = |id: &str| self.place.nodes.iter().any(|(_, name)| name == id);
        let mut dirs = Vec::new();
        for directory in self.options.peer_states {
            dirs.extend_from_slice(Servers::find(directory)?.dirs());
        }
        if self.place.is_state_dir
            && let Ok(beside) = Servers::find(&self.place.places.root)
        {
            dirs.extend(
                beside
                    .dirs()
                    .iter()
                    .filter(|dir| !is_named(dir.id()))
                    .cloned(),
            );
        }
        dirs.iter()
            .map(|dir| Ok(Node::look(dir, Depth::Content)?))
            .collect()
    }

    /// Each file that would be written, and each of raft's that would be gone.
    fn files(&self, written: Vec<(PathBuf, u64)>) -> Vec<FileChange> {
        let place = self.place;
        let size = |path: &Path| {
            place
                .places
                .root
                .join(path)
                .metadata()
                .ok()
                .filter(std::fs::Metadata::is_file)
                .map(|it| it.len())
        };
        let mut changes: Vec<FileChange> = written
            .into_iter()
            .map(|(path, len)| FileChange {
                now: size(&path),
                after: Some(len),
                path,
            })
            .collect();
        for dir in place.places.dirs() {
            let mut there = vec![dir.log_path(), dir.stable_path()];
            for snapshot in std::fs::read_dir(dir.path().join(SNAPSHOTS_DIR))
                .into_iter()
                .flatten()
                .flatten()
            {
                there.extend([META_FILE, STATE_FILE].map(|file| snapshot.path().join(file)));
            }
            for path in there {
                let Ok(path) = path.strip_prefix(&place.places.root).map(Path::to_owned) else {
                    continue;
                };
                if size(&path).is_some() && !changes.iter().any(|change| change.path == path) {
                    let after = self
                        .staged
                        .new
                        .files
                        .staged(&path)
                        .metadata()
                        .ok()
                        .map(|it| it.len());
                    changes.push(FileChange {
                        now: size(&path),
                        after,
                        path,
                    });
                }
            }
        }
        changes.sort_by(|a, b| a.path.cmp(&b.path));
        changes
    }
}

/// Whether the log of `known` has the last block of what is restored.
fn has_its_block(known: &Node, staged: &Node) -> bool {
    let Some(stored) = staged.head else {
        return false;
    };
    let Ok(mut entries) = Entries::open(&known.path, Index(stored.index)).map(Entries::one) else {
        return false;
    };
    let head = entries.next_log().ok().flatten().and_then(|log| head(&log));
    head.is_some_and(|head| head.hash == stored.head.hash)
}

fn read_now(directory: &Path) -> Result<Now, Error> {
    if !has_state(directory)? {
        return Ok(Now::default());
    }
    Ok(
        match Node::look(&StateDir::new(directory), Depth::Content) {
            Err(error) => Now {
                node: None,
                unreadable: Some(with_sources(&error)),
            },
            Ok(node) if node.is_readable() => Now {
                node: Some(node),
                unreadable: None,
            },
            Ok(node) => {
                let missing = [&node.log_store, &node.stable_store]
                    .iter()
                    .any(|store| store.file_len.is_none());
                let reason = if missing {
                    "a database is missing"
                } else {
                    "a database cannot be read completely"
                };
                Now {
                    node: Some(node),
                    unreadable: Some(reason.to_owned()),
                }
            }
        },
    )
}
