"""The chain under the cluster: an L1, and three pairs of op-node and op-geth. All keys are public test keys.

The execution clients are named op-reth, because the manifests use that name.
"""

import itertools
import json
import shutil
import string
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import images
import paths
from kube import Unavailable, create, expect, get_pod, kubectl, pod_address, rpc, rpc_at, volume_dir, wait_until

PORT = 8545
BLOCK_TIME_SECONDS = 2
# The number of blocks that a crashed execution client loses at least. op-conductor can repair a gap of one block by itself.
LOST_BLOCK_COUNT = 4
OP_NODES = [f"op-node-{index}" for index in range(3)]
CLIENTS = [f"op-reth-{index}" for index in range(3)]
GENESIS_TEMPLATES = paths.REPOSITORY / "oracle/stack"
ROLLUP_CONFIG = paths.STATE / "rollup.json"
SIGNING_KEY = "ac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80"
# If the volume of an op-node has this file, the op-node signs with the key in it.
SIGNING_KEY_FILE = "signing-key"

GETH = (
    "op-geth --datadir=/data --state.scheme=hash --gcmode=archive --cache=32 --history.logs.disable --ipcdisable"
    " --nodiscover --nat=none --http --http.addr=0.0.0.0 --http.vhosts='*' --http.api=eth,net,web3,debug,admin,miner"
)
INIT_GETH = "op-geth init --datadir=/data --state.scheme=hash"
L1_SCRIPT = f"{INIT_GETH} /config/l1.json; exec {GETH} --dev --dev.period=6 --maxpeers=0 --networkid=900"
CLIENT_SCRIPT = (
    f"{INIT_GETH} /config/l2.json; exec {GETH} --syncmode=full --networkid=901"
    " --authrpc.addr=0.0.0.0 --authrpc.vhosts='*' --authrpc.jwtsecret=/config/jwt"
)
# The flags for op-conductor are absent, because the guide must add them.
OP_NODE_SCRIPT = (
    "exec op-node --l1=http://l1-0.l1:8545 --l1.trustrpc --l1.rpckind=standard --l1.beacon.ignore"
    " --l1.http-poll-interval=2s --l2=http://op-reth-${HOSTNAME##*-}.op-reth:8551 --l2.jwt-secret=/config/jwt"
    " --rollup.config=/config/rollup.json --rollup.l1-chain-config=/config/l1.json"
    " --rpc.addr=0.0.0.0 --rpc.port=8545 --rpc.enable-admin"
    " --sequencer.enabled --sequencer.stopped --sequencer.l1-confs=0 --verifier.l1-confs=0"
    " --p2p.no-discovery --p2p.peerstore.path=memory --p2p.discovery.path=memory"
    f" --p2p.sequencer.key=`cat {SIGNING_KEY_FILE} 2>/dev/null || echo {SIGNING_KEY}`"
    # Without a boot node, op-node would look up the names of the public ones.
    " --p2p.bootnodes=enode://25c99a6354c683cfcadd25d33495571c2f392afaf8313bae5bdc17cb22bbc06d"
    "c30b0b824ba84054b775c010f2388b2f2b2a59ff5e160282de82ecf5491999bf@127.0.0.1:9"
)

# The URL at which each execution client was last told to dial each of its peers.
peer_urls: dict[tuple[str, str], str] = {}


def start_clients() -> None:
    """Starts the L1 and the execution clients, and writes the rollup configuration."""
    genesis_time = int(time.time())
    files = {"jwt": "01" * 32}
    for name in ["l1.json", "l2.json"]:
        files[name] = (GENESIS_TEMPLATES / name).read_text().replace("TIME", hex(genesis_time))
    create_config_map("genesis", files)
    create_stateful_set("l1", 1, L1_SCRIPT, "genesis")
    replace_clients()
    wait_until("the L1 responds", lambda: block("l1-0", "0x0"))

    rollup = json.loads((GENESIS_TEMPLATES / "rollup.json").read_text())
    rollup["genesis"]["l1"]["hash"] = block("l1-0", "0x0")["hash"]
    rollup["genesis"]["l2"]["hash"] = block(CLIENTS[0], "0x0")["hash"]
    rollup["genesis"]["l2_time"] = genesis_time
    rollup["block_time"] = BLOCK_TIME_SECONDS
    ROLLUP_CONFIG.write_text(json.dumps(rollup))
    create_config_map("rollup", files | {"rollup.json": ROLLUP_CONFIG.read_text()})


def replace_clients() -> None:
    """Starts execution clients that have none of the guide's patches. They keep the volumes of any earlier ones."""
    kubectl("delete", "statefulset,service", "op-reth", "--ignore-not-found", "--cascade=foreground")
    create_stateful_set("op-reth", 3, CLIENT_SCRIPT, "genesis")
    wait_until("the execution clients respond", lambda: all(block(client, "0x0") for client in CLIENTS))
    connect_clients()


def delayed_clients() -> list[str]:
    """Returns the execution clients whose pods sleep before every start."""
    return [client for client in CLIENTS if "sleep" in " ".join(get_pod(client)["spec"]["containers"][0]["command"])]


def connect_clients() -> None:
    """Makes the execution clients peers, because a follower fetches the blocks that it has missed from the others."""
    for client, peer in itertools.combinations(CLIENTS, 2):
        add_client_peer(client, peer)


def add_client_peer(client: str, peer: str) -> None:
    """Makes `client` dial `peer`. op-geth keeps the first address of a peer, so that of a recreated pod is removed first."""
    identity = rpc(peer, PORT, "admin_nodeInfo")["enode"].split("@")[0]
    url = f"{identity}@{pod_address(peer)}:30303"
    if peer_urls.get((client, peer), url) != url:
        rpc(client, PORT, "admin_removePeer", url)
    rpc(client, PORT, "admin_addPeer", url)
    peer_urls[client, peer] = url


def create_config_map(name: str, files: dict[str, str]) -> None:
    create(json.dumps({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": files}))


def create_stateful_set(name: str, replicas: int, script: str, config_map: str) -> None:
    template = string.Template((paths.FIXTURES / "stack.yaml").read_text())
    values = {"name": name, "replicas": replicas, "script": json.dumps(script), "config_map": config_map}
    create(template.substitute(values, image=images.STACK_IMAGE))


def start_single_sequencer() -> None:
    """Replaces the op-nodes and their clients with ones that know no op-conductor, and makes op-node-0 the sequencer."""
    kubectl("delete", "statefulset,service", "op-node", "--ignore-not-found", "--cascade=foreground")
    if ROLLUP_CONFIG.exists():
        replace_clients()
    else:
        start_clients()
    create_stateful_set("op-node", 3, OP_NODE_SCRIPT, "rollup")
    connect_op_nodes()
    wait_until("op-node-0 starts sequencing", start_first_sequencer)
    wait_for_blocks()


def start_first_sequencer() -> bool:
    if not rpc(OP_NODES[0], PORT, "admin_sequencerActive"):
        rpc(OP_NODES[0], PORT, "admin_startSequencer", block(CLIENTS[0], "latest")["hash"])
    return True


def connect_op_nodes() -> None:
    """Waits for the op-nodes, and makes them peers. Static peers would take minutes to find a restarted pod."""
    wait_until("the op-nodes are peers", try_connect_op_nodes)


def try_connect_op_nodes() -> bool:
    for node, peer in itertools.combinations(OP_NODES, 2):
        identity = rpc(peer, PORT, "opp2p_self")["peerID"]
        rpc(node, PORT, "opp2p_connectPeer", f"/ip4/{pod_address(peer)}/tcp/9222/p2p/{identity}")
    return True


@contextmanager
def reconnecting_peers() -> Iterator[None]:
    """Connects restarted op-nodes and clients to their peers, for the duration of a `with` block."""
    stop = threading.Event()
    thread = threading.Thread(target=reconnect_until, args=[stop])
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def reconnect_until(stop: threading.Event) -> None:
    while not stop.wait(3):
        with suppress(Unavailable):
            connect_clients()
            try_connect_op_nodes()


@contextmanager
def fourth_node() -> Iterator[None]:
    """Runs op-node-3 and op-reth-3, which have caught up with the chain, for the duration of a `with` block."""
    stateful_sets = ["statefulset/op-reth", "statefulset/op-node"]
    kubectl("scale", *stateful_sets, "--replicas=4")
    try:
        wait_until("the new op-node and its client have peers", try_connect_fourth_node)
        latest = block(CLIENTS[0], "latest")
        wait_until("op-reth-3 catches up", lambda: block("op-reth-3", latest["number"]))
        yield
    finally:
        kubectl("scale", *stateful_sets, "--replicas=3")


def try_connect_fourth_node() -> bool:
    for node, client in zip(OP_NODES, CLIENTS):
        add_client_peer("op-reth-3", client)
        peer_id = rpc(node, PORT, "opp2p_self")["peerID"]
        rpc("op-node-3", PORT, "opp2p_connectPeer", f"/ip4/{pod_address(node)}/tcp/9222/p2p/{peer_id}")
    return True


def block(pod: str, number: str) -> Any:
    return rpc(pod, PORT, "eth_getBlockByNumber", number, False)


def latest_blocks() -> list[Any]:
    return [block(client, "latest") for client in CLIENTS]


def wait_for_blocks() -> None:
    """Waits until every execution client has a block whose timestamp is later than this call."""
    now = time.time()
    wait_until(
        "all execution clients receive new blocks",
        lambda: all(int(latest["timestamp"], 16) > now for latest in latest_blocks()),
    )


def expect_blocks_kept(earlier_blocks: list[Any]) -> None:
    """Checks that the chain continues, and that no execution client has replaced one of these blocks."""
    wait_for_blocks()
    for client, earlier in itertools.product(CLIENTS, earlier_blocks):
        is_kept = block(client, earlier["number"])["hash"] == earlier["hash"]
        expect(is_kept, f"{client} still has block {int(earlier['number'], 16)}")


def crash_clients() -> Any:
    """Kills all execution clients, which lose their last blocks and restart. Returns a published block that they have lost."""
    # The disk that survives is a copy from some blocks earlier.
    for client in CLIENTS:
        signal_client(client, "STOP")
        subprocess.run(["cp", "-a", client_dir(client) / "geth", client_dir(client) / "disk"], check=True)
        signal_client(client, "CONT")
    lost_number = max(int(latest["number"], 16) for latest in latest_blocks()) + LOST_BLOCK_COUNT
    # The last block of the log may be left to op-conductor.
    wait_until("the chain advances", lambda: all(block(client, hex(lost_number + 1)) for client in CLIENTS))
    lost_block = block(CLIENTS[0], hex(lost_number))

    for client in CLIENTS:
        signal_client(client, "STOP")
    for client in CLIENTS:
        shutil.rmtree(client_dir(client) / "geth")
        (client_dir(client) / "disk").rename(client_dir(client) / "geth")
        signal_client(client, "KILL")
    wait_until("the execution clients have restarted", latest_blocks)
    connect_clients()
    return lost_block


def client_dir(client: str) -> Path:
    """Returns the data directory of an execution client on the node."""
    return volume_dir(f"data-{client}")


def signal_client(client: str, signal: str) -> None:
    container = get_pod(client)["status"]["containerStatuses"][0]["containerID"].removeprefix("containerd://")
    subprocess.run(["ctr", "--namespace", "k8s.io", "task", "kill", "--signal", f"SIG{signal}", container], check=True)


class GapMonitor:
    """Measures the longest time without a new block on any execution client, for the duration of a `with` block."""

    def __init__(self) -> None:
        self.longest_seconds = 0.0
        self._addresses: dict[str, str] = {}
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._watch)

    def __enter__(self) -> "GapMonitor":
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()

    def _watch(self) -> None:
        highest = 0
        last_block_time = time.monotonic()
        while not self._stop.wait(0.2):
            height = max(self._height(client) for client in CLIENTS)
            now = time.monotonic()
            self.longest_seconds = max(self.longest_seconds, now - last_block_time)
            if height > highest:
                highest = height
                last_block_time = now

    def _height(self, client: str) -> int:
        try:
            if client not in self._addresses:
                self._addresses[client] = pod_address(client)
            # The address of a deleted pod does not respond, and waiting for it would count as a gap.
            return int(rpc_at(self._addresses[client], PORT, "eth_blockNumber", timeout=0.5), 16)
        except Unavailable:
            self._addresses.pop(client, None)
            return 0
