//! Emulates the parts of Kubernetes that deploy/kubernetes uses: environment variables, volume
//! mounts, and jobs that call kubectl.

use std::collections::BTreeMap;

use serde_json::Value;

use super::manifests::{expect_string, object_name, run_kubectl};

/// The data of each ConfigMap, by the name of the ConfigMap.
pub(super) type ConfigMaps = BTreeMap<String, BTreeMap<String, String>>;

/// The settings of a container, with all references in its manifest resolved.
#[derive(Debug)]
pub(super) struct ContainerConfig {
    pub(super) args: Vec<String>,
    /// The names and values of the environment variables, in the order of their definition.
    pub(super) env: Vec<(String, String)>,
    /// The mounts in Docker's syntax, `VOLUME:PATH` or `VOLUME:PATH:ro`.
    pub(super) mounts: Vec<String>,
    /// The paths at which `emptyDir` volumes are mounted.
    pub(super) empty_dirs: Vec<String>,
    pub(super) is_root_read_only: bool,
    /// The user and group in the form `UID:GID`.
    pub(super) user: String,
    pub(super) fs_group: String,
}

/// Returns the configuration of one container in `pod`, which belongs to `stateful_set`.
pub(super) fn stateful_set_container(
    stateful_set: &Value,
    container_name: &str,
    pod: &str,
    config_maps: &ConfigMaps,
) -> ContainerConfig {
    let pod = PodDefinition {
        name: pod,
        spec: &stateful_set["spec"]["template"]["spec"],
        claim_templates: array_items(&stateful_set["spec"], "volumeClaimTemplates")
            .map(object_name)
            .collect(),
        config_maps,
    };
    let container = containers(pod.spec)
        .find(|container| container["name"] == container_name)
        .unwrap();
    pod.resolve_container(container)
}

/// Returns the configuration of all containers of a CronJob, in the order in which they run.
pub(super) fn cron_job_containers(
    cron_job: &Value,
    config_maps: &ConfigMaps,
) -> Vec<ContainerConfig> {
    let pod = PodDefinition {
        name: "",
        spec: &cron_job["spec"]["jobTemplate"]["spec"]["template"]["spec"],
        claim_templates: Vec::new(),
        config_maps,
    };
    containers(pod.spec)
        .map(|container| pod.resolve_container(container))
        .collect()
}

/// A pod's spec, and everything that the spec can refer to.
struct PodDefinition<'a> {
    name: &'a str,
    spec: &'a Value,
    /// The names of the StatefulSet's `volumeClaimTemplates`.
    claim_templates: Vec<String>,
    config_maps: &'a ConfigMaps,
}

impl PodDefinition<'_> {
    fn resolve_container(&self, container: &Value) -> ContainerConfig {
        let env = self.resolve_env(container);
        let security = &self.spec["securityContext"];
        let (empty_dirs, mounts): (Vec<_>, Vec<_>) =
            array_items(container, "volumeMounts").partition(|mount| self.is_empty_dir(mount));
        ContainerConfig {
            args: array_items(container, "args")
                .map(|arg| expand_env_references(&expect_string(arg), &env))
                .collect(),
            mounts: mounts
                .iter()
                .map(|mount| self.resolve_mount(mount))
                .collect(),
            empty_dirs: empty_dirs
                .iter()
                .map(|mount| expect_string(&mount["mountPath"]))
                .collect(),
            is_root_read_only: container["securityContext"]["readOnlyRootFilesystem"] == true,
            user: format!("{}:{}", security["runAsUser"], security["runAsGroup"]),
            fs_group: security["fsGroup"].to_string(),
            env,
        }
    }

    /// Returns whether an element of `volumeMounts` refers to an `emptyDir` volume.
    fn is_empty_dir(&self, mount: &Value) -> bool {
        array_items(self.spec, "volumes")
            .any(|volume| volume["name"] == mount["name"] && volume["emptyDir"].is_object())
    }

    /// Converts an element of `volumeMounts` to Docker's syntax.
    fn resolve_mount(&self, mount: &Value) -> String {
        let volume = self.claim_name(&expect_string(&mount["name"]));
        let path = expect_string(&mount["mountPath"]);
        let options = if mount["readOnly"] == true { ":ro" } else { "" };
        format!("{volume}:{path}{options}")
    }

    /// Returns the name of the PersistentVolumeClaim behind a volume, or the volume's own name if
    /// it has no claim.
    fn claim_name(&self, volume_name: &str) -> String {
        if self
            .claim_templates
            .iter()
            .any(|template| template == volume_name)
        {
            return format!("{volume_name}-{}", self.name);
        }
        let volume = array_items(self.spec, "volumes").find(|volume| volume["name"] == volume_name);
        let claim = volume.and_then(|volume| volume["persistentVolumeClaim"]["claimName"].as_str());
        claim.unwrap_or(volume_name).to_owned()
    }

    /// Returns the environment variables from a container's `envFrom` and `env`.
    fn resolve_env(&self, container: &Value) -> Vec<(String, String)> {
        let mut env = Vec::new();
        for source in array_items(container, "envFrom") {
            let name = expect_string(&source["configMapRef"]["name"]);
            env.extend(self.config_maps[&name].clone());
        }
        for variable in array_items(container, "env") {
            if let Some(value) = self.resolve_env_value(variable, &env) {
                env.push((expect_string(&variable["name"]), value));
            }
        }
        env
    }

    /// Returns the value of an element of `env`, or `None` if it refers to an optional ConfigMap
    /// key that does not exist.
    fn resolve_env_value(
        &self,
        variable: &Value,
        earlier_env: &[(String, String)],
    ) -> Option<String> {
        if let Some(value) = variable["value"].as_str() {
            return Some(expand_env_references(value, earlier_env));
        }
        let source = &variable["valueFrom"];
        if let Some(field_path) = source["fieldRef"]["fieldPath"].as_str() {
            return Some(self.field_value(field_path).to_owned());
        }

        let key_ref = &source["configMapKeyRef"];
        let config_map = self.config_maps.get(&expect_string(&key_ref["name"]));
        let value = config_map.and_then(|data| data.get(&expect_string(&key_ref["key"])));
        assert!(
            value.is_some() || key_ref["optional"] == true,
            "{key_ref}: the pod would wait for this key"
        );
        value.cloned()
    }

    /// Returns the value of a pod field in the downward API.
    fn field_value(&self, field_path: &str) -> &str {
        match field_path {
            "metadata.name" => self.name,
            "metadata.labels['apps.kubernetes.io/pod-index']" => pod_index(self.name),
            other => panic!("the field {other} is not emulated"),
        }
    }
}

/// Returns the ordinal at the end of the name of a StatefulSet's pod.
pub(super) fn pod_index(pod: &str) -> &str {
    pod.rsplit_once('-').unwrap().1
}

/// Replaces each `$(NAME)` in `text` with the value of that variable in `env`.
fn expand_env_references(text: &str, env: &[(String, String)]) -> String {
    let mut expanded = text.to_owned();
    for (name, value) in env {
        expanded = expanded.replace(&format!("$({name})"), value);
    }
    expanded
}

/// Emulates a job whose containers all run kubectl, and applies its changes to `config_maps`.
pub(super) fn run_kubectl_job(job: &Value, config_maps: &mut ConfigMaps) {
    for container in containers(&job["spec"]["template"]["spec"]) {
        let args: Vec<&str> = array_items(container, "args")
            .map(|arg| arg.as_str().unwrap())
            .collect();
        match args.as_slice() {
            ["create", "configmap", name, literal] => {
                let assignment = literal.strip_prefix("--from-literal=").unwrap();
                let (key, value) = assignment.split_once('=').unwrap();
                let data = [(key.to_owned(), value.to_owned())].into();
                let previous = config_maps.insert((*name).to_owned(), data);
                assert!(
                    previous.is_none(),
                    "kubectl would fail, because {name} already exists"
                );
            }
            ["patch", "configmap", name, patch] => {
                let patch: Value =
                    serde_json::from_str(patch.strip_prefix("--patch=").unwrap()).unwrap();
                config_maps
                    .get_mut(*name)
                    .unwrap()
                    .extend(config_map_data(&patch));
            }
            // The remaining command waits for the pods. The tests run it only when all three are
            // ready.
            _ => {
                run_kubectl(3, &args).unwrap_or_else(|stderr| panic!("kubectl {args:?}: {stderr}"));
            }
        }
    }
}

/// Returns the `data` of a ConfigMap, or of a patch for one.
pub(super) fn config_map_data(config_map: &Value) -> BTreeMap<String, String> {
    config_map["data"]
        .as_object()
        .unwrap()
        .iter()
        .map(|(key, value)| (key.clone(), expect_string(value)))
        .collect()
}

/// Returns the init containers of a pod spec, followed by its regular containers.
fn containers(pod_spec: &Value) -> impl Iterator<Item = &Value> {
    array_items(pod_spec, "initContainers").chain(array_items(pod_spec, "containers"))
}

/// Returns the elements of the array `object[key]`, or nothing if it is absent.
fn array_items<'a>(object: &'a Value, key: &str) -> impl Iterator<Item = &'a Value> {
    object[key].as_array().into_iter().flatten()
}
