//! Recognizes the documented fault of op-geth's default storage, which this tool cannot repair.
//!
//! After a crash, that op-geth sometimes marks a valid block as invalid, and never catches up.

use std::fs;
use std::time::Duration;

use super::deployment::Deployment;
use crate::cluster_status::cluster::client_head_number;
use crate::cluster_status::report::Viewpoint;
use crate::devnet::profile::Client;
use crate::devnet::rpc;

/// The line by which tests/pre-release.sh learns of this result.
pub(super) const DESCRIPTION: &str =
    "known limit: op-geth with its default storage rejected a valid block after a crash";

const START_MESSAGE: &str = "Starting peer-to-peer node";
const REJECTION_MESSAGE: &str = "Marked new chain head as invalid";

const OBSERVATION_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns whether a deployment that did not heal shows this fault, and no other.
///
/// One client must be stuck below a block of the chain that it has rejected. The other servers must
/// continue that chain with every published block, and `status` must blame only the stuck server.
pub(super) fn has_only_this_fault(deployment: &mut Deployment) -> bool {
    if deployment.profile().client != Client::GethDefaultStorage {
        return false;
    }
    let mut others = deployment.cluster.hosts();
    others.sort_by_cached_key(|host| client_head_number(host));
    let stuck_host = others.remove(0);
    let stuck_head = client_head_number(&stuck_host);

    let log = fs::read(deployment.cluster.devnet.log_path(&stuck_host, "op-geth")).unwrap();
    let log = String::from_utf8_lossy(&log);
    let Some((number, hash_start)) = parse_rejection(&log) else {
        return false;
    };
    let block = rpc::get_block(&rpc::execution_url(&others[0]), &format!("{number:#x}"));
    let is_valid =
        block.is_some_and(|block| block["hash"].as_str().unwrap()[2..].starts_with(hash_start));
    if !is_valid || number <= stuck_head {
        return false;
    }

    let target = deployment.ledger.highest_number() + 3;
    let chain_continues = deployment.comes_true(OBSERVATION_TIMEOUT, |_| {
        others.iter().all(|host| client_head_number(host) >= target)
    });
    let cluster = &deployment.cluster;
    let report = cluster.report(Viewpoint::ServerWithMembersFile(&stuck_host));
    let stuck_id = cluster.server_id(&stuck_host);
    chain_continues
        && client_head_number(&stuck_host) == stuck_head
        && report.state == "degraded"
        && report
            .problems
            .iter()
            .all(|problem| problem.servers == [stuck_id])
        && cluster.devnet.active_sequencers().len() == 1
        && deployment
            .ledger
            .take_replaced_numbers_on(&others)
            .is_empty()
}

/// Returns the number and the first digits of the hash of the last block that op-geth has rejected
/// since its start. (op-geth eth/catalyst/api.go checkInvalidAncestor)
fn parse_rejection(log: &str) -> Option<(u64, &str)> {
    let (_, last_run) = log.rsplit_once(START_MESSAGE)?;
    let line = last_run
        .lines()
        .rfind(|line| line.contains(REJECTION_MESSAGE))?;
    let (_, fields) = line.split_once("badnumber=")?;
    let (number, hash) = fields.split_once("badhash=")?;
    Some((number.trim().parse().ok()?, hash.split_once("..")?.0))
}

#[test]
fn rejection_counts_only_in_the_last_run_of_the_client() {
    let rejected = format!(
        "INFO {START_MESSAGE}\n\
         WARN {REJECTION_MESSAGE} hash=111111..222222 badnumber=17 badhash=abcdef..333333\n"
    );
    assert_eq!(parse_rejection(&rejected), Some((17, "abcdef")));
    let restarted = format!("{rejected}INFO {START_MESSAGE}\n");
    assert_eq!(parse_rejection(&restarted), None);
}
