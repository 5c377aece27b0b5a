//! Finds the daemon that the `docker` command would use: the one in `DOCKER_HOST`, or that of the
//! current context. (docker/cli cli/command/cli.go `resolveContextName`, cli/context/store)

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use bollard::{API_DEFAULT_VERSION, Docker};
use serde_json::Value;

use crate::gate::Error;

pub(crate) const LOOPBACK: &str = "127.0.0.1";

const REQUEST_TIMEOUT_SECS: u64 = 120;

/// The selected endpoint, or the reason why it is unknown. It is read once, so that a change of the
/// context during a run does not separate the gate from its containers.
static SELECTED: LazyLock<Result<Option<Endpoint>, String>> =
    LazyLock::new(|| select_endpoint(|name| std::env::var(name).ok()));

/// The address of a Docker daemon.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Endpoint {
    /// The URL, such as `unix:///run/docker.sock` or `tcp://docker:2376`.
    url: String,
    /// The directory with `ca.pem`, `cert.pem` and `key.pem`, if the daemon requires TLS.
    certificates: Option<PathBuf>,
}

impl Endpoint {
    /// Returns the endpoint that the environment selects, or `None` for the default socket.
    pub(crate) fn selected() -> Result<Option<&'static Endpoint>, Error> {
        match &*SELECTED {
            Ok(endpoint) => Ok(endpoint.as_ref()),
            Err(cause) => Err(Error::NoDocker {
                cause: cause.as_str().into(),
            }),
        }
    }

    pub(crate) fn connect(&self) -> Result<Docker, Error> {
        let Endpoint { url, certificates } = self;
        let result = match (self.remote_host(), certificates) {
            (Some(_), Some(directory)) => Docker::connect_with_ssl(
                url,
                &directory.join("key.pem"),
                &directory.join("cert.pem"),
                &directory.join("ca.pem"),
                REQUEST_TIMEOUT_SECS,
                API_DEFAULT_VERSION,
            ),
            (Some(_), None) => {
                Docker::connect_with_http(url, REQUEST_TIMEOUT_SECS, API_DEFAULT_VERSION)
            }
            (None, _) => Docker::connect_with_host(url),
        };
        result.map_err(Error::no_docker)
    }

    /// Returns the host in the URL, unless the URL names a socket.
    fn remote_host(&self) -> Option<&str> {
        let address = ["tcp://", "http://", "https://"]
            .iter()
            .find_map(|scheme| self.url.strip_prefix(scheme))?;
        Some(
            address
                .rsplit_once(':')
                .map_or(address, |(host, _port)| host),
        )
    }
}

/// Returns the host at which this process reaches the daemon's published ports.
pub(crate) fn daemon_host() -> &'static str {
    let endpoint = Endpoint::selected().ok().flatten();
    endpoint.and_then(Endpoint::remote_host).unwrap_or(LOOPBACK)
}

/// Selects the endpoint, given a function that returns the value of an environment variable.
fn select_endpoint(variable: impl Fn(&str) -> Option<String>) -> Result<Option<Endpoint>, String> {
    let non_empty = |name: &str| variable(name).filter(|value| !value.is_empty());
    let config_dir = config_dir(&variable);

    if let Some(url) = variable("DOCKER_HOST") {
        if url.is_empty() {
            return Err("DOCKER_HOST is empty; unset it for the local daemon".to_owned());
        }
        let uses_tls = non_empty("DOCKER_TLS_VERIFY").is_some() || url.starts_with("https://");
        let directory = non_empty("DOCKER_CERT_PATH").map_or(config_dir, PathBuf::from);
        let certificates = uses_tls.then_some(directory);
        return Ok(Some(Endpoint { url, certificates }));
    }

    let context = match non_empty("DOCKER_CONTEXT") {
        Some(name) => name,
        None => {
            read_string(&config_dir.join("config.json"), "/currentContext")?.unwrap_or_default()
        }
    };
    if context.is_empty() || context == "default" {
        return Ok(None);
    }
    read_context(&config_dir.join("contexts"), &context).map(Some)
}

/// Returns the directory with the settings of the `docker` command.
pub(crate) fn config_dir(variable: impl Fn(&str) -> Option<String>) -> PathBuf {
    match variable("DOCKER_CONFIG") {
        Some(directory) if !directory.is_empty() => PathBuf::from(directory),
        _ => Path::new(&variable("HOME").unwrap_or_default()).join(".docker"),
    }
}

/// Reads the endpoint of a context. Its directories are named after the hash of its name.
fn read_context(store: &Path, name: &str) -> Result<Endpoint, String> {
    let id = crate::gate::sha256(name.as_bytes());
    let metadata = store.join("meta").join(&id).join("meta.json");
    let url = read_string(&metadata, "/Endpoints/docker/Host")?
        .ok_or_else(|| format!("the Docker context {name:?} does not exist"))?;
    let directory = store.join("tls").join(&id).join("docker");
    let certificates = directory.is_dir().then_some(directory);
    Ok(Endpoint { url, certificates })
}

/// Returns the string at `pointer` in a JSON file. Like `docker`, it treats a file that is missing,
/// empty or not readable by this user as having no settings.
pub(crate) fn read_string(path: &Path, pointer: &str) -> Result<Option<String>, String> {
    let describe = |error: &dyn std::error::Error| format!("{}: {error}", path.display());
    let content = match std::fs::read(path) {
        Ok(content) if content.trim_ascii().is_empty() => return Ok(None),
        Ok(content) => content,
        Err(error) => {
            return match error.kind() {
                ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::PermissionDenied => {
                    Ok(None)
                }
                _ => Err(describe(&error)),
            };
        }
    };
    let document: Value = serde_json::from_slice(&content).map_err(|error| describe(&error))?;
    Ok(document
        .pointer(pointer)
        .and_then(Value::as_str)
        .map(str::to_owned))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Selects the endpoint for a user whose current context is `desktop`.
    fn select(variables: &[(&str, &str)]) -> Result<Option<Endpoint>, String> {
        let config = tempfile::tempdir().unwrap();
        // This is the output of `printf desktop | sha256sum`.
        let context = config
            .path()
            .join("contexts/meta/68693d02ab4fbb2331b8cc39915322e48e61f06d4d1b31e7d19913202857bc8a");
        fs::create_dir_all(&context).unwrap();
        let metadata = r#"{"Endpoints":{"docker":{"Host":"unix:///desktop.sock"}}}"#;
        fs::write(context.join("meta.json"), metadata).unwrap();
        fs::write(
            config.path().join("config.json"),
            r#"{"currentContext":"desktop"}"#,
        )
        .unwrap();

        let config_variable = [("DOCKER_CONFIG", config.path().to_str().unwrap())];
        select_endpoint(|name| {
            let mut all = variables.iter().chain(&config_variable);
            let (_, value) = all.find(|(key, _)| *key == name)?;
            Some((*value).to_owned())
        })
    }

    #[test]
    fn current_context_applies_unless_a_variable_replaces_it() {
        assert_eq!(select(&[]).unwrap().unwrap().url, "unix:///desktop.sock");
        assert_eq!(select(&[("DOCKER_CONTEXT", "default")]), Ok(None));
        let error = select(&[("DOCKER_CONTEXT", "gone")]).unwrap_err();
        assert!(error.contains("\"gone\" does not exist"), "{error}");
    }

    #[test]
    fn variables_of_docker_in_docker_select_tls() {
        let endpoint = select(&[
            ("DOCKER_HOST", "tcp://docker:2376"),
            ("DOCKER_TLS_VERIFY", "1"),
            ("DOCKER_CERT_PATH", "/certs/client"),
        ]);
        let endpoint = endpoint.unwrap().unwrap();
        assert_eq!(endpoint.remote_host(), Some("docker"));
        assert_eq!(endpoint.certificates, Some("/certs/client".into()));
    }
}
