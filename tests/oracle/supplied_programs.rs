//! The programs that a tester supplies in environment variables, such as a release that this
//! project cannot build. tests/README.md lists the tests that use them.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use op_conductor_init::gate::testing::{ConductorImage, Network};
use op_conductor_init::gate::{Image, Target};

use crate::common::{copy_executable, docker, temp_dir};

/// The release that a supplied op-conductor replaces. A test of another release keeps that release.
const DEFAULT_RELEASE: &str = "v0.9.4";

/// The name of the image of the supplied op-conductor, which is built on first use.
static SUPPLIED_CONDUCTOR_IMAGE: LazyLock<Option<String>> =
    LazyLock::new(|| supplied_program_path("op-conductor").map(|path| build_image(&path)));

/// Returns the path that the tester has supplied for `program`, or `None` if its variable is unset
/// or empty. Panics if the path does not exist, because the test would pass on another program.
pub(crate) fn supplied_program_path(program: &str) -> Option<PathBuf> {
    let variable = match program {
        "op-batcher" => "OP_BATCHER",
        "op-conductor" => "OP_CONDUCTOR",
        "op-node" => "OP_NODE",
        "op-reth" => "OP_RETH",
        "rollup-boost" => "ROLLUP_BOOST",
        _ => return None,
    };
    let path = std::env::var_os(variable).filter(|path| !path.is_empty())?;
    match fs::canonicalize(&path) {
        Ok(path) => Some(path),
        Err(error) => panic!("{variable} is {}: {error}", path.display()),
    }
}

/// Returns the image of an op-conductor release, or of the supplied program that replaces it.
pub(crate) async fn conductor_image(release: &str, network: &Network) -> ConductorImage {
    let target = if release == DEFAULT_RELEASE
        && let Some(name) = &*SUPPLIED_CONDUCTOR_IMAGE
    {
        println!("{name} replaces op-conductor {release}");
        Target::Image(name.clone())
    } else {
        format!("op-conductor:{release}").parse().unwrap()
    };
    let image = Image::for_target(&target, &|_| ()).await.unwrap();
    ConductorImage::from_image(image, network).await.unwrap()
}

/// Builds an image that contains only the static program at `path`, and returns its name.
fn build_image(path: &Path) -> String {
    let context = temp_dir();
    copy_executable(path, context.path().join("main"));
    let dockerfile = include_str!("../../oracle/Dockerfile");
    fs::write(context.path().join("Dockerfile"), dockerfile).unwrap();
    let context_path = context.path().to_str().unwrap();
    let id = docker(&["build", "-q", "--build-arg=BINARY=main", context_path]);

    // The tag is the image's id, so that concurrent runs on different programs do not share it.
    let name = format!("op-conductor-init/supplied:{}", id.replace(':', "-"));
    docker(&["tag", &id, &name]);
    name
}
