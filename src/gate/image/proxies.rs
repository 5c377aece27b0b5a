//! Passes the user's proxies to a build inside Docker, which inherits nothing through the API.
//!
//! A proxy's URL can contain a password. Docker records every build argument in the history of its
//! stage, except the predefined ones for proxies, so only those are used.
//! (moby builder/dockerfile/buildargs.go builtinAllowedBuildArgs)

use std::collections::HashMap;

use crate::gate::docker::docker_endpoint::{config_dir, read_string};

/// Each proxy variable that Go reads, with its key in Docker's config.json.
const PROXY_SETTINGS: [(&str, &str); 3] = [
    ("HTTP_PROXY", "httpProxy"),
    ("HTTPS_PROXY", "httpsProxy"),
    ("NO_PROXY", "noProxy"),
];
/// The predefined argument that carries `GOPROXY` to the Dockerfile. The build uses no FTP.
const GOPROXY_ARGUMENT: &str = "FTP_PROXY";

/// Returns the build arguments for the proxies. Docker's config.json takes precedence over the
/// environment, because its addresses are meant for containers.
pub(super) fn proxy_arguments(
    variable: impl Fn(&str) -> Option<String>,
) -> HashMap<&'static str, String> {
    let config = config_dir(&variable).join("config.json");
    let mut arguments =
        HashMap::from([(GOPROXY_ARGUMENT, variable("GOPROXY").unwrap_or_default())]);
    for (name, key) in PROXY_SETTINGS {
        // `docker build` also continues without an invalid file.
        let configured =
            read_string(&config, &format!("/proxies/default/{key}")).unwrap_or_default();
        let values = [configured, variable(name), variable(&name.to_lowercase())];
        if let Some(value) = values.into_iter().flatten().find(|value| !value.is_empty()) {
            arguments.insert(name, value);
        }
    }
    arguments
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proxies_come_from_dockers_settings_and_then_from_the_environment() {
        let dir = tempfile::tempdir().unwrap();
        let config = r#"{"proxies":{"default":{"httpsProxy":"http://configured.example"}}}"#;
        std::fs::write(dir.path().join("config.json"), config).unwrap();
        let variables = HashMap::from([
            ("DOCKER_CONFIG", dir.path().to_str().unwrap()),
            ("HTTPS_PROXY", "http://exported.example"),
            ("NO_PROXY", ""),
            ("no_proxy", "mirror.example"),
            ("GOPROXY", "https://mirror.example"),
        ]);
        let expected = HashMap::from([
            ("HTTPS_PROXY", "http://configured.example".to_owned()),
            ("NO_PROXY", "mirror.example".to_owned()),
            ("FTP_PROXY", "https://mirror.example".to_owned()),
        ]);
        assert_eq!(
            proxy_arguments(|name| variables.get(name).map(ToString::to_string)),
            expected
        );
    }
}
