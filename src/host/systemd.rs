//! Finds the systemd services that would start an op-conductor.

use std::ffi::OsStr;
use std::path::Path;
use std::time::Duration;

use super::conductor_flags::ConductorFlags;
use super::subprocess::{read_file_with_timeout, run_with_timeout};

/// Timeout for `systemctl`, and for reading an environment file.
const TIMEOUT: Duration = Duration::from_secs(1);

/// A systemd service that starts op-conductor.
pub(super) struct ConductorService {
    /// The name of the unit, without `.service`.
    pub(super) name: String,
    /// The user that the service runs as, if the unit sets one.
    pub(super) user: Option<String>,
    pub(super) flags: ConductorFlags,
}

/// Returns the services whose names start with `op-conductor`, or none if systemd is unavailable.
pub(super) fn conductor_services() -> Vec<ConductorService> {
    let args = [
        "show",
        "--property=Id,LoadState,ExecStart,Environment,EnvironmentFiles,User",
        "op-conductor.service",
        "op-conductor*",
    ];
    let output = run_with_timeout("systemctl", &args.map(OsStr::new), TIMEOUT).unwrap_or_default();
    output.split("\n\n").filter_map(parse_service).collect()
}

/// Parses what `systemctl show` prints for one unit, and reads the unit's environment file.
///
/// Returns `None` if the unit is not a loaded service, or if its server id or storage directory is
/// unknown.
fn parse_service(unit: &str) -> Option<ConductorService> {
    let name = property(unit, "Id")?.strip_suffix(".service")?;
    if property(unit, "LoadState") != Some("loaded") {
        return None;
    }

    // The format is `{ path=/usr/bin/op-conductor ; argv[]=/usr/bin/op-conductor --flag ; ... }`.
    let (_, command) = property(unit, "ExecStart")?.split_once("argv[]=")?;
    let args = command.split(" ; ").next()?.split_whitespace().skip(1);

    let env_file = read_environment_file(unit).unwrap_or_default();
    let env_vars = property(unit, "Environment")
        .unwrap_or_default()
        .split_whitespace()
        .chain(env_file.lines())
        .filter_map(|assignment| assignment.split_once('='))
        .map(|(name, value)| (name.trim_matches('"'), value.trim_matches('"')));

    let flags = ConductorFlags::parse(args, env_vars);
    for required_flag in ["raft.server.id", "raft.storage.dir"] {
        // Variables are not expanded here, so a value that refers to one is unknown.
        if flags.get(required_flag)?.contains('$') {
            return None;
        }
    }

    let user = property(unit, "User").filter(|user| !user.is_empty());
    Some(ConductorService {
        name: name.to_owned(),
        user: user.map(str::to_owned),
        flags,
    })
}

/// Reads the first environment file of a unit, which is listed as `PATH (ignore_errors=no)`.
fn read_environment_file(unit: &str) -> Option<String> {
    let path = property(unit, "EnvironmentFiles")?.split(" (").next()?;
    read_file_with_timeout(Path::new(path), TIMEOUT).ok()
}

/// Returns the value in the line `NAME=VALUE` of a unit's properties.
fn property<'a>(unit: &'a str, name: &str) -> Option<&'a str> {
    unit.lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNIT: &str = "\
Id=op-conductor.service
LoadState=loaded
User=op
Environment=OP_CONDUCTOR_RAFT_SERVER_ID=n1
ExecStart={ path=/bin/op-conductor ; argv[]=/bin/op-conductor --raft.storage.dir /data ; ignore_errors=no }";

    #[test]
    fn service_is_parsed_from_its_properties() {
        let service = parse_service(UNIT).unwrap();
        assert_eq!(service.name, "op-conductor");
        assert_eq!(service.user.as_deref(), Some("op"));
        assert_eq!(service.flags.get("raft.storage.dir"), Some("/data"));
    }

    #[test]
    fn service_with_a_variable_in_its_storage_directory_is_ignored() {
        assert!(parse_service(&UNIT.replace("/data", "$DATA")).is_none());
    }

    #[test]
    fn service_that_is_not_loaded_is_ignored() {
        assert!(parse_service(&UNIT.replace("=loaded", "=not-found")).is_none());
    }
}
