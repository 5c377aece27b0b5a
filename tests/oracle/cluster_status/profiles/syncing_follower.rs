//! With `--syncmode=execution-layer`, op-node follows the gossip while its client has no blocks.

use crate::cluster_status::cluster::{client_head_number, unsafe_head_number};
use crate::cluster_status::report::Viewpoint;
use crate::cluster_status::start_healthy_cluster;
use crate::devnet::profile::SyncMode;
use crate::devnet::{rpc, wait_until};

pub(super) fn check_readiness() {
    let mut cluster = start_healthy_cluster();
    let [host, other] = cluster.followers();
    // The client loses its identity with its data, so it has no peer to sync from.
    cluster.shut_down(&host);
    cluster.devnet.delete_client_data(&host);
    cluster.devnet.profile.sync_mode = SyncMode::ExecutionLayer;
    cluster.boot(std::slice::from_ref(&host));

    let published = unsafe_head_number(&other);
    wait_until("op-node and op-conductor to look healthy", || {
        unsafe_head_number(&host) > published
            && rpc::returns_true(&rpc::conductor_url(&host), "conductor_sequencerHealthy")
    });
    cluster.wait_for_lost_server(Viewpoint::AllServers, &host, "execution_client_syncing");
    let transfer =
        cluster.run_binary(&["member", "transfer", cluster.server_id(&host), "--dry-run"]);
    assert!(!transfer.status.success(), "{transfer}");
    assert_eq!(client_head_number(&host), 0);

    cluster.devnet.connect_execution_clients();
    cluster.repair();
    assert!(client_head_number(&host) > published);
}
