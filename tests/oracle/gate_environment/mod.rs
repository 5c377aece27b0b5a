//! Tests which image `gate` runs and how, and what it reports if the host fails or the run is
//! interrupted.

mod commands;
mod deployments;
mod docker_proxy;
mod host_faults;
mod images;
mod registries;

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

use op_conductor_init::gate::Image;
use serde_json::Value;

use crate::common::output::{Capture, RunOutput};
use crate::common::program::program_with_docker;
use crate::common::{docker, temp_dir};

const HEAD_PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload/v3.ssz");
/// A Dockerfile line that makes op-conductor exit at its start, because Raft rejects the setting.
const INVALID_CMD: &str = r#"CMD ["--raft.lease-timeout=1h"]"#;

/// Returns a `gate` command that boots one server, runs no optional check and prints JSON, unless
/// `args` say otherwise.
fn gate(args: &[&str]) -> Command {
    let mut command = program_with_docker();
    command
        .env("OP_CONDUCTOR_INIT_FORMAT", "json")
        .env("OP_CONDUCTOR_INIT_GATE_CHECKS", "none")
        .env("OP_CONDUCTOR_INIT_GATE_NODES", "a:50050")
        .env("OP_CONDUCTOR_INIT_GATE_SERVER_IDS", "a")
        .args(["gate", "--initial-leader=a", "--unsafe-head", HEAD_PATH])
        .args(args);
    command
}

/// Asserts the exit status of `gate` and the schema of its output, and returns that output.
fn parse_report(output: &RunOutput, exit_code: i32) -> Value {
    assert_eq!(output.exit_code(), exit_code, "{output}");
    crate::gate::parse_report(output)
}

/// Runs [`gate`], asserts its exit status, and returns the report of the first target.
fn run_target(args: &[&str], exit_code: i32) -> Value {
    parse_report(&gate(args).capture(), exit_code)["targets"][0].take()
}

/// Removes the containers and networks whose names start with `prefix`, unless another run of
/// `gate` is faster.
fn remove_leftovers(prefix: &str) {
    let filter = format!("name=^/?{prefix}");
    for id in docker(&["ps", "-aq", "--filter", &filter]).lines() {
        _ = Command::new("docker").args(["rm", "-fv", id]).output();
    }
    for id in docker(&["network", "ls", "-q", "--filter", &filter]).lines() {
        _ = Command::new("docker").args(["network", "rm", id]).output();
    }
}

/// Returns the name of the image that `gate` builds for a target.
fn built_image(target: &str) -> String {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let image = runtime.block_on(Image::for_target(&target.parse().unwrap(), &|_| ()));
    image.unwrap().name
}

/// An image with op-conductor v0.9.4. It is removed when this value is dropped.
struct TestImage {
    name: String,
}

impl TestImage {
    /// Builds an image with further Dockerfile `lines`.
    fn build(lines: &[&str]) -> TestImage {
        TestImage::build_in(temp_dir().path(), lines)
    }

    /// Builds an image with further Dockerfile `lines`, which can copy files from `context`.
    fn build_in(context: &Path, lines: &[&str]) -> TestImage {
        TestImage::build_from(&built_image("v0.9.4"), context, lines)
    }

    /// Builds an image from the image `base`.
    fn build_from(base: &str, context: &Path, lines: &[&str]) -> TestImage {
        static IMAGE_COUNT: AtomicUsize = AtomicUsize::new(0);
        let number = IMAGE_COUNT.fetch_add(1, Ordering::Relaxed);
        let name = format!("op-conductor:test-{}-{number}", std::process::id());
        // The label keeps parallel tests from sharing an image, which one of them would remove.
        let dockerfile = format!("FROM {base}\nLABEL test={name}\n{}\n", lines.join("\n"));
        fs::write(context.join("Dockerfile"), dockerfile).unwrap();
        docker(&["build", "-q", "-t", &name, context.to_str().unwrap()]);
        TestImage { name }
    }

    /// Gives v0.9.4 another name, which must not be in use.
    fn tag(name: &str) -> TestImage {
        assert_eq!(docker(&["images", "-q", name]), "", "{name} exists already");
        docker(&["tag", &built_image("v0.9.4"), name]);
        TestImage {
            name: name.to_owned(),
        }
    }
}

impl Drop for TestImage {
    fn drop(&mut self) {
        _ = Command::new("docker").args(["rmi", &self.name]).output();
    }
}
