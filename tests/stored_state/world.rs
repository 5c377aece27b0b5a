//! The truth of one seed, and the record of its random choices and checks.

use std::collections::BTreeSet;
use std::fmt::Debug;

use op_conductor_init::raft::{Configuration, Suffrage};

use super::Counts;
use super::chain::{Block, BlockTree};
use super::disk::Disk;
use super::host::Host;
use crate::common::SplitMix;
use crate::common::regression_seeds::RegressionSeeds;

/// The state of a cluster at one time.
#[derive(Clone)]
pub(super) struct Moment {
    pub(super) members: Configuration,
    /// The disks of the members.
    pub(super) disks: Vec<Disk>,
    /// The latest acknowledged block. Its ancestors are acknowledged too.
    pub(super) head: Block,
    /// How many times `generate` has replaced the cluster's state.
    pub(super) generation: u32,
}

impl Moment {
    /// Takes the members and the head from the most up-to-date log, and drops other servers' disks.
    pub(super) fn from_disks(mut disks: Vec<Disk>) -> Option<Moment> {
        let leader = disks.iter().max_by_key(|disk| disk.position())?;
        let (_, members) = leader.members()?;
        let head = leader.head()?;
        disks.retain(|disk| members.server(&disk.id).is_some());
        Some(Moment {
            members,
            disks,
            head,
            generation: 0,
        })
    }

    pub(super) fn disk(&self, id: &str) -> Option<&Disk> {
        self.disks.iter().find(|disk| disk.id == id)
    }

    pub(super) fn ids(&self) -> Vec<String> {
        self.disks.iter().map(|disk| disk.id.clone()).collect()
    }

    /// Returns whether `ids` include a majority of the voters.
    pub(super) fn is_quorum(&self, ids: &[String]) -> bool {
        let included = self
            .members
            .voters()
            .filter(|voter| ids.contains(&voter.id));
        2 * included.count() > self.members.voters().count()
    }

    /// Returns whether all members have heard from a leader.
    ///
    /// Exemption: the program may object to a member that has not, because its files look like
    /// those of a server that has lost its state.
    pub(super) fn have_all_run(&self) -> bool {
        self.disks.iter().all(Disk::has_run)
    }

    /// Returns the flags with which `generate` creates a cluster of these members.
    pub(super) fn member_flags(&self) -> String {
        let servers = &self.members.servers;
        let ids: Vec<&str> = servers.iter().map(|server| &*server.id).collect();
        let addresses: Vec<&str> = servers.iter().map(|server| &*server.address).collect();
        format!(
            "--server-ids {} --nodes {} --initial-leader {}",
            ids.join(","),
            addresses.join(","),
            ids[0]
        )
    }

    /// Returns [`Moment::member_flags`], and the flag that keeps the nonvoters what they are.
    pub(super) fn exact_member_flags(&self) -> String {
        let servers = self.members.servers.iter();
        let nonvoters: Vec<&str> = servers
            .filter(|server| server.suffrage != Suffrage::Voter)
            .map(|server| &*server.id)
            .collect();
        if nonvoters.is_empty() {
            return self.member_flags();
        }
        format!(
            "{} --nonvoters {}",
            self.member_flags(),
            nonvoters.join(",")
        )
    }
}

pub(crate) struct World {
    #[allow(dead_code, reason = "only tests/it uses this")]
    pub(crate) seed: u64,
    pub(crate) random: SplitMix,
    pub(crate) tree: BlockTree,
    /// The history of the operator's cluster. The last moment is the present.
    pub(super) moments: Vec<Moment>,
    /// What has happened, for the report of a violation.
    pub(crate) trace: Vec<String>,
    pub(super) host: Host,
    pub(super) counts: Counts,
    pub(super) violations: BTreeSet<&'static str>,
}

impl World {
    pub(super) fn new(seed: u64) -> World {
        World {
            seed,
            random: SplitMix(seed),
            tree: BlockTree::default(),
            moments: Vec::new(),
            trace: Vec::new(),
            host: Host::new(),
            counts: Counts::new(),
            violations: BTreeSet::new(),
        }
    }

    pub(super) fn present(&self) -> Moment {
        self.moments.last().unwrap().clone()
    }

    pub(super) fn any_moment(&mut self) -> Moment {
        self.moments[self.random.index(self.moments.len())].clone()
    }

    pub(super) fn any<T: Clone>(&mut self, items: &[T]) -> T {
        items[self.random.index(items.len())].clone()
    }

    pub(super) fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in 1..items.len() {
            items.swap(last, self.random.index(last + 1));
        }
    }

    /// Chooses one of `options` in proportion to their weights, and counts the choice.
    pub(super) fn choose<T: Copy + Debug>(&mut self, group: &str, options: &[(T, usize)]) -> T {
        let mut weighted = Vec::new();
        for &(option, weight) in options {
            self.count(format!("{group}: {option:?}"), 0);
            weighted.extend(std::iter::repeat_n(option, weight));
        }
        let choice = self.any(&weighted);
        self.record(format!("{group}: {choice:?}"));
        choice
    }

    /// Decides whether to inject a fault, with a probability of 1 in `rarity`, and counts it.
    pub(super) fn inject(&mut self, fault: &str, rarity: u64) -> bool {
        self.inject_if(true, fault, rarity)
    }

    /// Like [`World::inject`], but counts the fault as skipped if this host cannot produce it.
    pub(super) fn inject_if(&mut self, is_possible: bool, fault: &str, rarity: u64) -> bool {
        let group = if is_possible { "fault" } else { "skipped" };
        let name = format!("{group}: {fault}");
        if !self.random.one_in(rarity) {
            self.count(name, 0);
            return false;
        }
        self.record(name);
        is_possible
    }

    /// Records a violation of `rule` unless it `holds`, and returns `holds`.
    pub(super) fn check(&mut self, rule: &'static str, holds: bool) -> bool {
        self.count(format!("check: {rule}"), 1);
        if !holds {
            self.trace.push(format!("VIOLATED: {rule}"));
            self.violations.insert(rule);
        }
        holds
    }

    /// Checks that each choice, verdict and check for which the seed was chosen has occurred.
    #[allow(dead_code, reason = "only tests/it uses this")]
    pub(crate) fn check_situation(&mut self, regressions: &RegressionSeeds) {
        // A fault that this host cannot produce was chosen nevertheless.
        let occurred = self.counts.iter().filter(|(_, count)| **count > 0);
        let reached = occurred.map(|(name, _)| name.replace("skipped: ", "fault: "));
        let drift = regressions.find_drift(self.seed, &reached.collect());
        self.check("the seed reaches its situation", drift.is_none());
        self.trace.extend(drift);
    }

    pub(super) fn count(&mut self, name: String, count: u64) {
        *self.counts.entry(name).or_default() += count;
    }

    fn record(&mut self, name: String) {
        self.trace.push(name.clone());
        self.count(name, 1);
    }

    /// Writes disks to a new storage directory, and returns its name.
    pub(super) fn write_disks(&mut self, disks: &[Disk]) -> String {
        let dir = self.host.new_name("state");
        for disk in disks {
            self.trace.push(format!("{dir}/{disk}"));
            disk.write(&self.host.path(&dir).join(&disk.id), &self.tree);
        }
        dir
    }

    /// Writes a block to a new file, and returns its name.
    pub(super) fn write_block(&mut self, block: Block) -> String {
        let file = self.host.new_name(&format!("block{}", block.number));
        std::fs::write(self.host.path(&file), self.tree.encode(block)).unwrap();
        file
    }

    /// Returns whether the storage directory `dir` holds the state of all `disks`.
    pub(super) fn holds(&self, dir: &str, disks: &[Disk]) -> bool {
        let dir = self.host.path(dir);
        disks
            .iter()
            .all(|disk| disk.is_stored_in(&dir.join(&disk.id)))
    }
}
