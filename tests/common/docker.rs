//! Helpers for tests that start containers.

use std::process::Command;

use op_conductor_init::gate::{Image, Target};
use tokio::sync::Semaphore;

/// Limits the number of clusters that run at once, because on two cores more would only delay each
/// other. A hashicorp/raft cluster takes one permit, and an op-conductor cluster takes two.
pub(crate) static CLUSTER_SLOTS: Semaphore = Semaphore::const_new(4);

/// Asserts that no container and no network has a name that starts with `name_prefix`.
pub(crate) fn assert_no_docker_leftovers(name_prefix: &str) {
    let filter = format!("name=^/?{name_prefix}");
    assert_eq!(docker(&["ps", "-aq", "--filter", &filter]), "", "{filter}");
    assert_eq!(
        docker(&["network", "ls", "-q", "--filter", &filter]),
        "",
        "{filter}"
    );
}

/// Runs `docker`, asserts that it succeeds, and returns its trimmed stdout.
pub(crate) fn docker(args: &[&str]) -> String {
    let output = Command::new("docker").args(args).output().unwrap();
    assert!(output.status.success(), "{args:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// Returns the name of the oracle's image, for tests that need a local image that is not
/// op-conductor.
pub(crate) fn oracle_image_name() -> String {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let image = runtime
        .block_on(Image::for_target(&Target::Raft("1.7.3"), &|_| ()))
        .unwrap();
    image.name
}
