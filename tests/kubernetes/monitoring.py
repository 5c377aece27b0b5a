"""The scenarios for `status` in a server's pod, and for the component that serves its metrics."""

import http.client
import re
import urllib.error
import urllib.request

import chain
import deployment
import guide
from deployment import PODS
from kube import Unavailable, expect, get_pod, is_ready, kubectl, pod_address, volume_dir, wait_until

METRICS_PORT = 7310


def fetch(pod: str, path: str = "/metrics.txt") -> str | None:
    """Returns a file of the pod's HTTP server, or None if the server refuses to serve it."""
    try:
        with urllib.request.urlopen(f"http://{pod_address(pod)}:{METRICS_PORT}{path}", timeout=10) as response:
            expect(response.headers["Content-Type"] == "text/plain", "Prometheus accepts the content type")
            return str(response.read().decode())
    except urllib.error.HTTPError:
        return None
    except (OSError, http.client.HTTPException) as error:
        raise Unavailable(f"{path} of {pod}: {error}") from error


def has_sample(pod: str, metric: str, label: str, value: int) -> bool:
    pattern = rf"^op_conductor_init_{metric}{{.*{label}.*}} {value}$"
    return bool(re.search(pattern, fetch(pod) or "", re.MULTILINE))


def wait_until_protected() -> None:
    wait_until("every watcher is protected", lambda: all(has_sample(pod, "watcher_state", '"protected"', 1) for pod in PODS))


def wait_until_reported_healthy() -> None:
    wait_until("every pod reports health", lambda: all(has_sample(pod, "cluster_state", '"healthy"', 1) for pod in PODS))


def metrics() -> None:
    """Each pod reports on its own log and watcher, serves nothing else, and stays ready if its HTTP server is killed."""
    deployment.require_cluster()
    wait_until_protected()
    wait_until_reported_healthy()
    # An earlier scenario may have paused the cluster. Each watcher reports that pause until its next self-check.
    wait_until(
        "status sees each watcher",
        lambda: guide.run("Check the cluster", "kubectl exec").count("Watcher: protected") == len(PODS),
    )
    for pod in PODS:
        expect(has_sample(pod, "replaced_blocks", f'server="{pod}"', 0), f"status searches the Raft log of {pod}")

    pod = PODS[0]
    for path in ["/", "/members/config.toml", "/../../../members/config.toml"]:
        expect(fetch(pod, path) is None, f"{path} is not served")

    processes = kubectl("exec", pod, "-c", "readiness", "--", "ps", "-o", "pid,args")
    (server_pid,) = re.findall(r"^ *(\d+) \S+/busybox httpd", processes, re.MULTILINE)
    kubectl("exec", pod, "-c", "readiness", "--", "kill", "-KILL", server_pid)
    wait_until("the shell notices the exit", lambda: "has exited" in kubectl("logs", pod, "-c", "metrics"))
    wait_until("the metrics are served again", lambda: fetch(pod))
    restart_counts = {status["name"]: status["restartCount"] for status in get_pod(pod)["status"]["containerStatuses"]}
    expect(is_ready(pod) and restart_counts["metrics"] == 0, "the container has never exited")


def missing_gossip() -> None:
    """If only the watchers deliver the leader's blocks, the metrics say so, and the rehearsal and the rollout do not begin."""
    deployment.require_cluster()
    blocks = chain.latest_blocks()
    pod = PODS[2]
    op_node = chain.OP_NODES[2]
    deployment.make_follower(pod)
    key_file = volume_dir(f"data-{op_node}") / chain.SIGNING_KEY_FILE
    key_file.write_text("01" * 32)
    try:
        restart_op_node(op_node)
        deployment.make_sequencer(pod)
        wait_until("a follower reports the fault", lambda: has_sample(PODS[0], "problem", 'id="gossip_missing"', 1))
        expect("DEGRADED" in guide.run(guide.REHEARSAL, "kubectl exec", exit_status=1), "step 1 of the rehearsal fails")
        uids = [deployment.pod_uid(server) for server in PODS]
        guide.run("Roll out a new image", exit_status=1)
        expect(uids == [deployment.pod_uid(server) for server in PODS], "the rollout deletes no pod")
    finally:
        key_file.unlink()
        restart_op_node(op_node)
    wait_until_reported_healthy()
    chain.expect_blocks_kept(blocks)


def restart_op_node(op_node: str) -> None:
    kubectl("delete", "pod", op_node)
    chain.connect_op_nodes()
    deployment.wait_until_healthy()
