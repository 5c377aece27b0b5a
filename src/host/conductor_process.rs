//! An op-conductor of this machine: how it was started, and how far its start got.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;

use super::subprocess::tell;
use super::{OpenStore, Processes, Settings, place};

/// Programs of other projects whose names begin as its own does, and this one.
const OTHERS: [&str; 3] = ["op-conductor-init", "op-conductor-ops", "op-conductor-mon"];
/// For systemd, and for small files.
const LIMIT: Duration = Duration::from_secs(1);

/// An op-conductor of this machine, running or not.
#[derive(Debug, Clone)]
pub(crate) struct Conductor {
    /// Its process; none when it doesn't run.
    pub pid: Option<u32>,
    /// Name of the service of systemd that would start it, when it doesn't run.
    pub service: Option<String>,
    /// The user of that service.
    pub user: Option<String>,
    pub settings: Settings,
    pub id: String,
    /// Its server's directory, as it is reached from here.
    pub dir: Option<PathBuf>,
    /// Where its RPC listens.
    pub rpc: (String, u16),
    pub stage: Stage,
    pub stores: Vec<OpenStore>,
    /// Name of its chain, or the hash of its first block.
    pub chain: Option<String>,
    /// Identity of its network: equal for all processes that share it, and known without rights.
    pub network: Option<u64>,
    /// Where its file system begins.
    pub root: PathBuf,
    /// What /proc has of it, or of this process.
    process: PathBuf,
}

/// How far the start of an op-conductor got.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// It doesn't run.
    Stopped,
    /// Another user's: that can't be seen.
    Hidden,
    /// It waits for its op-node.
    Starts,
    /// Another process has its databases.
    Waits(Option<u32>),
    /// Its RPC listens.
    Runs,
}

impl Processes {
    /// The op-conductors that run.
    pub(crate) fn running(&self) -> Vec<Conductor> {
        self.pids()
            .into_iter()
            .filter_map(|pid| self.conductor(pid))
            .collect()
    }

    /// The same, and those that would be started by this environment or by systemd.
    pub(crate) fn conductors(&self) -> Vec<Conductor> {
        let mut found = self.running();
        let own: Vec<(String, String)> = std::env::vars_os()
            .map(|(name, value)| {
                (
                    name.to_string_lossy().into_owned(),
                    value.to_string_lossy().into_owned(),
                )
            })
            .filter(|(name, _)| name.starts_with("OP_CONDUCTOR_"))
            .collect();
        let own = Settings::new(
            [],
            own.iter()
                .map(|(name, value)| (name.as_str(), value.as_str())),
        );
        let stopped = |settings| self.of_settings(settings, None, Some(Path::new("/")));
        let services = services().into_iter().map(|(name, user, it)| Conductor {
            service: Some(name),
            user,
            ..stopped(it)
        });
        for it in services.chain([stopped(own)]) {
            if it.dir.is_some() && found.iter().all(|known| known.dir != it.dir) {
                found.push(it);
            }
        }
        found
    }

    /// Identity of this process's network.
    pub(crate) fn network(&self) -> Option<u64> {
        fs::metadata(self.proc.join("self/net/tcp"))
            .ok()
            .map(|tcp| tcp.ino())
    }

    fn conductor(&self, pid: u32) -> Option<Conductor> {
        if !self.name(pid).starts_with("op-conductor") {
            return None;
        }
        let (words, variables) = (self.text(pid, "cmdline"), self.text(pid, "environ"));
        let mut words = words.strip_suffix('\0')?.split('\0');
        let program = Path::new(words.next()?).file_name()?.to_str()?;
        if OTHERS.iter().any(|other| program.starts_with(other)) {
            return None;
        }
        let settings = Settings::new(
            words,
            variables
                .split('\0')
                .filter_map(|item| item.split_once('=')),
        );
        let cwd = fs::read_link(self.path(pid, "cwd")).ok();
        let mut it = self.of_settings(settings, Some(pid), cwd.as_deref());
        let stores = self.stores(pid);
        it.stage = stores
            .as_ref()
            .map_or(Stage::Hidden, |stores| self.stage(pid, it.rpc.1, stores));
        it.stores = stores.unwrap_or_default();
        Some(it)
    }

    /// `cwd` is where its relative paths begin.
    fn of_settings(&self, settings: Settings, pid: Option<u32>, cwd: Option<&Path>) -> Conductor {
        let seen =
            |path: &Path| pid.map_or_else(|| path.to_owned(), |pid| self.seen_from_here(pid, path));
        let inside = |path: &str| {
            let path = Path::new(path);
            if path.is_absolute() {
                Some(seen(path))
            } else {
                cwd.map(|cwd| seen(&cwd.join(path)))
            }
        };
        let id = settings
            .get("raft.server.id")
            .unwrap_or_default()
            .to_owned();
        let dir = settings
            .get("raft.storage.dir")
            .and_then(inside)
            .map(|dir| dir.join(&id))
            .filter(|_| !id.is_empty());
        let first_block = |config: &str| {
            let config = tell("cat", &[inside(config)?.as_os_str()], LIMIT).ok()?;
            let config: Value = serde_json::from_str(&config).ok()?;
            Some(config.pointer("/genesis/l2/hash")?.as_str()?.to_owned())
        };
        let chain = settings.get("network").map(str::to_owned);
        let chain = chain.or_else(|| first_block(settings.get("rollup.config")?));
        let host = settings
            .get("rpc.addr")
            .filter(|host| !["0.0.0.0", "::"].contains(host))
            .unwrap_or("127.0.0.1");
        let port = settings
            .get("rpc.port")
            .and_then(|port| port.parse().ok())
            .unwrap_or_default();
        let process = self
            .proc
            .join(pid.map_or_else(|| "self".to_owned(), |pid| pid.to_string()));
        Conductor {
            rpc: (host.to_owned(), port),
            network: fs::metadata(process.join("net/tcp"))
                .ok()
                .map(|tcp| tcp.ino()),
            process,
            root: seen(Path::new("/")),
            stage: Stage::Stopped,
            stores: Vec::new(),
            service: None,
            user: None,
            pid,
            settings,
            id,
            dir,
            chain,
        }
    }

    /// It opens its databases first, then asks its op-node, and listens in the end.
    /// (op-conductor/conductor/service.go)
    fn stage(&self, pid: u32, port: u16, stores: &[OpenStore]) -> Stage {
        let sockets = fs::read_dir(self.path(pid, "fd"))
            .into_iter()
            .flatten()
            .flatten();
        let sockets: BTreeSet<PathBuf> = sockets
            .filter_map(|entry| fs::read_link(entry.path()).ok())
            .collect();
        let listens = |line: &str| {
            let parts: Vec<&str> = line.split_whitespace().collect();
            let [_, local, _, "0A", _, _, _, _, _, inode, ..] = parts.as_slice() else {
                return false;
            };
            let at = local
                .rsplit_once(':')
                .and_then(|(_, port)| u16::from_str_radix(port, 16).ok());
            at == Some(port) && sockets.contains(Path::new(&format!("socket:[{inode}]")))
        };
        if ["net/tcp", "net/tcp6"]
            .iter()
            .any(|name| self.text(pid, name).lines().any(listens))
        {
            return Stage::Runs;
        }
        match stores.first() {
            Some(first) if !stores.iter().any(|it| it.is_locked) => {
                Stage::Waits(self.waited_for(pid, first))
            }
            _ => Stage::Starts,
        }
    }

    /// The process that has the lock on the database. `fdinfo` has its inode since Linux 5.14.
    fn waited_for(&self, pid: u32, store: &OpenStore) -> Option<u32> {
        let info = self.text(pid, &format!("fdinfo/{}", store.fd));
        let inode = info
            .lines()
            .find_map(|line| line.strip_prefix("ino:"))?
            .trim();
        let locks = fs::read_to_string(self.proc.join("locks")).ok()?;
        locks.lines().find_map(|line| {
            match line.split_whitespace().collect::<Vec<_>>().as_slice() {
                // One with an arrow after its number waits too.
                [_, "FLOCK", _, _, pid, file, ..] if file.rsplit(':').next() == Some(inode) => {
                    pid.parse().ok()
                }
                _ => None,
            }
        })
    }
}

impl Conductor {
    /// Whether it uses the server's directory `path`, or one in it.
    pub(crate) fn uses(&self, path: &Path) -> bool {
        let own = self.dir.as_deref();
        let asked = place(path);
        asked.is_some()
            && own
                .into_iter()
                .flat_map(|dir| [Some(dir), dir.parent()])
                .flatten()
                .any(|dir| place(dir) == asked)
    }

    /// Moves this thread, and those that it starts from now on, into the network of this
    /// op-conductor: root can.
    #[cfg(target_os = "linux")]
    pub(crate) fn enter(&self) -> bool {
        let network = nix::sched::CloneFlags::CLONE_NEWNET;
        fs::File::open(self.process.join("ns/net"))
            .is_ok_and(|file| nix::sched::setns(file, network).is_ok())
    }

    #[cfg(not(target_os = "linux"))]
    pub(crate) fn enter(&self) -> bool {
        false
    }

    /// Its databases that were deleted while it runs.
    pub(crate) fn deleted(&self) -> impl Iterator<Item = &OpenStore> {
        self.stores.iter().filter(|store| store.is_deleted)
    }
}

/// What systemd would start as op-conductor, with the name and the user of each service.
fn services() -> Vec<(String, Option<String>, Settings)> {
    let properties = "--property=Id,LoadState,ExecStart,Environment,EnvironmentFiles,User";
    let shown = tell(
        "systemctl",
        &["show", properties, "op-conductor.service", "op-conductor*"].map(OsStr::new),
        LIMIT,
    );
    shown
        .unwrap_or_default()
        .split("\n\n")
        .filter_map(service)
        .collect()
}

fn service(shown: &str) -> Option<(String, Option<String>, Settings)> {
    let property = |name: &str| {
        shown
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
    };
    let name = property("Id")?
        .strip_suffix(".service")
        .filter(|_| property("LoadState") == Some("loaded"))?;
    // As `{ path=/usr/bin/op-conductor ; argv[]=/usr/bin/op-conductor --flag value ; ... }`.
    let (_, command) = property("ExecStart")?.split_once("argv[]=")?;
    let words = command.split(" ; ").next()?.split_whitespace().skip(1);
    let file = property("EnvironmentFiles").and_then(|files| files.split(" (").next());
    let file = file
        .and_then(|file| tell("cat", &[OsStr::new(file)], LIMIT).ok())
        .unwrap_or_default();
    let variables = property("Environment")
        .unwrap_or_default()
        .split_whitespace()
        .chain(file.lines());
    let variables: Vec<(&str, &str)> = variables.filter_map(|item| item.split_once('=')).collect();
    let variables = variables
        .into_iter()
        .map(|(name, value)| (name.trim_matches('"'), value.trim_matches('"')));
    let settings = Settings::new(words, variables);
    // A value with a variable in it isn't known here.
    let is_known = ["raft.server.id", "raft.storage.dir"]
        .iter()
        .all(|flag| settings.get(flag).is_some_and(|it| !it.contains('$')));
    is_known.then(|| {
        (
            name.to_owned(),
            property("User")
                .filter(|it| !it.is_empty())
                .map(str::to_owned),
            settings,
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::tests::Made;

    #[test]
    fn the_stage_of_a_start_is_seen_from_its_files_and_ports() {
        let made = Made::new();
        let state = made.0.path().join("state");
        fs::create_dir_all(state.join("n1")).unwrap();
        let store = state.join("n1/raft-log.db");
        fs::write(&store, "").unwrap();
        let words = [
            "op-conductor",
            "--raft.server.id=n1",
            "--rpc.port",
            "8547",
            "--raft.storage.dir",
            state.to_str().unwrap(),
        ];
        let file = (
            store.to_str().unwrap(),
            "0100002\nino:\t99\nlock:\t1: FLOCK",
        );
        let stage = |pid: u32, files: &[(&str, &str)]| {
            made.process(pid, &words, files);
            fs::create_dir_all(made.0.path().join(format!("{pid}/net"))).unwrap();
            let listens = "  0: 0100007F:2163 00000000:0000 0A 0:0 00:0 0 0 0 55 1";
            fs::write(
                made.0.path().join(format!("{pid}/net/tcp")),
                format!("sl\n{listens}\n"),
            )
            .unwrap();
            made.processes().conductor(pid).unwrap()
        };
        let runs = stage(1, &[file, ("socket:[55]", "02")]);
        assert!(runs.uses(&state) && runs.uses(&state.join("n1")) && !runs.uses(made.0.path()));
        assert_eq!((runs.stage, runs.rpc.1), (Stage::Runs, 8547));
        assert_eq!(stage(2, &[file]).stage, Stage::Starts);
        fs::write(
            made.0.path().join("locks"),
            "1: FLOCK  ADVISORY  WRITE 77 fe:00:99 0 EOF\n",
        )
        .unwrap();
        assert_eq!(
            stage(3, &[(file.0, "0100002\nino:\t99")]).stage,
            Stage::Waits(Some(77))
        );
    }

    #[test]
    fn other_programs_with_its_name_are_not_taken_for_it() {
        let made = Made::new();
        made.process(1, &["/bin/op-conductor-ops", "status"], &[]);
        made.process(2, &["sh", "op-conductor"], &[]);
        assert!(
            [1, 2]
                .iter()
                .all(|pid| made.processes().conductor(*pid).is_none())
        );
    }

    #[test]
    fn a_service_that_does_not_run_is_known_by_what_systemd_would_start() {
        let shown = "Id=op-conductor.service\nLoadState=loaded\nUser=op\nEnvironment=OP_CONDUCTOR_RAFT_SERVER_ID=n1\n\
            ExecStart={ path=/bin/op-conductor ; argv[]=/bin/op-conductor --raft.storage.dir /data ; ignore_errors=no }";
        let (name, user, settings) = service(shown).unwrap();
        assert_eq!(user.as_deref(), Some("op"));
        assert_eq!(
            (name.as_str(), settings.get("raft.storage.dir")),
            ("op-conductor", Some("/data"))
        );
        assert!(service(&shown.replace("/data", "$DATA")).is_none());
        assert!(service(&shown.replace("=loaded", "=not-found")).is_none());
    }
}
