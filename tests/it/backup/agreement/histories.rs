//! Random histories of nightly backups, on which every command must agree with the model.
//!
//! `HISTORY_SEED` is the first seed, and `HISTORY_COUNT` the number of histories.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, Write};
use std::sync::Mutex;

use op_conductor_init::raft::Suffrage;

use super::answers::{
    Choice, ask_for_choices, ask_for_clusters, ask_for_overdue, column, overdue_ids,
};
use super::model::{ClusterModel, find_clusters, newest_valid_versions};
use super::site::{Disk, Site, Uploads, addresses};
use crate::common::{SplitMix, env_number, for_each_concurrently};

/// The hours at which the nights begin. The uploads of a night take at most 12 hours.
const NIGHTS: [i64; 4] = [-84, -60, -36, -12];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    ReplaceServer,
    MoveServer,
    AddNonvoter,
    Reset,
    Recovery,
    MoveSite,
    Halt,
    HardFork,
    JobStops,
    JobCopiesOldDirectory,
    ClockAhead,
    ClockBehind,
    CorruptBackup,
    SecondChain,
}

const EVENTS: [Event; 14] = [
    Event::ReplaceServer,
    Event::MoveServer,
    Event::AddNonvoter,
    Event::Reset,
    Event::Recovery,
    Event::MoveSite,
    Event::Halt,
    Event::HardFork,
    Event::JobStops,
    Event::JobCopiesOldDirectory,
    Event::ClockAhead,
    Event::ClockBehind,
    Event::CorruptBackup,
    Event::SecondChain,
];

/// What a timer backs up.
#[derive(Clone)]
enum Job {
    /// The present state of these members.
    Members(Vec<String>),
    Frozen(Vec<Disk>),
    SecondChain,
}

struct History {
    random: SplitMix,
    uploads: Uploads,
    site: Site,
    second_chain: Option<Site>,
    /// Whether each host backs up its own server, as opposed to one job for all.
    is_per_host: bool,
    /// The jobs of the retired hosts and of the second chain.
    other_jobs: Vec<Job>,
    /// The addresses of the members whose job has stopped, or copies this old state.
    broken_jobs: BTreeMap<String, Option<Vec<Disk>>>,
    events: Vec<Event>,
    /// The events and the backups, for the message of a failure.
    trace: String,
}

impl History {
    fn generate(seed: u64) -> History {
        let mut random = SplitMix(seed);
        let uploads = Uploads::new();
        let ids: &[&str] = if random.one_in(4) {
            &["a", "b", "c", "d", "e"]
        } else {
            &["a", "b", "c"]
        };
        let mut history = History {
            site: uploads.start("one", ids, -90),
            uploads,
            second_chain: None,
            is_per_host: !random.one_in(3),
            other_jobs: Vec::new(),
            broken_jobs: BTreeMap::new(),
            events: Vec::new(),
            trace: format!("HISTORY_SEED={seed}\n"),
            random,
        };
        let mut planned = history.plan_events(seed);
        for (night, hour) in NIGHTS.into_iter().enumerate() {
            let events: Vec<_> = planned.extract_if(.., |(own, _)| *own == night).collect();
            let events: Vec<_> = events.into_iter().map(|(_, event)| event).collect();
            history.site.run_until(hour - 6);
            for &event in &events {
                history.trace += &format!("{event:?}\n");
                history.apply(event, hour - 5);
            }
            history.upload(hour, &events);
        }
        history
    }

    /// Chooses up to three different events, each with its night. Consecutive seeds have all events.
    fn plan_events(&mut self, seed: u64) -> Vec<(usize, Event)> {
        let mut events = vec![EVENTS[usize::try_from(seed % EVENTS.len() as u64).unwrap()]];
        for _ in 0..self.random.below(3) {
            let event = EVENTS[self.random.index(EVENTS.len())];
            let with_event = [&events[..], &[event]].concat();
            // Exemption: blocks in an unknown format have no time, so nothing orders them against the
            // blocks of another chain.
            let is_unordered = with_event.contains(&Event::HardFork)
                && (with_event.contains(&Event::Reset) || with_event.contains(&Event::SecondChain));
            if !events.contains(&event) && !is_unordered {
                events = with_event;
            }
        }
        self.events.clone_from(&events);
        let later_nights = NIGHTS.len() - 1;
        let with_night = |event| (1 + self.random.index(later_nights), event);
        events.into_iter().map(with_night).collect()
    }

    fn apply(&mut self, event: Event, hour: i64) {
        let ids = self.site.member_ids();
        // Server a stays, so that it can be the initial leader of every plan.
        let id = &ids[1 + self.random.index(2)];
        let domain = format!("host{}", self.trace.len());
        match event {
            Event::ReplaceServer | Event::MoveServer => {
                let retired = self.site.remove(id);
                let new_id = if event == Event::MoveServer { id } else { "n" };
                self.site.add(new_id, &domain, Suffrage::Voter);
                if self.is_per_host {
                    self.maybe_leave_timers(vec![retired]);
                }
            }
            Event::AddNonvoter => self.site.add("v", &domain, Suffrage::Nonvoter),
            Event::Reset => {
                let retired = self.site.reset(hour, 3);
                if self.is_per_host {
                    self.maybe_leave_timers(retired);
                }
            }
            Event::Recovery => drop(self.site.recover_at(self.site.disk("a").cluster)),
            Event::MoveSite => {
                let retired = self.site.recover_at("two");
                self.maybe_leave_timers(retired);
            }
            Event::Halt => self.site.is_halted = true,
            Event::HardFork => self.site.has_forked = true,
            Event::JobStops | Event::JobCopiesOldDirectory => {
                let disks = if self.is_per_host {
                    vec![self.site.disk(id)]
                } else {
                    self.site.disks()
                };
                let address = disks[0].address.clone();
                let old_state = (event == Event::JobCopiesOldDirectory).then_some(disks);
                self.broken_jobs.insert(address, old_state);
            }
            Event::SecondChain => {
                let ids: &[&str] = if self.random.one_in(2) {
                    &["a", "b", "c"]
                } else {
                    &["a", "y", "z"]
                };
                let mut other = self.uploads.start("other", ids, hour);
                other.use_other_chain();
                self.second_chain = Some(other);
                self.other_jobs.push(Job::SecondChain);
            }
            Event::ClockAhead | Event::ClockBehind | Event::CorruptBackup => {}
        }
    }

    fn maybe_leave_timers(&mut self, retired: Vec<Disk>) {
        if self.random.one_in(3) {
            return;
        }
        if self.is_per_host {
            let jobs = retired.into_iter().map(|disk| Job::Frozen(vec![disk]));
            self.other_jobs.extend(jobs);
        } else {
            self.other_jobs.push(Job::Frozen(retired));
        }
    }

    /// Returns the jobs of a night, in random order.
    fn jobs(&mut self) -> Vec<Job> {
        let ids = self.site.member_ids();
        let group_len = if self.is_per_host { 1 } else { ids.len() };
        let mut jobs = self.other_jobs.clone();
        for group in ids.chunks(group_len) {
            match self.broken_jobs.get(&self.site.disk(&group[0]).address) {
                None => jobs.push(Job::Members(group.to_vec())),
                Some(old_state) => jobs.extend(old_state.clone().map(Job::Frozen)),
            }
        }
        jobs.sort_by_cached_key(|_| self.random.next());
        jobs.truncate(12);
        jobs
    }

    /// Runs the jobs of the night that begins at `first_hour`. `events` may disturb one of them.
    fn upload(&mut self, first_hour: i64, events: &[Event]) {
        let jobs = self.jobs();
        let disturbed = self.random.index(jobs.len().max(1));
        for ((position, job), hour) in jobs.into_iter().enumerate().zip(first_hour..) {
            self.site.run_until(hour);
            let disks = match job {
                Job::Members(ids) => ids.iter().map(|id| self.site.disk(id)).collect(),
                Job::Frozen(disks) => disks,
                Job::SecondChain => {
                    let other = self.second_chain.as_mut().unwrap();
                    other.run_until(hour);
                    other.disks()
                }
            };
            let faults = if position == disturbed { events } else { &[] };
            let date = if faults.contains(&Event::ClockAhead) {
                hour + 9000
            } else if faults.contains(&Event::ClockBehind) {
                hour - 9000
            } else {
                hour
            };
            let name = self.uploads.add(date, &disks);
            if faults.contains(&Event::CorruptBackup) {
                self.uploads.corrupt_last();
            }
            let Disk {
                address,
                head,
                version,
                ..
            } = &disks[0];
            self.trace += &format!("  {name} at {date}: {address}, version {version}, {head:?}\n");
        }
    }

    /// Checks all commands, and returns the situations that have occurred.
    fn check(&mut self) -> Vec<String> {
        let mut situations: Vec<_> = self
            .events
            .iter()
            .map(|event| format!("{event:?}"))
            .collect();
        let clusters = find_clusters(&self.uploads);
        if self.check_members_and_ages(&clusters) {
            situations.push("a server is overdue".to_owned());
        }
        let choices = ask_for_choices(&self.uploads);
        for (command, choice) in &choices {
            let verdict = if choice.backups.is_empty() {
                "refuses"
            } else {
                "chooses"
            };
            situations.push(format!("{command} {verdict}"));
        }
        self.check_choices(&clusters, &choices);
        self.check_pruning();
        self.check_retired_backups();
        situations
    }

    /// Returns whether any server is overdue.
    fn check_members_and_ages(&self, clusters: &[ClusterModel<'_>]) -> bool {
        let members = clusters.iter().map(|cluster| cluster.members.clone());
        assert_eq!(
            ask_for_clusters(&self.uploads),
            members.collect(),
            "{}",
            self.trace
        );

        let [by_date, by_head] = [false, true].map(|counts_head| {
            let ids = clusters
                .iter()
                .flat_map(|cluster| cluster.overdue_ids(counts_head));
            let mut ids: Vec<String> = ids.collect();
            ids.sort();
            ids
        });
        for (command, ids) in ask_for_overdue(&self.uploads) {
            assert_eq!(ids, by_head, "{command}: {}", self.trace);
        }
        let on_standby = overdue_ids(&self.uploads, "list", "--allow-standby");
        assert_eq!(on_standby, by_date, "{}", self.trace);
        !by_head.is_empty()
    }

    fn check_choices(&self, clusters: &[ClusterModel<'_>], choices: &BTreeMap<&str, Choice<'_>>) {
        let current = clusters.last().unwrap();
        let dated = self
            .uploads
            .backups
            .iter()
            .filter(|backup| backup.date <= 0);
        let last_upload = dated.max_by_key(|backup| backup.date).unwrap();
        let refuses = choices["backups list"].backups.is_empty();
        // Exemption: a backup from the future may have been made before or after those of another
        // cluster. The commands must still agree.
        if clusters.len() == 1 || !self.events.contains(&Event::ClockAhead) {
            let is_retired_last = last_upload.disks[0].cluster != current.newest.cluster;
            assert_eq!(refuses, is_retired_last, "{}", self.trace);
        }

        for choice in choices.values() {
            let context = format!("{}{}", self.trace, choice.output);
            assert!(!refuses || choice.backups.is_empty(), "{context}");
            for backup in &choice.backups {
                assert_eq!(backup.disks[0].cluster, current.newest.cluster, "{context}");
            }
        }
        if !refuses {
            self.check_latest_backups(current, choices);
            self.check_replacements(current, choices);
        }
    }

    /// Checks the commands that read the latest backups as they are.
    fn check_latest_backups(
        &self,
        cluster: &ClusterModel<'_>,
        choices: &BTreeMap<&str, Choice<'_>>,
    ) {
        let latest = cluster.latest_of_members();
        let has_corruption = latest.iter().any(|(backup, _)| backup.is_corrupt);
        let listed = choices["backups list"].backups[0];
        assert_eq!(
            choices["info"].backups[0].name, listed.name,
            "{}",
            self.trace
        );

        let verify = &choices["verify"];
        let context = format!("{}{}", self.trace, verify.output);
        let checked: Vec<_> = verify
            .backups
            .iter()
            .flat_map(|backup| &backup.disks)
            .collect();
        assert!(
            verify
                .backups
                .iter()
                .any(|backup| backup.name == listed.name),
            "{context}"
        );
        for (_, disk) in &latest {
            let is_checked = checked
                .iter()
                .any(|own| own.address == disk.address && own.version == disk.version);
            assert!(is_checked, "{}: {context}", disk.address);
        }
        let chains: BTreeSet<_> = checked.iter().map(|disk| disk.head.chain).collect();
        if has_corruption {
            assert_eq!(verify.output.exit_code(), 1, "{context}");
        } else if chains.len() == 1 {
            assert_eq!(verify.output.exit_code(), 0, "{context}");
        }

        if let Some(gate) = choices.get("gate") {
            let context = format!("{}{}", self.trace, gate.output);
            assert!(has_corruption || !gate.backups.is_empty(), "{context}");
            // A wrong date can hide the only backup with the present members. `gate` then names it.
            if let Some(members) = &gate.members
                && *members != cluster.members
            {
                let mut backups = cluster.backups.iter();
                let is_named = backups.any(|backup| {
                    addresses(&backup.disks[0].members) == cluster.members
                        && backup.date < NIGHTS[0]
                        && gate.output.stderr.contains(&backup.name)
                });
                assert!(is_named, "{context}");
            }
        }
    }

    /// Checks that `restore` and `recover plan` leave no block behind, and that they work if they can.
    fn check_replacements(&self, cluster: &ClusterModel<'_>, choices: &BTreeMap<&str, Choice<'_>>) {
        let head = cluster.newest.head;
        let latest = cluster.latest_of_members();
        let is_head_in_latest = latest.iter().any(|(_, disk)| disk.head == head);
        let is_one_chain = latest.iter().all(|(_, disk)| disk.head.chain == head.chain);
        let is_sound = is_one_chain && latest.iter().all(|(backup, _)| !backup.is_corrupt);
        let is_complete = latest
            .iter()
            .all(|(backup, _)| backup.name == latest[0].0.name)
            && latest.len() == cluster.members.len();
        let has_valid_head = cluster
            .backups
            .iter()
            .any(|backup| !backup.is_corrupt && backup.head() == head);

        let restore = &choices["restore"];
        let context = format!("{}{}", self.trace, restore.output);
        match restore.backups[..] {
            [backup] => assert!(backup.head() == head && !backup.is_corrupt, "{context}"),
            _ => assert!(!(is_sound && is_complete && is_head_in_latest), "{context}"),
        }

        let plan = &choices["recover plan"];
        let context = format!("{}{}", self.trace, plan.output);
        if plan.backups.is_empty() {
            assert!(
                !(is_sound && has_valid_head && head.is_readable),
                "{context}"
            );
        } else {
            assert!(head.is_readable, "{context}");
            assert_eq!(
                plan.output.json()["plan"]["head"]["number"],
                head.number,
                "{context}"
            );
        }
    }

    fn check_pruning(&mut self) {
        let before = self.uploads.backups.clone();
        self.uploads.dir.prune();
        let Uploads { dir, backups, .. } = &mut self.uploads;
        backups.retain(|backup| dir.path("backups", &backup.name).exists());
        assert_eq!(
            newest_valid_versions(&*backups),
            newest_valid_versions(&before),
            "{}",
            self.trace
        );
        self.trace += "after pruning:\n";
        self.check_members_and_ages(&find_clusters(&self.uploads));
    }

    /// Checks that `--max-age` advises to move no backup away that has the latest state of a member.
    fn check_retired_backups(&mut self) {
        let output = self.uploads.dir.run("backups list backups --max-age 26h");
        let json = output.json();
        let lists = column(&json["overdue"], "retired").into_iter();
        let names = lists.flat_map(|names| names.as_array().unwrap());
        let retired: BTreeSet<&str> = names.map(|name| name.as_str().unwrap()).collect();

        let clusters = find_clusters(&self.uploads);
        let (current, former) = clusters.split_last().unwrap();
        for (backup, _) in current.latest_of_members() {
            assert!(!retired.contains(&*backup.name), "{}{output}", self.trace);
        }
        let expected = current.overdue_ids(true);
        let is_abandoned = |cluster: &ClusterModel<'_>| {
            cluster.overdue_ids(true).len() == cluster.latest_of_members().len()
        };
        if former.iter().all(is_abandoned) {
            for name in &retired {
                fs::remove_dir_all(self.uploads.dir.path("backups", name)).unwrap();
            }
            assert_eq!(
                overdue_ids(&self.uploads, "list", ""),
                expected,
                "{}{output}",
                self.trace
            );
        }
    }
}

#[test]
fn commands_agree_with_the_model_on_random_histories() {
    let first_seed = env_number("HISTORY_SEED", 0);
    let count = env_number("HISTORY_COUNT", EVENTS.len() as u64);
    let seeds: Vec<u64> = (first_seed..first_seed + count).collect();
    let counts = Mutex::new(BTreeMap::<String, usize>::new());
    for_each_concurrently(&seeds, 2, |&seed| {
        for situation in History::generate(seed).check() {
            *counts.lock().unwrap().entry(situation).or_default() += 1;
        }
    });
    writeln!(
        io::stderr(),
        "{count} histories: {:?}",
        counts.into_inner().unwrap()
    )
    .unwrap();
}
