//! What Kubernetes makes of the manifests, as far as deploy/ uses it: variables, volumes, and the
//! jobs' calls of kubectl.

use std::collections::BTreeMap;

use serde_json::Value;

use super::kubectl;

/// The ConfigMaps by name.
pub(super) type ConfigMaps = BTreeMap<String, BTreeMap<String, String>>;

/// How a container of a pod is started.
#[derive(Debug)]
pub(super) struct Launch {
    pub(super) arguments: Vec<String>,
    pub(super) variables: Vec<(String, String)>,
    /// Volume and path.
    pub(super) mounts: Vec<(String, String)>,
    /// User and group.
    pub(super) user: String,
    pub(super) fs_group: String,
}

fn list<'a>(value: &'a Value, key: &str) -> impl Iterator<Item = &'a Value> {
    value[key].as_array().into_iter().flatten()
}

pub(super) fn text(value: &Value) -> String {
    value
        .as_str()
        .unwrap_or_else(|| panic!("expected a text, found {value}"))
        .to_owned()
}

/// The data of a ConfigMap as it is in the manifests.
pub(super) fn data(map: &Value) -> BTreeMap<String, String> {
    map["data"]
        .as_object()
        .unwrap()
        .iter()
        .map(|(key, value)| (key.clone(), text(value)))
        .collect()
}

impl Launch {
    /// Container `name` of `pod`, a pod of the stateful set `set`.
    pub(super) fn new(set: &Value, name: &str, pod: &str, maps: &ConfigMaps) -> Launch {
        let claims: Vec<String> = list(&set["spec"], "volumeClaimTemplates")
            .map(|claim| text(&claim["metadata"]["name"]))
            .collect();
        let claim = |volume: &str| {
            claims
                .iter()
                .any(|name| name == volume)
                .then(|| format!("{volume}-{pod}"))
        };
        Launch::of(&set["spec"]["template"]["spec"], name, pod, maps, claim)
    }

    /// All containers of a pod of the cron job `job`, in their order.
    pub(super) fn of_cron_job(job: &Value, maps: &ConfigMaps) -> Vec<Launch> {
        let spec = &job["spec"]["jobTemplate"]["spec"]["template"]["spec"];
        let names = containers(spec).map(|container| text(&container["name"]));
        names
            .map(|name| Launch::of(spec, &name, "", maps, |_| None))
            .collect()
    }

    /// A container of a pod with this `spec`; `claim` is the name of a volume's claim that isn't in
    /// the pod's description.
    fn of(
        spec: &Value,
        name: &str,
        pod: &str,
        maps: &ConfigMaps,
        claim: impl Fn(&str) -> Option<String>,
    ) -> Launch {
        let container = containers(spec)
            .find(|container| container["name"] == name)
            .unwrap();
        let variables = variables(container, pod, maps);
        let mount = |mount: &Value| {
            let name = text(&mount["name"]);
            let described = list(spec, "volumes").find(|volume| volume["name"] == name.as_str());
            let described =
                described.and_then(|volume| volume["persistentVolumeClaim"]["claimName"].as_str());
            let volume = claim(&name)
                .or(described.map(str::to_owned))
                .unwrap_or(name);
            let read_only = if mount["readOnly"] == true { ":ro" } else { "" };
            (volume, text(&mount["mountPath"]) + read_only)
        };
        let security = &spec["securityContext"];
        Launch {
            arguments: list(container, "args")
                .map(|argument| expand(&text(argument), &variables))
                .collect(),
            mounts: list(container, "volumeMounts").map(mount).collect(),
            user: format!("{}:{}", security["runAsUser"], security["runAsGroup"]),
            fs_group: security["fsGroup"].to_string(),
            variables,
        }
    }
}

fn containers(spec: &Value) -> impl Iterator<Item = &Value> {
    list(spec, "initContainers").chain(list(spec, "containers"))
}

fn variables(container: &Value, pod: &str, maps: &ConfigMaps) -> Vec<(String, String)> {
    let mut found = Vec::new();
    for source in list(container, "envFrom") {
        found.extend(maps[&text(&source["configMapRef"]["name"])].clone());
    }
    for variable in list(container, "env") {
        let source = &variable["valueFrom"];
        let value = if let Some(value) = variable["value"].as_str() {
            Some(expand(value, &found))
        } else if let Some(path) = source["fieldRef"]["fieldPath"].as_str() {
            Some(match path {
                "metadata.name" => pod.to_owned(),
                "metadata.labels['apps.kubernetes.io/pod-index']" => {
                    pod.rsplit_once('-').unwrap().1.to_owned()
                }
                other => panic!("{other}: not known here"),
            })
        } else {
            let key = &source["configMapKeyRef"];
            let value = maps
                .get(&text(&key["name"]))
                .and_then(|map| map.get(&text(&key["key"])).cloned());
            assert!(
                value.is_some() || key["optional"] == true,
                "{key}: the pod would wait for it"
            );
            value
        };
        found.extend(value.map(|value| (text(&variable["name"]), value)));
    }
    found
}

/// Replaces `$(NAME)` by the value of a variable before it.
fn expand(text: &str, variables: &[(String, String)]) -> String {
    variables
        .iter()
        .fold(text.to_owned(), |text, (name, value)| {
            text.replace(&format!("$({name})"), value)
        })
}

/// Does what the containers of a job do, one after the other: they call kubectl.
pub(super) fn run_job(job: &Value, maps: &mut ConfigMaps) {
    let spec = &job["spec"]["template"]["spec"];
    for container in containers(spec) {
        let arguments: Vec<String> = list(container, "args").map(text).collect();
        let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        match arguments.as_slice() {
            ["create", "configmap", name, literal] => {
                let (key, value) = literal
                    .strip_prefix("--from-literal=")
                    .unwrap()
                    .split_once('=')
                    .unwrap();
                let before = maps.insert(
                    (*name).to_owned(),
                    [(key.to_owned(), value.to_owned())].into(),
                );
                assert!(before.is_none(), "{name} exists already: kubectl fails");
            }
            ["patch", "configmap", name, patch] => {
                let patch: Value =
                    serde_json::from_str(patch.strip_prefix("--patch=").unwrap()).unwrap();
                maps.get_mut(*name).unwrap().extend(data(&patch));
            }
            // It waits for the pods, and is called here when all are ready.
            waits => {
                kubectl(3, waits).unwrap_or_else(|stderr| panic!("kubectl {waits:?}: {stderr}"))
            }
        }
    }
}
