"""The scenario for the placement rules. The real scheduler places pods on Node objects that have no kubelet."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import deployment
import guide
from kube import create, expect, kubectl, wait_until

RULES_LABEL = "op-conductor-placement"
STATEFUL_SETS = ["op-conductor", "op-node", "op-reth"]
SERVER_COUNT = 3


def separate_servers() -> None:
    """Three nodes get one server each, also after a recovery. A fourth server is placed only if the rules are lifted."""
    deployment.reset_workstation()
    guide.run("Keep the servers on separate nodes")
    with simulated_nodes("placement", SERVER_COUNT):
        create_stateful_sets("placement")
        # The clients come last, so that the other pods could take their nodes.
        for name in STATEFUL_SETS:
            scale(name, SERVER_COUNT)
        expect_separate_servers()

        scale("op-conductor", 0)
        scale("op-conductor", SERVER_COUNT)
        expect_separate_servers()
        guide.run_commands(f"deploy/kubernetes/tools/check-placement.sh --zones {' '.join(STATEFUL_SETS)}\n", 1, {})

        scale("op-reth", SERVER_COUNT + 1)
        kubectl("wait", "--for=condition=PodScheduled=false", "pod/op-reth-3", "--timeout=5m")
        guide.run(guide.REHEARSAL, "check-placement.sh", exit_status=2)
        guide.run("A pod cannot be placed", POD="op-reth-3")
        wait_until("the pod is placed", lambda: "op-reth-3" in placed_pods())
        guide.run(guide.REHEARSAL, "check-placement.sh", exit_status=1)


@contextmanager
def simulated_nodes(pool: str, count: int) -> Iterator[None]:
    """Creates nodes in one zone, and makes a new namespace kubectl's default. `pool` names the zone and the namespace."""
    kubectl("create", "namespace", pool)
    kubectl("config", "set-context", "--current", f"--namespace={pool}")
    try:
        for number in range(count):
            create(json.dumps(simulated_node(pool, f"{pool}-{number}")))
        yield
    finally:
        kubectl("config", "set-context", "--current", "--namespace=default")
        kubectl("delete", "namespace", pool, "--wait=false")
        kubectl("delete", "node", f"--selector={deployment.ZONE_LABEL}={pool}")


def simulated_node(pool: str, name: str) -> Any:
    labels = {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux", deployment.ZONE_LABEL: pool}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": labels},
        "spec": {"taints": [{"key": "simulated", "effect": "NoSchedule"}]},
        "status": {"capacity": {"cpu": "8", "memory": "32Gi", "pods": "110"}},
    }


def create_stateful_sets(pool: str) -> None:
    """Creates the three StatefulSets with the supplied rules, but without replicas or volumes."""
    objects = json.loads(kubectl("apply", "-k", str(deployment.MANIFESTS), "--dry-run=client", "--output=json"))["items"]
    (supplied,) = [item["spec"]["template"] for item in objects if item["kind"] == "StatefulSet"]
    conductors = stateful_set("op-conductor", pool)
    conductors["spec"]["template"]["metadata"] = supplied["metadata"]
    conductors["spec"]["template"]["spec"]["affinity"] = supplied["spec"]["affinity"]
    create(json.dumps(conductors))

    for name in ["op-node", "op-reth"]:
        create(json.dumps(stateful_set(name, pool)))
        kubectl("patch", "statefulset", name, "--patch-file", str(deployment.MANIFESTS / "placement/patch.yaml"))
        rules = json.loads(kubectl("get", "statefulset", name, "--output=jsonpath={.spec.template.spec.affinity}"))
        for kind, terms in rules.items():
            expect(terms.items() <= supplied["spec"]["affinity"][kind].items(), f"the component has the same {kind}")


def stateful_set(name: str, pool: str) -> Any:
    labels = {"app.kubernetes.io/name": name}
    pod = {
        "nodeSelector": {deployment.ZONE_LABEL: pool},
        "tolerations": [{"operator": "Exists"}],
        # No kubelet would confirm the end of a grace period.
        "terminationGracePeriodSeconds": 0,
        "containers": [{"name": name, "image": name, "resources": {"requests": {"cpu": "2", "memory": "8Gi"}}}],
    }
    spec = {
        "replicas": 0,
        "podManagementPolicy": "Parallel",
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": pod},
    }
    return {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": name}, "spec": spec}


def scale(name: str, replicas: int) -> None:
    kubectl("scale", "statefulset", name, f"--replicas={replicas}")
    kubectl("wait", f"--for=jsonpath={{.status.replicas}}={replicas}", f"statefulset/{name}", "--timeout=5m")


def placed_pods() -> list[str]:
    return kubectl("get", "pods", "--field-selector=spec.nodeName!=", "--output=jsonpath={.items[*].metadata.name}").split()


def expect_separate_servers() -> None:
    wait_until("all pods are placed", lambda: len(placed_pods()) == len(STATEFUL_SETS) * SERVER_COUNT)
    guide.run(guide.REHEARSAL, "check-placement.sh")
