//! The directories of backups that every command is given, each with the right answers.

use op_conductor_init::raft::Suffrage;

use super::site::{Site, Uploads};

const ABC: &[&str] = &["a", "b", "c"];

pub(super) struct Directory {
    pub(super) name: &'static str,
    /// Makes the backups. The cluster has the voters a, b and c, and has started at hour -100.
    pub(super) build: fn(&mut Uploads, &mut Site),
    /// The hour of the block at which the commands arrive, or `None` if they must refuse to choose.
    pub(super) head_hour: Option<i64>,
    /// The ids of the members, of the cluster that is chosen.
    pub(super) members: &'static str,
    /// The ids of the servers that have no recent backup, in any cluster.
    pub(super) overdue: &'static str,
}

pub(super) const DIRECTORIES: &[Directory] = &[
    Directory {
        name: "nightly backups of all servers",
        build: |uploads, site| {
            uploads.add_all(site, -28);
            uploads.add_all(site, -4);
        },
        head_hour: Some(-4),
        members: "abc",
        overdue: "",
    },
    Directory {
        name: "nightly backups of each host",
        build: |uploads, site| {
            uploads.add_each(site, -30, ABC);
            uploads.add_each(site, -6, ABC);
        },
        head_hour: Some(-4),
        members: "abc",
        overdue: "",
    },
    Directory {
        name: "the job of one host has stopped",
        build: |uploads, site| {
            uploads.add_each(site, -54, ABC);
            uploads.add_each(site, -5, &["c", "a"]);
        },
        head_hour: Some(-4),
        members: "abc",
        overdue: "b",
    },
    Directory {
        name: "the job copies a former storage directory",
        build: |uploads, site| {
            uploads.add_all(site, -80);
            uploads.add(-4, &site.disks());
        },
        head_hour: Some(-80),
        members: "abc",
        overdue: "abc",
    },
    Directory {
        name: "the host of a replaced server uploads last",
        build: |uploads, site| {
            let retired = [site.remove("c")];
            site.add("d", "one", Suffrage::Voter);
            for night in [-30, -6] {
                uploads.add_each(site, night, &["b", "a", "d"]);
                uploads.add(night + 3, &retired);
            }
        },
        head_hour: Some(-4),
        members: "abd",
        overdue: "",
    },
    Directory {
        name: "a retired host has the id of its successor, whose job has stopped",
        build: |uploads, site| {
            let retired = site.remove("c");
            site.add("c", "new", Suffrage::Voter);
            uploads.add_each(site, -50, &["c"]);
            uploads.add_each(site, -5, &["a", "b"]);
            uploads.add(-2, &[retired]);
        },
        head_hour: Some(-4),
        members: "abc",
        overdue: "c",
    },
    Directory {
        name: "a deposed leader has a member that never joined",
        build: |uploads, site| {
            let deposed = site.depose_while_adding("c", "d");
            site.run_until(-4);
            uploads.add(-4, &[site.disk("a"), site.disk("b"), deposed]);
        },
        head_hour: Some(-4),
        members: "abc",
        overdue: "c",
    },
    Directory {
        name: "a retired site uploads last",
        build: |uploads, site| {
            let retired = site.recover_at("two");
            uploads.add_all(site, -4);
            uploads.add(-2, &retired);
        },
        head_hour: None,
        members: "",
        overdue: "abc",
    },
    Directory {
        name: "a retired site has stopped uploading",
        build: |uploads, site| {
            uploads.add_all(site, -76);
            site.recover_at("two");
            uploads.add_all(site, -4);
        },
        head_hour: Some(-4),
        members: "abc",
        overdue: "abc",
    },
    Directory {
        name: "another chain has only an old backup",
        build: |uploads, site| {
            let mut other = uploads.start("other", &["x", "y", "z"], -100);
            other.use_other_chain();
            uploads.add_all(&mut other, -76);
            uploads.add_all(site, -4);
        },
        head_hour: Some(-4),
        members: "abc",
        overdue: "xyz",
    },
    Directory {
        name: "the job of another network with the same servers has stopped",
        build: |uploads, site| {
            let mut other = uploads.start("one", ABC, -100);
            other.use_other_chain();
            other.name("other");
            site.name("own");
            uploads.add_all(&mut other, -76);
            uploads.add_all(site, -4);
        },
        head_hour: Some(-4),
        members: "abc",
        overdue: "abc",
    },
    Directory {
        name: "another network with the same addresses has stopped backing up its only host",
        build: |uploads, site| {
            let mut other = uploads.start("one", ABC, -100);
            other.use_other_chain();
            other.name("other");
            site.name("own");
            uploads.add_each(&mut other, -76, &["c"]);
            uploads.add_each(site, -5, &["b", "a"]);
        },
        head_hour: Some(-4),
        members: "abc",
        overdue: "c",
    },
    Directory {
        name: "the chain was named",
        build: |uploads, site| {
            uploads.add_all(site, -76);
            site.name("own");
            uploads.add_all(site, -4);
        },
        head_hour: Some(-4),
        members: "abc",
        overdue: "",
    },
    Directory {
        name: "the chain was renamed",
        build: |uploads, site| {
            site.name("old");
            uploads.add_all(site, -76);
            site.name("new");
            uploads.add_all(site, -4);
        },
        head_hour: Some(-4),
        members: "abc",
        overdue: "abc",
    },
    Directory {
        name: "a halted chain was renamed",
        build: |uploads, site| {
            site.name("old");
            uploads.add_all(site, -8);
            site.name("new");
            uploads.add(-4, &site.disks());
        },
        head_hour: Some(-8),
        members: "abc",
        overdue: "",
    },
    Directory {
        name: "the former name has the later blocks",
        build: |uploads, site| {
            site.name("new");
            site.run_until(-10);
            let earlier = site.disks();
            site.name("old");
            uploads.add_all(site, -4);
            uploads.add(-2, &earlier);
        },
        head_hour: None,
        members: "",
        overdue: "",
    },
    Directory {
        name: "only one host has the new name",
        build: |uploads, site| {
            site.name("old");
            uploads.add_each(site, -54, ABC);
            uploads.add_each(site, -6, &["b", "c"]);
            site.name("new");
            uploads.add_each(site, -4, &["a"]);
        },
        head_hour: Some(-4),
        members: "abc",
        overdue: "",
    },
    Directory {
        name: "a reset with fewer servers",
        build: |uploads, site| {
            site.add("d", "one", Suffrage::Voter);
            site.add("e", "one", Suffrage::Voter);
            uploads.add_all(site, -76);
            site.reset(-60, 3);
            uploads.add_all(site, -4);
        },
        head_hour: Some(-4),
        members: "abc",
        overdue: "",
    },
    Directory {
        name: "a reset and then a hard fork",
        build: |uploads, site| {
            uploads.add_all(site, -30);
            site.reset(-20, 3);
            site.has_forked = true;
            uploads.add_all(site, -4);
        },
        head_hour: Some(-4),
        members: "abc",
        overdue: "",
    },
    Directory {
        name: "the state was rolled back",
        build: |uploads, site| {
            let first = site.disks();
            uploads.add_all(site, -28);
            uploads.add(-4, &first);
        },
        head_hour: Some(-100),
        members: "abc",
        overdue: "abc",
    },
    Directory {
        name: "the latest backup is corrupt",
        build: |uploads, site| {
            uploads.add_all(site, -28);
            uploads.add_all(site, -4);
            uploads.corrupt_last();
        },
        head_hour: Some(-4),
        members: "abc",
        overdue: "",
    },
    Directory {
        name: "the latest backup is corrupt, and the chain was halted",
        build: |uploads, site| {
            uploads.add_all(site, -28);
            uploads.add(-4, &site.disks());
            uploads.corrupt_last();
        },
        head_hour: Some(-28),
        members: "abc",
        overdue: "abc",
    },
    Directory {
        name: "the latest backup is dated in the future",
        build: |uploads, site| {
            uploads.add_all(site, -28);
            site.run_until(-4);
            uploads.add(9000, &site.disks());
        },
        head_hour: Some(-4),
        members: "abc",
        overdue: "abc",
    },
];
