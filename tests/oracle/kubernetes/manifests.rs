//! Builds the manifests and runs kubectl commands on them, through the oracle's `manifests`
//! program.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::LazyLock;

use serde_json::Value;

/// The directory with the kustomization under test.
pub(super) const MANIFESTS_DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/kubernetes");

/// The path of the `manifests` program, which is built on first use.
static MANIFESTS_PROGRAM: LazyLock<PathBuf> = LazyLock::new(|| {
    let oracle_dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("oracle");
    let build = Command::new(oracle_dir.join("build.sh"))
        .arg("manifests")
        .output()
        .unwrap();
    assert!(
        build.status.success(),
        "{}",
        String::from_utf8_lossy(&build.stderr)
    );
    oracle_dir.join("bin/manifests")
});

/// Returns the `manifests` command. It assumes that the user has created the ConfigMap of the
/// chain.
fn manifests_command() -> Command {
    let mut command = Command::new(&*MANIFESTS_PROGRAM);
    command.args(["-given", "ConfigMap/op-conductor-chain"]);
    command
}

/// Builds and validates the kustomization in `dir`. On success, stdout is a JSON array of its
/// objects.
pub(super) fn build_kustomization(dir: &Path) -> Output {
    manifests_command().arg(dir).output().unwrap()
}

/// Returns the objects that `kubectl apply -k deploy/kubernetes` would send.
pub(super) fn deployed_objects() -> Vec<Value> {
    let output = build_kustomization(Path::new(MANIFESTS_DIR));
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Runs a command with kubectl's own code against our StatefulSet, as if it had `ready_pods` ready
/// pods. The error is kubectl's stderr.
pub(super) fn run_kubectl(ready_pods: usize, args: &[&str]) -> Result<(), String> {
    let output = manifests_command()
        .args(["-ready", &ready_pods.to_string(), MANIFESTS_DIR])
        .args(args)
        .output()
        .unwrap();
    if output.status.success() {
        Ok(())
    } else {
        Err(String::from_utf8_lossy(&output.stderr).into_owned())
    }
}

/// Returns the objects whose `kind` field has this value.
pub(super) fn objects_of_kind<'a>(
    objects: &'a [Value],
    kind: &'a str,
) -> impl Iterator<Item = &'a Value> {
    objects.iter().filter(move |object| object["kind"] == kind)
}

/// Returns the `metadata.name` of an object.
pub(super) fn object_name(object: &Value) -> String {
    expect_string(&object["metadata"]["name"])
}

pub(super) fn expect_string(value: &Value) -> String {
    value
        .as_str()
        .unwrap_or_else(|| panic!("expected a string, found {value}"))
        .to_owned()
}
