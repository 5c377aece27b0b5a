//! One cluster through months of operation. It keeps its directories, with whatever earlier commands
//! have left in them, and runs between the operator's tasks.

mod disaster;
mod mistakes;
mod partial_recovery;
mod plan;
mod rebuilt_site;
mod retired_host;
mod routine;

use std::fs;

use serde_json::Value;

use super::chain::Block;
use super::client::Client;
use super::disk::Disk;
use super::history::Cluster;
use super::host::{Outcome, items, text};
use super::world::{Moment, World};

const TASKS_PER_LIFETIME: usize = 7;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Layout {
    /// All servers share the storage directory `state`.
    OneHost,
    HostPerServer,
}

#[derive(Debug, Clone, Copy)]
enum Task {
    BackUp,
    Compact,
    SalvageAndMoveIn,
    GenerateAgain,
    Reset,
    GenerateByMistake,
    FailedUpgrade,
    RestoreOldBackup,
    UnpackBackup,
    Disaster,
    ReturningHost,
    HalfAppliedPlan,
    RetiredHost,
}

const TASKS: &[(Task, usize)] = &[
    (Task::BackUp, 4),
    (Task::Compact, 1),
    (Task::SalvageAndMoveIn, 1),
    (Task::GenerateAgain, 2),
    (Task::Reset, 2),
    (Task::GenerateByMistake, 2),
    (Task::FailedUpgrade, 2),
    (Task::RestoreOldBackup, 3),
    (Task::UnpackBackup, 1),
    (Task::Disaster, 7),
];

/// The additional tasks of [`Layout::HostPerServer`].
const SEPARATE_HOST_TASKS: &[(Task, usize)] = &[
    (Task::ReturningHost, 3),
    (Task::HalfAppliedPlan, 3),
    (Task::RetiredHost, 2),
];

/// A cluster, its hosts and its backups. `cluster.now` is the truth about the present.
struct Site<'a> {
    cluster: Cluster<'a>,
    layout: Layout,
    /// The path of each backup in the directory `backups`, and what it was made of.
    backups: Vec<(String, Moment)>,
    /// The ids of the servers that have a directory.
    installed_ids: Vec<String>,
}

impl World {
    /// Simulates the life of a cluster. It ends at the first violation, after which the truth is lost.
    #[allow(dead_code, reason = "only tests/it uses this")]
    pub(crate) fn live(&mut self) {
        let layouts = [(Layout::OneHost, 3), (Layout::HostPerServer, 2)];
        let layout = self.choose("layout", &layouts);
        let mut tasks = TASKS.to_vec();
        if layout == Layout::HostPerServer {
            tasks.extend(SEPARATE_HOST_TASKS);
        }
        let mut site = Site {
            cluster: Cluster::in_real_time(self),
            layout,
            backups: Vec::new(),
            installed_ids: Vec::new(),
        };
        if !site.world().random.one_in(3) {
            site.generate(site.now().head, "");
            site.adopt(site.now().head);
            site.installed_ids = site.now().ids();
        }
        for _ in 0..TASKS_PER_LIFETIME {
            if !site.world().violations.is_empty() {
                return;
            }
            site.run_cluster();
            match site.world().choose("lifetime task", &tasks) {
                Task::BackUp => site.back_up_and_prune(),
                Task::Compact => site.compact(),
                Task::SalvageAndMoveIn => site.salvage_and_move_in(),
                Task::GenerateAgain => site.generate_again(),
                Task::Reset => site.reset(),
                Task::GenerateByMistake => site.generate_by_mistake(),
                Task::FailedUpgrade => site.fail_upgrade(),
                Task::RestoreOldBackup => site.restore_old_backup(),
                Task::UnpackBackup => site.unpack_backup(),
                Task::Disaster => site.recover_from_disaster(),
                Task::ReturningHost => site.recover_without_one_host(),
                Task::HalfAppliedPlan => site.plan_again_after_partial_apply(),
                Task::RetiredHost => site.move_and_leave_timer_running(),
            }
        }
        if site.world().violations.is_empty() && site.world().inject("rebuilt site", 2) {
            site.recover_rebuilt_site();
        }
    }
}

impl Site<'_> {
    fn world(&mut self) -> &mut World {
        self.cluster.world
    }

    fn now(&self) -> Moment {
        self.cluster.now.clone()
    }

    fn check(&mut self, rule: &'static str, holds: bool) -> bool {
        self.world().check(rule, holds)
    }

    fn storage_dir(&self, id: &str) -> String {
        match self.layout {
            Layout::OneHost => "state".to_owned(),
            Layout::HostPerServer => format!("host-{id}"),
        }
    }

    fn server_dir(&self, id: &str) -> String {
        format!("{}/{id}", self.storage_dir(id))
    }

    /// Returns the directories of all members, as arguments.
    fn server_dirs(&self) -> String {
        let disks = self.cluster.now.disks.iter();
        let dirs: Vec<String> = disks.map(|disk| self.server_dir(&disk.id)).collect();
        dirs.join(" ")
    }

    /// Returns each host's storage directory, and the flag that selects its server.
    fn hosts(&self) -> Vec<(String, String)> {
        if self.layout == Layout::OneHost {
            return vec![("state".to_owned(), String::new())];
        }
        let disks = self.cluster.now.disks.iter();
        disks
            .map(|disk| (self.storage_dir(&disk.id), format!("--only {}", disk.id)))
            .collect()
    }

    /// Starts the cluster, lets it produce blocks through a few events, and stops it.
    fn run_cluster(&mut self) {
        self.cluster.run_for_a_while();
        self.write_disks();
        let report = self.run(&format!("verify {}", self.server_dirs()));
        self.check("verify: intact state has no error", report.is_success());
    }

    /// Starts the cluster, which elects leaders but produces no block, and stops it.
    fn hold_elections(&mut self) {
        self.cluster.hold_elections();
        self.write_disks();
    }

    /// Brings the directories up to date. As Raft does, this leaves all other files alone.
    fn write_disks(&mut self) {
        let now = self.now();
        for id in std::mem::take(&mut self.installed_ids) {
            if now.disk(&id).is_none() {
                self.remove(&self.server_dir(&id));
            }
        }
        for disk in &now.disks {
            self.install(disk);
            self.installed_ids.push(disk.id.clone());
        }
    }

    fn install(&mut self, disk: &Disk) {
        let dir = self.server_dir(&disk.id);
        self.remove(&format!("{dir}/snapshots"));
        let world = self.world();
        world.trace.push(disk.to_string());
        disk.write(&world.host.path(&dir), &world.tree);
    }

    fn remove(&mut self, dir: &str) {
        let path = self.world().host.path(dir);
        if path.exists() {
            fs::remove_dir_all(path).unwrap();
        }
    }

    fn read_disks(&self) -> Vec<Option<Disk>> {
        let disks = self.cluster.now.disks.iter();
        disks
            .map(|disk| Disk::read(&self.cluster.world.host.path(&self.server_dir(&disk.id))))
            .collect()
    }

    /// Returns whether the directories hold exactly the state of `moment`.
    fn holds(&self, moment: &Moment) -> bool {
        moment.disks.iter().all(|disk| {
            let storage_dir = self.storage_dir(&disk.id);
            (self.cluster.world).holds(&storage_dir, std::slice::from_ref(disk))
        })
    }

    /// Checks that the members would start with the true members and with `head`, and continues from
    /// the state that a command has written for them.
    fn adopt(&mut self, head: Block) {
        let members = self.now().members;
        let disks: Option<Vec<Disk>> = self.read_disks().into_iter().collect();
        let written = disks.and_then(Moment::from_disks).filter(|written| {
            written.members == members && written.disks.iter().all(|disk| disk.head() == Some(head))
        });
        let rule = "the cluster starts with the right members and the right head";
        self.check(rule, written.is_some());
        self.cluster.now = written.unwrap_or(self.now());
    }

    /// Runs a command. Unless it succeeds, it must not change the state of any server.
    fn run(&mut self, command: &str) -> Outcome {
        let before = self.read_disks();
        let outcome = self.world().run(command);
        if !outcome.is_success() || command.ends_with("--dry-run") {
            let is_unchanged = self.read_disks() == before;
            self.check("a dry run or a refusal changes nothing", is_unchanged);
        }
        outcome
    }

    /// Runs a command that replaces state, sometimes after its dry run.
    fn replace(&mut self, command: &str) -> Outcome {
        if !self.world().inject("dry run", 2) {
            return self.run(command);
        }
        let preview = self.run(&format!("{command} --dry-run"));
        let outcome = self.run(command);
        let agrees =
            preview.status == outcome.status && preview.refused_by() == outcome.refused_by();
        self.check("a dry run agrees with the real run", agrees);
        outcome
    }

    /// Runs `generate` for the present members on every host.
    fn generate(&mut self, head: Block, flags: &str) {
        let file = self.world().write_block(head);
        let members = self.now().exact_member_flags();
        for ((dir, only), disk) in self.hosts().into_iter().zip(self.now().disks) {
            let command = format!(
                "generate {members} --unsafe-head {file} --output-dir {dir} {only} {flags}"
            );
            let mut outcome = self.run(&command);
            if self.layout == Layout::HostPerServer && flags == "--force" {
                let is_refused = outcome.status == Some(1);
                let has_blocks = disk.head() == Some(self.now().head);
                let rule = "generate: a single server with the latest block is not replaced";
                self.check(rule, is_refused || !has_blocks);
                if is_refused {
                    outcome = self.replace_single_server(&disk.id, &command);
                }
            } else if flags == "--force" {
                self.check_refusal_of_head(head, &outcome);
                if let Some(allow) = outcome.suggested_override() {
                    outcome = self.run(&format!("{command} {allow}"));
                }
            }
            self.check(
                "generate: stopped state can be replaced",
                outcome.is_success(),
            );
        }
    }

    /// Checks the `outcome` of replacing all servers by generated state with `head`.
    ///
    /// Exemption: the files do not show whether the last block of a log was acknowledged, so one that
    /// was not may refuse the command too.
    fn check_refusal_of_head(&mut self, head: Block, outcome: &Outcome) {
        let now = self.now();
        let kept = self.world().tree.branch(head);
        let acknowledged = self.world().tree.branch(now.head);
        let is_reset = kept.last() != acknowledged.last();
        let stored: Vec<Block> = now.disks.iter().flat_map(Disk::blocks).collect();
        if is_reset || stored.iter().all(|block| kept.contains(block)) {
            let rule = "generate: a reset, or a head that keeps every block, needs no --allow";
            self.check(rule, outcome.is_success());
        } else if !kept.contains(&now.head) {
            let allow = outcome.suggested_override();
            let rule = "generate: discarding an acknowledged block needs --allow";
            self.check(rule, allow.as_deref() == Some("--allow GUARD-004"));
        }
    }

    /// Runs the refused `generate` command so that it leaves the undo point of releases up to 0.13.0,
    /// which replaced a single server. For that, the server `id` is first replaced in a whole cluster.
    fn replace_single_server(&mut self, id: &str, command: &str) -> Outcome {
        let now = self.now();
        let whole = self.world().write_disks(&now.disks);
        self.remove(&format!("{whole}/{id}"));
        self.rename(&self.server_dir(id), &format!("{whole}/{id}"));
        let members = now.exact_member_flags();
        let first = self.run(&format!(
            "generate {members} --output-dir {whole} --force --allow GUARD-004"
        ));
        if !first.is_success() {
            return first;
        }
        self.rename(&format!("{whole}/{id}"), &self.server_dir(id));
        let second = self.run(command);
        if second.is_success() {
            let from = text(&first.json["replaced"]);
            self.move_to_undo_point(id, from, text(&second.json["replaced"]));
        }
        second
    }

    /// Moves the replaced state of the server `id`, and its fingerprint, to another undo point.
    fn move_to_undo_point(&mut self, id: &str, from: &str, to: &str) {
        self.remove(&format!("{to}/{id}"));
        self.rename(&format!("{from}/{id}"), &format!("{to}/{id}"));

        let host = &self.cluster.world.host;
        let paths = [from, to].map(|point| host.path(point).join(".replacement.json"));
        let [source, mut target] = paths
            .each_ref()
            .map(|path| serde_json::from_slice::<Value>(&fs::read(path).unwrap()).unwrap());
        let mut servers = items(&source["servers"]).iter();
        let server = servers.find(|server| server["id"] == id).unwrap();
        target["servers"][0]["before"] = server["before"].clone();
        fs::write(&paths[1], target.to_string()).unwrap();
    }

    fn rename(&self, from: &str, to: &str) {
        let host = &self.cluster.world.host;
        fs::rename(host.path(from), host.path(to)).unwrap();
    }

    /// Undoes the latest replacement on every host, and returns whether all commands have succeeded.
    fn undo_latest(&mut self) -> bool {
        self.hosts().into_iter().all(|(dir, _)| {
            let undo = self.latest_undo_command(&dir);
            self.replace(&format!("{undo} --force")).is_success()
        })
    }

    /// Returns the command that undoes the latest replacement in `dir`.
    fn latest_undo_command(&mut self, dir: &str) -> String {
        let list = self.run(&format!("undo {dir}"));
        let point = items(&list.json["points"]).last();
        let point = point.map_or("", |point| text(&point["point"]));
        format!("undo {dir} {point}")
    }

    /// Starts the execution client of every member at `head`, and returns the flag that lists them.
    /// Without a head, they are down.
    fn start_clients(&mut self, head: Option<Block>) -> (Vec<Client>, String) {
        let mut clients = Vec::new();
        let mut pairs = Vec::new();
        for disk in self.now().disks {
            let client = Client::start(&self.world().tree, head);
            pairs.push(format!("{}={}", disk.id, client.url()));
            clients.push(client);
        }
        (clients, format!("--execution-rpc {}", pairs.join(",")))
    }
}
