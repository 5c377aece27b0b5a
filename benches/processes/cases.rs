//! The commands that are timed. [`Workspace`](super::workspace::Workspace) describes their inputs.

/// One row of the comparison.
pub(crate) struct Case {
    pub(crate) name: &'static str,
    /// The arguments of op-conductor-init, in shell syntax.
    pub(crate) arguments: &'static str,
    /// A shell command that does the minimum work that the same input requires.
    pub(crate) baseline: &'static str,
}

// A backup also hashes what it copies, which is slow on a CPU without SHA instructions.
const COPY_LONG_LOG: &str =
    "cp -a log out && sync -f out & openssl dgst -sha256 log/raft-log.db && wait $!";
const COPY_LARGE_CLUSTER: &str =
    "cp -a many out && sync -f out & openssl dgst -sha256 many/*/* && wait $!";
const WRITE_LONG_LOG: &str = "exec dd if=log/raft-log.db of=out bs=1M conv=fsync status=none";

// `blocks check` validates each block with upstream's code: raft-boltdb, op-conductor's decoder and
// op-node's CheckBlockHash.
const CHECK_SMALL_BLOCKS: &str = "exec $blocks check small/a";
const CHECK_MEDIUM_BLOCKS: &str = "exec $blocks check blocks/a";
const CHECK_LARGE_BLOCKS: &str = "exec $blocks check large/a";

pub(crate) const CASES: [Case; 18] = [
    Case {
        name: "`verify`, long log",
        arguments: "verify --state-dir log",
        baseline: "exec cat log/raft-log.db",
    },
    Case {
        name: "`backup`, long log",
        arguments: "backup --state-dir log --backup-dir out",
        baseline: COPY_LONG_LOG,
    },
    Case {
        name: "`backups verify`, long log",
        arguments: "backups verify \"$backup\"",
        baseline: "exec openssl dgst -sha256 log/raft-log.db",
    },
    Case {
        name: "`restore`, long log",
        arguments: "restore --backup-dir \"$backup\" --state-dir out/log --force",
        baseline: COPY_LONG_LOG,
    },
    Case {
        name: "`compact`, long log",
        arguments: "compact --state-dir log --output-dir out",
        baseline: WRITE_LONG_LOG,
    },
    Case {
        name: "`log import`, long log",
        arguments: "log import --state-dir out/log lines",
        baseline: WRITE_LONG_LOG,
    },
    Case {
        name: "`verify`, 50,000 blocks of 900 B",
        arguments: "verify --state-dir small/a",
        baseline: CHECK_SMALL_BLOCKS,
    },
    Case {
        name: "`verify`, 3,000 blocks of 30 KiB",
        arguments: "verify --state-dir blocks/a",
        baseline: CHECK_MEDIUM_BLOCKS,
    },
    Case {
        name: "`verify`, 300 blocks of 300 KiB",
        arguments: "verify --state-dir large/a",
        baseline: CHECK_LARGE_BLOCKS,
    },
    Case {
        name: "`backups verify`, 3,000 blocks",
        arguments: "backups verify \"$backup_of_blocks\"",
        baseline: CHECK_MEDIUM_BLOCKS,
    },
    Case {
        name: "`salvage`, 3,000 blocks",
        arguments: "salvage --state-dir blocks/a --output-dir out",
        baseline: CHECK_MEDIUM_BLOCKS,
    },
    Case {
        name: "`info`, 1 server",
        arguments: "info --state-dir few/a",
        baseline: "exec true",
    },
    Case {
        name: "`generate`, 3 servers",
        arguments: "generate $few_flags --output-dir out",
        baseline: "cp -r few out && sync -f out",
    },
    Case {
        name: "`generate`, 101 servers",
        arguments: "generate $some_flags --output-dir out",
        baseline: "cp -r some out && sync -f out",
    },
    Case {
        name: "`generate`, 1,001 servers",
        arguments: "generate $many_flags --output-dir out",
        baseline: "cp -r many out && sync -f out",
    },
    Case {
        name: "`verify`, 1,001 servers",
        arguments: "verify --state-dir many",
        baseline: "cat many/*/*",
    },
    Case {
        name: "`info`, 1,001 servers",
        arguments: "info --state-dir many",
        baseline: "cat many/*/*",
    },
    Case {
        name: "`backup`, 1,001 servers",
        arguments: "backup --state-dir many --backup-dir out",
        baseline: COPY_LARGE_CLUSTER,
    },
];
