"""Process 1 of the sandbox. It starts a single-node Kubernetes cluster, and then runs the scenarios.

No network link leaves the sandbox. There is no kube-proxy, so the API server listens directly on the address of its
service, and all other services must be headless. Like a workstation, the node cannot resolve the names of pods.
"""

import json
import os
import shlex
import socket
import string
import subprocess
import sys
import time

import images
import paths
import sandbox
from kube import API_ADDRESS, create, kubectl, succeeds, wait_until

NODE_ADDRESS = "10.244.0.1"
SERVICE_NETWORK = "10.96.0.0/24"
# A volume is never reused, so there must be one for each claim of a whole run.
VOLUME_COUNT = 60
KEEP_SECONDS = 3600


def run(command: str) -> None:
    subprocess.run(shlex.split(command), cwd=paths.PKI, check=True, capture_output=True)


def start(command: str) -> None:
    """Starts a daemon, which runs until the sandbox ends."""
    arguments = shlex.split(command)
    with open(paths.LOGS / f"{arguments[0]}.log", "w") as log:
        subprocess.Popen(arguments, cwd=paths.STATE, stdout=log, stderr=log)


def configure_network() -> None:
    socket.sethostname("node")
    run("ip link set lo up")
    run(f"ip address add {API_ADDRESS}/32 dev lo")
    # Without a fixed MAC address, the bridge would change its address whenever a pod comes or goes.
    run("ip link add cni0 address 02:00:00:00:00:01 type bridge")
    run(f"ip address add {NODE_ADDRESS}/24 dev cni0")
    run("ip link set cni0 up")


def create_credentials() -> None:
    """Creates a CA, and one certificate that serves as the identity of the administrator and of all components."""
    request = "openssl req -x509 -newkey rsa:2048 -nodes -days 2"
    run(f"{request} -subj /CN=test-ca -keyout ca.key -out ca.crt -addext keyUsage=keyCertSign")
    run(
        f"{request} -subj /O=system:masters/CN=admin -CA ca.crt -CAkey ca.key -keyout admin.key -out admin.crt"
        f" -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:{API_ADDRESS}"
    )
    run("openssl genrsa -out service-accounts.key 2048")


def write_configuration() -> None:
    values = {
        "api_address": API_ADDRESS,
        "node_address": NODE_ADDRESS,
        "service_network": SERVICE_NETWORK,
        "pause_image": images.PAUSE_IMAGE,
        "programs": paths.PROGRAMS,
        "state": paths.STATE,
    }
    for template in (paths.FIXTURES / "node").iterdir():
        (paths.STATE / template.name).write_text(string.Template(template.read_text()).substitute(values))


def start_components() -> None:
    start("containerd --config containerd.toml")
    start("etcd --data-dir etcd --unsafe-no-fsync")
    start(
        f"kube-apiserver --etcd-servers=http://localhost:2379 --secure-port=443 --advertise-address={NODE_ADDRESS}"
        f" --service-cluster-ip-range={SERVICE_NETWORK} --authorization-mode=RBAC --client-ca-file=pki/ca.crt"
        " --tls-cert-file=pki/admin.crt --tls-private-key-file=pki/admin.key"
        " --kubelet-client-certificate=pki/admin.crt --kubelet-client-key=pki/admin.key"
        " --kubelet-preferred-address-types=InternalIP --service-account-issuer=https://kubernetes.default.svc"
        " --service-account-key-file=pki/service-accounts.key --service-account-signing-key-file=pki/service-accounts.key"
    )
    wait_until("the API server is ready", lambda: succeeds("get", "--raw", "/readyz"))
    common = "--kubeconfig=kubeconfig --leader-elect=false --secure-port=0"
    start(f"kube-scheduler {common}")
    start(
        f"kube-controller-manager {common} --root-ca-file=pki/ca.crt --flex-volume-plugin-dir=/var/lib/volume-plugins"
        " --service-account-private-key-file=pki/service-accounts.key"
    )
    start(f"kubelet --config=kubelet.yaml --kubeconfig=kubeconfig --node-ip={NODE_ADDRESS}")
    start(f"coredns -conf {shlex.quote(str(paths.STATE))}/Corefile")


def import_images() -> None:
    for archive in paths.IMAGES.iterdir():
        run(f"ctr --namespace k8s.io images import {shlex.quote(str(archive))}")
        archive.unlink()


def create_volumes() -> None:
    template = string.Template((paths.FIXTURES / "volume.yaml").read_text())
    manifests = [(paths.FIXTURES / "storage-class.yaml").read_text()]
    for number in range(VOLUME_COUNT):
        directory = paths.VOLUMES / f"volume-{number}"
        # A new ext4 volume has this directory, which only root can read.
        (directory / "lost+found").mkdir(mode=0o700, parents=True)
        manifests.append(template.substitute(name=directory.name, path=json.dumps(str(directory))))
    create("---\n".join(manifests))


def start_cluster() -> None:
    paths.LOGS.mkdir()
    paths.PKI.mkdir()
    sandbox.isolate_file_systems()
    configure_network()
    create_credentials()
    write_configuration()
    start_components()
    import_images()
    create_volumes()
    wait_until("the node is ready", lambda: succeeds("wait", "--for=condition=Ready", "node/node", "--timeout=1s"))
    wait_until("pods can be created", lambda: succeeds("get", "serviceaccount", "default"))
    kubectl("label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")


def run_and_reap(command: list[str]) -> int:
    """Runs a command and returns its exit status. Meanwhile, it reaps the orphans that process 1 inherits."""
    child = os.posix_spawnp(command[0], command, os.environ)
    while True:
        (pid, status) = os.wait()
        if pid == child:
            return os.waitstatus_to_exitcode(status)


def main() -> int:
    started = time.monotonic()
    start_cluster()
    print(f"Kubernetes is ready after {time.monotonic() - started:.0f} s. Logs: {paths.LOGS}")
    exit_status = run_and_reap([sys.executable, str(paths.TEST_DIR / "runner.py"), *sys.argv[1:]])
    if "KEEP_CLUSTER" in os.environ:
        print("The cluster keeps running until Ctrl-C. tests/kubernetes/README.md shows how to enter it.")
        run_and_reap(["sleep", str(KEEP_SECONDS)])
    return exit_status


if __name__ == "__main__":
    sys.exit(main())
