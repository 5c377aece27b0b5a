"""Isolates the cluster from the host, in new namespaces and cgroups.

The command that `run` starts is process 1 of its PID namespace. When that process exits, the kernel ends all other
processes in the namespace, and their mounts and network disappear with them.
"""

import os
import shlex
import subprocess
import time
from pathlib import Path

import paths

CGROUP_ROOT = Path("/sys/fs/cgroup")
UNSHARE = "unshare --pid --mount --net --uts --ipc --fork --kill-child --mount-proc --propagation private"

# The kubelet requires these kernel settings, which no namespace isolates.
KUBELET_SYSCTLS = {
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1_000_000,
    "kernel/keys/root_maxbytes": 25_000_000,
}


def run(command: list[str], environment: dict[str, str]) -> int:
    """Runs a command in a new sandbox, removes the sandbox, and returns the exit status."""
    cgroups = [parent / f"kubernetes-test-{os.getpid()}" for parent in parent_cgroups()]
    try:
        for cgroup in cgroups:
            create_cgroup(cgroup)
        # Only process 1 joins the cgroups, and it then makes them the root of a cgroup namespace.
        join = "".join(f"echo 0 >{shlex.quote(str(cgroup / 'cgroup.procs'))}; " for cgroup in cgroups)
        script = f"{join} exec unshare --cgroup {shlex.join(command)}"
        # If it is interrupted, `subprocess.run` kills unshare, which kills process 1.
        arguments = [*UNSHARE.split(), "sh", "-ec", script]
        return subprocess.run(arguments, env=environment, stdin=subprocess.DEVNULL, check=False).returncode
    finally:
        for cgroup in cgroups:
            remove_cgroup(cgroup)


def has_cgroup_v2() -> bool:
    return (CGROUP_ROOT / "cgroup.controllers").exists()


def cgroup_v1_hierarchies() -> dict[str, str]:
    """Returns the cgroup of this process in each version 1 hierarchy, by the controllers of the hierarchy."""
    rows = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines()]
    return {controllers: cgroup for _, controllers, cgroup in rows if controllers}


def hierarchy_dir(controllers: str) -> Path:
    return CGROUP_ROOT / controllers.removeprefix("name=")


def parent_cgroups() -> list[Path]:
    if has_cgroup_v2():
        # In version 2, a cgroup that contains processes cannot pass controllers on, unless it is the root.
        return [CGROUP_ROOT]
    return [hierarchy_dir(controllers) / cgroup.lstrip("/") for controllers, cgroup in cgroup_v1_hierarchies().items()]


def create_cgroup(cgroup: Path) -> None:
    cgroup.mkdir()
    if has_cgroup_v2():
        return
    # A new version 1 cpuset accepts no process until it has CPUs and memory nodes.
    for name in ["cpuset.cpus", "cpuset.mems"]:
        if (cgroup / name).exists():
            (cgroup / name).write_text((cgroup.parent / name).read_text())


def remove_cgroup(cgroup: Path) -> None:
    """Removes a cgroup and its descendants, as soon as their processes have exited."""
    deadline = time.monotonic() + 60
    while cgroup.exists():
        try:
            for directory, _, _ in os.walk(cgroup, topdown=False):
                os.rmdir(directory)
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)


def isolate_file_systems() -> None:
    """Hides every path of the host that the kubelet or containerd would change. Only process 1 of a sandbox may call this."""
    if os.getpid() != 1:
        raise SystemExit("error: this program must be started by run.py")
    remount_sys()
    mount("-t", "tmpfs", "tmpfs", "/run")
    for directory in ["/var/lib", "/var/log"]:
        replacement = paths.STATE / "root" / directory.lstrip("/")
        replacement.mkdir(parents=True)
        mount("--bind", str(replacement), directory)
    for name, value in KUBELET_SYSCTLS.items():
        cover_file(Path("/proc/sys") / name, f"{value}\n")
    # The kubelet shares its mounts with the containers. The mounts are already detached from those of the host.
    mount("--make-rshared", "/")


def remount_sys() -> None:
    """Mounts /sys again, so that it shows only the network and the cgroups of the sandbox."""
    is_v2 = has_cgroup_v2()
    subprocess.run(["umount", "--recursive", "/sys"], check=True)
    mount("-t", "sysfs", "sysfs", "/sys")
    if is_v2:
        mount("-t", "cgroup2", "cgroup2", str(CGROUP_ROOT))
        delegate_controllers()
        return
    mount("-t", "tmpfs", "tmpfs", str(CGROUP_ROOT))
    for controllers in cgroup_v1_hierarchies():
        hierarchy_dir(controllers).mkdir()
        options = f"none,{controllers}" if controllers.startswith("name=") else controllers
        mount("-t", "cgroup", "-o", options, "cgroup", str(hierarchy_dir(controllers)))


def delegate_controllers() -> None:
    """Empties the sandbox's top cgroup, so that its controllers can be enabled for the pods."""
    leaf = CGROUP_ROOT / "node"
    leaf.mkdir()
    (leaf / "cgroup.procs").write_text("0")
    controllers = (CGROUP_ROOT / "cgroup.controllers").read_text().split()
    (CGROUP_ROOT / "cgroup.subtree_control").write_text(" ".join(f"+{name}" for name in controllers))


def cover_file(file: Path, content: str) -> None:
    """Makes an existing file appear to have other content inside the sandbox."""
    if file.exists():
        replacement = paths.STATE / "root" / file.name
        replacement.write_text(content)
        mount("--bind", str(replacement), str(file))


def mount(*arguments: str) -> None:
    subprocess.run(["mount", *arguments], check=True)
