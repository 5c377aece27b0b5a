//! The life of pods, played as deploy/kubernetes says: each container has the command, the
//! variables, the user and the volumes of the manifests, and op-conductor is unmodified. After each
//! event one server leads and sequences, and every block that was acknowledged is still there.

mod cluster;
mod kubelet;

use std::io::{Read, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::{Arc, LazyLock};

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::Value;

use self::cluster::{Life, docker, import_tool};
use crate::common::{SplitMix, number};

const DEPLOY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/kubernetes");

/// The program that knows the types of Kubernetes, in Go.
static PROGRAM: LazyLock<PathBuf> = LazyLock::new(|| {
    let oracle = Path::new(env!("CARGO_MANIFEST_DIR")).join("oracle");
    let built = Command::new(oracle.join("build.sh"))
        .arg("manifests")
        .output()
        .unwrap();
    assert!(
        built.status.success(),
        "{}",
        String::from_utf8_lossy(&built.stderr)
    );
    oracle.join("bin/manifests")
});

/// What it makes of the kustomization in `directory`.
fn manifests(directory: &Path) -> Output {
    Command::new(&*PROGRAM)
        .args(["-given", "ConfigMap/op-conductor-chain"])
        .arg(directory)
        .output()
        .unwrap()
}

/// The objects that `kubectl apply -k` would send.
fn objects() -> Vec<Value> {
    let output = manifests(Path::new(DEPLOY));
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Runs a command of kubectl's own code on our stateful set, which has so many ready pods; what it
/// complains of.
fn kubectl(ready: usize, arguments: &[&str]) -> Result<(), String> {
    let mut command = Command::new(&*PROGRAM);
    command.args([
        "-given",
        "ConfigMap/op-conductor-chain",
        "-ready",
        &ready.to_string(),
        DEPLOY,
    ]);
    let output = command.args(arguments).output().unwrap();
    if output.status.success() {
        Ok(())
    } else {
        Err(String::from_utf8_lossy(&output.stderr).into_owned())
    }
}

/// The marker of the first start is taken back after this call.
#[test]
fn kubectl_waits_until_all_pods_are_ready() {
    let objects = objects();
    let done = objects
        .iter()
        .find(|it| it["metadata"]["name"] == "op-conductor-first-start-done")
        .unwrap();
    let arguments = done["spec"]["template"]["spec"]["initContainers"][0]["args"]
        .as_array()
        .unwrap();
    let arguments: Vec<&str> = arguments.iter().map(|it| it.as_str().unwrap()).collect();
    assert_eq!(kubectl(3, &arguments), Ok(()));
    let once = [&arguments[..], &["--timeout=0"]].concat();
    for ready in [0, 2] {
        assert!(kubectl(ready, &once).is_err(), "{ready} of 3 are ready");
    }
    // With the set's strategy this one never ends well.
    let refused = kubectl(3, &["rollout", "status", "statefulset/op-conductor"]).unwrap_err();
    assert!(
        refused.contains("only available for RollingUpdate"),
        "{refused}"
    );
}

#[test]
fn every_manifest_is_what_kubernetes_takes() {
    let kinds: Vec<_> = objects()
        .iter()
        .map(|object| object["kind"].as_str().unwrap().to_owned())
        .collect();
    for kind in ["StatefulSet", "Service", "ConfigMap", "Job", "CronJob"] {
        assert!(kinds.iter().any(|found| found == kind), "{kind}: {kinds:?}");
    }
}

/// With RollingUpdate and this policy, releases of Kubernetes differ in how many go down at once.
#[test]
fn pods_are_replaced_one_by_one_by_hand() {
    let objects = objects();
    let set = objects
        .iter()
        .find(|object| object["kind"] == "StatefulSet")
        .unwrap();
    assert_eq!(
        (
            &set["spec"]["podManagementPolicy"],
            &set["spec"]["updateStrategy"]["type"]
        ),
        (&"Parallel".into(), &"OnDelete".into())
    );
}

/// The checks can fail: each of these changes to one file is refused, with these words.
#[test]
fn manifests_that_are_wrong_are_refused() {
    for (file, from, to, expected) in [
        (
            "statefulset.yaml",
            "serviceName:",
            "servicename:",
            "servicename",
        ),
        (
            "statefulset.yaml",
            "replicas: 3",
            "replicas: three",
            "replicas",
        ),
        (
            "statefulset.yaml",
            "podManagementPolicy: Parallel",
            "podManagementPolicy: parallel",
            "podManagementPolicy",
        ),
        (
            "statefulset.yaml",
            "- { name: data, mountPath: /data }",
            "- { name: date, mountPath: /data }",
            "\"date\"",
        ),
        (
            "statefulset.yaml",
            "--only=$(POD_NAME)",
            "--only=$(POD)",
            "$(POD)",
        ),
        (
            "statefulset.yaml",
            "{ name: op-conductor-cluster }",
            "{ name: cluster }",
            "no ConfigMap \"cluster\"",
        ),
        (
            "statefulset.yaml",
            "storage: 10Gi",
            "storage: 10 GB",
            "quantit",
        ),
        (
            "statefulset.yaml",
            "fsGroup: 1000\n",
            "fsGroup: 1000\n        fsGroup: 1000\n",
            "fsGroup",
        ),
        (
            "service.yaml",
            "clusterIP: None",
            "clusterIp: None",
            "clusterIp",
        ),
        (
            "service.yaml",
            "selector: { app.kubernetes.io/name: op-conductor }",
            "selector: { app: x }",
            "matches no pod",
        ),
        (
            "first-start.yaml",
            "restartPolicy: Never",
            "restartPolicy: Always",
            "restartPolicy",
        ),
        (
            "first-start.yaml",
            "apiVersion: batch/v1",
            "apiVersion: batch/v2",
            "batch/v2 Job",
        ),
        (
            "backup.yaml",
            "schedule: 17 3 * * *",
            "schedule: daily at three",
            "schedule",
        ),
        (
            "backup.yaml",
            "claimName: data-op-conductor-0",
            "claimName: data-0",
            "\"data-0\"",
        ),
        ("kustomization.yaml", "resources:", "resource:", "resource"),
    ] {
        let copy = tempfile::tempdir().unwrap();
        for entry in std::fs::read_dir(DEPLOY).unwrap().map(Result::unwrap) {
            let mut text = std::fs::read_to_string(entry.path()).unwrap();
            if entry.file_name() == file {
                assert!(text.contains(from), "{file}: {from}");
                text = text.replacen(from, to, 1);
            }
            std::fs::write(copy.path().join(entry.file_name()), text).unwrap();
        }
        let output = manifests(copy.path());
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(1) && stderr.contains(expected),
            "{file}: {to}: {stderr}"
        );
    }
}

/// One life after another: each event begins where the last one ended.
#[test]
fn pods_live_and_no_acknowledged_block_is_lost() {
    let mut life = Life::begin(&objects());
    let all = ["op-conductor-0", "op-conductor-1", "op-conductor-2"];

    life.event("a pod starts before the marker is there");
    assert_eq!(
        life.try_init("op-conductor-0").0,
        1,
        "nobody can say whether the cluster has run"
    );

    life.event("first start");
    life.job("op-conductor-first-start");
    life.start(&all);
    assert_eq!(
        life.goes_on(),
        "op-conductor-0",
        "the named leader leads first"
    );
    life.job("op-conductor-first-start-done");

    life.event("a restart, of the leader");
    life.stop("op-conductor-0");
    life.start(&["op-conductor-0"]);
    life.goes_on();

    life.event("a node dies, and its pod is rescheduled");
    life.kill("op-conductor-1");
    life.start(&["op-conductor-1"]);
    life.goes_on();

    life.event("the image is upgraded, pod after pod");
    life.upgrade();
    for pod in all.iter().rev() {
        life.stop(pod);
        life.start(&[pod]);
        life.goes_on();
    }

    life.event("a night with a backup");
    let output = life.night();
    assert!(
        output.contains("/backups/raft-backup-") && output.contains("kept 1"),
        "{output}"
    );

    life.event("two pods at once");
    let (code, output) = life.try_init("op-conductor-2");
    assert!(code == 0 && output.contains("/op-conductor-2 "), "{output}");
    life.goes_on();

    life.event("a volume is lost, and the rest is alive");
    life.kill("op-conductor-2");
    life.lose_volume("op-conductor-2");
    let output = life.start(&["op-conductor-2"]);
    // The output names the peer that reported a leader, and has no steps for generated state.
    assert!(
        output.contains("http://") && !output.contains("--raft.bootstrap"),
        "{output}"
    );
    life.goes_on();

    life.event("scale up");
    let output = life.start(&["op-conductor-3"]);
    assert!(output.contains("conductor_addServerAsVoter"), "{output}");
    life.add("op-conductor-3");
    life.goes_on();

    life.event("scale down");
    life.remove("op-conductor-3");
    life.kill("op-conductor-3");
    life.goes_on();

    life.event("a volume is lost, and all are down");
    all.iter().for_each(|pod| life.kill(pod));
    life.lose_volume("op-conductor-1");
    assert_eq!(
        life.try_init("op-conductor-1").0,
        1,
        "it must not be the one that completes a quorum"
    );
    life.start(&["op-conductor-0", "op-conductor-2"]);
    life.start(&["op-conductor-1"]);
    life.goes_on();

    life.event("all volumes are lost");
    for pod in all {
        life.kill(pod);
        life.lose_volume(pod);
    }
    for pod in all {
        let (code, output) = life.try_init(pod);
        assert!(
            code == 1 && output.contains("--first-start") && output.contains("restore"),
            "{output}"
        );
    }
    life.end();
}

/// The same events in an order that nobody thought of: `LIFE_EVENTS` sets how many, and `LIFE_SEED`
/// which.
#[test]
fn pods_live_in_any_order() {
    let seed = number("LIFE_SEED", 1);
    let mut random = SplitMix(seed);
    println!("LIFE_SEED={seed}");
    let mut life = Life::begin(&objects());
    let mut pods = vec!["op-conductor-0", "op-conductor-1", "op-conductor-2"];
    life.job("op-conductor-first-start");
    // One after the other, the named leader first, last or between the others.
    let mut late = pods.clone();
    while !late.is_empty() {
        life.start(&[late.swap_remove(random.index(late.len()))]);
    }
    life.goes_on();
    life.job("op-conductor-first-start-done");
    for _ in 0..number("LIFE_EVENTS", 4) {
        // Whoever was started empty must have the log before the next one is lost.
        life.all_caught_up();
        let pod = pods[random.index(pods.len())];
        match random.below(6) {
            0 => {
                life.event(&format!("{pod} is restarted"));
                life.stop(pod);
                life.start(&[pod]);
            }
            1 => {
                life.event(&format!("{pod} loses its volume"));
                life.kill(pod);
                life.lose_volume(pod);
                life.start(&[pod]);
            }
            2 => {
                life.event(&format!("all are killed, and {pod} loses its volume"));
                pods.iter().for_each(|pod| life.kill(pod));
                life.lose_volume(pod);
                life.start(&pods);
            }
            3 => {
                life.event("all are killed");
                pods.iter().for_each(|pod| life.kill(pod));
                life.start(&pods);
            }
            4 if pods.len() == 3 => {
                life.event("scale up");
                pods.push("op-conductor-3");
                life.start(&["op-conductor-3"]);
                life.add("op-conductor-3");
            }
            _ if pods.len() == 4 => {
                life.event("scale down");
                life.remove("op-conductor-3");
                life.kill("op-conductor-3");
                pods.pop();
            }
            _ => {
                life.event(&format!("{pod} dies, and comes back late"));
                life.kill(pod);
                life.goes_on();
                life.start(&[pod]);
            }
        }
        life.goes_on();
    }
    life.end();
}

/// Our image has no certificates of a system.
#[test]
fn in_an_image_from_scratch_https_trusts_the_file_that_is_named() {
    const TLS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/tls");
    let chain = vec![CertificateDer::from_pem_file(format!("{TLS}/server.pem")).unwrap()];
    let key = PrivateKeyDer::from_pem_file(format!("{TLS}/server.key")).unwrap();
    let config = Arc::new(
        ServerConfig::builder()
            .with_no_client_auth()
            .with_single_cert(chain, key)
            .unwrap(),
    );
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!(
        "https://localhost:{}",
        listener.local_addr().unwrap().port()
    );
    std::thread::spawn(move || {
        for tcp in listener.incoming().flatten() {
            let mut stream =
                StreamOwned::new(ServerConnection::new(Arc::clone(&config)).unwrap(), tcp);
            // Who doesn't trust it asks nothing.
            if stream.read(&mut [0; 4096]).is_ok() {
                let body =
                    r#"{"jsonrpc":"2.0","id":1,"error":{"code":1,"message":"heard by https"}}"#;
                _ = write!(
                    stream,
                    "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}",
                    body.len()
                );
                // Until the client has read it.
                _ = stream
                    .flush()
                    .and_then(|()| stream.read_to_end(&mut Vec::new()));
            }
        }
    });
    let (image, volume) = (
        format!("op-conductor-init/oci{}-https", std::process::id()),
        format!("{TLS}:/tls:ro"),
    );
    import_tool(&image);
    let said = ["SSL_CERT_FILE=/tls/ca.pem", "SSL_CERT_FILE="].map(|variable| {
        let run = [
            "run",
            "--rm",
            "--network=host",
            "--user=65532",
            "--volume",
            &volume,
            "--env",
            variable,
            &image,
        ];
        let generate = [
            "generate",
            "--nodes=a:1",
            "--server-ids=a",
            "--initial-leader=a",
            "--dry-run",
        ];
        docker(&[&run[..], &generate, &["--execution-rpc", &url]].concat()).1
    });
    docker(&["image", "rm", &image]);
    assert!(
        said[0].contains("heard by https") && said[1].contains("UnknownIssuer"),
        "{said:#?}"
    );
}
