"""Runs the scenarios that are named in the arguments, or all of them, inside the sandbox."""

import shutil
import sys
import time
import traceback

import deployment
import guide
import paths
from kube import run_kubectl
from scenarios import SCENARIOS


def run_scenario(name: str) -> bool:
    print(f"{name} ...")
    started = time.monotonic()
    try:
        SCENARIOS[name]()
    except Exception:
        traceback.print_exc(file=sys.stdout)
        print(run_kubectl(("get", "pods", "--output=wide")).stdout)
        save_pod_logs(name)
        print(f"{name}: FAILED after {time.monotonic() - started:.0f} s")
        return False
    print(f"{name}: ok ({time.monotonic() - started:.0f} s)")
    return True


def save_pod_logs(scenario: str) -> None:
    directory = paths.LOGS / scenario
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir()
    for pod in run_kubectl(("get", "pods", "--output=jsonpath={.items[*].metadata.name}")).stdout.split():
        log = run_kubectl(("logs", pod, "--all-containers", "--ignore-errors", "--timestamps")).stdout
        (directory / f"{pod}.log").write_text(log)


def main() -> int:
    names = sys.argv[1:] or list(SCENARIOS)
    failed = []
    for name in names:
        if not run_scenario(name):
            failed.append(name)
            deployment.discard_cluster()
    print(f"scenarios: {len(names) - len(failed)} passed, {len(failed)} failed {' '.join(failed)}".rstrip())

    is_complete_run = not failed and set(names) == set(SCENARIOS)
    untested = guide.unexecuted_blocks() if is_complete_run else []
    for block in untested:
        print(f"error: no scenario runs this block of '{block.section}':\n{block.commands}")
    return 1 if failed or untested else 0


if __name__ == "__main__":
    sys.exit(main())
