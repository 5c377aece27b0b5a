//! Remains of runs on the daemon: containers and networks of a run that was killed, and images.

use std::collections::HashMap;
use std::path::Path;

use futures_util::future::join_all;
use rustix::process::{Pid, test_kill_process};
use tempfile::TempDir;
use testcontainers::bollard::Docker;
use testcontainers::bollard::query_parameters::{
    ListImagesOptionsBuilder, ListNetworksOptionsBuilder, RemoveImageOptionsBuilder,
};

use super::network::{HOME, KEPT, SINCE, client, home, labelled, sweep};
use super::{Error, LABEL};
use crate::durable::{self, IoError, Sha256};

/// No run takes so long, in seconds: what is older is of one that was killed, wherever that was.
const LONGEST_RUN: i64 = 12 * 60 * 60;
/// Names of the images that are built here begin so.
const PREFIX: &str = "op-conductor-init/";
/// Label of every image that is built here.
const MANAGED: &str = "op-conductor-init.managed=true";

/// Numbers of runs and images that were removed.
#[derive(Debug, Default)]
pub(crate) struct Removed {
    /// Runs whose containers and networks were left.
    pub runs: usize,
    /// Images.
    pub images: usize,
    /// Bytes of these images.
    pub bytes: u64,
    /// Images that stay because something uses them, and why.
    pub left: Vec<String>,
}

/// A temporary directory. When this run is killed, a later one removes it.
pub(super) fn temp_dir() -> Result<TempDir, IoError> {
    durable::temp_dir(&format!("{}oci{}", place(), std::process::id()))
}

/// The names of temporary directories that are made here begin so: on another machine, the numbers
/// mean other processes.
fn place() -> String {
    let mut hash = Sha256::default();
    hash.update(home());
    format!("gate-{}-", &hash.finish()[..12])
}

/// Removes what killed runs left in this directory for temporary files.
fn sweep_temporary(directory: &Path) {
    let place = format!("op-conductor-init-{}", place());
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let run = name.to_str().and_then(|name| name.strip_prefix(&place));
        if run.is_some_and(|run| !is_alive(run)) {
            // It is less than what this run is for.
            let _ = std::fs::remove_dir_all(entry.path());
        }
    }
}

/// Removes the temporary files, containers and networks that killed runs left; the number of those
/// with networks.
///
/// # Errors
/// Docker failed.
pub(crate) async fn sweep_dead() -> Result<usize, Error> {
    sweep_temporary(&std::env::temp_dir());
    sweep_where(&client().await?, |labels| {
        labels.get(KEPT).is_none_or(|kept| kept != "true")
    })
    .await
}

/// Removes the same, what was to be kept, and all images that were built.
///
/// # Errors
/// Docker failed.
pub(crate) async fn remove_all() -> Result<Removed, Error> {
    let docker = client().await?;
    let mut removed = Removed {
        runs: sweep_where(&docker, |_| true).await?,
        ..Removed::default()
    };
    for image in docker
        .list_images(Some(
            ListImagesOptionsBuilder::new()
                .filters(&labelled(MANAGED))
                .build(),
        ))
        .await?
    {
        // By the names that were given here: whoever gave it another one wants to keep it. Not
        // forced: another run may use it.
        let ours = image
            .repo_tags
            .iter()
            .filter(|tag| tag.starts_with(PREFIX))
            .cloned();
        let is_nameless = image.repo_tags.iter().all(|tag| tag.starts_with("<none>"));
        let names: Vec<String> = if is_nameless {
            vec![image.id]
        } else {
            ours.collect()
        };
        let options = || Some(RemoveImageOptionsBuilder::new().build());
        let gone = join_all(
            names
                .iter()
                .map(|name| docker.remove_image(name, options(), None)),
        )
        .await;
        let failed = names
            .iter()
            .zip(gone)
            .filter_map(|(name, gone)| Some(format!("{name}: {}", gone.err()?)));
        let left: Vec<String> = failed.collect();
        if left.is_empty() && !names.is_empty() {
            removed.images += 1;
            removed.bytes += u64::try_from(image.size).unwrap_or_default();
        }
        removed.left.extend(left);
    }
    Ok(removed)
}

/// Sweeps up after those runs that have ended and that are wanted.
async fn sweep_where(
    docker: &Docker,
    wanted: impl Fn(&HashMap<String, String>) -> bool,
) -> Result<usize, Error> {
    let (label, home) = (labelled(LABEL), home());
    let wanted = |labels: &HashMap<String, String>| has_ended(labels, &home) && wanted(labels);
    let networks = docker
        .list_networks(Some(
            ListNetworksOptionsBuilder::new().filters(&label).build(),
        ))
        .await?;
    let mut swept = 0;
    for labels in networks
        .into_iter()
        .filter_map(|network| network.labels)
        .filter(wanted)
    {
        if let Some(name) = labels.get(LABEL) {
            sweep(docker, name).await?;
            swept += 1;
        }
    }
    Ok(swept)
}

/// Whether the run that made a network with these labels has ended, as seen from `home`.
fn has_ended(labels: &HashMap<String, String>, home: &str) -> bool {
    let since = labels
        .get(SINCE)
        .and_then(|since| since.parse::<i64>().ok());
    let is_old = since.is_some_and(|since| {
        jiff::Timestamp::now().as_second().saturating_sub(since) > LONGEST_RUN
    });
    let is_here = labels.get(HOME).is_some_and(|made| made == home);
    is_old || is_here && labels.get(LABEL).is_some_and(|name| !is_alive(name))
}

/// Whether the process that named this site runs; one that can't be read does.
fn is_alive(name: &str) -> bool {
    let number = name
        .strip_prefix("oci")
        .and_then(|rest| rest.split('-').next());
    let process = number.and_then(|number| Pid::from_raw(number.parse().ok()?));
    process.is_none_or(|process| test_kill_process(process) != Err(rustix::io::Errno::SRCH))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gate::network::labels;

    #[test]
    fn a_run_is_dead_when_its_process_is() {
        assert!(is_alive(&format!("oci{}-0a1b2c3d", std::process::id())));
        assert!(is_alive("of somebody else"));
        let mut child = std::process::Command::new("true").spawn().unwrap();
        child.wait().unwrap();
        let dead = format!("oci{}-0a1b2c3d", child.id());
        assert!(!is_alive(&dead));
        let (directory, mine) = (tempfile::tempdir().unwrap(), temp_dir().unwrap());
        let names = [
            mine.path().file_name().unwrap().to_str().unwrap(),
            "op-conductor-init-gate-of-mine",
        ];
        let left = format!("op-conductor-init-{}{dead}", place());
        for name in names.into_iter().chain([left.as_str()]) {
            std::fs::create_dir(directory.path().join(name)).unwrap();
        }
        sweep_temporary(directory.path());
        let stays = |name: &str| directory.path().join(name).is_dir();
        assert!(names.into_iter().all(stays) && !stays(&left));
        assert!(has_ended(&labels(&dead, false), &home()));
        assert!(
            !has_ended(&labels(&dead, false), "another machine"),
            "its processes can't be seen from here"
        );
        let mut old = labels("of somebody else", false);
        old.insert(SINCE.to_owned(), "1700000000".to_owned());
        assert!(has_ended(&old, "another machine"));
    }
}
