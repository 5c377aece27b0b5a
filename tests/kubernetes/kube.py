"""Access to the test cluster: kubectl, the state of pods, JSON-RPC calls, and waiting for conditions."""

import functools
import http.client
import json
import ssl
import subprocess
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

import paths

API_ADDRESS = "10.96.0.1"
# This limit only ends a test that would otherwise hang. It leaves room for a busy host and for restart delays.
TIMEOUT_SECONDS = 360


class Failure(Exception):
    """An expectation of the test is not met."""


class Unavailable(Failure):
    """A pod or its RPC server gives no result. `wait_until` tries again."""


def expect(condition: bool, expectation: str) -> None:
    if not condition:
        raise Failure(f"expected that {expectation}")


def wait_until(expectation: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    last_error = ""
    while time.monotonic() < deadline:
        try:
            if condition():
                return
        except Unavailable as error:
            last_error = f" (last error: {error})"
        time.sleep(1)
    raise Failure(f"timed out waiting until {expectation}{last_error}")


def run_kubectl(arguments: tuple[str, ...], stdin: str = "") -> subprocess.CompletedProcess[str]:
    command = ["kubectl", "--kubeconfig", str(paths.KUBECONFIG), *arguments]
    return subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)


def kubectl(*arguments: str, stdin: str = "") -> str:
    result = run_kubectl(arguments, stdin)
    if result.returncode != 0:
        raise Failure(f"kubectl {' '.join(arguments)}: {result.stderr}")
    return result.stdout


def succeeds(*arguments: str) -> bool:
    """Returns whether a kubectl command exits with status 0."""
    return run_kubectl(arguments).returncode == 0


def create(manifests: str) -> None:
    kubectl("create", "--filename", "-", stdin=manifests)


@functools.cache
def tls_context() -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=paths.PKI / "ca.crt")
    context.load_cert_chain(paths.PKI / "admin.crt", paths.PKI / "admin.key")
    return context


def get_pod(name: str) -> Any:
    """Returns a pod. The test polls pods often, so this function avoids the cost of starting kubectl."""
    url = f"https://{API_ADDRESS}/api/v1/namespaces/default/pods/{name}"
    try:
        with urllib.request.urlopen(url, context=tls_context(), timeout=30) as response:
            return json.load(response)
    except OSError as error:
        raise Unavailable(f"pod {name}: {error}") from error


def pod_address(name: str) -> str:
    address: str | None = get_pod(name)["status"].get("podIP")
    if address is None:
        raise Unavailable(f"pod {name} has no address")
    return address


def volume_dir(claim: str) -> Path:
    return paths.VOLUMES / kubectl("get", "pvc", claim, "--output=jsonpath={.spec.volumeName}")


def is_ready(name: str) -> bool:
    conditions = get_pod(name)["status"].get("conditions", [])
    return any(condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions)


def has_failed_init_container(name: str) -> bool:
    statuses = get_pod(name)["status"].get("initContainerStatuses", [])
    return any(status["restartCount"] > 0 and not status["ready"] for status in statuses)


def rpc(pod: str, port: int, method: str, *parameters: object) -> Any:
    return rpc_at(pod_address(pod), port, method, *parameters)


def rpc_at(address: str, port: int, method: str, *parameters: object, timeout: float = 3) -> Any:
    body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters}).encode()
    request = urllib.request.Request(f"http://{address}:{port}", body, {"Content-Type": "application/json"})
    try:
        with urllib.request.urlopen(request, timeout=timeout) as response:
            reply = json.load(response)
    except (OSError, http.client.HTTPException) as error:
        raise Unavailable(f"{method} at {address}: {error}") from error
    if "error" in reply:
        raise Unavailable(f"{method} at {address}: {reply['error']}")
    return reply["result"]
