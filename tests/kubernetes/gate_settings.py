"""Compares the settings that `gate` reads from Kubernetes objects with those that real pods get.

The sandbox cannot reach Docker. The scenario therefore only saves files, and run.py passes them to `gate` afterwards.
"""

import json
import shutil
import string
import subprocess

import deployment
import guide
import images
import paths
from kube import expect, get_pod, kubectl, wait_until

SECTION = "Settings of a running op-conductor"
SAVED = paths.STATE / "settings"
# The pods of this file run other programs than op-conductor, so that they print their environment and their arguments.
ACCEPT_FIXTURE = "--accept=untested:entrypoint"


def save_settings() -> None:
    """The guide's command prints the settings of a server, and the kubelet resolves references as `gate` does."""
    deployment.require_cluster()
    SAVED.mkdir(exist_ok=True)
    shutil.copy(paths.REPOSITORY / "deploy/print-settings.sh", paths.WORKSTATION)
    guide.run(SECTION, "kubectl exec")
    shutil.copy(paths.WORKSTATION / "settings.list", SAVED / "server.list")
    (SAVED / "server.yaml").write_text(kubectl("kustomize", str(deployment.MANIFESTS)))

    template = string.Template((paths.FIXTURES / "layered-settings.yaml").read_text())
    image = images.kustomized_image("busybox")
    printed = ""
    for program in ["env", "echo"]:
        # Only the second pod gets the arguments, because `env` would take them for its own.
        arguments = '["--raft.snapshot-interval=$(SECONDS)s", --pprof.port, "$(PORT)"]' if program == "echo" else "[]"
        objects = template.safe_substitute(image=image, program=program, arguments=arguments)
        printed += run_pod(objects)
    (SAVED / "layered.yaml").write_text(objects)
    lines = [line for line in printed.splitlines() if line.startswith(("OP_CONDUCTOR_", "--"))]
    (SAVED / "layered.list").write_text("\n".join(lines))


def run_pod(objects: str) -> str:
    """Creates the objects, and returns the output of their pod."""
    kubectl("create", "--filename", "-", stdin=objects)
    wait_until("the pod has ended", lambda: get_pod("layered-settings")["status"]["phase"] == "Succeeded")
    output = kubectl("logs", "layered-settings")
    kubectl("delete", "--filename", "-", stdin=objects)
    return output


def compare_saved_settings() -> None:
    """Checks that `gate` applies the same settings from the objects and from what their pods got."""
    for name, flags, least_count in [("server", [], 4), ("layered", [ACCEPT_FIXTURE], 12)]:
        from_objects = applied_settings(f"{name}.yaml", flags)
        from_pod = applied_settings(f"{name}.list", [] if name == "server" else ["--accept=untested:required-flags"])
        print(f"gate applies from {name}.yaml: {' '.join(from_objects)}")
        expect(from_objects == from_pod, f"gate applies what the pod got: {' '.join(from_pod)}")
        expect(len(from_pod) >= least_count, f"gate applies at least {least_count} settings")


def applied_settings(file: str, flags: list[str]) -> list[str]:
    command = [str(paths.PROGRAM), "gate", "--sample", "--checks=none", "--json", f"--conductor-settings={SAVED / file}", *flags]
    command += ["--target=v0.9.4"]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    expect(result.returncode == 0, f"gate passes with {file}:\n{result.stdout}{result.stderr}")
    return sorted(json.loads(result.stdout)["targets"][0]["applied_settings"])
