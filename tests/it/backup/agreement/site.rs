//! A cluster over several days, whose hosts upload their backups to one directory.
//!
//! Time is counted in hours, and hour 0 is half an hour before the test began. No age is therefore
//! close to a limit in whole hours.

use std::collections::BTreeMap;
use std::fs;
use std::rc::Rc;

use jiff::Timestamp;
use op_conductor_init::payload::Envelope;
use op_conductor_init::raft::codec::encode_configuration;
use op_conductor_init::raft::{Configuration, LogType, Server, Suffrage};
use serde_json::json;

use crate::backup::selection::Backups;
use crate::common::state::V3_PAYLOAD;
use crate::fixtures::cluster::{BLOCK_NUMBER_OFFSET, Cluster, Entry, noop, patched};
use crate::fixtures::hard_fork::compressed;

const HOUR_SECS: i64 = 3600;
/// The block time. Hosts upload an hour apart, so some of their heads are equal.
const BLOCK_HOURS: i64 = 2;
/// The gas limit and the used gas lie between the number and the timestamp.
const TIMESTAMP_OFFSET: usize = BLOCK_NUMBER_OFFSET + 24;

/// The directory of backups, and the truth about each backup in it.
pub(super) struct Uploads {
    pub(super) dir: Backups,
    pub(super) backups: Vec<Upload>,
    /// The Unix time of hour 0.
    origin: i64,
}

/// The truth about a backup.
#[derive(Clone)]
pub(super) struct Upload {
    pub(super) name: String,
    /// The hour that the clock of its host showed.
    pub(super) date: i64,
    pub(super) disks: Vec<Disk>,
    pub(super) is_corrupt: bool,
}

/// The state of a server.
#[derive(Clone)]
pub(super) struct Disk {
    pub(super) id: String,
    pub(super) address: String,
    /// The name of the site, which changes only if all servers move.
    pub(super) cluster: &'static str,
    /// The name in the host's cluster.json.
    pub(super) network: Option<&'static str>,
    pub(super) members: Vec<Server>,
    pub(super) head: Block,
    /// The number of changes that the cluster had made when it last wrote this disk.
    pub(super) version: usize,
    first_ids: &'static [&'static str],
    term: u64,
    log: Vec<Rc<Entry>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Block {
    pub(super) hour: i64,
    pub(super) number: u64,
    /// The number of resets before this block.
    pub(super) chain: u64,
    /// Whether the block has a format that the program knows.
    pub(super) is_readable: bool,
}

/// A running cluster, in which all members have the same log.
pub(super) struct Site {
    /// The state of the leader, without its id and address.
    state: Disk,
    /// The last block, in the known format.
    envelope: Vec<u8>,
    origin: i64,
    pub(super) is_halted: bool,
    pub(super) has_forked: bool,
}

impl Uploads {
    pub(super) fn new() -> Uploads {
        Uploads {
            dir: Backups::new(),
            backups: Vec::new(),
            origin: Timestamp::now().as_second() - HOUR_SECS / 2,
        }
    }

    /// Starts a cluster with the voters `ids`, whose first block is built at `hour`.
    pub(super) fn start(&self, name: &'static str, ids: &'static [&str], hour: i64) -> Site {
        let mut site = Site {
            state: Disk {
                id: String::new(),
                address: String::new(),
                cluster: name,
                network: None,
                members: Vec::new(),
                head: Block {
                    hour,
                    number: 0,
                    chain: 0,
                    is_readable: true,
                },
                version: 0,
                first_ids: ids,
                term: 2,
                log: Vec::new(),
            },
            envelope: Vec::new(),
            origin: self.origin,
            is_halted: false,
            has_forked: false,
        };
        site.change_members(ids.iter().map(|id| voter(id, name)).collect());
        site.begin_chain(1000, hour);
        site
    }

    /// Backs up `disks` on a host whose clock shows `hour`, and returns the name of the backup.
    pub(super) fn add(&mut self, hour: i64, disks: &[Disk]) -> String {
        let state = Cluster::new();
        for disk in disks {
            let log: Vec<Entry> = disk.log.iter().map(|entry| (**entry).clone()).collect();
            state.server(&disk.id, disk.term, disk.first_ids, &log);
        }
        if let Some(network) = disks[0].network {
            let content = json!({ "network": network }).to_string();
            fs::write(state.path().join("cluster.json"), content).unwrap();
        }
        let created = self.dir.add(&state);

        // The minutes keep the order of the backups that were uploaded in the same hour.
        let same_hour = self.backups.iter().filter(|other| other.date == hour);
        let date = self.unix_time(hour) + 60 * i64::try_from(same_hour.count()).unwrap();
        let date = Timestamp::from_second(date).unwrap();
        let mut name = date.strftime("raft-backup-%Y%m%d-%H%M%S").to_string();
        if let [only] = disks {
            name += &format!("-{}", only.id);
        }
        self.dir.redate(&created, date);
        fs::rename(self.dir.path(&created, ""), self.dir.path("backups", &name)).unwrap();
        self.backups.push(Upload {
            name: name.clone(),
            date: hour,
            disks: disks.to_vec(),
            is_corrupt: false,
        });
        name
    }

    /// Lets each host of `ids` upload its own server, one hour apart, beginning at `hour`.
    pub(super) fn add_each(&mut self, site: &mut Site, hour: i64, ids: &[&str]) {
        for (hour, id) in (hour..).zip(ids) {
            site.run_until(hour);
            self.add(hour, &[site.disk(id)]);
        }
    }

    /// Backs up all members together at `hour`.
    pub(super) fn add_all(&mut self, site: &mut Site, hour: i64) {
        site.run_until(hour);
        self.add(hour, &site.disks());
    }

    /// Truncates a database of the backup that was added last. Its manifest stays readable.
    pub(super) fn corrupt_last(&mut self) {
        let backup = self.backups.last_mut().unwrap();
        backup.is_corrupt = true;
        let file = format!("{}/{}/raft-log.db", backup.name, backup.disks[0].id);
        fs::write(self.dir.path("backups", &file), "").unwrap();
    }

    /// Returns the backup that `text`, such as a path, names.
    pub(super) fn find(&self, text: &str) -> &Upload {
        let mut words = text.split(['/', ' ']);
        let name = words.rfind(|word| word.starts_with("raft-backup-"));
        let backup = self
            .backups
            .iter()
            .find(|backup| Some(&*backup.name) == name);
        backup.unwrap_or_else(|| panic!("{text} names no backup"))
    }

    pub(super) fn unix_time(&self, hour: i64) -> i64 {
        self.origin + hour * HOUR_SECS
    }
}

impl Upload {
    /// Returns the latest block of any server.
    pub(super) fn head(&self) -> Block {
        let disk = self.disks.iter().max_by_key(|disk| disk.version);
        disk.unwrap().head
    }
}

impl Site {
    pub(super) fn member_ids(&self) -> Vec<String> {
        let members = self.state.members.iter();
        members.map(|member| member.id.clone()).collect()
    }

    /// Returns the present state of a member.
    pub(super) fn disk(&self, id: &str) -> Disk {
        let member = self.state.members.iter().find(|member| member.id == id);
        Disk {
            id: id.to_owned(),
            address: member.unwrap().address.clone(),
            ..self.state.clone()
        }
    }

    pub(super) fn disks(&self) -> Vec<Disk> {
        self.member_ids().iter().map(|id| self.disk(id)).collect()
    }

    /// Writes the name of the network on every host.
    pub(super) fn name(&mut self, network: &'static str) {
        self.state.network = Some(network);
    }

    /// Builds the blocks up to `hour`, unless the chain is halted.
    pub(super) fn run_until(&mut self, hour: i64) {
        while !self.is_halted && self.state.head.hour + BLOCK_HOURS <= hour {
            self.append_block(self.state.head.hour + BLOCK_HOURS);
        }
    }

    /// Adds a member whose host is in `domain`.
    pub(super) fn add(&mut self, id: &str, domain: &str, suffrage: Suffrage) {
        let mut members = self.state.members.clone();
        members.push(Server {
            suffrage,
            ..voter(id, domain)
        });
        self.change_members(members);
    }

    /// Removes a member, and returns the disk that its host keeps.
    pub(super) fn remove(&mut self, id: &str) -> Disk {
        let retired = self.disk(id);
        let mut members = self.state.members.clone();
        members.retain(|member| member.id != id);
        self.change_members(members);
        retired
    }

    /// Lets the leader `id` append a new member while it is cut off, and the others elect another
    /// leader. Returns the disk of the deposed leader.
    pub(super) fn depose_while_adding(&mut self, id: &str, new_id: &str) -> Disk {
        let committed = self.state.clone();
        self.add(new_id, committed.cluster, Suffrage::Voter);
        let deposed = self.disk(id);
        self.state = committed;
        self.state.term += 1;
        self.append(noop());
        deposed
    }

    /// Recovers the cluster with the hosts of the site `name`, and returns the former disks.
    pub(super) fn recover_at(&mut self, name: &'static str) -> Vec<Disk> {
        let former = self.disks();
        let mut members = self.state.members.clone();
        if name != self.state.cluster {
            for member in &mut members {
                member.address = voter(&member.id, name).address;
            }
        }
        self.state.cluster = name;
        self.state.term += 1000;
        self.change_members(members);
        former
    }

    /// Starts a new chain at `hour` with new state on the first `count` members, and returns the disks
    /// of the others.
    pub(super) fn reset(&mut self, hour: i64, count: usize) -> Vec<Disk> {
        let retired = self.disks().split_off(count);
        self.state.log.clear();
        self.state.term = 2;
        self.change_members(self.state.members[..count].to_vec());
        self.state.head.chain += 1;
        self.is_halted = false;
        self.begin_chain(1, hour);
        retired
    }

    /// Gives the site's chain other block numbers and times than any that [`Uploads::start`] begins.
    pub(super) fn use_other_chain(&mut self) {
        self.origin += 7;
        self.state.log.pop();
        self.begin_chain(500_000, self.state.head.hour);
    }

    fn begin_chain(&mut self, number: u64, hour: i64) {
        self.envelope = patched(V3_PAYLOAD, BLOCK_NUMBER_OFFSET, &(number - 1).to_le_bytes());
        self.state.head.number = number - 1;
        self.append_block(hour);
    }

    fn append_block(&mut self, hour: i64) {
        // A child is two seconds later than its parent.
        let parent_time = self.origin + hour * HOUR_SECS - 2;
        let parent = patched(&self.envelope, TIMESTAMP_OFFSET, &parent_time.to_le_bytes());
        self.envelope = Envelope::decode(&parent).unwrap().child().unwrap().encode();
        self.state.head = Block {
            hour,
            number: self.state.head.number + 1,
            is_readable: !self.has_forked,
            ..self.state.head
        };
        let data = if self.has_forked {
            compressed(&self.envelope)
        } else {
            self.envelope.clone()
        };
        self.append((LogType::Command, data));
    }

    fn change_members(&mut self, members: Vec<Server>) {
        let mut data = Vec::new();
        encode_configuration(&Configuration::from_iter(members.clone()), &mut data);
        self.state.members = members;
        self.append((LogType::Configuration, data));
        self.append(noop());
    }

    fn append(&mut self, content: (LogType, Vec<u8>)) {
        self.state.log.push(Rc::new((self.state.term, content)));
        self.state.version += 1;
    }
}

fn voter(id: &str, domain: &str) -> Server {
    Server {
        suffrage: Suffrage::Voter,
        id: id.to_owned(),
        address: format!("{id}.{domain}.example:50050"),
    }
}

/// Returns the address of each of `members` by its id.
pub(super) fn addresses(members: &[Server]) -> BTreeMap<String, String> {
    members
        .iter()
        .map(|member| (member.id.clone(), member.address.clone()))
        .collect()
}
