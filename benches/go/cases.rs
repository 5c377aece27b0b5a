//! The rows of the comparison with Go.

use std::path::Path;
use std::process::Command;

use super::operations::Operation;

/// One row of the comparison.
pub(crate) struct Case {
    pub(crate) name: &'static str,
    pub(crate) operation: Operation,
    /// `None` if the operation does no I/O.
    pub(crate) baseline: Option<Baseline>,
}

/// A system tool that shows how fast the host can read or write the same file.
#[derive(Clone, Copy)]
pub(crate) enum Baseline {
    Read,
    SyncedWrite,
}

impl Baseline {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Baseline::Read => "cp",
            Baseline::SyncedWrite => "dd conv=fsync",
        }
    }

    /// Returns the command that copies `source` to `target`.
    pub(crate) fn command(self, source: &Path, target: &Path) -> Command {
        match self {
            Baseline::Read => {
                let mut cp = Command::new("cp");
                cp.arg(source).arg(target);
                cp
            }
            Baseline::SyncedWrite => {
                let mut dd = Command::new("dd");
                dd.arg(format!("if={}", source.display()))
                    .arg(format!("of={}", target.display()))
                    .args(["bs=1M", "conv=fsync", "status=none"]);
                dd
            }
        }
    }
}

/// The cases, in the order in which they must run: one that reads uses the file that the last
/// writing case left.
pub(crate) const CASES: [Case; 12] = [
    Case {
        name: "store, 64 entries per transaction",
        operation: Operation::Store {
            batch_size: Some(64),
            fsync: true,
        },
        baseline: Some(Baseline::SyncedWrite),
    },
    Case {
        name: "store, 64 entries per transaction, no fsync",
        operation: Operation::Store {
            batch_size: Some(64),
            fsync: false,
        },
        baseline: Some(Baseline::SyncedWrite),
    },
    Case {
        name: "store, one transaction",
        operation: Operation::Store {
            batch_size: None,
            fsync: true,
        },
        baseline: Some(Baseline::SyncedWrite),
    },
    Case {
        name: "read with a cursor (Go: GetLog of each)",
        operation: Operation::ReadWithCursor,
        baseline: Some(Baseline::Read),
    },
    Case {
        name: "read, each by its index",
        operation: Operation::ReadByIndex,
        baseline: Some(Baseline::Read),
    },
    Case {
        name: "check",
        operation: Operation::Check,
        baseline: Some(Baseline::Read),
    },
    Case {
        name: "encode entries",
        operation: Operation::EncodeEntries,
        baseline: None,
    },
    Case {
        name: "decode entries",
        operation: Operation::DecodeEntries,
        baseline: None,
    },
    Case {
        name: "encode configurations of 3",
        operation: Operation::EncodeConfigurations,
        baseline: None,
    },
    Case {
        name: "bulk write (Go: StoreLogs, 10,000 per call)",
        operation: Operation::BulkWrite { fsync: true },
        baseline: Some(Baseline::SyncedWrite),
    },
    Case {
        name: "bulk write, no fsync",
        operation: Operation::BulkWrite { fsync: false },
        baseline: Some(Baseline::SyncedWrite),
    },
    Case {
        name: "scan of the bulk-written log (Go: GetLog of each)",
        operation: Operation::Scan,
        baseline: Some(Baseline::Read),
    },
];
