//! Finds the op-conductors of this host, with their flags and the stage of their startup.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;

use super::conductor_flags::{ConductorFlags, is_similarly_named_program};
use super::directory_id::DirectoryId;
use super::file_probe::read_file_with_timeout;
use super::moved_stores::is_moved;
use super::open_stores::OpenStore;
use super::processes::{Freeze, ProcessDir, Processes};
use super::supervisor::Supervisor;
use super::systemd::UnitState;
use crate::rpc::RpcAddress;
use crate::text::check_json_size;

/// Timeout for reading the rollup configuration.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// An op-conductor on this host, which is either running or configured to run.
#[derive(Debug, Clone)]
pub(crate) struct ConductorProcess {
    /// The process id, or `None` if op-conductor is not running.
    pub pid: Option<u32>,
    /// The systemd service that would start op-conductor, if it is not running.
    pub service: Option<String>,
    /// The user that `service` runs as.
    pub user: Option<String>,
    /// The state of `service`.
    pub unit_state: Option<UnitState>,
    /// The flags from the command line and the environment, without those that may hold secrets.
    pub flags: ConductorFlags,
    /// The Raft server id.
    pub id: String,
    /// The server's state directory, as a path that this process can open.
    pub dir: Option<PathBuf>,
    /// The directory of the server's watcher, if the user has named one.
    pub saved_blocks_dir: Option<PathBuf>,
    /// The address at which the RPC server can be reached. The port is 0, on which nothing
    /// listens, if `--rpc.port` is not a port number.
    pub rpc: RpcAddress,
    pub stage: StartupStage,
    /// The reason why the process cannot run, if it is frozen.
    pub freeze: Option<Freeze>,
    /// The Raft databases that the process has open.
    pub stores: Vec<OpenStore>,
    /// The name of the chain, or else the hash of its genesis block.
    pub chain: Option<String>,
    /// The identity of the network namespace, which is equal for all processes in it.
    pub netns_id: Option<u64>,
    /// The root of op-conductor's file system, as a path that this process can open.
    pub root: PathBuf,
    /// The /proc directory of op-conductor, or of this process if op-conductor is not running.
    proc_dir: ProcessDir,
}

/// How far an op-conductor has got in its startup. It first connects to its execution client and
/// its op-node, then opens its databases, and finally starts its RPC server.
/// (op-conductor/conductor/service.go init)
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StartupStage {
    /// op-conductor is not running.
    Stopped,
    /// The stage is unknown, because the process belongs to another user.
    PermissionDenied,
    /// op-conductor has not opened its databases yet, so it is connecting to its execution client
    /// or its op-node. It exits if the port of either is closed.
    Starting,
    /// op-conductor is waiting for a database lock. The field is the pid of the holder, if known.
    WaitingForLock(Option<u32>),
    /// op-conductor holds the locks of its databases, but has no RPC port. Unless this lasts only a
    /// moment, it was stopped with `conductor_stop`, or it is stuck while it loads its state.
    NotListening,
    /// The RPC server is listening.
    Listening,
}

impl Processes {
    /// Returns the op-conductors that are running.
    pub(crate) fn running_conductors(&self) -> Vec<ConductorProcess> {
        if self.hides_conductors {
            return Vec::new();
        }
        self.pids()
            .into_iter()
            .filter_map(|pid| self.inspect_conductor(pid))
            .collect()
    }

    /// Describes the process `pid`, or returns `None` if it is not an op-conductor.
    pub(super) fn inspect_conductor(&self, pid: u32) -> Option<ConductorProcess> {
        let process = self.process(pid);
        let flags = read_flags(&process)?;
        let file_system = FileSystemView {
            processes: self,
            pid: Some(pid),
            working_dir: process.read_link("cwd"),
        };
        let mut conductor = ConductorProcess::from_flags(flags, &file_system, process);
        conductor.freeze = self.freeze(pid);

        if let Some(stores) = self.open_stores(pid) {
            conductor.stage = self.startup_stage(pid, conductor.rpc.port, &stores);
            conductor.stores = stores;
        } else {
            conductor.stage = StartupStage::PermissionDenied;
        }
        Some(conductor)
    }

    /// Returns the open databases of the op-conductor `pid` that are no longer where its flags say.
    /// Each is described as deleted from that place. This blocks if the volume does not respond.
    pub(crate) fn moved_stores(&self, pid: u32) -> Vec<OpenStore> {
        let process = self.process(pid);
        let Some(dir) = own_server_dir(&process) else {
            return Vec::new();
        };
        let mut moved = Vec::new();
        for store in self.open_stores(pid).unwrap_or_default() {
            let path = dir.join(store.name);
            if is_moved(&process, store.fd, &path) {
                moved.push(OpenStore {
                    path: self.to_local_path(pid, &path),
                    is_deleted: true,
                    // The lock does not cover a file that has taken the place of this one.
                    is_locked: false,
                    ..store
                });
            }
        }
        moved
    }

    /// Describes an op-conductor that would start with `flags` in `working_dir`.
    pub(super) fn stopped_conductor(
        &self,
        flags: ConductorFlags,
        working_dir: Option<PathBuf>,
    ) -> ConductorProcess {
        let file_system = FileSystemView {
            processes: self,
            pid: None,
            working_dir,
        };
        ConductorProcess::from_flags(flags, &file_system, self.own_process())
    }

    /// Infers the startup stage of a running op-conductor from its sockets and its databases.
    fn startup_stage(&self, pid: u32, rpc_port: u16, stores: &[OpenStore]) -> StartupStage {
        if self.process(pid).is_listening_on(rpc_port) {
            return StartupStage::Listening;
        }
        if stores.is_empty() {
            return StartupStage::Starting;
        }
        match stores.iter().find(|store| !store.is_locked) {
            Some(store) => StartupStage::WaitingForLock(self.flock_owner(pid, store.fd)),
            None => StartupStage::NotListening,
        }
    }
}

impl ConductorProcess {
    /// Derives everything that follows from the flags. The stage is left as `Stopped`.
    fn from_flags(
        flags: ConductorFlags,
        file_system: &FileSystemView<'_>,
        proc_dir: ProcessDir,
    ) -> ConductorProcess {
        ConductorProcess {
            pid: file_system.pid,
            service: None,
            user: None,
            unit_state: None,
            freeze: None,
            id: flags.get("raft.server.id").unwrap_or_default().to_owned(),
            dir: server_dir(&flags, file_system),
            saved_blocks_dir: None,
            rpc: rpc_address(&flags),
            stage: StartupStage::Stopped,
            stores: Vec::new(),
            chain: chain_name_or_genesis_hash(&flags, file_system),
            netns_id: proc_dir.netns_id(),
            root: file_system.to_local_path(Path::new("/")),
            flags,
            proc_dir,
        }
    }

    /// Returns whether the RPC server listens on every address of its network namespace.
    pub(crate) fn listens_on_all_addresses(&self) -> bool {
        specific_rpc_host(&self.flags).is_none()
    }

    /// Replaces the flags, and everything that follows from them, with those of `configured`.
    pub(super) fn adopt_settings(&mut self, configured: ConductorProcess) {
        self.flags = configured.flags;
        self.id = configured.id;
        self.dir = configured.dir;
        self.rpc = configured.rpc;
        self.chain = configured.chain;
    }

    /// Returns the system that would restart this op-conductor, if it is running. This may query
    /// systemd, with a timeout.
    pub(crate) fn supervisor(&self) -> Supervisor {
        match self.pid {
            Some(pid) => Supervisor::from_process(pid, &self.proc_dir),
            None => Supervisor::Unknown,
        }
    }

    /// Returns whether op-conductor is process 1 of the PID namespace of this process. If so, the
    /// kernel discards SIGSTOP and SIGKILL from here, although `kill` succeeds. (pid_namespaces(7))
    pub(crate) fn is_own_namespace_init(&self) -> bool {
        self.pid == Some(1)
    }

    /// Returns whether `path` is this server's state directory or the parent of that directory.
    pub(crate) fn uses_directory(&self, path: &Path) -> bool {
        let (Some(server_dir), Some(wanted)) = (&self.dir, DirectoryId::from_path(path)) else {
            return false;
        };
        let dir_and_parent = server_dir.ancestors().take(2);
        dir_and_parent
            .filter_map(DirectoryId::from_path)
            .any(|id| id == wanted)
    }

    /// Moves the calling thread, and all threads that it starts later, into op-conductor's network
    /// namespace. Returns whether that succeeded, which requires root.
    #[cfg(target_os = "linux")]
    pub(crate) fn enter_netns(&self) -> bool {
        let Ok(namespace) = std::fs::File::open(self.proc_dir.join("ns/net")) else {
            return false;
        };
        nix::sched::setns(namespace, nix::sched::CloneFlags::CLONE_NEWNET).is_ok()
    }

    /// Returns `false`, because only Linux has network namespaces.
    #[cfg(not(target_os = "linux"))]
    pub(crate) fn enter_netns(&self) -> bool {
        false
    }

    /// Returns whether a database was deleted or moved while op-conductor was running. This blocks
    /// if the volume does not respond.
    pub(crate) fn has_displaced_stores(&self) -> bool {
        self.stores.iter().any(|store| store.is_deleted)
            || self
                .pid
                .is_some_and(|pid| !Processes::local().moved_stores(pid).is_empty())
    }
}

/// The file system as an op-conductor sees it.
struct FileSystemView<'a> {
    processes: &'a Processes,
    /// The op-conductor process. If there is none, the view is that of this process.
    pid: Option<u32>,
    /// The base of relative paths, if it is known.
    working_dir: Option<PathBuf>,
}

impl FileSystemView<'_> {
    /// Translates the value of a flag into a path that this process can open. Returns `None` for a
    /// relative path if the working directory is unknown.
    fn resolve(&self, path: &str) -> Option<PathBuf> {
        let path = Path::new(path);
        if path.is_absolute() {
            return Some(self.to_local_path(path));
        }
        Some(self.to_local_path(&self.working_dir.as_ref()?.join(path)))
    }

    /// Translates an absolute path into one that this process can open.
    fn to_local_path(&self, path: &Path) -> PathBuf {
        match self.pid {
            Some(pid) => self.processes.to_local_path(pid, path),
            None => path.to_owned(),
        }
    }
}

/// Returns the flags of a process, or `None` if it is not an op-conductor.
///
/// The command name must start with `op-conductor`, so that a binary such as
/// `op-conductor-v0.9` is found too. Related tools such as `op-conductor-init` are excluded by
/// their command line, because the kernel truncates the command name. An op-conductor whose
/// binary has another name, or whose command line cannot be read, is not found.
fn read_flags(process: &ProcessDir) -> Option<ConductorFlags> {
    if !process.command_name().starts_with("op-conductor") {
        return None;
    }
    let cmdline = process.read_text("cmdline");
    let environ = process.read_text("environ");
    let mut args = cmdline.strip_suffix('\0')?.split('\0');
    if is_similarly_named_program(args.next()?) {
        return None;
    }

    let env_vars = environ
        .split('\0')
        .filter_map(|entry| entry.split_once('='));
    Some(ConductorFlags::parse(args, env_vars))
}

/// Returns the state directory of an op-conductor as a path in its own file system.
fn own_server_dir(process: &ProcessDir) -> Option<PathBuf> {
    let flags = read_flags(process)?;
    let storage_dir = process
        .read_link("cwd")?
        .join(flags.get("raft.storage.dir")?);
    Some(storage_dir.join(flags.get("raft.server.id")?))
}

/// Returns the server's state directory, which is named after its id.
fn server_dir(flags: &ConductorFlags, file_system: &FileSystemView<'_>) -> Option<PathBuf> {
    let storage_dir = file_system.resolve(flags.get("raft.storage.dir")?)?;
    Some(storage_dir.join(flags.get("raft.server.id")?))
}

/// Returns the host and port of the RPC server, with a wildcard address replaced by loopback.
fn rpc_address(flags: &ConductorFlags) -> RpcAddress {
    let host = specific_rpc_host(flags).unwrap_or("127.0.0.1");
    let port = flags.get("rpc.port").and_then(|port| port.parse().ok());
    RpcAddress::new(host, port.unwrap_or(0))
}

/// Returns the value of `--rpc.addr`, unless it is a wildcard address.
fn specific_rpc_host(flags: &ConductorFlags) -> Option<&str> {
    flags
        .get("rpc.addr")
        .filter(|host| !matches!(*host, "0.0.0.0" | "::"))
}

/// Returns the value of `--network`, or else the L2 genesis hash in the rollup configuration.
fn chain_name_or_genesis_hash(
    flags: &ConductorFlags,
    file_system: &FileSystemView<'_>,
) -> Option<String> {
    if let Some(name) = flags.get("network") {
        return Some(name.to_owned());
    }
    let path = file_system.resolve(flags.get("rollup.config")?)?;
    let text = read_file_with_timeout(&path, READ_TIMEOUT).ok()?;
    check_json_size(text.as_bytes()).ok()?;
    let config: Value = serde_json::from_str(&text).ok()?;
    Some(config.pointer("/genesis/l2/hash")?.as_str()?.to_owned())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::host::fake_proc::{FakeDescriptor, FakeProc};

    /// Adds the op-conductor of server `n1`. In its namespace, socket 55 listens on its RPC port.
    fn add_conductor(
        proc: &FakeProc,
        pid: u32,
        descriptors: &[FakeDescriptor<'_>],
    ) -> ConductorProcess {
        let state = proc.path().join("state");
        let args = [
            "op-conductor",
            "--raft.server.id=n1",
            "--rpc.port",
            "8547",
            "--raft.storage.dir",
            state.to_str().unwrap(),
        ];
        proc.add_process(pid, &args, descriptors);

        let net_dir = proc.path().join(format!("{pid}/net"));
        fs::create_dir_all(&net_dir).unwrap();
        let tcp_table = "sl\n  0: 0100007F:2163 00000000:0000 0A 0:0 00:0 0 0 0 55 1\n";
        fs::write(net_dir.join("tcp"), tcp_table).unwrap();
        proc.processes().inspect_conductor(pid).unwrap()
    }

    #[test]
    fn startup_stage_follows_from_open_files_and_sockets() {
        let proc = FakeProc::new();
        let state = proc.path().join("state");
        fs::create_dir_all(state.join("n1")).unwrap();
        let log_path = state.join("n1/raft-log.db");
        fs::write(&log_path, "").unwrap();
        let locked_log = FakeDescriptor {
            target: log_path.to_str().unwrap(),
            fdinfo: "flags:\t0100002\nino:\t99\nlock:\t1: FLOCK",
        };
        let unlocked_log = FakeDescriptor {
            fdinfo: "flags:\t0100002\nmnt_id:\t9\nino:\t99",
            ..locked_log
        };
        let rpc_socket = FakeDescriptor {
            target: "socket:[55]",
            fdinfo: "flags:\t02",
        };

        let listening = add_conductor(&proc, 1, &[locked_log, rpc_socket]);
        assert_eq!(listening.stage, StartupStage::Listening);
        assert_eq!(listening.rpc.port, 8547);
        assert!(listening.uses_directory(&state));
        assert!(listening.uses_directory(&state.join("n1")));
        assert!(!listening.uses_directory(proc.path()));

        assert_eq!(add_conductor(&proc, 2, &[]).stage, StartupStage::Starting);
        assert_eq!(
            add_conductor(&proc, 4, &[locked_log]).stage,
            StartupStage::NotListening
        );

        // Process 66 has locked a file with the same inode on another device.
        let locks = "1: FLOCK  ADVISORY  WRITE 66 fe:01:99 0 EOF\n2: FLOCK  ADVISORY  WRITE 77 fe:10:99 0 EOF\n";
        proc.write("locks", locks);
        proc.write(
            "3/mountinfo",
            "8 1 254:1 / / rw - ext4 a rw\n9 8 254:16 / /d rw - ext4 b rw\n",
        );
        let waiting = add_conductor(&proc, 3, &[unlocked_log]);
        assert_eq!(waiting.stage, StartupStage::WaitingForLock(Some(77)));
    }

    #[test]
    fn frozen_process_is_recognized() {
        let proc = FakeProc::new();
        proc.write("1/status", "Name:\top-conductor\nState:\tS (sleeping)\n");
        proc.write("1/cgroup", "0::/running\n");
        proc.write("cgroup/running/cgroup.events", "populated 1\nfrozen 0\n");
        assert_eq!(add_conductor(&proc, 1, &[]).freeze, None);

        proc.write("2/status", "Name:\top-conductor\nState:\tT (stopped)\n");
        assert_eq!(add_conductor(&proc, 2, &[]).freeze, Some(Freeze::Signal));

        proc.write("3/cgroup", "0::/paused\n");
        proc.write("cgroup/paused/cgroup.events", "populated 1\nfrozen 1\n");
        assert_eq!(add_conductor(&proc, 3, &[]).freeze, Some(Freeze::Cgroup));

        proc.write("4/cgroup", "7:freezer:/paused\n");
        proc.write("cgroup/freezer/paused/freezer.state", "FROZEN\n");
        assert_eq!(add_conductor(&proc, 4, &[]).freeze, Some(Freeze::Cgroup));
    }

    #[test]
    fn similarly_named_programs_are_ignored() {
        let proc = FakeProc::new();
        proc.add_process(1, &["/bin/op-conductor-ops", "status"], &[]);
        proc.add_process(2, &["sh", "op-conductor"], &[]);
        assert!(proc.processes().running_conductors().is_empty());
    }

    #[test]
    fn invisible_init_process_causes_a_warning() {
        let proc = FakeProc::new();
        assert_eq!(proc.processes().visibility_warning(), None);

        // Process 1 always exists, so a /proc that shows this process but not process 1 hides it.
        fs::create_dir(proc.path().join("self")).unwrap();
        assert!(proc.processes().visibility_warning().is_some());

        proc.add_process(1, &["init"], &[]);
        assert_eq!(proc.processes().visibility_warning(), None);
    }
}
