//! The Docker images that the gate boots. They are built from the oracle's sources on first use, or
//! pulled if the user names one.

mod builder;
mod recipe;

use futures_util::TryStreamExt;
use testcontainers::bollard::Docker;
use testcontainers::bollard::query_parameters::CreateImageOptionsBuilder;

use self::builder::{ImageBuilder, acquire_build_lock};
use self::recipe::Recipe;
use super::archive::FileOwner;
use super::docker::connect;
use super::target::Target;
use super::{Cause, Error, OnProgress};

/// An image that is present on the daemon.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Image {
    /// The image's name and tag.
    pub name: String,
    /// The arguments that precede the gate's own: the image's default command if it has no entry
    /// point, and otherwise none.
    pub(super) command_prefix: Vec<String>,
    /// The user and group that the image runs as.
    pub(super) owner: FileOwner,
}

/// The images of the real stack.
pub(super) struct StackImages {
    /// The image of the execution clients and of the L1.
    pub op_geth: Image,
    pub op_node: Image,
}

impl Image {
    /// Returns the image of a target. If the daemon does not have it, it is built or pulled.
    pub async fn for_target(target: &Target, progress: OnProgress<'_>) -> Result<Image, Error> {
        match target {
            Target::Raft(version) => build_if_missing(&Recipe::raft(version), progress).await,
            Target::Conductor(release) => {
                ensure_buildable(target)?;
                build_if_missing(&Recipe::conductor(release.name), progress).await
            }
            Target::Image(name) => pull_if_missing(name, progress).await,
        }
    }

    /// Returns the images of the real stack, and builds them if necessary.
    pub(super) async fn real_stack(progress: OnProgress<'_>) -> Result<StackImages, Error> {
        let op_geth = build_if_missing(&Recipe::stack_program("op-geth"), progress).await?;
        let op_node = build_if_missing(&Recipe::stack_program("op-node"), progress).await?;
        Ok(StackImages { op_geth, op_node })
    }

    /// Returns the image of the stub, and builds it if necessary.
    pub async fn stub(progress: OnProgress<'_>) -> Result<Image, Error> {
        build_if_missing(&Recipe::stub(), progress).await
    }
}

/// Fails if the target is a release that cannot be built from source, because no other release may
/// be tested in its place.
pub(super) fn ensure_buildable(target: &Target) -> Result<(), Error> {
    let Some(release) = target.release() else {
        return Ok(());
    };
    let Some(upstream_image) = target.required_upstream_image() else {
        return Ok(());
    };
    Err(Error::NoImage {
        image: target.to_string(),
        reason: Cause::NotServed {
            release: release.name,
            nearest: release.tried.stand_in().unwrap_or_default(),
            image: upstream_image,
        },
    })
}

/// Returns an image that the user named, and pulls it if the daemon does not have it.
async fn pull_if_missing(name: &str, progress: OnProgress<'_>) -> Result<Image, Error> {
    let docker = connect().await?;
    if docker.inspect_image(name).await.is_err() {
        progress(&format!("pulling {name}"));
        pull(&docker, name).await.map_err(|reason| Error::NoImage {
            image: name.to_owned(),
            reason,
        })?;
    }
    inspect(&docker, name).await
}

/// Pulls an image from its registry, and waits until the pull has finished.
async fn pull(docker: &Docker, name: &str) -> Result<(), Cause> {
    let mut options = CreateImageOptionsBuilder::new().from_image(name);
    if !has_tag_or_digest(name) {
        // Without a tag, the daemon would pull all tags of the repository.
        options = options.tag("latest");
    }
    let mut updates = docker.create_image(Some(options.build()), None, None);
    while updates.try_next().await.map_err(Cause::Pull)?.is_some() {}
    Ok(())
}

/// Returns whether an image name has a tag or a digest. A colon before the last slash belongs to
/// the registry's port.
fn has_tag_or_digest(name: &str) -> bool {
    let last_segment = name.rsplit('/').next().unwrap_or(name);
    name.contains('@') || last_segment.contains(':')
}

/// Returns the image of a recipe, and builds it if the daemon does not have it. The tag ends in the
/// hash of the sources.
async fn build_if_missing(recipe: &Recipe, progress: OnProgress<'_>) -> Result<Image, Error> {
    let name = format!(
        "op-conductor-init/{}-{}",
        recipe.image_name,
        recipe.source_hash()
    );
    let docker = connect().await?;
    if let Ok(image) = inspect(&docker, &name).await {
        return Ok(image);
    }

    let _build_lock = acquire_build_lock(progress).await;
    // The previous holder of the lock may have built this image.
    if docker.inspect_image(&name).await.is_err() {
        progress(&format!(
            "building {}; the first build can take several minutes",
            recipe.build_target
        ));
        ImageBuilder::new(recipe, &name, progress)
            .build(&docker)
            .await?;
    }
    inspect(&docker, &name).await
}

/// Reads the command and the user of an image that the daemon has.
async fn inspect(docker: &Docker, name: &str) -> Result<Image, Error> {
    let config = docker.inspect_image(name).await?.config.unwrap_or_default();
    let has_entrypoint = config
        .entrypoint
        .is_some_and(|entrypoint| !entrypoint.is_empty());
    let command_prefix = if has_entrypoint {
        Vec::new()
    } else {
        config.cmd.unwrap_or_default()
    };
    Ok(Image {
        name: name.to_owned(),
        command_prefix,
        owner: parse_user(&config.user.unwrap_or_default()),
    })
}

/// Parses an image's `uid[:gid]`. A name cannot be resolved outside of the image, so it is treated
/// as root.
fn parse_user(user: &str) -> FileOwner {
    let (uid, gid) = user.split_once(':').unwrap_or((user, ""));
    FileOwner {
        uid: uid.parse().unwrap_or(0),
        gid: gid.parse().unwrap_or(0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn image_user_is_numeric_or_root() {
        assert_eq!(parse_user(""), FileOwner { uid: 0, gid: 0 });
        assert_eq!(
            parse_user("65532:100"),
            FileOwner {
                uid: 65532,
                gid: 100
            }
        );
        assert_eq!(parse_user("1000"), FileOwner { uid: 1000, gid: 0 });
        assert_eq!(parse_user("nobody"), FileOwner { uid: 0, gid: 0 });
    }
}
