//! Outcome that a call would have: the servers that it would write, replace and leave alone in the
//! output directory.

use std::path::{Path, PathBuf};
use std::{fs, io};

use super::{
    Change, Error, HasRun, WriteOptions, check_new, check_only, files, planned_cluster_file, stays,
};
use crate::cluster::{CLUSTER_FILE, ClusterFile};
use crate::durable::{self, IoError, Root};
use crate::plan::{Plan, StateFiles};
use crate::state::dir::{self, StateDir};
use crate::state::{
    Depth, Node, Part, has_state, is_empty, is_state, others_in, read_cluster_file,
    refuse_inside_server,
};

/// Outcome that a call would have.
#[derive(Debug)]
pub(super) struct Judged {
    pub nodes: Vec<Change>,
    pub cluster_file: Change,
    pub run: Vec<HasRun>,
    pub foreign: Vec<String>,
}

impl Judged {
    /// Refuses to replace other state, unless the options allow that. Changes nothing.
    pub(super) fn of(
        plan: &Plan<'_>,
        root: &Root,
        options: &WriteOptions<'_>,
    ) -> Result<Judged, Error> {
        check_only(plan, options.only)?;
        // All are made in the same directory.
        if let Some(id) = options
            .only
            .or(plan.roles().next().map(|(server, _)| server.id.as_str()))
        {
            refuse_inside_server(&root.path().join(id))?;
        }
        let earlier = plan.of_earlier_releases();
        let (mut existing, mut run) = (Vec::new(), Vec::new());
        let mut nodes = Vec::new();
        for (server, role) in plan.roles() {
            let id = &server.id;
            if options.only.is_some_and(|only| only != id) {
                nodes.push(Change::Skipped);
                continue;
            }
            let directory = root.path_after(id);
            let find = |plan: &Plan<'_>| {
                find_node(|| files(&plan.node(server, role), options), &directory)
            };
            let mut found = find(plan)?;
            if let Found::Other(_) = found
                && let known @ (Found::Same | Found::Part) = find(&earlier)?
            {
                found = known;
            }
            if let Found::Other(files) = &found {
                // By their lasting names, wherever they are now.
                let names = files
                    .iter()
                    .filter_map(|file| file.strip_prefix(&directory).ok());
                existing.extend(names.map(|name| root.path().join(id).join(name)));
                run.extend(has_run(id, &directory));
            }
            if !matches!(found, Found::Same) {
                check_replaceable(root, id)?;
            }
            nodes.push(if matches!(found, Found::Same) {
                Change::Unchanged
            } else {
                Change::Written
            });
        }
        let described = [plan, &earlier].map(|plan| planned_cluster_file(plan, options));
        let cluster_file = match find_cluster_file(&described, &root.path_after(CLUSTER_FILE))? {
            Found::Same => Change::Unchanged,
            Found::Nothing | Found::Part => Change::Written,
            Found::Other(files) => {
                existing.extend(files.iter().map(|_| root.path().join(CLUSTER_FILE)));
                Change::Written
            }
        };
        if cluster_file == Change::Written {
            root.check_replaceable(CLUSTER_FILE, is_state)?;
        }
        let members = plan
            .spec()
            .configuration()
            .servers
            .iter()
            .map(|server| server.id.as_str());
        let foreign = others_in(root.path(), members)?;
        if !existing.is_empty() && !options.force {
            if run.is_empty() {
                // cluster.json may describe servers that are not in the plan.
                run = run_beside(foreign.into_iter(), root);
            }
            return Err(Error::Existing {
                files: existing,
                run,
            });
        }
        if let Some(only) = options
            .only
            .filter(|_| !options.force && nodes.contains(&Change::Written))
        {
            let skipped = plan
                .roles()
                .map(|(server, _)| server.id.clone())
                .filter(|id| id != only);
            let run = run_beside(skipped, root);
            if !run.is_empty() {
                return Err(Error::BesideRun {
                    id: only.to_owned(),
                    run,
                });
            }
        }
        if nodes.contains(&Change::Written) {
            check_new(plan)?;
        }
        Ok(Judged {
            nodes,
            cluster_file,
            run,
            foreign,
        })
    }
}

/// Present content of a planned path.
enum Found {
    Nothing,
    Same,
    /// Some of the planned files, and nothing else.
    Part,
    Other(Vec<PathBuf>),
}

/// A server's directory must be one that can be moved as a whole, and not be half replaced itself.
fn check_replaceable(root: &Root, id: &str) -> Result<(), Error> {
    stays(root, id)?;
    match durable::interrupted([root.path().join(id).as_path()])? {
        Some(stage) => Err(durable::Error::Pending { stage }.into()),
        None => Ok(()),
    }
}

/// The state in `directory`, if it has run; state that can't be read may have.
fn has_run(id: &str, directory: &Path) -> Option<HasRun> {
    if has_state(directory).is_ok_and(|has_state| !has_state) {
        return None;
    }
    let node = Node::look(&StateDir::new(directory), Depth::Content)
        .ok()
        .filter(Node::is_readable);
    let (node, id) = (node.as_ref(), id.to_owned());
    let (term, last_index) = node
        .map(|node| (node.stable.term().0, node.last().0.0))
        .unzip();
    let block = node.and_then(|node| Some(node.head?.head.number));
    node.is_none_or(Node::has_run).then_some(HasRun {
        id,
        term,
        last_index,
        block,
    })
}

/// Present content of `directory`, the place of a node whose files `planned` makes.
fn find_node(
    planned: impl FnOnce() -> Result<StateFiles, Error>,
    directory: &Path,
) -> Result<Found, Error> {
    let dir = StateDir::new(directory);
    match fs::symlink_metadata(dir.path()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Found::Nothing),
        Ok(metadata) if !metadata.is_dir() => return Ok(Found::Other(vec![dir.path().to_owned()])),
        _ => {}
    }
    let mut names = dir.contents()?.unwrap_or_default();
    // Each new volume has lost+found, and one may be mounted where the snapshots will be.
    names.retain(|name| match Part::of(name) {
        Part::LostFound => false,
        Part::Snapshots => !is_empty(&dir.snapshots_path()),
        _ => true,
    });
    if names.is_empty() {
        return Ok(Found::Nothing);
    }
    let planned = planned()?;
    let mut others = Vec::new();
    for name in &names {
        let path = dir.path().join(name);
        let same = match Part::of(name) {
            Part::Log => holds(&path, &planned.log)?,
            Part::Stable => holds(&path, &planned.stable)?,
            _ => false,
        };
        if !same {
            others.push(path);
        }
    }
    Ok(match (others.is_empty(), names.len()) {
        (false, _) => Found::Other(others),
        (true, 2) => Found::Same,
        (true, _) => Found::Part,
    })
}

fn find_cluster_file(planned: &[ClusterFile], path: &Path) -> Result<Found, Error> {
    match read_cluster_file(path) {
        Ok(None) => Ok(Found::Nothing),
        Ok(Some(Ok(found))) if planned.iter().any(|planned| found.is_same_state(planned)) => {
            Ok(Found::Same)
        }
        Err(error) if error.source.kind() != io::ErrorKind::InvalidInput => {
            Err(dir::Error::Io(error).into())
        }
        _ => Ok(Found::Other(vec![path.to_owned()])),
    }
}

/// Whether the file at `path` has exactly these bytes. A store of a cluster that has run may be
/// large: it isn't read.
fn holds(path: &Path, bytes: &[u8]) -> Result<bool, dir::Error> {
    let fail = IoError::when("reading", path);
    let metadata = fs::symlink_metadata(path).map_err(&fail)?;
    Ok(metadata.is_file()
        && metadata.len() == bytes.len() as u64
        && fs::read(path).map_err(&fail)? == bytes)
}

/// The servers that have run of those in `root` whose directories the call leaves alone.
fn run_beside(left: impl Iterator<Item = String>, root: &Root) -> Vec<HasRun> {
    left.filter_map(|id| has_run(&id, &root.path_after(&id)))
        .collect()
}
