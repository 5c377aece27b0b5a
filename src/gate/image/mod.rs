//! The Docker images that the gate boots. They are built from the oracle's sources on first use, or
//! from the user's own program. They are pulled if the user names an image, or a release that cannot
//! be built.

mod builder;
mod program;
mod proxies;
mod recipe;
mod registry;
mod user;

use std::path::Path;

use bollard::Docker;

use self::builder::{ImageBuilder, acquire_build_lock};
use self::recipe::Recipe;
pub(super) use self::user::User;
use super::docker::{check_docker, connect, is_not_found};
use super::target::Target;
use super::{Error, OnProgress, RPC_PORT};

/// An image that is present on the daemon.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Image {
    /// The image's name and tag.
    pub name: String,
    /// The image's id. Containers are created from it, because the tag can move during a run.
    pub(super) id: String,
    /// The image's digests, as `REPOSITORY@DIGEST`. Some engines also list one for a local build.
    pub(super) digests: Vec<String>,
    /// The reason why a copy from a registry could not be compared with what its tag names there.
    pub(super) registry_error: Option<String>,
    /// The SHA-256 of the user's program, if the gate has built the image from it.
    pub(super) program_sha256: Option<String>,
    pub(super) entry_point: Vec<String>,
    /// The arguments between the entry point and the gate's own. Initially, this is the image's
    /// `CMD`.
    pub(super) command_prefix: Vec<String>,
    /// The working directory of the containers. It is empty for the root directory.
    pub(super) working_dir: String,
    /// The `PATH` of the containers, unless they get the engine's default.
    pub(super) search_path: Option<String>,
    /// The paths that the image declares as volumes.
    pub(super) volumes: Vec<String>,
    /// The names of the variables that the image sets.
    pub(super) own_variables: Vec<String>,
    /// The user that the image's containers run as.
    pub(super) user: User,
    /// Whether the image's containers have a read-only root file system.
    pub(super) is_read_only: bool,
    /// The environment variables that the containers get in addition, each as `NAME=value`.
    pub(super) variables: Vec<String>,
    /// The port that the containers publish, on which their program serves requests.
    pub(super) rpc_port: u16,
}

/// The settings with which a deployment runs its containers.
#[derive(Debug, Clone, Default)]
pub(crate) struct Deployment {
    /// The user that replaces the image's own, as `USER[:GROUP]`.
    pub user: Option<String>,
    /// Whether the root file system is read-only.
    pub is_read_only: bool,
}

/// The meaning of a target's name, given the images that the daemon has.
#[derive(Debug)]
pub(crate) enum TargetMeaning {
    Unique(Target),
    /// The name fits both a local image and a buildable release. The fields are names that fit only
    /// one of them.
    Ambiguous {
        image: String,
        release: &'static str,
    },
    /// The name is the path of a file that lacks its leading `./`, and the daemon has no such image.
    File,
}

/// Returns the meaning of `name`, which was parsed as `target`.
pub(crate) async fn find_meaning(name: &str, target: &Target) -> Result<TargetMeaning, Error> {
    let is_file = matches!(target, Target::Image(_)) && Path::new(name).is_file();
    if is_file && !has_local_image(name).await {
        return Ok(TargetMeaning::File);
    }
    let release = match target {
        Target::Conductor(release) if name.starts_with("op-conductor:") => release,
        _ => return Ok(TargetMeaning::Unique(target.clone())),
    };
    if check_docker().await.is_err() {
        // Nothing can be tested, and the report of the job gives the reason.
        return Ok(TargetMeaning::Unique(target.clone()));
    }
    match connect().await?.inspect_image(name).await {
        Ok(_) if release.is_buildable() => Ok(TargetMeaning::Ambiguous {
            image: format!("docker.io/library/{name}"),
            release: release.name,
        }),
        Ok(_) => Ok(TargetMeaning::Unique(Target::Image(name.to_owned()))),
        Err(error) if is_not_found(&error) => Ok(TargetMeaning::Unique(target.clone())),
        Err(error) => Err(error.into()),
    }
}

async fn has_local_image(name: &str) -> bool {
    match connect().await {
        Ok(docker) => docker.inspect_image(name).await.is_ok(),
        Err(_) => false,
    }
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
            Target::Conductor(release) if release.is_buildable() => {
                build_if_missing(&Recipe::conductor(release.name), progress).await
            }
            Target::Conductor(release) => registry::get_official(*release, progress).await,
            Target::Image(name) => registry::get_named(name, progress).await,
            Target::Program(path) => program::get_for_program(path).await,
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

    /// Returns the words that precede the gate's arguments in the command of a container.
    pub(super) fn command(&self) -> Vec<String> {
        [&self.entry_point[..], &self.command_prefix].concat()
    }

    /// Makes the image's containers run as they do in `deployment`.
    pub(super) fn apply_deployment(&mut self, deployment: &Deployment) {
        if let Some(user) = &deployment.user {
            self.user = User(user.clone());
        }
        self.is_read_only = deployment.is_read_only;
    }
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

/// Reads the identity, the command and the user of an image that the daemon has.
async fn inspect(docker: &Docker, name: &str) -> Result<Image, Error> {
    let details = docker.inspect_image(name).await?;
    let config = details.config.unwrap_or_default();
    let variables = config.env.unwrap_or_default();
    let search_path = variables
        .iter()
        .find_map(|variable| variable.strip_prefix("PATH="));
    Ok(Image {
        name: name.to_owned(),
        id: details.id.unwrap_or_default(),
        digests: details.repo_digests.unwrap_or_default(),
        registry_error: None,
        program_sha256: None,
        entry_point: config.entrypoint.unwrap_or_default(),
        command_prefix: config.cmd.unwrap_or_default(),
        working_dir: config.working_dir.unwrap_or_default(),
        search_path: search_path.map(str::to_owned),
        volumes: config.volumes.unwrap_or_default(),
        own_variables: Vec::from_iter(
            variables
                .iter()
                .filter_map(|variable| Some(variable.split_once('=')?.0.to_owned())),
        ),
        user: User(config.user.unwrap_or_default()),
        is_read_only: false,
        variables: Vec::new(),
        rpc_port: RPC_PORT,
    })
}
