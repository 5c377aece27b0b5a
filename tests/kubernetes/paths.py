"""The files and directories that the parts of the test share. run.py passes the variables on to its child processes."""

import os
from pathlib import Path

TEST_DIR = Path(__file__).resolve().parent
REPOSITORY = TEST_DIR.parent.parent
FIXTURES = TEST_DIR / "fixtures"


def path_from_environment(variable: str, default: Path) -> Path:
    return Path(os.environ.get(variable, default)).resolve()


# The op-conductor-init under test.
PROGRAM = path_from_environment("PROGRAM", REPOSITORY / "target/debug/op-conductor-init")
# The directory with op-conductor, op-node and op-geth.
ORACLE_BIN = path_from_environment("ORACLE_BIN", REPOSITORY / "oracle/bin")
WORK_DIR = path_from_environment("KUBERNETES_TEST_DIR", REPOSITORY / "target/kubernetes")

# The downloaded programs, which are kept between runs.
PROGRAMS = WORK_DIR / "programs"
# The files of one run. The next run deletes them.
STATE = WORK_DIR / "state"
IMAGES = STATE / "images"
LOGS = STATE / "logs"
PKI = STATE / "pki"
VOLUMES = STATE / "volumes"
KUBECONFIG = STATE / "kubeconfig"
# The directory in which the guide's commands run. It has a copy of deploy/kubernetes.
WORKSTATION = STATE / "workstation"
