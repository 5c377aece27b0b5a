//! Runs a test of the devnet apart from the processes and the network of the host.

use std::process::Command;

use crate::common::CLUSTER_SLOTS;

/// Prepares a new network namespace. Raft's port is reserved, because an outgoing connection could
/// take it while op-conductor is stopped.
pub(super) const SET_UP_NETWORK: &str =
    "ip link set lo up; echo 50050 >/proc/sys/net/ipv4/ip_local_reserved_ports";

/// Runs the test with the full `name` again as the first process of new PID and network namespaces,
/// where it calls `body`. Meanwhile, the test holds `slot_count` of the [`CLUSTER_SLOTS`].
///
/// The devnet listens on the usual ports, which an op-conductor of the host may occupy, and
/// `status` discovers every op-conductor that it can see. The network namespace also contains the
/// firewall rules of the test.
pub(crate) async fn run_in_namespace(name: &str, slot_count: u32, body: fn()) {
    if std::process::id() == 1 {
        return tokio::task::block_in_place(body);
    }

    let _slots = CLUSTER_SLOTS.acquire_many(slot_count).await.unwrap();
    let mut command = Command::new("unshare");
    command.args(["--pid", "--fork", "--kill-child", "--mount-proc", "--net"]);
    command.args(["sh", "-ec", &format!("{SET_UP_NETWORK}; exec \"$@\""), "sh"]);
    command.arg(std::env::current_exe().unwrap());
    command.args(["--exact", "--include-ignored", "--nocapture", name]);

    let output = tokio::task::spawn_blocking(move || command.output())
        .await
        .unwrap()
        .unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    println!("{text}");
    assert!(
        output.status.success() && text.contains("1 passed"),
        "the test failed in its namespace, or it was not run as root"
    );
}
