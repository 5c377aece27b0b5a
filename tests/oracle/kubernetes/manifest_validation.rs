//! Checks that Kubernetes accepts the manifests, and that the settings which the deployment relies
//! on are in place.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use serde::Deserialize;
use serde_json::Value;
use tempfile::TempDir;

use super::kubelet::{ConfigMaps, stateful_set_container};
use super::manifests::{
    MANIFESTS_DIR, build_kustomization, deployed_objects, objects_of_kind, run_kubectl,
};

/// The job resets the first-start marker as soon as this kubectl command succeeds.
#[test]
fn kubectl_waits_until_all_pods_are_ready() {
    let objects = deployed_objects();
    let job = objects
        .iter()
        .find(|object| object["metadata"]["name"] == "op-conductor-first-start-done")
        .unwrap();
    let wait_container = &job["spec"]["template"]["spec"]["initContainers"][0];
    let args: Vec<&str> = wait_container["args"]
        .as_array()
        .unwrap()
        .iter()
        .map(|arg| arg.as_str().unwrap())
        .collect();
    assert_eq!(run_kubectl(3, &args), Ok(()));

    let args_without_waiting = [&args[..], &["--timeout=0"]].concat();
    for ready_pods in [0, 2] {
        assert!(
            run_kubectl(ready_pods, &args_without_waiting).is_err(),
            "{ready_pods} of 3 pods are ready"
        );
    }

    // `rollout status` is no alternative, because it always fails with the update strategy
    // `OnDelete`.
    let error = run_kubectl(3, &["rollout", "status", "statefulset/op-conductor"]).unwrap_err();
    assert!(
        error.contains("only available for RollingUpdate"),
        "{error}"
    );
}

#[test]
fn manifests_are_valid_and_contain_all_expected_kinds() {
    let objects = deployed_objects();
    let kinds: Vec<&str> = objects
        .iter()
        .map(|object| object["kind"].as_str().unwrap())
        .collect();
    for kind in ["StatefulSet", "Service", "ConfigMap", "Job", "CronJob"] {
        assert!(kinds.contains(&kind), "{kind}: {kinds:?}");
    }
}

/// If `RollingUpdate` is combined with the policy `Parallel`, Kubernetes releases differ in how
/// many pods they stop at once.
#[test]
fn pods_start_in_parallel_and_are_updated_only_on_delete() {
    let objects = deployed_objects();
    let stateful_set = objects_of_kind(&objects, "StatefulSet").next().unwrap();
    assert_eq!(stateful_set["spec"]["podManagementPolicy"], "Parallel");
    assert_eq!(stateful_set["spec"]["updateStrategy"]["type"], "OnDelete");
}

/// On a node with SELinux, a pod with another level, or with a writable claim, has the files of the
/// running server relabeled.
#[test]
fn backup_job_cannot_lock_the_server_out_of_its_volume() {
    let objects = deployed_objects();
    let stateful_set = objects_of_kind(&objects, "StatefulSet").next().unwrap();
    let cron_job = objects_of_kind(&objects, "CronJob").next().unwrap();
    let server = &stateful_set["spec"]["template"]["spec"];
    let backup = &cron_job["spec"]["jobTemplate"]["spec"]["template"]["spec"];

    let level = &server["securityContext"]["seLinuxOptions"]["level"];
    assert!(level.is_string());
    assert_eq!(&backup["securityContext"]["seLinuxOptions"]["level"], level);
    let claim = &backup["volumes"][0]["persistentVolumeClaim"];
    assert_eq!(claim["claimName"], "data-op-conductor-0");
    assert_eq!(claim["readOnly"], true);
}

#[test]
fn watcher_has_the_urls_of_its_op_conductor_and_cannot_write_the_state() {
    let objects = deployed_objects();
    let stateful_set = objects_of_kind(&objects, "StatefulSet").next().unwrap();
    let no_config_maps = ConfigMaps::new();
    let conductor = stateful_set_container(stateful_set, "op-conductor", "pod-1", &no_config_maps);
    let watcher = stateful_set_container(stateful_set, "replay", "pod-1", &no_config_maps);

    let conductor_env = BTreeMap::from_iter(conductor.env);
    let watcher_env = BTreeMap::from_iter(watcher.env);
    for setting in ["NODE_RPC", "EXECUTION_RPC"] {
        assert_eq!(
            watcher_env[&format!("OP_CONDUCTOR_INIT_REPLAY_{setting}")],
            conductor_env[&format!("OP_CONDUCTOR_{setting}")]
        );
    }
    assert_eq!(watcher.mounts[0], "data-pod-1:/data:ro");
    assert!(watcher.is_root_read_only);
}

#[test]
fn job_checks_the_watcher_of_every_server_and_no_probe_does() {
    let objects = deployed_objects();
    let stateful_set = &objects_of_kind(&objects, "StatefulSet").next().unwrap()["spec"];
    let cron_job = objects_of_kind(&objects, "CronJob").last().unwrap();
    let checks = &cron_job["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"];
    let commands: Vec<Vec<&str>> = checks
        .as_array()
        .unwrap()
        .iter()
        .map(|check| Vec::deserialize(&check["args"]).unwrap())
        .collect();

    // The first command compares the number of replicas.
    assert_eq!(run_kubectl(0, &commands[0]), Ok(()));
    assert_eq!(stateful_set["replicas"], commands.len() - 1);
    for (index, args) in commands[1..].iter().enumerate() {
        let pod = format!("op-conductor-{index}");
        assert_eq!(args[..2], ["exec", &pod]);
        assert!(args.ends_with(&["--check-watcher", &format!("/data/{pod}")]));
    }

    let watcher = &stateful_set["template"]["spec"]["containers"][2];
    assert_eq!(watcher["name"], "replay");
    for probe in ["startupProbe", "readinessProbe", "livenessProbe"] {
        assert!(watcher[probe].is_null(), "{probe}");
    }
}

/// Any pod could halt the chain without the policy, but it can cut a running chain off from its
/// op-nodes.
#[test]
fn only_a_first_start_adds_the_network_policy() {
    let count_policies = |objects: &[Value]| objects_of_kind(objects, "NetworkPolicy").count();
    assert_eq!(count_policies(&deployed_objects()), 1);

    for (replacement, expected) in [("\n", 0), ("\n  - network-policy\n", 1)] {
        let dir =
            copy_manifests_with_edit("kustomization.yaml", "\n  - first-start\n", replacement);
        let output = build_kustomization(dir.path());
        let objects: Vec<Value> = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(count_policies(&objects), expected);
        assert_eq!(objects_of_kind(&objects, "Job").count(), 0);
    }
}

/// With the policy `Forbid`, a job that never ends prevents all later backups.
#[test]
fn backup_job_has_a_deadline() {
    let objects = deployed_objects();
    let cron_job = objects_of_kind(&objects, "CronJob").next().unwrap();
    assert!(cron_job["spec"]["jobTemplate"]["spec"]["activeDeadlineSeconds"].is_u64());
}

/// This test proves that the validation is able to fail.
#[test]
fn invalid_manifests_are_rejected() {
    for edit in &INVALID_EDITS {
        let edited_dir = copy_manifests_with_edit(edit.file, edit.original, edit.replacement);
        let output = build_kustomization(edited_dir.path());
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(1) && stderr.contains(edit.expected_error),
            "{}: {}: {stderr}",
            edit.file,
            edit.replacement
        );
    }
}

/// Copies the manifests into a temporary directory, and replaces a text in one file of the copy.
fn copy_manifests_with_edit(file: &str, original: &str, replacement: &str) -> TempDir {
    let copy = tempfile::tempdir().unwrap();
    let status = Command::new("cp")
        .args(["-R", &format!("{MANIFESTS_DIR}/.")])
        .arg(copy.path())
        .status();
    assert!(status.unwrap().success());

    let path = copy.path().join(file);
    let yaml = fs::read_to_string(&path).unwrap();
    assert!(yaml.contains(original), "{file}: {original}");
    fs::write(path, yaml.replacen(original, replacement, 1)).unwrap();
    copy
}

/// A replacement in one file that makes the manifests invalid.
struct InvalidEdit {
    file: &'static str,
    original: &'static str,
    replacement: &'static str,
    /// A part of the error message.
    expected_error: &'static str,
}

const INVALID_EDITS: [InvalidEdit; 15] = [
    InvalidEdit {
        file: "statefulset.yaml",
        original: "serviceName:",
        replacement: "servicename:",
        expected_error: "servicename",
    },
    InvalidEdit {
        file: "statefulset.yaml",
        original: "replicas: 3",
        replacement: "replicas: three",
        expected_error: "replicas",
    },
    InvalidEdit {
        file: "statefulset.yaml",
        original: "podManagementPolicy: Parallel",
        replacement: "podManagementPolicy: parallel",
        expected_error: "podManagementPolicy",
    },
    InvalidEdit {
        file: "statefulset.yaml",
        original: "- { name: data, mountPath: /data }",
        replacement: "- { name: date, mountPath: /data }",
        expected_error: "\"date\"",
    },
    InvalidEdit {
        file: "statefulset.yaml",
        original: "--only=$(POD_NAME)",
        replacement: "--only=$(POD)",
        expected_error: "$(POD)",
    },
    InvalidEdit {
        file: "statefulset.yaml",
        original: "{ name: op-conductor-cluster }",
        replacement: "{ name: cluster }",
        expected_error: "no ConfigMap \"cluster\"",
    },
    InvalidEdit {
        file: "statefulset.yaml",
        original: "storage: 10Gi",
        replacement: "storage: 10 GB",
        expected_error: "quantit",
    },
    InvalidEdit {
        file: "statefulset.yaml",
        original: "fsGroup: 1000\n",
        replacement: "fsGroup: 1000\n        fsGroup: 1000\n",
        expected_error: "fsGroup",
    },
    InvalidEdit {
        file: "service.yaml",
        original: "clusterIP: None",
        replacement: "clusterIp: None",
        expected_error: "clusterIp",
    },
    InvalidEdit {
        file: "service.yaml",
        original: "selector: { app.kubernetes.io/name: op-conductor }",
        replacement: "selector: { app: x }",
        expected_error: "matches no pod",
    },
    InvalidEdit {
        file: "first-start/jobs.yaml",
        original: "restartPolicy: Never",
        replacement: "restartPolicy: Always",
        expected_error: "restartPolicy",
    },
    InvalidEdit {
        file: "first-start/jobs.yaml",
        original: "apiVersion: batch/v1",
        replacement: "apiVersion: batch/v2",
        expected_error: "batch/v2 Job",
    },
    InvalidEdit {
        file: "backup.yaml",
        original: "schedule: 17 3 * * *",
        replacement: "schedule: daily at three",
        expected_error: "schedule",
    },
    InvalidEdit {
        file: "backup.yaml",
        original: "claimName: data-op-conductor-0",
        replacement: "claimName: data-0",
        expected_error: "\"data-0\"",
    },
    InvalidEdit {
        file: "kustomization.yaml",
        original: "resources:",
        replacement: "resource:",
        expected_error: "resource",
    },
];
