"""Queries the op-conductor pods, and establishes the states in which the scenarios begin."""

import shutil

import chain
import guide
import paths
from kube import Unavailable, expect, get_pod, is_ready, kubectl, rpc, wait_until

PORT = 8547
# The `suffrage` of a voter in the response to conductor_clusterMembership.
VOTER = 0
PODS = [f"op-conductor-{index}" for index in range(3)]
SELECTOR = "app.kubernetes.io/name=op-conductor"
ZONE_LABEL = "topology.kubernetes.io/zone"
MANIFESTS = paths.WORKSTATION / "deploy/kubernetes"
# This file exists while the cluster runs the shipped manifests, and no scenario has failed on it.
REUSE_MARKER = paths.WORKSTATION / ".cluster-is-reusable"


def knows_leader(pod: str) -> bool:
    try:
        return bool(rpc(pod, PORT, "conductor_leaderWithID")["id"])
    except Unavailable:
        return False


def leader() -> str:
    name: str = rpc(PODS[0], PORT, "conductor_leaderWithID")["id"]
    expect(name in PODS, "there is a leader")
    return name


def members() -> list[str]:
    return sorted(server["id"] for server in rpc(leader(), PORT, "conductor_clusterMembership")["servers"])


def voters() -> list[str]:
    servers = rpc(leader(), PORT, "conductor_clusterMembership")["servers"]
    return sorted(server["id"] for server in servers if server["suffrage"] == VOTER)


def is_marker_set() -> bool:
    return kubectl("get", "configmap", "op-conductor-first-start", "--output=jsonpath={.data.first-start}") != "false"


def pod_uid(pod: str) -> str | None:
    """Returns the id of the current instance of a pod, unless that instance is being deleted."""
    try:
        metadata = get_pod(pod)["metadata"]
    except Unavailable:
        return None
    return None if "deletionTimestamp" in metadata else str(metadata["uid"])


def is_healthy() -> bool:
    are_pods_healthy = all(is_ready(pod) and rpc(pod, PORT, "conductor_sequencerHealthy") for pod in PODS)
    return are_pods_healthy and all(knows_leader(pod) for pod in PODS)


def wait_until_healthy() -> None:
    wait_until("all servers are ready and healthy", is_healthy)
    chain.wait_for_blocks()


def make_follower(pod: str) -> None:
    if leader() == pod:
        rpc(pod, PORT, "conductor_transferLeader")
        wait_until("another server is the leader", lambda: knows_leader(PODS[0]) and leader() != pod)
        wait_until_healthy()


def make_sequencer(pod: str) -> None:
    """Transfers the leadership to `pod` until it sequences. If its op-node misses a health check, it gives the leadership up."""

    def transfer_and_check() -> bool:
        leader_id = rpc(pod, PORT, "conductor_leaderWithID")["id"]
        if leader_id in PODS and leader_id != pod:
            rpc(leader_id, PORT, "conductor_transferLeaderToServer", pod, f"{pod}.op-conductor:50050")
        return bool(leader_id == pod and rpc(chain.OP_NODES[PODS.index(pod)], chain.PORT, "admin_sequencerActive"))

    wait_until(f"{pod} is the active sequencer", transfer_and_check)


def edit_manifest(name: str, original: str, replacement: str) -> None:
    text = (MANIFESTS / name).read_text()
    expect(original in text, f"{name} contains '{original}'")
    (MANIFESTS / name).write_text(text.replace(original, replacement))


def reset_workstation() -> None:
    if paths.WORKSTATION.exists():
        shutil.rmtree(paths.WORKSTATION)
    shutil.copytree(paths.REPOSITORY / "deploy/kubernetes", MANIFESTS)


def discard_cluster() -> None:
    """Prevents the reuse of the cluster, but leaves it in place for inspection."""
    REUSE_MARKER.unlink(missing_ok=True)


def require_single_sequencer() -> None:
    """Deletes any earlier cluster, and leaves a chain on which op-node-0 sequences without op-conductor."""
    reset_workstation()
    guide.run("Delete the cluster")
    chain.start_single_sequencer()
    shutil.copy(chain.ROLLUP_CONFIG, paths.WORKSTATION)
    try_manifests(exit_status=1)
    edit_manifest("kustomization.yaml", " # Choose a release.", "")


def require_cluster() -> None:
    """Leaves a healthy cluster that runs the shipped manifests. The cluster of the previous scenario is reused."""
    if REUSE_MARKER.exists():
        wait_until_healthy()
        return
    require_single_sequencer()
    enable_components()
    try_manifests()
    restart_followers()
    stop_sequencer()
    release_servers()
    complete_first_start()


def enable_components() -> None:
    """Enables the metrics, and the placement rules for zones. The only node has no zone, so it can hold all servers."""
    guide.run("Enable the metrics")
    guide.run("Keep the servers on separate nodes")
    for file in (MANIFESTS / "placement").iterdir():
        file.write_text(file.read_text().replace("- topologyKey: kubernetes.io/hostname", f"- topologyKey: {ZONE_LABEL}"))


def try_manifests(exit_status: int = 0) -> None:
    guide.run("Start the cluster", "--try-images", exit_status=exit_status)


def apply_network_policy() -> None:
    guide.run("Start the cluster", "kubernetes/network-policy")


def restart_followers() -> None:
    sequencer_pods = [chain.OP_NODES[0], chain.CLIENTS[0]]
    old_uids = [pod_uid(pod) for pod in sequencer_pods]
    guide.run("Start the cluster", "op-node-patch.yaml")
    chain.connect_clients()
    chain.connect_op_nodes()
    chain.wait_for_blocks()
    expect(old_uids == [pod_uid(pod) for pod in sequencer_pods], "the pods of the active sequencer keep running")
    expect(chain.delayed_clients() == chain.CLIENTS[1:], "only the clients of the followers have the delay")


def stop_sequencer() -> None:
    guide.run("Start the cluster", "admin_stopSequencer")
    chain.connect_clients()
    chain.connect_op_nodes()
    expect(chain.delayed_clients() == chain.CLIENTS, "every client has the delay before the first start")


def release_servers() -> None:
    guide.run("Start the cluster", "--from-file=head.json")


def complete_first_start() -> None:
    guide.run("Start the cluster", "run.sh status")
    guide.run("Start the cluster", "- first-start")
    rendered = kubectl("kustomize", str(MANIFESTS))
    expect("kind: NetworkPolicy" in rendered and "kind: Job" not in rendered, "the manifests keep the policy without the jobs")
    expect(not is_marker_set(), "the first-start marker is cleared")
    wait_until_healthy()
    REUSE_MARKER.touch()
