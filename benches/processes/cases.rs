//! The commands that are timed. [`Workspace`](super::workspace::Workspace) describes their inputs.

/// One row of the comparison.
pub(crate) struct Case {
    pub(crate) name: &'static str,
    /// The arguments of op-conductor-init, in shell syntax.
    pub(crate) arguments: &'static str,
    pub(crate) server: Server,
    /// A shell command that does the minimum work that the same input requires, or another form of the
    /// same command.
    pub(crate) baseline: &'static str,
}

/// What the server of the full log does while op-conductor-init runs. For a baseline it is always
/// stopped, because those commands cannot read a changing log.
#[derive(Clone, Copy)]
pub(crate) enum Server {
    Stopped,
    /// The server holds its locks, and commits a block every 250 ms.
    Running,
}

// A backup also hashes what it copies, which is slow on a CPU without SHA instructions.
const COPY_LONG_LOG: &str =
    "cp -a log out && sync -f out & openssl dgst -sha256 log/raft-log.db && wait $!";
const COPY_FULL_LOG: &str =
    "cp -a full out && sync -f out & openssl dgst -sha256 full/a/raft-log.db && wait $!";
const PACK_FULL_LOG: &str = "tar -c full | zstd -q -o out && sync out";
const UNPACK_FULL_LOG: &str =
    "mkdir out && zstd -dc archives-of-full/* | tar -xC out && sync -f out";
const WRITE_LONG_LOG: &str = "exec dd if=log/raft-log.db of=out bs=1M conv=fsync status=none";

// `blocks check` validates each block with upstream's code: raft-boltdb, op-conductor's decoder and
// op-node's CheckBlockHash.
const CHECK_SMALL_BLOCKS: &str = "exec $blocks check small/a";
const CHECK_MEDIUM_BLOCKS: &str = "exec $blocks check blocks/a";
const CHECK_LARGE_BLOCKS: &str = "exec $blocks check large/a";

pub(crate) const CASES: &[Case] = &[
    Case {
        name: "`verify`, full log, stopped",
        arguments: "verify --state-dir full/a",
        server: Server::Stopped,
        baseline: "exec $blocks check full/a",
    },
    Case {
        name: "`verify`, full log, running",
        arguments: "verify --state-dir full/a",
        server: Server::Running,
        baseline: "exec $blocks check full/a",
    },
    Case {
        name: "`backup`, full log, stopped",
        arguments: "backup --state-dir full --backup-dir out",
        server: Server::Stopped,
        baseline: COPY_FULL_LOG,
    },
    Case {
        name: "`backup`, full log, running",
        arguments: "backup --state-dir full --backup-dir out",
        server: Server::Running,
        baseline: COPY_FULL_LOG,
    },
    Case {
        name: "`backup --archive`, full log, stopped",
        arguments: "backup --state-dir full --backup-dir out --archive",
        server: Server::Stopped,
        baseline: PACK_FULL_LOG,
    },
    Case {
        name: "`backup --archive`, full log, running",
        arguments: "backup --state-dir full --backup-dir out --archive",
        server: Server::Running,
        baseline: PACK_FULL_LOG,
    },
    Case {
        name: "`restore`, full log",
        arguments: "restore --backup-dir backups-of-full --state-dir out --force",
        server: Server::Stopped,
        baseline: COPY_FULL_LOG,
    },
    Case {
        name: "`restore` of an archive, full log",
        arguments: "restore --backup-dir archives-of-full --state-dir out --force",
        server: Server::Stopped,
        baseline: UNPACK_FULL_LOG,
    },
    Case {
        name: "start check, full log",
        arguments: "generate --if-absent --only a $full_flags --output-dir full",
        server: Server::Stopped,
        baseline: "exec cat full/a/raft-log.db",
    },
    Case {
        name: "`verify`, long log",
        arguments: "verify --state-dir log",
        server: Server::Stopped,
        baseline: "exec cat log/raft-log.db",
    },
    Case {
        name: "`backup`, long log",
        arguments: "backup --state-dir log --backup-dir out",
        server: Server::Stopped,
        baseline: COPY_LONG_LOG,
    },
    Case {
        name: "`backups verify`, long log",
        arguments: "backups verify \"$backup\"",
        server: Server::Stopped,
        baseline: "exec openssl dgst -sha256 log/raft-log.db",
    },
    Case {
        name: "`restore`, long log",
        arguments: "restore --backup-dir \"$backup\" --state-dir out/log --force",
        server: Server::Stopped,
        baseline: COPY_LONG_LOG,
    },
    Case {
        name: "`compact`, long log",
        arguments: "compact --state-dir log --output-dir out",
        server: Server::Stopped,
        baseline: WRITE_LONG_LOG,
    },
    Case {
        name: "`log import`, long log",
        arguments: "log import --state-dir out/log lines",
        server: Server::Stopped,
        baseline: WRITE_LONG_LOG,
    },
    Case {
        name: "`verify`, 50,000 blocks of 900 B",
        arguments: "verify --state-dir small/a",
        server: Server::Stopped,
        baseline: CHECK_SMALL_BLOCKS,
    },
    Case {
        name: "`verify`, 3,000 blocks of 30 KiB",
        arguments: "verify --state-dir blocks/a",
        server: Server::Stopped,
        baseline: CHECK_MEDIUM_BLOCKS,
    },
    Case {
        name: "`verify`, 300 blocks of 300 KiB",
        arguments: "verify --state-dir large/a",
        server: Server::Stopped,
        baseline: CHECK_LARGE_BLOCKS,
    },
    Case {
        name: "`backups verify`, 3,000 blocks",
        arguments: "backups verify \"$backup_of_blocks\"",
        server: Server::Stopped,
        baseline: CHECK_MEDIUM_BLOCKS,
    },
    Case {
        name: "`salvage`, 3,000 blocks",
        arguments: "salvage --state-dir blocks/a --output-dir out",
        server: Server::Stopped,
        baseline: CHECK_MEDIUM_BLOCKS,
    },
    Case {
        name: "`log --payload`, 300 blocks of 300 KiB",
        arguments: "log large/a --payload",
        server: Server::Stopped,
        baseline: "exec \"$program\" log large/a --payload --json",
    },
    Case {
        name: "`log import` of an array, 300 blocks of 300 KiB",
        arguments: "log import out/a large-array",
        server: Server::Stopped,
        baseline: "exec \"$program\" log import out/a large-lines",
    },
    Case {
        name: "`log export --payloads`, 50,000 blocks of 900 B",
        arguments: "log export small/a --payloads out",
        server: Server::Stopped,
        baseline: "mkdir out && head -c 45000000 small/a/raft-log.db | split -a 5 -b 900 - out/",
    },
    Case {
        name: "`log search`, 50,000 blocks of 900 B",
        arguments: "log search small/a --block 250",
        server: Server::Stopped,
        baseline: "exec cat small/a/raft-log.db",
    },
    Case {
        name: "`log cut`, 50,000 blocks of 900 B",
        arguments: "log cut small/a --after 49990 --allow CUT-001 --dry-run",
        server: Server::Stopped,
        baseline: "exec dd if=small/a/raft-log.db of=out bs=1M conv=fsync status=none",
    },
    Case {
        name: "`log export --payloads`, 300 blocks of 300 KiB",
        arguments: "log export large/a --payloads out",
        server: Server::Stopped,
        baseline: "mkdir out && exec split -a 5 -b 300k large/a/raft-log.db out/",
    },
    Case {
        name: "`log search`, 300 blocks of 300 KiB",
        arguments: "log search large/a --block 250",
        server: Server::Stopped,
        baseline: "exec cat large/a/raft-log.db",
    },
    Case {
        name: "`log cut`, 300 blocks of 300 KiB",
        arguments: "log cut large/a --after 290 --allow CUT-001 --dry-run",
        server: Server::Stopped,
        baseline: "exec dd if=large/a/raft-log.db of=out bs=1M conv=fsync status=none",
    },
    Case {
        name: "`log cut` of nothing, 300 blocks of 300 KiB",
        arguments: "log cut large/a --after 1000",
        server: Server::Stopped,
        baseline: "exec cat large/a/raft-log.db",
    },
    Case {
        name: "`backups list`, 200 backups",
        arguments: "backups list backups-of-large",
        server: Server::Stopped,
        baseline: "exec \"$program\" backups list backups-of-large --json",
    },
    Case {
        name: "`recover plan`, 1,000 archives",
        arguments: "recover plan short archives-of-short/*",
        server: Server::Stopped,
        baseline: "for n in $(seq 0 9); do \"$program\" recover plan short archives-of-short/$n*; done",
    },
    Case {
        name: "`info`, 1 server",
        arguments: "info --state-dir few/a",
        server: Server::Stopped,
        baseline: "exec true",
    },
    Case {
        name: "`generate`, 3 servers",
        arguments: "generate $few_flags --output-dir out",
        server: Server::Stopped,
        baseline: "cp -r few out && sync -f out",
    },
    Case {
        name: "`generate`, 101 servers",
        arguments: "generate $some_flags --output-dir out",
        server: Server::Stopped,
        baseline: "cp -r some out && sync -f out",
    },
];
