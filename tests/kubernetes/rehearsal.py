"""The scenarios that restart whole servers: the delay of the execution clients, and the failover rehearsal."""

import json

import chain
import deployment
import guide
import monitoring
from deployment import PODS
from kube import expect, get_pod, is_ready, kubectl, rpc, wait_until

PROTECTION = "Protect the op-nodes and the clients"
ALL_PODS = [*PODS, *chain.OP_NODES, *chain.CLIENTS]


def client_delay() -> None:
    """The delayed clients restart under a strict liveness probe. A crashed client returns only after a failover."""
    deployment.require_cluster()
    blocks = chain.latest_blocks()
    old_uids = {deployment.pod_uid(pod) for pod in ALL_PODS}
    guide.run(PROTECTION, "kubectl patch")
    container = {"name": "op-reth", "livenessProbe": {"tcpSocket": {"port": chain.PORT}, "periodSeconds": 5}}
    kubectl("patch", "statefulset/op-reth", "--patch", json.dumps({"spec": {"template": {"spec": {"containers": [container]}}}}))
    chain.wait_for_blocks()
    expect(old_uids == {deployment.pod_uid(pod) for pod in ALL_PODS}, "the patches restart no pod")

    with chain.reconnecting_peers():
        with chain.GapMonitor() as monitor:
            guide.run(PROTECTION, "member drain")
        print(f"  longest gap between blocks during the restarts: {monitor.longest_seconds:.1f} s")
        expect(old_uids.isdisjoint(deployment.pod_uid(pod) for pod in ALL_PODS), "every pod is recreated")
        blocks += chain.latest_blocks()
        crash_client_of_leader()
        deployment.wait_until_healthy()
    chain.expect_blocks_kept(blocks)


def crash_client_of_leader() -> None:
    number = PODS.index(deployment.leader())
    client = chain.CLIENTS[number]
    chain.signal_client(client, "KILL")
    wait_until("the container restarts", lambda: get_pod(client)["status"]["containerStatuses"][0]["restartCount"])
    expect(not is_ready(client), "a sleeping client is not ready")
    wait_until("the client returns", lambda: chain.block(client, "latest"))
    expect(not rpc(chain.OP_NODES[number], chain.PORT, "admin_sequencerActive"), "its op-node has stopped sequencing")


def rehearse() -> None:
    """The rehearsal rejects the placement on one node. Its other steps pass, and leave every watcher protected."""
    deployment.require_cluster()
    blocks = chain.latest_blocks()
    # The first server in step 2 must not be the leader.
    deployment.make_follower(PODS[1])
    monitoring.wait_until_reported_healthy()
    guide.run(guide.REHEARSAL, "check-placement.sh", exit_status=1)
    guide.run(guide.REHEARSAL, "kubectl exec")
    guide.run(guide.REHEARSAL, "member transfer")
    for number in range(len(PODS)):
        report = guide.run(guide.REHEARSAL, "member drain", exit_status=1, N=str(number))
        expect("DEGRADED" in report and "2 of 3 voters ready" in report, f"only the stopped server has a problem:\n{report}")
        with chain.reconnecting_peers():
            guide.run(guide.REHEARSAL, "kubectl delete pod", N=str(number))
    monitoring.wait_until_protected()
    chain.expect_blocks_kept(blocks)
