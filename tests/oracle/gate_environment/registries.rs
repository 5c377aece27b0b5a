//! Which image `gate` takes from a registry, and whether it trusts a local copy.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use ring::digest::{SHA256, digest};
use serde_json::json;

use super::docker_proxy::{DockerProxy, Fault};
use super::{TestImage, gate, parse_report, run_target};
use crate::common::http_server::{Request, Response, format_response, serve};
use crate::common::output::Capture;
use crate::common::{docker, temp_dir};

const OFFICIAL_IMAGES: &str = "us-docker.pkg.dev/oplabs-tools-artifacts/images";
const MANIFEST_TYPE: &str = "application/vnd.docker.distribution.manifest.v2+json";

#[test]
fn release_that_cannot_be_built_is_tested_from_its_official_image() {
    // No real release has this number, so the tag cannot hide an image of the user.
    let release = format!("v0.99.{}", std::process::id());
    let image = TestImage::tag(&format!("{OFFICIAL_IMAGES}/nexus/op-conductor:{release}"));
    let target = run_target(&["--target", &release], 0);
    assert_eq!(target["images"][0]["name"], image.name);
}

#[test]
fn release_without_an_image_is_inconclusive() {
    let dir = temp_dir();
    let proxy = DockerProxy::start(dir.path(), &["POST ", "/images/create"], Fault::Reject);
    let output = gate(&["--target", "v0.9.5"])
        .env("DOCKER_HOST", proxy.docker_host())
        .capture();

    let report = parse_report(&output, 2);
    let reason = report["targets"][0]["reason"].as_str().unwrap();
    let attempts = ["op-conductor:v0.9.5", "nexus/op-conductor:v0.9.5"]
        .map(|name| reason.find(&format!("{OFFICIAL_IMAGES}/{name}")).unwrap());
    assert!(attempts.is_sorted(), "{reason}");
    assert!(reason.contains("does not publish an image"), "{reason}");
}

/// What a [`Registry`] does with a request.
#[derive(Clone, Copy)]
enum Behavior {
    /// Every tag names the image with this number.
    Serve(u32),
    RefuseAccess,
    Hang,
}

/// A registry on loopback, whose images have no files.
struct Registry {
    address: SocketAddr,
    behavior: Arc<Mutex<Behavior>>,
}

impl Registry {
    fn start() -> Registry {
        let behavior = Arc::new(Mutex::new(Behavior::Serve(1)));
        let shared = Arc::clone(&behavior);
        let address = serve(move |request| {
            let behavior = *shared.lock().unwrap();
            match behavior {
                Behavior::Serve(number) => serve_image(request, number),
                Behavior::RefuseAccess => Response::new("403 Forbidden", "{}"),
                Behavior::Hang => Response::Hang,
            }
        });
        Registry { address, behavior }
    }

    fn set(&self, behavior: Behavior) {
        *self.behavior.lock().unwrap() = behavior;
    }
}

fn serve_image(request: &Request, number: u32) -> Response {
    let label = format!("{}-{number}", std::process::id());
    let config = json!({
        "os": "linux",
        "config": {"Labels": {"test": label}},
        "rootfs": {"type": "layers", "diff_ids": []},
    })
    .to_string();
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": MANIFEST_TYPE,
        "config": {
            "mediaType": "application/vnd.docker.container.image.v1+json",
            "size": config.len(),
            "digest": sha256(&config),
        },
        "layers": [],
    })
    .to_string();

    let is_blob = request.head.contains("/blobs/");
    let body = if is_blob { config } else { manifest };
    let status = format!(
        "200 OK\r\nContent-Type: {MANIFEST_TYPE}\r\nDocker-Content-Digest: {}",
        sha256(&body)
    );
    Response::Raw(format_response(&status, &body))
}

fn sha256(text: &str) -> String {
    let hash = digest(&SHA256, text.as_bytes());
    format!("sha256:{}", const_hex::encode(hash))
}

/// The images have no program, so a run that gets as far as testing one reports that.
#[test]
fn local_copy_is_tested_unless_its_tag_has_moved() {
    const TESTED: &str = "neither an ENTRYPOINT nor a CMD";
    let registry = Registry::start();
    let image = TestImage {
        name: format!("{}/op-conductor:develop", registry.address),
    };
    let args = ["--target", image.name.as_str()];

    let pulled = run_target(&args, 2);
    let id = pulled["images"][0]["id"].as_str().unwrap();
    let current = run_target(&args, 2);
    assert!(current["reason"].to_string().contains(TESTED), "{current}");
    assert!(current["images"][0]["registry_error"].is_null());

    for behavior in [Behavior::RefuseAccess, Behavior::Hang] {
        registry.set(behavior);
        let unchecked = run_target(&args, 2);
        assert_eq!(unchecked["images"][0]["id"], id);
        assert!(unchecked["images"][0]["registry_error"].is_string());
    }

    registry.set(Behavior::Serve(2));
    let moved = run_target(&args, 2)["reason"].to_string();
    // The local image may be the newer one, so the advice that replaces it comes last.
    let ways = [
        format!("pass {id} instead"),
        format!("docker pull {}", image.name),
    ];
    assert!(ways.map(|way| moved.find(&way).expect(&moved)).is_sorted());
    assert_eq!(docker(&["inspect", "--format={{.Id}}", &image.name]), id);

    let by_id = run_target(&["--target", id], 2);
    assert!(by_id["reason"].to_string().contains(TESTED), "{by_id}");
}
