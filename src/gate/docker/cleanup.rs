//! Removes what earlier runs left behind: containers, networks and built images.

use bollard::Docker;
use bollard::models::ImageSummary;
use bollard::query_parameters::{
    ListImagesOptionsBuilder, ListNetworksOptionsBuilder, RemoveImageOptionsBuilder,
};

use super::labels::{Labels, has_run_ended, host_identity, is_kept, is_own};
use super::{connect, is_not_found, label_filter, remove_network_and_containers};
use crate::gate::{Error, LABEL};

/// The prefix of the name of every image that the gate builds.
const IMAGE_NAME_PREFIX: &str = "op-conductor-init/";
/// The label of every image that the gate builds.
const MANAGED_IMAGE_LABEL: &str = "op-conductor-init.managed=true";

/// The result of [`remove_all`].
#[derive(Debug, Default)]
pub(crate) struct CleanupSummary {
    /// The number of runs whose containers and networks were removed.
    pub run_count: usize,
    /// The number of removed images.
    pub image_count: usize,
    /// The total size of the removed images.
    pub image_bytes: u64,
    /// The images that could not be removed, for example because they are in use, each with
    /// Docker's error.
    pub removal_errors: Vec<String>,
}

/// Removes the containers and networks of killed runs, and returns the number of removed networks.
///
/// Networks that the user asked to keep are not removed.
pub(crate) async fn remove_abandoned_runs() -> Result<usize, Error> {
    remove_ended_runs(&connect().await?, |labels| !is_kept(labels)).await
}

/// Removes the containers and networks of all ended runs, including kept ones, and all images that
/// the gate built.
pub(crate) async fn remove_all() -> Result<CleanupSummary, Error> {
    let docker = connect().await?;
    let mut summary = CleanupSummary {
        run_count: remove_ended_runs(&docker, |_| true).await?,
        ..CleanupSummary::default()
    };

    let options = ListImagesOptionsBuilder::new()
        .filters(&label_filter(MANAGED_IMAGE_LABEL))
        .build();
    for image in docker.list_images(Some(options)).await? {
        let references = removable_references(&image);
        let failures = remove_image_references(&docker, &references).await;
        if failures.is_empty() && !references.is_empty() {
            summary.image_count += 1;
            summary.image_bytes += u64::try_from(image.size).unwrap_or_default();
        }
        summary.removal_errors.extend(failures);
    }
    Ok(summary)
}

/// Returns the names of this process's networks that still exist. A network is removed only after
/// all of its containers.
pub(crate) async fn list_own_networks() -> Result<Vec<String>, Error> {
    let options = ListNetworksOptionsBuilder::new()
        .filters(&label_filter(LABEL))
        .build();
    let networks = connect().await?.list_networks(Some(options)).await?;
    Ok(networks
        .into_iter()
        .filter(|network| network.labels.as_ref().is_some_and(is_own))
        .filter_map(|network| network.name)
        .collect())
}

/// Returns the tags that the gate gave to an image, or the image's id if it has no tag.
///
/// Other tags are left alone, because a user who tagged the image wants to keep it.
fn removable_references(image: &ImageSummary) -> Vec<String> {
    let is_untagged = image.repo_tags.iter().all(|tag| tag.starts_with("<none>"));
    if is_untagged {
        return vec![image.id.clone()];
    }
    image
        .repo_tags
        .iter()
        .filter(|tag| tag.starts_with(IMAGE_NAME_PREFIX))
        .cloned()
        .collect()
}

/// Removes image tags or ids, and returns a message for each one that could not be removed.
///
/// The removal is not forced, because another run may be using the image.
async fn remove_image_references(docker: &Docker, references: &[String]) -> Vec<String> {
    let mut failures = Vec::new();
    for reference in references {
        let options = RemoveImageOptionsBuilder::new().build();
        // Docker removes an untagged image together with its last child, so it may be gone.
        if let Err(error) = docker.remove_image(reference, Some(options), None).await
            && !is_not_found(&error)
        {
            failures.push(format!("{reference}: {error}"));
        }
    }
    failures
}

/// Removes the network and containers of each ended run that `should_remove` selects, and returns
/// the number of such runs.
async fn remove_ended_runs(
    docker: &Docker,
    should_remove: impl Fn(&Labels) -> bool,
) -> Result<usize, Error> {
    let local_host = host_identity();
    let options = ListNetworksOptionsBuilder::new()
        .filters(&label_filter(LABEL))
        .build();

    let mut removed_count = 0;
    for network in docker.list_networks(Some(options)).await? {
        if let Some(labels) = network.labels
            && has_run_ended(&labels, &local_host)
            && should_remove(&labels)
            && let Some(name) = labels.get(LABEL)
        {
            remove_network_and_containers(docker, name).await?;
            removed_count += 1;
        }
    }
    Ok(removed_count)
}
