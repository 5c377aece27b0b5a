//! Opens the paths of `verify`, and sorts them into clusters.

use std::mem;
use std::path::{Path, PathBuf};

use anyhow::anyhow;

use super::host_backups::{are_separate_backups, sort_newest_first};
use super::options::CheckOptions;
use crate::cli::args::state_source::StateSource;
use crate::cli::failure::Failure;
use crate::cli::render::text::shell_quote_path;
use crate::host::ConductorProcess;
use crate::verify::group_by_cluster;

/// The arguments that hold one cluster.
pub(super) struct ClusterInput {
    /// The paths as the operator named them.
    pub dirs: Vec<PathBuf>,
    /// The state directories and the backups that those paths stand for.
    pub sources: Vec<StateSource>,
}

impl ClusterInput {
    /// Returns those of `conductors` that use this cluster's directories.
    pub(super) fn select_conductors(
        &self,
        conductors: &[ConductorProcess],
    ) -> Vec<ConductorProcess> {
        let mut own = conductors.to_vec();
        own.retain(|conductor| self.dirs.iter().any(|dir| conductor.uses_directory(dir)));
        own
    }
}

/// Opens the directories, unpacks those that are backups, and returns an input for each cluster.
pub(super) fn open_inputs(
    options: &CheckOptions,
    dirs: &[PathBuf],
) -> Result<Vec<ClusterInput>, Failure> {
    let mut sources_by_dir = Vec::new();
    for dir in dirs {
        sources_by_dir.push(StateSource::open_each_host(dir)?);
    }
    if options.preflight
        && sources_by_dir
            .iter()
            .flatten()
            .any(StateSource::is_unpacked)
    {
        let error = anyhow!(
            "--preflight cannot be used with a backup, because op-conductor does not start from one"
        );
        return Err(
            Failure::new(error).hint("give the server's state directory, or remove --preflight")
        );
    }

    let paths: Vec<Vec<&Path>> = sources_by_dir
        .iter()
        .map(|sources| sources.iter().map(StateSource::path).collect())
        .collect();
    let mut inputs = Vec::new();
    for positions in group_by_cluster(&paths) {
        let mut input = ClusterInput {
            dirs: Vec::new(),
            sources: Vec::new(),
        };
        for position in positions {
            input.dirs.push(dirs[position].clone());
            input
                .sources
                .extend(mem::take(&mut sources_by_dir[position]));
        }
        if input.dirs.len() > 1 && are_separate_backups(&input.sources) {
            sort_newest_first(&mut input.sources);
        }
        inputs.push(input);
    }
    Ok(inputs)
}

/// Refuses the flags that cannot describe the several clusters of `inputs`.
pub(super) fn refuse_flags_for_one_cluster(
    options: &CheckOptions,
    inputs: &[ClusterInput],
) -> Result<(), Failure> {
    let flag = if options.clients.is_given() {
        "--execution-rpc"
    } else if options.html.is_some() {
        "--html"
    } else {
        return Ok(());
    };
    let first_dirs = inputs.iter().take(1).flat_map(|input| &input.dirs);
    let first_dirs: Vec<String> = first_dirs.map(|dir| shell_quote_path(dir)).collect();
    let error = anyhow!(
        "{flag} applies to one cluster, but these paths hold {} clusters",
        inputs.len()
    );
    Err(Failure::new(error).hint(format!(
        "run `verify` once for each cluster. The first is in {}",
        first_dirs.join(" ")
    )))
}
