//! Gets images from registries, and checks that a local copy is still the image that its tag names.
//!
//! A local image is never replaced, because the user may have built or loaded it on purpose. Digests
//! do not show which of two images is newer: a candidate that has yet to be pushed under a tag looks like
//! an outdated copy. The refusal therefore only says that they differ.

use std::time::Duration;

use bollard::Docker;
use bollard::errors::Error as DockerError;
use bollard::query_parameters::CreateImageOptionsBuilder;
use futures_util::TryStreamExt;

use super::{Image, inspect};
use crate::gate::docker::{connect, is_not_found};
use crate::gate::{Cause, Error, OnProgress};
use crate::payload::Release;

/// The time for which a registry may delay the test of a local image.
const REGISTRY_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns an image that the user named, and pulls it if the daemon does not have it.
pub(super) async fn get_named(name: &str, progress: OnProgress<'_>) -> Result<Image, Error> {
    let docker = connect().await?;
    if docker.inspect_image(name).await.is_ok() {
        return get_local(&docker, name).await;
    }
    let pulled = pull(&docker, name, progress).await;
    pulled.map_err(|error| no_image(name, Cause::Pull(error)))?;
    inspect(&docker, name).await
}

/// Returns upstream's image of a release, from the daemon or from the first repository that has it.
pub(super) async fn get_official(
    release: Release,
    progress: OnProgress<'_>,
) -> Result<Image, Error> {
    let docker = connect().await?;
    let names = release.images();
    for name in &names {
        match docker.inspect_image(name).await {
            Ok(_) => return get_local(&docker, name).await,
            Err(error) if is_not_found(&error) => {}
            Err(error) => return Err(error.into()),
        }
    }
    let mut failures = Vec::new();
    for name in &names {
        match pull(&docker, name, progress).await {
            Ok(()) => return inspect(&docker, name).await,
            Err(error) => failures.push(format!("{name}: {error}")),
        }
    }
    let reason = Cause::NotBuildable {
        release: release.name,
        nearest: release.test_status.stand_in().unwrap_or_default(),
        pull_errors: failures.join("; "),
    };
    Err(no_image(&format!("op-conductor:{}", release.name), reason))
}

/// Returns an image that the daemon has. Fails if it came from a registry that now has another image
/// under the same name.
async fn get_local(docker: &Docker, name: &str) -> Result<Image, Error> {
    let mut image = inspect(docker, name).await?;
    let pulled_digests = find_pulled_digests(name, &image.digests);
    if pulled_digests.is_empty() {
        return Ok(image);
    }
    match query_digest(docker, name).await {
        Ok(digest) if pulled_digests.contains(&digest.as_str()) => {}
        Ok(_) => {
            let reason = Cause::TagMoved {
                name: name.to_owned(),
                local_id: image.id,
            };
            return Err(no_image(name, reason));
        }
        Err(reason) => image.registry_error = Some(reason),
    }
    Ok(image)
}

/// Returns the digest that the registry has for `name`, or the reason why it is unknown.
async fn query_digest(docker: &Docker, name: &str) -> Result<String, String> {
    let query = docker.inspect_registry_image(name, None);
    match tokio::time::timeout(REGISTRY_TIMEOUT, query).await {
        Ok(Ok(answer)) => answer
            .descriptor
            .digest
            .ok_or_else(|| "the answer has no digest".to_owned()),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err(format!("no answer within {REGISTRY_TIMEOUT:?}")),
    }
}

/// Returns the digests that a local image has from the registry in its `name`. `references` have the
/// form `REPOSITORY@DIGEST`. A name with a digest cannot move, so it has none.
fn find_pulled_digests<'a>(name: &str, references: &'a [String]) -> Vec<&'a str> {
    let Some((host, _)) = name.split_once('/') else {
        return Vec::new();
    };
    // This is how Docker tells a registry from a user of Docker Hub. (distribution/reference
    // normalize.go splitDockerDomain)
    let has_registry = host.contains(['.', ':']) || host == "localhost";
    if !has_registry || name.contains('@') {
        return Vec::new();
    }
    let repository = without_default_registry(split_tag(name).0);
    references
        .iter()
        .filter_map(|reference| reference.split_once('@'))
        .filter(|(source, _)| without_default_registry(source) == repository)
        .map(|(_, digest)| digest)
        .collect()
}

/// Returns a repository as Docker lists it, which omits Docker Hub and its `library`.
fn without_default_registry(repository: &str) -> &str {
    match repository.strip_prefix("docker.io/") {
        Some(path) => path.strip_prefix("library/").unwrap_or(path),
        None => repository,
    }
}

/// Splits the name of an image at its last colon, unless that colon belongs to the registry's port.
fn split_tag(name: &str) -> (&str, Option<&str>) {
    match name.rsplit_once(':') {
        Some((repository, tag)) if !tag.contains('/') => (repository, Some(tag)),
        _ => (name, None),
    }
}

/// Pulls an image from its registry, and waits until the pull has finished.
async fn pull(docker: &Docker, name: &str, progress: OnProgress<'_>) -> Result<(), DockerError> {
    progress(&format!("pulling {name}"));
    let mut options = CreateImageOptionsBuilder::new().from_image(name);
    if split_tag(name).1.is_none() {
        // Without a tag or a digest, the daemon would pull all tags of the repository.
        options = options.tag("latest");
    }
    let mut updates = docker.create_image(Some(options.build()), None, None);
    while updates.try_next().await?.is_some() {}
    Ok(())
}

fn no_image(name: &str, reason: Cause) -> Error {
    Error::NoImage {
        image: name.to_owned(),
        reason,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_tag_with_a_digest_from_its_own_registry_is_compared() {
        let references = [
            "registry.example:5000/fork/conductor@sha256:01",
            "localhost/conductor@sha256:02",
            "fork/conductor@sha256:03",
        ]
        .map(str::to_owned);
        for (name, expected) in [
            (
                "registry.example:5000/fork/conductor:v1",
                &["sha256:01"][..],
            ),
            ("registry.example:5000/fork/conductor", &["sha256:01"]),
            ("localhost/conductor:dev", &["sha256:02"]),
            ("docker.io/fork/conductor:dev", &["sha256:03"]),
            ("registry.example:5000/fork/conductor:v1@sha256:01", &[]),
            ("other.example/fork/conductor:v1", &[]),
            ("fork/conductor:dev", &[]),
            ("sha256:01", &[]),
        ] {
            assert_eq!(find_pulled_digests(name, &references), expected, "{name}");
        }
    }
}
