//! The operator's host: its files, its users, the faults of its environment, and the program.

use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown, symlink};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::time::{Duration, SystemTime};

use serde_json::Value;
use tempfile::TempDir;

use super::chain::Block;
use super::world::World;
use crate::common::output::{Capture, RunOutput};
use crate::common::program::{launcher, program, program_path};
use crate::common::temp_dir;

/// The user and group that run op-conductor if the tests run as root.
const SERVICE_ID: u32 = 65_534;

/// Whether the tests can run the program as another user, which needs root.
pub(super) static HAS_SERVICE_USER: LazyLock<bool> = LazyLock::new(|| {
    rustix::process::geteuid().is_root() && prints_version(program().uid(SERVICE_ID))
});

/// Whether strace works, which kills the program at a repeatable point.
static HAS_STRACE: LazyLock<bool> =
    LazyLock::new(|| prints_version(launcher("strace").arg(program_path())));

fn prints_version(command: &mut Command) -> bool {
    let output = command.current_dir("/").arg("--version").output();
    output.is_ok_and(|output| output.status.success())
}

/// The working directory of all commands. Files are named by their path relative to it.
pub(super) struct Host {
    dir: TempDir,
    name_count: u32,
    unreadable_dirs: Vec<PathBuf>,
    /// Whether commands run as the service user, and not as the user of the tests.
    pub(super) is_service_user: bool,
}

impl Host {
    pub(super) fn new() -> Host {
        Host {
            dir: temp_dir(),
            name_count: 0,
            unreadable_dirs: Vec::new(),
            is_service_user: false,
        }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(super) fn new_name(&mut self, prefix: &str) -> String {
        self.name_count += 1;
        format!("{prefix}-{}", self.name_count)
    }

    /// Returns another path to `name`, which leads through a symbolic link.
    pub(super) fn path_through_link(&mut self, name: &str) -> String {
        let link = self.new_name("link");
        symlink(".", self.path(&link)).unwrap();
        format!("{link}/{name}")
    }

    /// Moves `name` to a new directory, leaves a link in its place, and returns that directory.
    pub(super) fn move_to_volume(&mut self, name: &str) -> PathBuf {
        let volume = self.new_name("volume");
        let volume = self.path(&volume);
        let path = self.path(name);
        let target = volume.join(path.file_name().unwrap());
        fs::create_dir(&volume).unwrap();
        fs::rename(&path, &target).unwrap();
        symlink(target, path).unwrap();
        volume
    }

    /// Gives all files to the service user, if there is one, and runs further commands as that user.
    pub(super) fn switch_to_service_user(&mut self) {
        if *HAS_SERVICE_USER {
            for path in walk(self.dir.path()) {
                lchown(path, Some(SERVICE_ID), Some(SERVICE_ID)).unwrap();
            }
            self.is_service_user = true;
        }
    }

    /// Returns whether the service user owns a server's directory and all that Raft opens in it.
    pub(super) fn service_user_owns(&self, server_dir: &str) -> bool {
        let dir = fs::canonicalize(self.path(server_dir)).unwrap();
        walk(&dir).iter().all(|path| {
            let name = path.strip_prefix(&dir).unwrap().to_str().unwrap();
            name.starts_with('.') || path.metadata().unwrap().uid() == SERVICE_ID
        })
    }

    /// Returns whether a command was killed after the commit point of a replacement.
    pub(super) fn has_committed_stage(&self) -> bool {
        walk(self.dir.path())
            .iter()
            .any(|path| path.ends_with("journal.json"))
    }

    /// Creates `name` if necessary, and makes it unreadable for all users but root.
    pub(super) fn make_unreadable(&mut self, name: &str) {
        let path = self.path(name);
        fs::create_dir_all(&path).unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o000)).unwrap();
        self.unreadable_dirs.push(path);
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        for dir in &self.unreadable_dirs {
            // A command may have moved the directory.
            _ = fs::set_permissions(dir, Permissions::from_mode(0o700));
        }
    }
}

/// Returns `path` and everything below it in sorted order, without following links.
fn walk(path: &Path) -> BTreeSet<PathBuf> {
    let mut paths = BTreeSet::from([path.to_owned()]);
    if !path.is_symlink() {
        for entry in fs::read_dir(path).into_iter().flatten() {
            paths.extend(walk(&entry.unwrap().path()));
        }
    }
    paths
}

/// All that the checks know of a run of the program.
pub(crate) struct Outcome {
    /// The exit status, or `None` if the program was killed.
    pub(super) status: Option<i32>,
    pub(super) json: Value,
    /// What the operator reads besides the JSON output, such as the hint of a refusal.
    pub(super) stderr: String,
}

impl Outcome {
    /// Returns whether `backup` has stored a backup. It then exits with 1 if the state has errors,
    /// as it has during a reorg or after the loss of all disks.
    pub(super) fn has_stored_backup(&self) -> bool {
        self.json["backup"].is_string()
    }

    pub(super) fn is_success(&self) -> bool {
        self.status == Some(0)
    }

    /// Returns a list that `restore` has in its plan, and other commands at the top level.
    fn list(&self, key: &str) -> &[Value] {
        items(self.json.get(key).unwrap_or(&self.json["plan"][key]))
    }

    pub(super) fn findings(&self) -> &[Value] {
        self.list("findings")
    }

    pub(super) fn refused_by(&self) -> BTreeSet<&str> {
        self.list("refused_by").iter().map(text).collect()
    }

    /// Returns the checks that have refused a plan, or that the operator has overridden.
    pub(super) fn risks(&self) -> BTreeSet<&str> {
        let mut ids = self.refused_by();
        let overrides = items(&self.json["plan"]["overrides"]).iter();
        ids.extend(overrides.map(|allowed| text(&allowed["id"])));
        ids
    }

    /// Returns whether a plan is accepted, or is refused only because its clients are down.
    pub(super) fn needs_no_override(&self, are_clients_down: bool) -> bool {
        self.is_success()
            || are_clients_down && self.refused_by() == BTreeSet::from(["RECOVER-020"])
    }

    /// Returns whether a plan says that no committed entry can be lost.
    pub(super) fn has_promise(&self) -> bool {
        self.json["plan"]["coverage"]["covered"] == true
    }

    /// Returns whether a plan says that no committed entry can be lost, or would say so if a client
    /// agreed.
    pub(super) fn trusts_inputs(&self) -> bool {
        self.has_promise() || self.json["plan"]["coverage"]["covered_by_inputs"] == true
    }

    /// Returns whether a finding with one of `ids` has the number of one of `blocks`.
    pub(super) fn names_any<'a>(
        &self,
        ids: &[&str],
        mut blocks: impl Iterator<Item = &'a Block>,
    ) -> bool {
        let mut words = BTreeSet::new();
        for finding in self.findings() {
            if ids.contains(&text(&finding["id"])) {
                words.extend(text(&finding["message"]).split(|c: char| !c.is_alphanumeric()));
            }
        }
        blocks.any(|block| words.contains(&*block.number.to_string()))
    }

    pub(super) fn has_hint(&self) -> bool {
        self.stderr.contains("hint: ") || self.json["error"]["hint"].is_string()
    }

    /// Returns the `--allow` flag that the hint of a refusal offers, if any.
    pub(super) fn suggested_override(&self) -> Option<String> {
        let in_json = self.json["error"]["hint"].as_str();
        let hint = in_json.or_else(|| self.stderr.split("hint: ").nth(1))?;
        let mut words = hint
            .split_whitespace()
            .skip_while(|word| *word != "--allow");
        Some(format!("--allow {}", words.nth(1)?))
    }

    /// Returns the flag that overrides the checks that refused the command.
    pub(super) fn allow_flag(&self) -> String {
        let ids = self.refused_by().into_iter();
        ids.map(|id| format!(" --allow {id}")).collect()
    }
}

/// Returns the items of a JSON array, and none for any other value.
pub(super) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Returns a JSON string, and an empty string for any other value.
pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

impl World {
    /// Runs the program with JSON output.
    pub(super) fn run(&mut self, arguments: &str) -> Outcome {
        let outcome = self.run_command(program(), arguments);
        let has_exited = matches!(outcome.status, Some(0..=2));
        self.check("no command crashes", has_exited);
        outcome
    }

    /// Runs a command. If some of the checks `accepted` refuse it, runs it again with their overrides.
    pub(super) fn run_and_accept(&mut self, arguments: &str, accepted: &[&str]) -> Outcome {
        let outcome = self.run(arguments);
        let flags = self.accept_refusals(&outcome, accepted);
        if flags.is_empty() {
            return outcome;
        }
        self.run(&format!("{arguments}{flags}"))
    }

    /// Counts those of the checks `accepted` that have refused a command, and returns their overrides.
    pub(super) fn accept_refusals(&mut self, outcome: &Outcome, accepted: &[&str]) -> String {
        let mut flags = String::new();
        for id in outcome.refused_by() {
            if accepted.contains(&id) {
                self.count(format!("override: {id}"), 1);
                flags += &format!(" --allow {id}");
            }
        }
        flags
    }

    /// Decides whether the next command runs through [`World::run_and_kill`].
    pub(super) fn inject_kill(&mut self, rarity: u64) -> bool {
        self.inject_if(*HAS_STRACE, "kill", rarity)
    }

    /// Runs the program, and kills it at a random call that changes files, if it gets that far.
    pub(super) fn run_and_kill(&mut self, arguments: &str) -> Outcome {
        let calls = self.any(&["sync$", "sync$", "^rename", "^unlink", "^mkdir", "chown"]);
        let number = 1 + self.random.skewed(24);
        self.trace.push(format!("kill at call {number} of {calls}"));
        let mut strace = launcher("strace");
        strace
            .args(["-f", "-o", "/dev/null", "-e"])
            .arg(format!("inject=/{calls}:signal=KILL:when={number}"))
            .arg(format!("--trace=/{calls}"))
            .arg(program_path());
        self.run_command(strace, arguments)
    }

    /// Runs the program, and returns its output in Prometheus' text format.
    pub(super) fn run_for_metrics(&self, arguments: &str) -> String {
        self.output(program(), arguments, "prometheus").stdout
    }

    fn output(&self, mut command: Command, arguments: &str, format: &str) -> RunOutput {
        if self.host.is_service_user {
            command.uid(SERVICE_ID).gid(SERVICE_ID);
        }
        command
            .current_dir(self.host.dir.path())
            .env("TMPDIR", self.host.dir.path())
            .args(arguments.split_whitespace())
            .args(["--format", format])
            .capture()
    }

    fn run_command(&mut self, command: Command, arguments: &str) -> Outcome {
        let output = self.output(command, arguments, "json");
        let outcome = Outcome {
            status: output.status.code(),
            json: serde_json::from_str(&output.stdout).unwrap_or_default(),
            stderr: output.stderr,
        };

        let words: Vec<&str> = arguments.split_whitespace().collect();
        let name = match words[0] {
            "recover" | "backups" => words[..2].join(" "),
            name => name.to_owned(),
        };
        let verdict = match outcome.status {
            Some(status) => format!("exits {status}"),
            None => "is killed".to_owned(),
        };
        self.count(format!("verdict: {name} {verdict}"), 1);
        for id in outcome.refused_by() {
            self.count(format!("verdict: {name} is refused by {id}"), 1);
        }

        let error = text(&outcome.json["error"]["message"]).replace('\n', " ");
        self.trace.push(format!("$ {arguments}: {verdict} {error}"));
        for finding in outcome.findings().iter().chain(outcome.list("doubts")) {
            if finding["severity"] == "error" {
                let message = text(&finding["message"]);
                self.trace.push(format!("    {} {message}", finding["id"]));
            }
        }
        outcome
    }

    /// Injects faults around a storage directory that leave its state intact, and that must
    /// therefore change no verdict.
    pub(super) fn disturb_environment(&mut self, dir: &str) {
        if self.inject("directory of another program", 8) {
            let snapshots = self.host.path(dir).join("erigon/snapshots");
            fs::create_dir_all(&snapshots).unwrap();
            fs::write(snapshots.join("headers.seg"), "headers").unwrap();
        }
        self.maybe_lose_file_times(dir);
        if self.inject_unreadable("unreadable directory beside the servers", 4) {
            let name = self.any(&["lost+found", "certs"]);
            self.host.make_unreadable(&format!("{dir}/{name}"));
        }
    }

    /// Sometimes moves a server's directory to another volume, and returns whether it has. The
    /// program replaces such a server only if its own directory is the destination.
    pub(super) fn maybe_link_server(&mut self, server_dir: &str) -> bool {
        let is_linked = self.inject("linked server directory", 3);
        if is_linked {
            self.host.move_to_volume(server_dir);
        }
        is_linked
    }

    /// Decides whether to inject a fault that needs file permissions. If so, further commands run
    /// as a user to whom permissions apply.
    pub(super) fn inject_unreadable(&mut self, fault: &str, rarity: u64) -> bool {
        let is_possible = *HAS_SERVICE_USER || !rustix::process::geteuid().is_root();
        let is_injected = self.inject_if(is_possible, fault, rarity);
        if is_injected {
            self.host.switch_to_service_user();
        }
        is_injected
    }

    /// Sometimes gives the files in `dir` recent times in a random order, as a copy does.
    pub(super) fn maybe_lose_file_times(&mut self, dir: &str) {
        if !self.inject("lost file times", 4) {
            return;
        }
        // The number of files depends on the program, and must not affect later choices.
        let mut random = crate::common::SplitMix(self.random.next());
        for path in walk(&self.host.path(dir)) {
            if let Ok(file) = File::open(path) {
                let age = Duration::from_secs(random.below(300));
                file.set_modified(SystemTime::now() - age).unwrap();
            }
        }
    }
}
