//! Finds the systemd services that would start an op-conductor.

use std::collections::BTreeMap;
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

/// Returns the services whose names start with `op-conductor`, or none if `systemctl` fails or
/// times out.
pub(super) fn conductor_services() -> Vec<ConductorService> {
    let args = [
        "show",
        "--property=Id,LoadState,ExecStart,Environment,EnvironmentFiles,User",
        // A pattern matches only the units that systemd has in memory, which may not include a
        // stopped one. A unit that is named exactly is loaded on demand. (systemctl(1))
        "op-conductor.service",
        "op-conductor*",
    ];
    let output = run_with_timeout("systemctl", &args.map(OsStr::new), TIMEOUT).unwrap_or_default();
    output.split("\n\n").filter_map(parse_service).collect()
}

/// Parses what `systemctl show` prints for one unit, and reads the unit's environment files.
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

    let env_files = read_environment_files(unit);
    let flags = ConductorFlags::parse(args, effective_environment(unit, &env_files));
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

/// Returns the content of a unit's environment files, in order. Unreadable files are skipped.
fn read_environment_files(unit: &str) -> Vec<String> {
    // Each file has its own line of the form `EnvironmentFiles=PATH (ignore_errors=no)`.
    property_values(unit, "EnvironmentFiles")
        .filter_map(|value| value.split(" (").next())
        .filter_map(|path| read_file_with_timeout(Path::new(path), TIMEOUT).ok())
        .collect()
}

/// Returns the environment variables that systemd passes to a service, by name.
///
/// The environment files override `Environment=`, and a later assignment overrides an earlier one,
/// even with an empty value. (systemd.exec(5))
fn effective_environment<'a>(unit: &'a str, env_files: &'a [String]) -> BTreeMap<&'a str, &'a str> {
    let from_unit = property(unit, "Environment")
        .unwrap_or_default()
        .split_whitespace();
    let from_files = env_files.iter().flat_map(|content| content.lines());

    let mut environment = BTreeMap::new();
    for assignment in from_unit.chain(from_files) {
        if let Some((name, value)) = assignment.split_once('=') {
            environment.insert(name.trim_matches('"'), value.trim_matches('"'));
        }
    }
    environment
}

/// Returns the value in the first line `NAME=VALUE` of a unit's properties.
fn property<'a>(unit: &'a str, name: &'static str) -> Option<&'a str> {
    property_values(unit, name).next()
}

/// Returns the value in each line `NAME=VALUE` of a unit's properties.
fn property_values<'a>(unit: &'a str, name: &'static str) -> impl Iterator<Item = &'a str> {
    unit.lines()
        .filter_map(move |line| line.strip_prefix(name)?.strip_prefix('='))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const UNIT: &str = "\
Id=op-conductor.service
LoadState=loaded
User=op
Environment=OP_CONDUCTOR_RAFT_SERVER_ID=n1
ExecStart={ path=/bin/op-conductor ; argv[]=/bin/op-conductor --raft.storage.dir /data ; \
                        ignore_errors=no }";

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
    fn last_assignment_in_the_environment_files_wins() {
        let mut unit = UNIT.to_owned();
        let directory = tempfile::tempdir().unwrap();
        let first = directory.path().join("first.env");
        let second = directory.path().join("second.env");
        let first_lines = [
            "OP_CONDUCTOR_RAFT_SERVER_ID=n2",
            "OP_CONDUCTOR_RAFT_SERVER_ID=n3",
            "OP_CONDUCTOR_RPC_PORT=1",
            "OP_CONDUCTOR_NETWORK=op",
        ];
        fs::write(&first, first_lines.join("\n")).unwrap();
        fs::write(&second, "OP_CONDUCTOR_RPC_PORT=2\nOP_CONDUCTOR_NETWORK=\n").unwrap();
        for path in [first, second] {
            unit += &format!("\nEnvironmentFiles={} (ignore_errors=no)", path.display());
        }

        let flags = parse_service(&unit).unwrap().flags;
        assert_eq!(flags.get("raft.server.id"), Some("n3"));
        assert_eq!(flags.get("rpc.port"), Some("2"));
        assert_eq!(flags.get("network"), None);
    }

    #[test]
    fn service_that_is_not_loaded_is_ignored() {
        assert!(parse_service(&UNIT.replace("=loaded", "=not-found")).is_none());
    }
}
