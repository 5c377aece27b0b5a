//! Reads the containers of rendered Kubernetes objects, and resolves their environments as the kubelet
//! does. (pkg/kubelet/kubelet_pods.go `makeEnvironmentVariables`)
//!
//! The variables that an admission webhook adds are not in the objects of a chart, but in those of
//! running pods. Of the variables for services, only those of the file's own Services are known.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::container::{Container, read_containers};
use super::error::FileError;
use super::yaml::{Content, Node};
use super::{
    Environment, Invocation, OmissionKind, ParsedFile, Security, Value, Word, is_identifier,
    placeholder,
};
use crate::gate::settings::names::{VARIABLE_PREFIX, is_port};

/// The maximum number of bytes that references may copy. Each can double the length of a value.
const MAX_COPIED_LEN: usize = 16 << 20;
/// The number of bytes that a variable is assumed to take apart from its name and its value.
const VARIABLE_OVERHEAD_LEN: usize = 64;

/// The places of a pod's specification in a Pod, in a CronJob, and in any other workload.
const POD_PATHS: [&[&str]; 3] = [
    &["spec"],
    &["spec", "jobTemplate", "spec", "template", "spec"],
    &["spec", "template", "spec"],
];

/// A kind of object from which a container can take variables.
struct SourceKind {
    kind: &'static str,
    /// The keys that refer to such an object in `envFrom` and in `valueFrom`.
    object_reference: &'static str,
    key_reference: &'static str,
}

const SOURCE_KINDS: [SourceKind; 2] = [
    SourceKind {
        kind: "ConfigMap",
        object_reference: "configMapRef",
        key_reference: "configMapKeyRef",
    },
    SourceKind {
        kind: "Secret",
        object_reference: "secretRef",
        key_reference: "secretKeyRef",
    },
];

pub(super) fn is_object(document: &Node<'_>) -> bool {
    document.get("kind").and_then(Node::text).is_some()
}

/// Returns whether `item` is an item of a container's `env`.
pub(super) fn is_variable(item: &Node<'_>) -> bool {
    let Content::Map(entries) = &item.content else {
        return false;
    };
    entries
        .iter()
        .all(|(key, _)| matches!(key.text(), Some("name" | "value" | "valueFrom")))
}

/// Reads the `items` of an `env` list that stands alone, so that no reference has its object.
pub(super) fn read_env_list(items: &[Node<'_>]) -> Result<Environment, FileError> {
    let mut environment = Environment::new();
    let mut resolver = Resolver {
        sources: &Sources::new(),
        namespace: None,
        copied_len: 0,
        missing_key_line: None,
    };
    resolver.add_env(items, &mut environment)?;
    Ok(environment)
}

/// Reads the containers that run op-conductor.
pub(super) fn read_objects(documents: &[Node<'_>]) -> Result<ParsedFile, FileError> {
    let mut objects = Vec::new();
    for document in documents {
        if text_at(document, &["kind"]).is_some_and(|kind| kind.ends_with("List")) {
            objects.extend(document.items_of("items")?);
        } else {
            objects.push(document);
        }
    }

    let mut resolver = Resolver {
        sources: &read_sources(&objects)?,
        namespace: None,
        copied_len: 0,
        missing_key_line: None,
    };
    let links = read_service_links(&objects);
    let mut containers = Vec::new();
    for object in objects {
        resolver.namespace = text_at(object, &["metadata", "namespace"]);
        for pod in POD_PATHS.iter().filter_map(|path| object.get_path(path)) {
            // An init container with this policy keeps running beside the others.
            let sidecars = pod
                .items_of("initContainers")?
                .iter()
                .filter(|container| text_at(container, &["restartPolicy"]) == Some("Always"));
            for container in sidecars.chain(pod.items_of("containers")?) {
                containers.push(resolver.read_container(pod, container, &links)?);
            }
        }
    }
    read_containers(containers)
}

fn text_at<'a>(node: &'a Node<'_>, keys: &[&str]) -> Option<&'a str> {
    node.get_path(keys)?.text()
}

fn is_yaml_false(text: &str) -> bool {
    ["false", "no", "n", "off"].contains(&text.to_ascii_lowercase().as_str())
}

/// The data of each ConfigMap and Secret, by its kind and its name, and then by its namespace.
type Sources<'a> = BTreeMap<(&'a str, &'a str), BTreeMap<Option<&'a str>, Environment>>;

/// Returns the ConfigMaps and the Secrets. If an object is repeated, the last one is applied last.
fn read_sources<'a>(objects: &[&'a Node<'_>]) -> Result<Sources<'a>, FileError> {
    let mut sources = Sources::new();
    for object in objects {
        let kind = text_at(object, &["kind"]).unwrap_or_default();
        if SOURCE_KINDS.iter().all(|source| source.kind != kind) {
            continue;
        }
        let mut data = Environment::new();
        for key in ["data", "stringData"] {
            for (name, value) in object.entries_of(key)? {
                let word = if kind == "Secret" && key == "data" {
                    decode_secret(value.scalar()?, name.line)
                } else {
                    Word::new(value.scalar()?, name.line)
                };
                data.insert(name.scalar()?.to_owned(), word);
            }
        }
        let name = text_at(object, &["metadata", "name"]).unwrap_or_default();
        let namespace = text_at(object, &["metadata", "namespace"]);
        let by_namespace = sources.entry((kind, name)).or_default();
        by_namespace.insert(namespace, data);
    }
    Ok(sources)
}

/// The lines of the Services that set one of op-conductor's variables, by that variable and then by
/// the Service's namespace.
type ServiceLinks<'a> = BTreeMap<String, BTreeMap<Option<&'a str>, usize>>;

/// Returns the Services whose variable `NAME_PORT` is one of op-conductor's ports. Only a Service with
/// a cluster IP has variables. (pkg/kubelet/envvars/envvars.go `FromServices`)
fn read_service_links<'a>(objects: &[&'a Node<'_>]) -> ServiceLinks<'a> {
    let mut links = ServiceLinks::new();
    for object in objects {
        let has_cluster_ip = text_at(object, &["kind"]) == Some("Service")
            && text_at(object, &["spec", "clusterIP"]) != Some("None")
            && text_at(object, &["spec", "type"]) != Some("ExternalName");
        let name = text_at(object, &["metadata", "name"]).unwrap_or_default();
        let variable = format!("{}_PORT", name.to_ascii_uppercase().replace('-', "_"));
        if has_cluster_ip && variable.starts_with(VARIABLE_PREFIX) && is_port(&variable) {
            let namespace = text_at(object, &["metadata", "namespace"]);
            let by_namespace = links.entry(variable).or_default();
            by_namespace.insert(namespace, object.line);
        }
    }
    links
}

/// Decodes a value of a Secret. One that is not base64 has been encrypted or masked.
fn decode_secret(encoded: &str, line: usize) -> Word {
    match STANDARD.decode(encoded.replace('\n', "")) {
        Ok(bytes) => Word::new(String::from_utf8_lossy(&bytes), line),
        Err(_) => Word::external(line),
    }
}

/// Resolves the references of containers.
struct Resolver<'a> {
    sources: &'a Sources<'a>,
    /// The namespace of the current pod, if its object names one.
    namespace: Option<&'a str>,
    copied_len: usize,
    /// The line of the current container's first required key that its object lacks.
    missing_key_line: Option<usize>,
}

impl<'a> Resolver<'a> {
    fn read_container(
        &mut self,
        pod: &Node<'_>,
        container: &'a Node<'_>,
        links: &ServiceLinks<'a>,
    ) -> Result<Container, FileError> {
        let mut invocation = Invocation::default();
        if !text_at(pod, &["enableServiceLinks"]).is_some_and(is_yaml_false) {
            for (variable, by_namespace) in links {
                if let Some(&line) = self.find_in_namespace(by_namespace) {
                    let url = Word::new("tcp://CLUSTER_IP:PORT", line);
                    invocation.environment.insert(variable.clone(), url);
                }
            }
        }
        for source in container.items_of("envFrom")? {
            self.add_env_from(source, &mut invocation)?;
        }
        self.add_env(container.items_of("env")?, &mut invocation.environment)?;

        let mut command = Vec::new();
        for key in ["command", "args"] {
            for item in container.items_of(key)? {
                command.push(self.expand(item, &invocation.environment)?);
            }
        }
        let image = text_at(container, &["image"]).unwrap_or_default();
        Ok(Container {
            name: text_at(container, &["name"]).unwrap_or_default().to_owned(),
            line: container.line,
            image: image.to_owned(),
            command,
            replaces_entry_point: !container.items_of("command")?.is_empty(),
            working_dir: text_at(container, &["workingDir"]).map(str::to_owned),
            mount_points: read_mount_points(container),
            fault: self
                .missing_key_line
                .take()
                .map(|line| FileError::MissingKey { line }),
            invocation,
            security: read_security(pod, container),
        })
    }

    /// Returns the data of the object that `reference` names, if the file has it.
    fn find_source(&self, kind: &'a str, reference: &'a Node<'_>) -> Option<&'a Environment> {
        let by_namespace = self.sources.get(&(kind, text_at(reference, &["name"])?))?;
        self.find_in_namespace(by_namespace)
    }

    /// Returns the one of several objects with the same name that the current pod sees.
    fn find_in_namespace<'m, T>(
        &self,
        by_namespace: &'m BTreeMap<Option<&'a str>, T>,
    ) -> Option<&'m T> {
        if let Some(object) = by_namespace.get(&self.namespace) {
            return Some(object);
        }
        // An object without a namespace is created in the one that kubectl or Helm is given.
        match self.namespace {
            Some(_) => by_namespace.get(&None),
            None if by_namespace.len() == 1 => by_namespace.values().next(),
            None => None,
        }
    }

    /// Adds the variables of one item of `envFrom`.
    fn add_env_from(
        &mut self,
        item: &'a Node<'_>,
        invocation: &mut Invocation,
    ) -> Result<(), FileError> {
        let prefix = text_at(item, &["prefix"]).unwrap_or_default();
        let (kind, reference) = SOURCE_KINDS
            .iter()
            .find_map(|source| Some((source.kind, item.get(source.object_reference)?)))
            .ok_or(item.type_error())?;
        if let Some(data) = self.find_source(kind, reference) {
            for (key, value) in data {
                let name = format!("{prefix}{key}");
                self.count_copy(VARIABLE_OVERHEAD_LEN + name.len() + value.text.len(), item)?;
                invocation.environment.insert(name, value.clone());
            }
        } else if VARIABLE_PREFIX.starts_with(prefix) || prefix.starts_with(VARIABLE_PREFIX) {
            // Even an optional object may exist in the cluster.
            let name = text_at(reference, &["name"]).unwrap_or_default();
            let object = format!("{}/{name}", kind.to_lowercase());
            invocation.omit(OmissionKind::Object(object), item.line);
        }
        Ok(())
    }

    /// Adds the `items` of `env`. Each can refer to the variables before it.
    fn add_env(
        &mut self,
        items: &'a [Node<'_>],
        environment: &mut Environment,
    ) -> Result<(), FileError> {
        for item in items {
            let name = item.get("name").ok_or(item.type_error())?;
            let value = match (item.get("valueFrom"), item.get("value")) {
                (Some(source), _) => self.read_key(source, name.line)?,
                (None, Some(value)) => Some(Word {
                    line: name.line,
                    ..self.expand(value, environment)?
                }),
                (None, None) => Some(Word::new("", name.line)),
            };
            if let Some(value) = value {
                environment.insert(name.scalar()?.to_owned(), value);
            }
        }
        Ok(())
    }

    /// Returns the value that `valueFrom` refers to, or `None` if its object lacks an optional key.
    fn read_key(
        &mut self,
        value_from: &'a Node<'_>,
        line: usize,
    ) -> Result<Option<Word>, FileError> {
        for source in &SOURCE_KINDS {
            if let Some(reference) = value_from.get(source.key_reference)
                && let Some(data) = self.find_source(source.kind, reference)
            {
                if let Some(value) = text_at(reference, &["key"]).and_then(|key| data.get(key)) {
                    self.count_copy(value.text.len(), reference)?;
                    return Ok(Some(value.clone()));
                }
                if text_at(reference, &["optional"]) == Some("true") {
                    return Ok(None);
                }
                self.missing_key_line.get_or_insert(line);
            }
        }
        Ok(Some(Word::external(line)))
    }

    /// Replaces `$$` with `$`, and each `$(NAME)` with its value.
    /// (third_party/forked/golang/expansion/expand.go)
    fn expand(&mut self, node: &Node<'_>, environment: &Environment) -> Result<Word, FileError> {
        let mut text = String::new();
        let mut rest = node.scalar()?;
        // This keeps the time linear if many references are not closed.
        let mut has_closing = true;
        while let Some((before, after)) = rest.split_once('$') {
            text += before;
            let opened = after.strip_prefix('(').filter(|_| has_closing);
            let Some((name, after_name)) = opened.and_then(|opened| opened.split_once(')')) else {
                has_closing &= opened.is_none();
                text.push('$');
                rest = after.strip_prefix('$').unwrap_or(after);
                continue;
            };
            if let Some(value) = environment.get(name) {
                self.count_copy(value.text.len(), node)?;
                text += &value.text;
            } else if is_identifier(name) {
                // A service or a missing object may define the variable.
                text += &placeholder::new(name);
            } else {
                text += &format!("$({name})");
            }
            rest = after_name;
        }
        Ok(Word::new(text + rest, node.line))
    }

    /// Fails if the references of the file have copied too many bytes.
    fn count_copy(&mut self, len: usize, reference: &Node<'_>) -> Result<(), FileError> {
        self.copied_len += len;
        if self.copied_len > MAX_COPIED_LEN {
            let line = reference.line;
            return Err(FileError::TooLong { line });
        }
        Ok(())
    }
}

fn read_mount_points(container: &Node<'_>) -> Vec<String> {
    let mounts = container.items_of("volumeMounts").unwrap_or_default();
    let paths = mounts
        .iter()
        .filter_map(|mount| text_at(mount, &["mountPath"]));
    paths.map(str::to_owned).collect()
}

/// Returns the security context of `container`, whose values take precedence over those of its `pod`.
fn read_security(pod: &Node<'_>, container: &Node<'_>) -> Security {
    let [user, group, non_root] = ["runAsUser", "runAsGroup", "runAsNonRoot"].map(|key| {
        let path = ["securityContext", key];
        text_at(container, &path).or(text_at(pod, &path))
    });
    let user = match (user, group) {
        (user, Some(group)) => Some(format!("{}:{group}", user.unwrap_or_default())),
        (user, None) => user.map(str::to_owned),
    };
    let read_only = text_at(container, &["securityContext", "readOnlyRootFilesystem"]);
    Security {
        user: user.as_deref().map(Value::from_text),
        read_only: read_only.map(Value::from_text),
        requires_non_root: non_root == Some("true"),
    }
}
