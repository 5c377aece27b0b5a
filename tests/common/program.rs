//! Starts the built program in isolation from the host. Every test starts it through this module.
//!
//! The program sees none of the user's environment variables, no file of the checkout in its
//! working directory, and no op-conductor process or systemd service of the host.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::{env, fs};

/// The path of the program, for use as an argument of a [`launcher`].
pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_op-conductor-init");

/// The variable that makes the program skip its search for running op-conductors. A test of that
/// search removes the variable, and runs in a PID namespace of its own.
pub(crate) const HIDE_CONDUCTORS: &str = "__OP_CONDUCTOR_INIT_TEST_HIDE_CONDUCTORS";

/// A directory with a `systemctl` that fails, as on a host without systemd.
const NO_SERVICES_DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/common/no_services");

/// Returns the path of the program that [`program`] runs.
///
/// The variable `PROGRAM_UNDER_TEST` replaces the built program, so that the seeds of a simulation
/// can run against another release.
pub(crate) fn program_path() -> PathBuf {
    match env::var_os("PROGRAM_UNDER_TEST") {
        Some(path) => fs::canonicalize(path).expect("PROGRAM_UNDER_TEST names a file"),
        None => PROGRAM.into(),
    }
}

/// Returns a command that runs the program.
pub(crate) fn program() -> Command {
    launcher(program_path())
}

/// Returns a command that runs `executable`, such as a shell or strace, which in turn starts the
/// program. The program is on its `PATH`.
pub(crate) fn launcher(executable: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(executable);
    command
        .current_dir(empty_dir())
        .env_clear()
        .env("PATH", search_path(&[]))
        .env(HIDE_CONDUCTORS, "1");
    command
}

/// Returns a command that runs the program with the [`docker_and_go_variables`], as `gate` needs.
pub(crate) fn program_with_docker() -> Command {
    let mut command = program();
    command.envs(docker_and_go_variables());
    command
}

/// Returns the user's variables that tell how to reach Docker and how to download Go modules.
///
/// The two have too many settings to list, including the proxy variables. The result therefore has
/// every variable that does not configure the program or op-conductor.
pub(crate) fn docker_and_go_variables() -> impl Iterator<Item = (OsString, OsString)> {
    env::vars_os().filter(|(name, _)| {
        let name = name.to_string_lossy();
        name != "PATH" && !name.starts_with("OP_CONDUCTOR_") && !name.starts_with("GITHUB_")
    })
}

/// Returns the `PATH` of a [`launcher`], with `first_dirs` in front.
pub(crate) fn search_path(first_dirs: &[&Path]) -> OsString {
    let mut dirs: Vec<PathBuf> = first_dirs.iter().map(PathBuf::from).collect();
    dirs.push(NO_SERVICES_DIR.into());
    dirs.extend(Path::new(PROGRAM).parent().map(PathBuf::from));
    dirs.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
    env::join_paths(dirs).unwrap()
}

/// Returns the working directory for commands that use no relative path. All tests of a process
/// share it, so none may write to it.
pub(crate) fn empty_dir() -> &'static Path {
    static DIR: LazyLock<PathBuf> = LazyLock::new(|| {
        let parent = env!("CARGO_TARGET_TMPDIR");
        fs::create_dir_all(parent).unwrap();
        tempfile::tempdir_in(parent).unwrap().keep()
    });

    let stray_file = fs::read_dir(&*DIR).unwrap().next();
    assert!(stray_file.is_none(), "a test has created {stray_file:?}");
    &DIR
}
