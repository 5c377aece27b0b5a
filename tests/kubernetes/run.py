#!/usr/bin/env python3
"""Tests deploy/kubernetes and its guide on a real single-node cluster, which runs in namespaces of its own."""

import argparse
import os
import shutil
import signal
import subprocess
import sys

sys.dont_write_bytecode = True

import gate_settings  # noqa: E402
import images  # noqa: E402
import paths  # noqa: E402
import sandbox  # noqa: E402
from scenarios import SCENARIOS  # noqa: E402

HOST_PROGRAMS = [
    "apt-get", "containerd", "ctr", "curl", "docker", "dpkg", "ip", "ldd", "micromamba", "openssl", "runc", "unshare",
]
ORACLE_PROGRAMS = ["op-conductor-v0.9.4", "op-node", "op-geth"]


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, epilog="scenarios: " + ", ".join(SCENARIOS))
    parser.add_argument("scenarios", nargs="*", metavar="SCENARIO", help="the scenarios to run (default: all)")
    parser.add_argument("--keep", action="store_true", help="keep the cluster until Ctrl-C, for at most an hour")
    arguments = parser.parse_args()
    for name in arguments.scenarios:
        if name not in SCENARIOS:
            parser.error(f"unknown scenario {name}; choose from {', '.join(SCENARIOS)}")
    return arguments


def missing_prerequisites() -> list[str]:
    if sys.platform != "linux":
        return ["Linux"]
    missing = [program for program in HOST_PROGRAMS if shutil.which(program) is None]
    if os.geteuid() != 0:
        missing.append("root privileges")
    files = [paths.PROGRAM] + [paths.ORACLE_BIN / name for name in ORACLE_PROGRAMS]
    return missing + [str(file) for file in files if not file.is_file()]


def cluster_environment() -> dict[str, str]:
    """Returns the whole environment of the cluster, so that the caller's kubeconfig and proxies cannot reach it."""
    return {
        "PATH": f"{paths.PROGRAMS / 'bin'}:{os.environ['PATH']}",
        "HOME": str(paths.STATE),
        "KUBECONFIG": str(paths.KUBECONFIG),
        "KUBERNETES_TEST_DIR": str(paths.WORK_DIR),
        "PROGRAM": str(paths.PROGRAM),
        "PYTHONDONTWRITEBYTECODE": "1",
        "PYTHONUNBUFFERED": "1",
    }


def main() -> int:
    arguments = parse_arguments()
    missing = missing_prerequisites()
    if missing:
        print(f"error: the test needs {', '.join(missing)}\nhint: see tests/kubernetes/README.md", file=sys.stderr)
        return 2

    # Both signals must unwind the stack, so that the sandbox is removed.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    subprocess.run([paths.TEST_DIR / "install-programs.sh", paths.PROGRAMS], check=True)
    if paths.STATE.exists():
        shutil.rmtree(paths.STATE)
    images.build_all()

    command = [sys.executable, str(paths.TEST_DIR / "node.py"), *arguments.scenarios]
    environment = cluster_environment()
    if arguments.keep:
        environment["KEEP_CLUSTER"] = "1"
    try:
        status = sandbox.run(command, environment)
        if (gate_settings.SAVED / "layered.list").exists():
            gate_settings.compare_saved_settings()
        return status
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
