//! Finds the systemd services that would start an op-conductor.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::PathBuf;
use std::time::Duration;

use super::conductor_flags::{ConductorFlags, is_similarly_named_program};
use super::file_probe::{FileError, read_file_with_timeout};
use super::subprocess::{SubprocessError, run_with_timeout};
use super::unit_environment::UnitEnvironment;
use super::wildcard::expand_wildcards;

/// Timeout for `systemctl`, and for reading an environment file.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The argument of `systemctl show` that selects the properties of a [`ConductorService`].
const PROPERTIES: &str = "--property=Id,LoadState,Type,ActiveState,SubState,MainPID,NRestarts,\
                          ExecStart,Environment,EnvironmentFiles,WorkingDirectory,User";

/// A systemd service that starts op-conductor.
#[derive(Debug)]
pub(super) struct ConductorService {
    /// The name of the unit, without `.service`.
    pub(super) name: String,
    /// The user that the service runs as, if the unit sets one.
    pub(super) user: Option<String>,
    pub(super) flags: ConductorFlags,
    /// The base of relative paths in the flags, if it is known.
    pub(super) working_dir: Option<PathBuf>,
    pub(super) state: UnitState,
}

/// The reason why a service may be missing from the list.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ServiceError {
    /// `systemctl` timed out.
    TimedOut,
    /// An environment file of the service cannot be read, so its flags are unknown.
    Unreadable { name: String },
}

/// The runtime state of a systemd service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct UnitState {
    pub activity: UnitActivity,
    /// How often systemd has restarted the service since it was last started manually. systemd
    /// reports this from version 235.
    pub restart_count: Option<u32>,
    /// The main process, if the service has one.
    pub main_pid: Option<u32>,
}

/// The stage of a systemd service in its life cycle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum UnitActivity {
    /// The service is stopped or stopping, and systemd will not start it by itself.
    Inactive,
    /// The service is starting for the first time. For example, `ExecStartPre=` is running.
    Starting,
    /// The service has exited and systemd is starting it again, so `systemctl start` changes
    /// nothing.
    Restarting,
    /// The service has failed, and systemd has given up.
    Failed,
    /// The main process of the service is running.
    Active,
    /// systemd did not report the state.
    Unknown,
}

impl UnitState {
    /// Parses the properties of a unit, any of which may be missing.
    fn parse(unit: &str) -> UnitState {
        let restart_count = property(unit, "NRestarts").and_then(|count| count.parse().ok());
        let is_restart = restart_count.is_some_and(|count| count > 0)
            || property(unit, "SubState").is_some_and(|state| state.starts_with("auto-restart"));
        let activity = match property(unit, "ActiveState") {
            Some("activating") if is_restart => UnitActivity::Restarting,
            Some("activating") => UnitActivity::Starting,
            Some("inactive" | "deactivating") => UnitActivity::Inactive,
            Some("failed") => UnitActivity::Failed,
            Some("active" | "reloading") => UnitActivity::Active,
            _ => UnitActivity::Unknown,
        };
        let main_pid = property(unit, "MainPID").and_then(|pid| pid.parse().ok());
        UnitState {
            activity,
            restart_count,
            main_pid: main_pid.filter(|pid| *pid != 0),
        }
    }
}

/// Returns the services whose names start with `op-conductor`. A host on which `systemctl` is
/// missing or fails does not run systemd, and has none.
pub(super) fn conductor_services() -> Vec<Result<ConductorService, ServiceError>> {
    let args = [
        "show",
        PROPERTIES,
        // A pattern matches only the units that systemd has in memory, which may not include a
        // stopped one. A unit that is named exactly is loaded on demand. (systemctl(1))
        "op-conductor.service",
        "op-conductor*",
    ];
    parse_services(run_with_timeout(
        "systemctl",
        &args.map(OsStr::new),
        TIMEOUT,
    ))
}

/// Returns the main process of the service `name`, if it has one and systemd responds.
pub(super) fn main_pid(name: &str) -> Option<u32> {
    // systemctl would treat such a name as an option.
    if name.starts_with('-') {
        return None;
    }
    let args = ["show", "--property=MainPID", &format!("{name}.service")];
    UnitState::parse(&run_with_timeout("systemctl", &args.map(OsStr::new), TIMEOUT).ok()?).main_pid
}

/// Parses the result of `systemctl show`, which prints a unit once for each argument that matches
/// it.
fn parse_services(
    output: Result<String, SubprocessError>,
) -> Vec<Result<ConductorService, ServiceError>> {
    let output = match output {
        Ok(output) => output,
        Err(SubprocessError::Failed) => return Vec::new(),
        Err(SubprocessError::TimedOut) => return vec![Err(ServiceError::TimedOut)],
    };
    let mut seen_ids = BTreeSet::new();
    output
        .split("\n\n")
        .filter(|unit| seen_ids.insert(property(unit, "Id")))
        .filter_map(parse_service)
        .collect()
}

/// Parses what `systemctl show` prints for one unit, and reads the unit's environment files.
///
/// Returns `None` if the unit is not a loaded service, if it runs another program such as a backup,
/// or if it sets no server id or storage directory.
fn parse_service(unit: &str) -> Option<Result<ConductorService, ServiceError>> {
    let name = property(unit, "Id")?.strip_suffix(".service")?.to_owned();
    if property(unit, "LoadState") != Some("loaded") || property(unit, "Type") == Some("oneshot") {
        return None;
    }

    // The format is `{ path=/usr/bin/op-conductor ; argv[]=/usr/bin/op-conductor --flag ; ... }`.
    let (_, command) = property(unit, "ExecStart")?.split_once("argv[]=")?;
    let mut words = command.split(" ; ").next()?.split_whitespace();
    if is_similarly_named_program(main_program(words.clone())?) {
        return None;
    }
    words.next();

    let Ok(environment) = read_environment(unit) else {
        return Some(Err(ServiceError::Unreadable { name }));
    };
    let args = environment.expand_args(words);
    let flags = ConductorFlags::parse(args.iter().map(String::as_str), environment.vars());
    for required_flag in ["raft.server.id", "raft.storage.dir"] {
        // The value refers to a variable that the unit does not set.
        if flags.get(required_flag)?.contains("${") {
            return None;
        }
    }

    let user = property(unit, "User").filter(|user| !user.is_empty());
    Some(Ok(ConductorService {
        name,
        user: user.map(str::to_owned),
        flags,
        working_dir: working_directory(unit),
        state: UnitState::parse(unit),
    }))
}

/// Returns the program that a command line ends up running. For a shell script, such as that of the
/// watcher's unit, this is the program after `exec`.
fn main_program<'a>(mut words: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let first = words.next()?;
    words
        .skip_while(|word| *word != "exec")
        .nth(1)
        .or(Some(first))
}

/// Returns the environment variables that systemd passes to a service. The environment files are
/// applied in order, and override `Environment=`. A missing file is skipped, and a path can have
/// wildcards. (systemd.exec(5))
fn read_environment(unit: &str) -> Result<UnitEnvironment, FileError> {
    let mut environment =
        UnitEnvironment::from_property(property(unit, "Environment").unwrap_or_default());
    // Each file has its own line of the form `EnvironmentFiles=PATH (ignore_errors=no)`.
    for value in property_values(unit, "EnvironmentFiles") {
        let pattern = value.rsplit_once(" (").map_or(value, |(path, _)| path);
        for path in expand_wildcards(pattern, TIMEOUT)? {
            match read_file_with_timeout(&path, TIMEOUT) {
                Ok(content) => environment.apply_file(&content),
                Err(FileError::NotFound) => {}
                Err(error) => return Err(error),
            }
        }
    }
    Ok(environment)
}

/// Returns the working directory of a service, or `None` if it is the user's home directory (`~`).
fn working_directory(unit: &str) -> Option<PathBuf> {
    // `systemctl show` marks a directory that may be missing with `!`.
    match property(unit, "WorkingDirectory")
        .unwrap_or_default()
        .trim_start_matches(['!', '-'])
    {
        "" => Some(PathBuf::from("/")),
        "~" => None,
        path => Some(PathBuf::from(path)),
    }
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
        let service = parse_service(UNIT).unwrap().unwrap();
        assert_eq!(service.name, "op-conductor");
        assert_eq!(service.user.as_deref(), Some("op"));
        assert_eq!(service.flags.get("raft.storage.dir"), Some("/data"));
    }

    #[test]
    fn service_with_an_unknown_variable_in_its_storage_directory_is_ignored() {
        assert!(parse_service(&UNIT.replace("/data", "${DATA}")).is_none());
    }

    #[test]
    fn shell_script_is_a_service_unless_it_becomes_another_tool() {
        let unit = UNIT.replace("ID=n1", "ID=n1 OP_CONDUCTOR_RAFT_STORAGE_DIR=/data");
        for (program, is_service) in [("op-conductor", true), ("op-conductor-init replay", false)] {
            let script = format!("argv[]=/bin/sh -c export A=\"$$B\"; exec {program}");
            let unit = unit.replace("argv[]=/bin/op-conductor", &script);
            assert_eq!(parse_service(&unit).is_some(), is_service, "{program}");
        }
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

        let flags = parse_service(&unit).unwrap().unwrap().flags;
        assert_eq!(flags.get("raft.server.id"), Some("n3"));
        assert_eq!(flags.get("rpc.port"), Some("2"));
        assert_eq!(flags.get("network"), None);
    }

    #[test]
    fn unreadable_environment_file_makes_the_flags_unknown() {
        let missing = format!("{UNIT}\nEnvironmentFiles=/no/such/file (ignore_errors=yes)");
        assert!(parse_service(&missing).unwrap().is_ok());
        let directory = format!("{UNIT}\nEnvironmentFiles=/ (ignore_errors=no)");
        assert_eq!(
            parse_service(&directory).unwrap().unwrap_err(),
            ServiceError::Unreadable {
                name: "op-conductor".to_owned()
            }
        );
    }

    #[test]
    fn working_directory_defaults_to_the_root() {
        assert_eq!(working_directory(UNIT), Some("/".into()));
        assert_eq!(
            working_directory("WorkingDirectory=!/srv"),
            Some("/srv".into())
        );
        assert_eq!(working_directory("WorkingDirectory=~"), None);
    }

    #[test]
    fn unit_state_tolerates_missing_properties() {
        for (properties, expected) in [
            ("", UnitActivity::Unknown),
            ("ActiveState=inactive\nNRestarts=3", UnitActivity::Inactive),
            ("ActiveState=failed", UnitActivity::Failed),
            (
                "ActiveState=activating\nSubState=auto-restart",
                UnitActivity::Restarting,
            ),
            (
                "ActiveState=activating\nSubState=start-pre\nNRestarts=3",
                UnitActivity::Restarting,
            ),
            (
                "ActiveState=activating\nSubState=start-pre\nNRestarts=0",
                UnitActivity::Starting,
            ),
        ] {
            assert_eq!(
                UnitState::parse(properties).activity,
                expected,
                "{properties}"
            );
        }
        assert_eq!(UnitState::parse("MainPID=0").main_pid, None);
        assert_eq!(
            UnitState::parse("MainPID=7\nNRestarts=2\nActiveState=active"),
            UnitState {
                activity: UnitActivity::Active,
                restart_count: Some(2),
                main_pid: Some(7)
            }
        );
    }

    #[test]
    fn timeout_differs_from_a_host_without_systemd() {
        assert!(parse_services(Err(SubprocessError::Failed)).is_empty());
        assert!(matches!(
            parse_services(Err(SubprocessError::TimedOut))[..],
            [Err(ServiceError::TimedOut)]
        ));
    }

    #[test]
    fn unit_that_is_printed_twice_is_listed_once() {
        assert_eq!(parse_services(Ok(format!("{UNIT}\n\n{UNIT}\n"))).len(), 1);
    }

    #[test]
    fn backup_service_with_the_same_settings_is_ignored() {
        assert!(parse_service(&format!("{UNIT}\nType=oneshot")).is_none());
        assert!(
            parse_service(&UNIT.replace("/bin/op-conductor", "/bin/op-conductor-init")).is_none()
        );
    }

    #[test]
    fn service_that_is_not_loaded_is_ignored() {
        assert!(parse_service(&UNIT.replace("=loaded", "=not-found")).is_none());
    }
}
