//! Actions that gather information and change no state.

use std::path::PathBuf;

use crate::verify::Cause;

/// A check to run, or a fact to find out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Inspection {
    /// Repeat this `verify` command.
    VerifyAgain,
    /// Verify again, because the other steps may not fix the findings with these codes.
    VerifyUnresolved { codes: Vec<&'static str> },
    /// Verify again as a user that can read all files of these servers.
    VerifyWithReadAccess { servers: Vec<String> },
    /// Verify the `unchecked` servers too, to get a result for the whole cluster.
    VerifyAllServers { unchecked: Vec<String> },
    /// Fetch and verify the `unchecked` servers, because a recovery needs their state.
    VerifyAllServersForRecovery { unchecked: Vec<String> },
    /// Verify the directories of each cluster separately.
    VerifyEachCluster,
    /// Verify the output of `salvage`.
    VerifySalvagedState,
    /// Find out which files of a backup have changed. The path is `None` if it is unknown.
    VerifyBackup { backup: Option<PathBuf> },
    /// Compare the unsafe head of the cluster with an execution client.
    CompareClusterWithClient,
    /// Compare the unsafe head of the only checked server with an execution client.
    CompareServerWithClient,
    /// Query the op-conductor on `host` to find out whether the cluster has a leader.
    CheckLeader { host: String },
    /// Check on the host of server `id` whether the cluster is producing blocks.
    CheckBlockProduction { id: String },
    /// Search the logs of lagging execution clients for rejected blocks.
    CheckClientLogs {
        /// The servers that cannot sequence, or `None` if some client is not tied to a server.
        servers: Option<Vec<String>>,
        fault_tolerance: usize,
    },
    /// Check whether `directory`, which is named after no member, belongs to `member`.
    IdentifyDirectory {
        directory: String,
        member: String,
        /// Whether the member also has a directory under its own name, which was never used.
        has_unused_state: bool,
    },
    /// Find out which of two members with the same address listens there.
    IdentifyServerAtAddress {
        id: String,
        other_id: String,
        address: String,
    },
    /// Look for newer or intact disks of these servers.
    FindNewerDisks { servers: Vec<String> },
    /// Rule out a cause that is not a fault of the servers, such as an incomplete copy.
    RuleOutCause(Cause),
    /// Read the warnings of the report.
    ReadWarnings,
}
