"""The scenarios. Each one establishes its own starting state, so that it can also run alone."""

import json
import shutil
import string
import subprocess
import time
from collections.abc import Callable
from functools import partial
from typing import Any

import chain
import deployment
import gate_settings
import guide
import images
import monitoring
import paths
import placement
import rehearsal
from deployment import PODS, PORT
from kube import (
    Failure,
    TIMEOUT_SECONDS,
    create,
    expect,
    get_pod,
    has_failed_init_container,
    is_ready,
    kubectl,
    pod_address,
    rpc,
    rpc_at,
    volume_dir,
    wait_until,
)

RECOVERY = "Recover from a lost quorum or a backup"
ROLLOUT = "Roll out a new image"


def existing_stateful_set() -> None:
    """The init container can be added to a cluster that op-conductor bootstrapped itself."""
    deployment.require_single_sequencer()
    deployment.restart_followers()
    deployment.stop_sequencer()
    bootstrap_without_init_container()
    blocks = chain.latest_blocks()

    guide.run("Add the init container to an existing StatefulSet")
    lines = guide.take_commands(ROLLOUT, "").splitlines(keepends=True)
    roll_out("".join(line for line in lines if "kubectl exec" not in line))
    for pod in PODS:
        expect("already has Raft state" in kubectl("logs", pod, "-c", "state"), f"{pod} keeps its state")
    chain.expect_blocks_kept(blocks)


def bootstrap_without_init_container() -> None:
    template = string.Template((paths.FIXTURES / "existing-statefulset.yaml").read_text())
    create(template.safe_substitute(image=images.kustomized_image("op-conductor")))
    wait_until("op-conductor-0 is the leader", lambda: rpc(PODS[0], PORT, "conductor_leader"))
    kubectl("set", "env", "statefulset/op-conductor", "OP_CONDUCTOR_RAFT_BOOTSTRAP=false", "OP_CONDUCTOR_PAUSED=false")
    wait_until("op-node-0 starts sequencing", chain.start_first_sequencer)
    chain.wait_for_blocks()

    kubectl("scale", "statefulset/op-conductor", "--replicas=3")
    wait_until("the new servers are added", lambda: all(add_voter(pod) for pod in PODS[1:]))
    rpc(PODS[0], PORT, "conductor_resume")
    deployment.wait_until_healthy()


def add_voter(pod: str) -> bool:
    rpc(PODS[0], PORT, "conductor_addServerAsVoter", pod, f"{pod}.op-conductor:50050", 0)
    return deployment.knows_leader(pod)


def migrate() -> None:
    """A live sequencer hands over to a new cluster, and then joins it."""
    section = "Migrate a live sequencer"
    deployment.require_single_sequencer()
    deployment.enable_components()
    deployment.apply_network_policy()
    deployment.restart_followers()
    blocks = chain.latest_blocks()

    with chain.GapMonitor() as monitor:
        guide.run(section, "kubectl create configmap")
        guide.run(section, "handover")
        expect(rpc("op-node-1", chain.PORT, "admin_sequencerActive"), "op-node-1 is the active sequencer")
        expect(chain.CLIENTS[0] not in chain.delayed_clients(), "the old client has no delay until the handover")
        guide.run(section, "kubectl delete pod op-node-0")
        expect(chain.delayed_clients() == chain.CLIENTS, "every client has the delay")
        chain.connect_clients()
        chain.connect_op_nodes()
        deployment.complete_first_start()
    print(f"  longest gap between blocks during the migration: {monitor.longest_seconds:.1f} s")

    roll_out(guide.take_commands(ROLLOUT, ""))
    check_running_release()
    download_upgrade_files()
    for pod in PODS:
        expect(placement.RULES_LABEL in get_pod(pod)["metadata"]["labels"], f"{pod} keeps the placement rules")
    monitoring.wait_until_protected()
    expect(not any(rpc(pod, PORT, "conductor_paused") for pod in PODS), "no restarted op-conductor is paused")
    chain.expect_blocks_kept(blocks)


def check_running_release() -> None:
    """The check before new manifests are applied passes only if they name the running image."""
    section = "Take over new manifests"
    tag = "newTag: " + images.kustomized_image("op-conductor").split(":")[1]
    deployment.edit_manifest("kustomization.yaml", tag, "newTag: other")
    guide.run(section, exit_status=1)
    deployment.edit_manifest("kustomization.yaml", "newTag: other", tag)
    guide.run(section)


def download_upgrade_files() -> None:
    """The backup for `gate` reaches the workstation, and so does the summary of an interrupted watch."""
    guide.run("Download a backup")
    guide.run_commands(f"{paths.PROGRAM} backups verify backup.tar.zst", 0, {})
    watch = guide.take_commands("Record the rollout", "")
    guide.run_commands(f"timeout --signal=INT 90 {watch}", 124, {})
    expect("status: OK</h1>" in (paths.WORKSTATION / "rollout.html").read_text(), "the summary is OK")


def roll_out(commands: str) -> None:
    old_uids = {deployment.pod_uid(pod) for pod in PODS}
    guide.run_commands(commands, 0, {})
    expect(old_uids.isdisjoint(deployment.pod_uid(pod) for pod in PODS), "every pod is recreated")


def rejected_pods() -> None:
    """A default limit that is too low and a missing image each fail the first step, while the old sequencer runs."""
    deployment.require_single_sequencer()
    limits = {"limits": [{"type": "Container", "default": {"memory": "256Mi"}}]}
    create(json.dumps({"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "low"}, "spec": limits}))
    try:
        deployment.try_manifests(exit_status=1)
    finally:
        kubectl("delete", "limitrange", "low")

    guide.run("Delete the cluster")
    deployment.edit_manifest("kustomization.yaml", images.kustomized_image("op-conductor").split(":")[0], "missing.invalid/none")
    deployment.try_manifests(exit_status=2)
    chain.wait_for_blocks()


def way_back() -> None:
    """A single sequencer continues the highest block, although the cluster has passed the saved head."""
    section = "Return to a single sequencer"
    deployment.require_cluster()
    deployment.discard_cluster()
    guide.run(section, "--replicas=0")
    chain.connect_op_nodes()
    results = [json.loads(line)["result"] for line in guide.run(section, "admin_sequencerActive").splitlines()]
    expect(results[:3] == [False] * 3, "no sequencer is active")
    heights = [int(number, 16) for number in results[3:]]
    highest = heights.index(max(heights))
    blocks = chain.latest_blocks()

    op_node = chain.OP_NODES[highest]
    wait_until("op-node finds its head", lambda: rpc(op_node, chain.PORT, "optimism_syncStatus")["unsafe_l2"]["number"])
    guide.run(section, "admin_startSequencer", N=str(highest))
    guide.run("Delete the cluster")
    chain.expect_blocks_kept(blocks)


def retry_first_start() -> None:
    """A first start without the marker succeeds when it is retried. This cluster has none of the optional components."""
    deployment.require_single_sequencer()
    deployment.try_manifests()
    deployment.restart_followers()
    deployment.stop_sequencer()
    kubectl("delete", "configmap", "op-conductor-first-start")
    deployment.release_servers()
    wait_until("the init containers fail", lambda: all(has_failed_init_container(pod) for pod in PODS))

    guide.run("Retry a failed first start")
    deployment.complete_first_start()
    deployment.discard_cluster()


def first_start() -> None:
    """The initial leader wins the first election, and continues the chain from the saved unsafe head."""
    deployment.require_single_sequencer()
    deployment.enable_components()
    deployment.try_manifests()
    expect_policy_selects_servers()
    deployment.restart_followers()
    deployment.stop_sequencer()
    head = json.loads((paths.WORKSTATION / "head.json").read_text())["result"]
    deployment.release_servers()
    deployment.complete_first_start()

    first_elections = {pod: first_election_won(pod) for pod in PODS}
    expect(first_elections[PODS[0]] == min(first_elections.values()), f"op-conductor-0 won first: {first_elections}")
    chain.expect_blocks_kept([head])


def expect_policy_selects_servers() -> None:
    labels = json.loads(kubectl("get", "networkpolicy/op-conductor-ports", "--output=jsonpath={.spec.podSelector.matchLabels}"))
    selector = ",".join(f"{name}={value}" for name, value in labels.items())
    selected = kubectl("get", "pods", f"--selector={selector}", "--output=jsonpath={.items[*].metadata.name}").split()
    expect(selected == PODS, f"the network policy selects exactly the servers, but it selects {selected}")


def first_election_won(pod: str) -> str:
    """Returns the time at which a server first won an election, or a text that sorts after every time."""
    log = kubectl("logs", pod, "-c", "op-conductor", "--timestamps")
    return min((line.split()[0] for line in log.splitlines() if "election won" in line), default="never")


def clear_marker() -> None:
    """A first-start marker that was left set can be cleared manually."""
    deployment.require_cluster()
    kubectl("patch", "configmap", "op-conductor-first-start", "--patch", json.dumps({"data": {"first-start": "true"}}))
    expect(deployment.is_marker_set(), "the marker is set")
    guide.run("Clear the first-start marker")
    expect(not deployment.is_marker_set(), "the marker is cleared")


def diagnose() -> None:
    """`status` and `verify` work from a workstation, and the scripts report failures by their exit status."""
    deployment.require_cluster()
    expect(guide.run("Check the cluster", "run.sh").startswith("HEALTHY"), "status reports a healthy cluster")
    expect("op-conductor-1" in guide.run("Check the volume of a pod"), "verify finds the state of a running server")

    follower = next(pod for pod in PODS if pod != deployment.leader())
    rpc(follower, PORT, "conductor_pause")
    expect(guide.run("Check the cluster", "run.sh", exit_status=1).startswith("DEGRADED"), "status reports the paused server")
    rpc(follower, PORT, "conductor_resume")

    guide.run_commands("deploy/kubernetes/tools/run.sh --claim misspelled verify /data\n", 2, {})
    guide.run_commands("deploy/kubernetes/tools/rpc.sh op-conductor-0:8547 conductor_misspelled\n", 1, {})
    guide.run_commands("deploy/kubernetes/tools/rpc.sh misspelled:8547 conductor_leader\n", 2, {})
    expect(not kubectl("get", "pods", "-l", "app.kubernetes.io/name=op-conductor-init"), "run.sh deletes its pods")


def transfer() -> None:
    """`member` moves leadership to a standby."""
    deployment.require_cluster()
    blocks = chain.latest_blocks()
    old_leader = deployment.leader()
    guide.run("Change the leader or the members")
    expect(deployment.leader() != old_leader, "another server is the leader")
    chain.expect_blocks_kept(blocks)


def delete_leader() -> None:
    """The leader transfers leadership before its pod stops, and the replacement pod rejoins as a follower."""
    deployment.require_cluster()
    blocks = chain.latest_blocks()
    old_leader = deployment.leader()
    # The replacement has the same name, but a different address.
    old_address = pod_address(old_leader)
    other_servers = set(PODS) - {old_leader}

    kubectl("delete", "pod", old_leader, "--wait=false")
    wait_until(
        "the terminating server follows another leader",
        lambda: rpc_at(old_address, PORT, "conductor_leaderWithID")["id"] in other_servers,
    )
    wait_until("the pod is replaced", lambda: deployment.pod_uid(old_leader))
    deployment.wait_until_healthy()
    expect(deployment.leader() in other_servers, "the replacement is a follower")
    chain.expect_blocks_kept(blocks)


def kill_leader() -> None:
    """The runbook kills only op-conductor, which the kubelet restarts. Its command for other pods recreates the pod."""
    deployment.require_cluster()
    blocks = chain.latest_blocks()
    pod = deployment.leader()
    expected_counts = count_restarts(pod)
    expected_counts["op-conductor"] += 1
    watcher_exit_count = watcher_log(pod).count("the watcher has exited")
    guide.run(guide.KILL, "kubectl exec", POD=pod)
    wait_until("only op-conductor is restarted", lambda: count_restarts(pod) == expected_counts)
    deployment.wait_until_healthy()
    expect(watcher_log(pod).count("the watcher has exited") == watcher_exit_count, "the watcher keeps running")

    pod = deployment.leader()
    old_uid = deployment.pod_uid(pod)
    guide.run(guide.KILL, "kubectl delete", POD=pod)
    wait_until("the pod is replaced", lambda: deployment.pod_uid(pod) not in (None, old_uid))
    deployment.wait_until_healthy()
    chain.expect_blocks_kept(blocks)


def count_restarts(pod: str) -> dict[str, int]:
    return {status["name"]: status["restartCount"] for status in get_pod(pod)["status"]["containerStatuses"]}


def drain() -> None:
    """In each of three drains, no pod is evicted before the previous one has rejoined."""
    deployment.require_cluster()
    blocks = chain.latest_blocks()
    gaps = []
    for _ in range(3):
        with chain.GapMonitor() as monitor:
            drain_all_servers()
            deployment.wait_until_healthy()
        gaps.append(monitor.longest_seconds)
    print(f"  longest gap between blocks during three drains: {max(gaps):.1f} s ({', '.join(f'{gap:.1f}' for gap in gaps)})")
    chain.expect_blocks_kept(blocks)


def drain_all_servers() -> None:
    """Evicts all three pods with `kubectl drain`, which requests each eviction until the disruption budget allows it."""
    old_uids = {pod: deployment.pod_uid(pod) for pod in PODS}
    rejoined: set[str] = set()
    command = ["kubectl", "drain", "node", f"--pod-selector={deployment.SELECTOR}", f"--timeout={TIMEOUT_SECONDS}s"]
    with open(paths.LOGS / "drain.log", "a") as log, subprocess.Popen(command, stdout=log, stderr=log) as process:
        # There is no other node, so the evicted pods must be able to return to this one.
        wait_until("the node is cordoned", lambda: kubectl("get", "node/node", "-o", "jsonpath={.spec.unschedulable}"))
        kubectl("uncordon", "node")

        deadline = time.monotonic() + TIMEOUT_SECONDS
        while len(rejoined) < len(PODS):
            expect(time.monotonic() < deadline, f"all pods are evicted and rejoin, but only {sorted(rejoined)} did")
            uids = {pod: deployment.pod_uid(pod) for pod in PODS}
            absent = [pod for pod in PODS if uids[pod] != old_uids[pod] and pod not in rejoined]
            rejoined.update(pod for pod in absent if uids[pod] and deployment.knows_leader(pod))
            expect(len(set(absent) - rejoined) <= 1, f"only one server is absent at a time, but {absent} are")
            time.sleep(0.2)
    expect(process.returncode == 0, "kubectl drain succeeds")


def restart_all() -> None:
    """Readiness requires a leader, but that does not prevent a restart of all pods at once."""
    deployment.require_cluster()
    blocks = chain.latest_blocks()
    kubectl("delete", "pod", *PODS, "--wait=false")
    wait_until("the pods are replaced", lambda: all(deployment.pod_uid(pod) for pod in PODS))
    deployment.wait_until_healthy()
    chain.expect_blocks_kept(blocks)


def unattended_replay() -> None:
    """All execution clients crash and lose blocks. The watchers bring the blocks back, and the chain continues."""
    deployment.require_cluster()
    chain.expect_blocks_kept([chain.crash_clients()])
    # A follower may get the blocks from its peers before its own watcher acts.
    expect("has imported block" in guide.run("The watcher"), "a watcher has replayed blocks")
    for pod in PODS:
        expect(any((volume_dir(f"data-{pod}") / ".replay" / pod).glob("*.ssz")), f"{pod} has saved blocks")


def try_manual_replay(pod: str) -> bool:
    """Runs the runbook's `replay` command in a pod. Returns False if it refuses because the execution client is syncing."""
    try:
        guide.run("Replay blocks manually", POD=pod)
    except Failure as failure:
        if "the execution client is syncing" not in str(failure):
            raise
        return False
    return True


def manual_replay() -> None:
    """Stopped watchers stay stopped in a new pod. The operator replays the lost blocks, and starts the watchers again."""
    deployment.require_cluster()
    guide.run("Stop the watchers")
    kubectl("delete", "pod", PODS[2])
    deployment.wait_until_healthy()
    expect("watching" not in watcher_log(PODS[2]), "the watcher of the new pod does not start")

    lost_block = chain.crash_clients()
    expect(not any(chain.block(client, lost_block["number"]) for client in chain.CLIENTS), "the block is lost")
    for pod in PODS:
        wait_until(f"{pod} has replayed", partial(try_manual_replay, pod))
    # The leader posts the last block only to its own op-node, so a follower may need a second replay.
    later_number = hex(int(lost_block["number"], 16) + 10)
    wait_until("the chain continues", lambda: any(chain.block(client, later_number) for client in chain.CLIENTS))
    for pod, client in zip(PODS, chain.CLIENTS):
        if not chain.block(client, later_number):
            wait_until(f"{pod} has replayed", partial(try_manual_replay, pod))
    chain.expect_blocks_kept([lost_block])

    guide.run("Start the watchers")
    wait_until("the watcher starts", lambda: "watching" in watcher_log(PODS[2]))


def failing_watcher() -> None:
    """A pod is ready although its watcher keeps failing. An image without the program stands in for an older release."""
    pod = PODS[2]
    deployment.require_cluster()
    kubectl("set", "image", "statefulset/op-conductor", f"replay={images.kustomized_image('kubectl')}")
    kubectl("delete", "pod", pod)
    deployment.wait_until_healthy()
    wait_until("the watcher fails repeatedly", lambda: watcher_log(pod).count("the watcher has exited") >= 3)
    restart_counts = {status["name"]: status["restartCount"] for status in get_pod(pod)["status"]["containerStatuses"]}
    expect(is_ready(pod) and restart_counts["replay"] == 0, "the container has never exited")

    kubectl("apply", "-k", str(deployment.MANIFESTS))
    kubectl("delete", "pod", pod)
    deployment.wait_until_healthy()


def watcher_check() -> None:
    """The scheduled check fails while one watcher is stopped, and the pod of that watcher stays ready."""
    pod = PODS[1]
    deployment.require_cluster()
    wait_until("the check passes", passes_watcher_check)
    guide.run("Check the watchers")

    stop_marker = volume_dir(f"data-{pod}") / ".replay" / "stopped"
    stop_marker.touch()
    wait_until("the check fails", lambda: not passes_watcher_check())
    expect("no recent record" in guide.run("Check the watchers", exit_status=1), "the check names the cause")
    expect(is_ready(pod), "the pod is ready")
    stop_marker.unlink()
    wait_until("the check passes again", passes_watcher_check)


def passes_watcher_check() -> bool:
    """Runs a job of the CronJob to its end, and returns whether it has succeeded."""
    name = "op-conductor-watcher-check-now"
    kubectl("delete", "job", name, "--ignore-not-found")
    source = "--from=cronjob/op-conductor-watcher-check"
    job = json.loads(kubectl("create", "job", name, source, "--dry-run=client", "--output=json"))
    # The CronJob keeps only its latest successful job, so a scheduled run could delete this one while it is being read.
    del job["metadata"]["ownerReferences"]
    create(json.dumps(job))
    wait_until("the job ends", lambda: job_conditions(name) & {"Complete", "Failed"})
    return "Complete" in job_conditions(name)


def job_conditions(name: str) -> set[str]:
    return set(kubectl("get", "job", name, "--output=jsonpath={.status.conditions[*].type}").split())


def watcher_log(pod: str) -> str:
    return kubectl("logs", pod, "-c", "replay")


def corrupt_volume() -> None:
    """`verify` reads the volume of a stuck pod. The server is not ready on a new volume until it is added again."""
    pod = "op-conductor-1"
    deployment.require_cluster()
    deployment.make_follower(pod)
    # The running server keeps the replaced file open, so only its next start reads the new content.
    database = volume_dir(f"data-{pod}") / pod / "raft-log.db"
    database.unlink()
    database.write_bytes(b"corrupt" * 4096)
    kubectl("delete", "pod", pod)
    wait_until("the init container fails", lambda: has_failed_init_container(pod))
    expect("BOLT-" in guide.run("Check the volume of a pod", exit_status=1), "verify reports the corrupt database")

    guide.run("Replace a failed node or volume", POD=pod)
    wait_until("the new server responds", lambda: rpc(pod, PORT, "conductor_active"))
    expect(not is_ready(pod), "a server that is not a member is not ready")
    guide.run("Add a server", POD=pod)
    deployment.wait_until_healthy()
    expect(deployment.voters() == PODS, "all servers are voters")


def scale() -> None:
    """A fourth server, with its own op-node and execution client, can be added as a voter and removed."""
    pod = "op-conductor-3"
    deployment.require_cluster()
    blocks = chain.latest_blocks()
    members_file = deployment.MANIFESTS / "config.toml"
    original_members = members_file.read_text()
    last_entry = original_members[original_members.index("[sequencers.op-conductor-2]"):]
    members_file.write_text(f"{original_members}\n{last_entry.replace('-2', '-3')}")
    deployment.edit_manifest("config.toml", '"op-conductor-2"]', f'"op-conductor-2", "{pod}"]')

    # With the requests of the manifest, a node with two cores would have no room for the pod of run.sh.
    kubectl("set", "resources", "statefulset/op-conductor", "--containers=op-conductor", "--requests=cpu=50m")
    with chain.fourth_node():
        kubectl("scale", "statefulset/op-conductor", "--replicas=4")
        guide.run("Add a server", POD=pod)
        expect(deployment.voters() == [*PODS, pod], "the new server is a voter")

        guide.run("Remove a server", POD=pod)
        kubectl("apply", "-k", str(deployment.MANIFESTS))
    kubectl("delete", "pvc", f"data-{pod}")
    members_file.write_text(original_members)
    expect(deployment.members() == PODS, "the new server is removed")
    chain.expect_blocks_kept(blocks)


def backup() -> None:
    """The log of a finished backup job can be read, and rclone copies the backup to a remote."""
    deployment.require_cluster()
    guide.run("Backups", "kubectl create job")
    archive = max(volume_dir("op-conductor-backups").glob("raft-backup-*.tar.zst"))
    output = guide.run("Backups", "kubectl logs")
    expect(f"/backups/{archive.name}" in output, "the log of the job names the backup")

    create(string.Template((paths.FIXTURES / "webdav.yaml").read_text()).substitute(image=images.rclone_image()))
    wait_until("the remote is ready", lambda: is_ready("webdav"))
    url = f"http://{pod_address('webdav')}:8080"
    (paths.WORKSTATION / "rclone.conf").write_text(f"[offsite]\ntype = webdav\nurl = {url}\n")
    guide.run("Copy the backups off the cluster")
    copy = subprocess.check_output(["curl", "--silent", "--fail", f"{url}/op-conductor-backups/{archive.name}"])
    expect(copy == archive.read_bytes(), "the remote has the backup")
    kubectl("delete", "pod/webdav", "secret/op-conductor-rclone", "job/op-conductor-rclone-now")


def network_policy() -> None:
    """The policy leaves only the metrics open to all, and can admit another client. This cluster does not enforce it."""
    deployment.require_cluster()
    policy_file = deployment.MANIFESTS / "network-policy/policy.yaml"
    original_policy = policy_file.read_text()
    namespace_rule, metrics_rule = ingress_rules()
    expect(namespace_rule == {"from": [{"podSelector": {}}]}, "the first rule admits the namespace")
    open_ports = {entry["port"] for entry in metrics_rule["ports"]}
    expect("from" not in metrics_rule and monitoring.METRICS_PORT in open_ports, "anyone can read the metrics")
    expect(open_ports.isdisjoint({PORT, 50050}), "the RPC and Raft ports are not open to all")

    guide.run("Restrict network access")
    start = original_policy.index("    # - from:")
    policy_file.write_text(original_policy[:start] + original_policy[start:].replace("# ", ""))
    deployment.apply_network_policy()
    client_rule = ingress_rules()[2]
    expect(len(client_rule["from"]) == 2, "the uncommented rule names its clients")
    expect([entry["port"] for entry in client_rule["ports"]] == [PORT], "the uncommented rule opens only the RPC port")
    policy_file.write_text(original_policy)
    deployment.apply_network_policy()


def ingress_rules() -> list[Any]:
    return list(json.loads(kubectl("get", "networkpolicy/op-conductor-ports", "--output=jsonpath={.spec.ingress}")))


def lost_quorum() -> None:
    """The cluster is recovered from the only surviving volume."""
    deployment.require_cluster()
    lose_volumes(PODS[1:])
    expect(guide.run("Check the cluster", "run.sh", exit_status=1).startswith("HALTED"), "status reports the halt")
    recover("recover collect")


def lost_all_volumes() -> None:
    """The cluster is recovered from a backup that is older than the chain."""
    deployment.require_cluster()
    guide.run("Backups", "kubectl create job")
    chain.wait_for_blocks()
    lose_volumes(PODS)
    recover("--claim op-conductor-backups")


def lose_volumes(pods: list[str]) -> None:
    """Empties the volumes of these pods while no server is running, so that no server can rejoin in between."""
    kubectl("scale", "statefulset/op-conductor", "--replicas=0")
    kubectl("wait", "--for=delete", "pod", "-l", deployment.SELECTOR, f"--timeout={TIMEOUT_SECONDS}s")
    for pod in pods:
        shutil.rmtree(volume_dir(f"data-{pod}") / pod)
    kubectl("scale", "statefulset/op-conductor", "--replicas=3")
    wait_until("the pods without state are stuck", lambda: all(has_failed_init_container(pod) for pod in pods))
    for pod in pods:
        guide.run(RECOVERY, "kubectl delete pvc", POD=pod)


def recover(plan_command: str) -> None:
    for file in paths.WORKSTATION.glob("*.json"):
        file.unlink()
    output = guide.run(RECOVERY, "--replicas=0")
    expect(output.count('"result":false') == 3, "no sequencer is active")
    blocks = chain.latest_blocks()
    clients = guide.assigned_value(RECOVERY, "CLIENTS")
    guide.run(RECOVERY, plan_command, CLIENTS=clients)
    guide.run(RECOVERY, "recover apply", CLIENTS=clients)
    guide.run(RECOVERY, "--replicas=3")
    deployment.wait_until_healthy()
    chain.expect_blocks_kept(blocks)


# The scenarios that replace the cluster come first, so that the others can share one cluster. The liveness probe of
# `client-delay` stays in place, so that scenario is near the end.
SCENARIOS: dict[str, Callable[[], None]] = {
    "existing-statefulset": existing_stateful_set,
    "migrate": migrate,
    "way-back": way_back,
    "rejected-pods": rejected_pods,
    "retry-first-start": retry_first_start,
    "first-start": first_start,
    "clear-marker": clear_marker,
    "diagnose": diagnose,
    "settings": gate_settings.save_settings,
    "metrics": monitoring.metrics,
    "missing-gossip": monitoring.missing_gossip,
    "transfer": transfer,
    "delete-leader": delete_leader,
    "kill-leader": kill_leader,
    "drain": drain,
    "restart-all": restart_all,
    "unattended-replay": unattended_replay,
    "manual-replay": manual_replay,
    "failing-watcher": failing_watcher,
    "watcher-check": watcher_check,
    "corrupt-volume": corrupt_volume,
    "scale": scale,
    "backup": backup,
    "network-policy": network_policy,
    "lost-quorum": lost_quorum,
    "lost-all-volumes": lost_all_volumes,
    "client-delay": rehearsal.client_delay,
    "rehearsal": rehearsal.rehearse,
    "placement": placement.separate_servers,
}
