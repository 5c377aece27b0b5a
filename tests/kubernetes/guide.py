"""Extracts the command blocks from the Kubernetes guide, runbook and rehearsal, and runs them."""

import os
import re
import subprocess
import textwrap
from dataclasses import dataclass

import paths
from kube import Failure, expect

TIMEOUT_SECONDS = 1800


@dataclass(frozen=True)
class Block:
    """A fenced `sh` block, and the heading of its section."""

    section: str
    commands: str


def parse_blocks(document: str) -> list[Block]:
    blocks = []
    section = ""
    for match in re.finditer(r"^#+ ([^\n]+)$|^ *```sh\n(.*?)^ *```$", document, re.MULTILINE | re.DOTALL):
        if match[1]:
            section = match[1]
        else:
            blocks.append(Block(section, textwrap.dedent(match[2])))
    return blocks


DOCUMENTS = ["docs/guides/kubernetes.md", "docs/runbooks/kubernetes.md"]
BLOCKS = [block for document in DOCUMENTS for block in parse_blocks((paths.REPOSITORY / document).read_text())]
REHEARSAL = "On Kubernetes"
REHEARSAL_PAGE = paths.REPOSITORY / "docs/guides/failover-rehearsal.md"
BLOCKS += [block for block in parse_blocks(REHEARSAL_PAGE.read_text()) if block.section == REHEARSAL]
KILL = "Kill the leader's op-conductor"
HALT_PAGE = paths.REPOSITORY / "docs/runbooks/chain-halted.md"
BLOCKS += [block for block in parse_blocks(HALT_PAGE.read_text()) if block.commands.startswith("kubectl")]
REFERENCE_PAGE = paths.REPOSITORY / "docs/reference/deployments.md"
BLOCKS += [block for block in parse_blocks(REFERENCE_PAGE.read_text()) if block.commands.startswith("kubectl")]
GATE_PAGE = paths.REPOSITORY / "docs/guides/upgrade-testing.md"
BLOCKS += [block for block in parse_blocks(GATE_PAGE.read_text()) if block.commands.startswith("kubectl")]
executed: set[Block] = set()


def run(section: str, containing: str = "", *, exit_status: int = 0, **variables: str) -> str:
    """Runs the only block of a section that contains a text, and returns its output.

    The block stops at the first command that fails. `variables` are those that the guide asks the reader to set.
    """
    return run_commands(take_commands(section, containing), exit_status, variables)


def assigned_value(section: str, variable: str) -> str:
    """Runs the block that sets a variable, and returns the value that the reader's shell would keep for later blocks."""
    return run_commands(take_commands(section, f"{variable}=") + f'printf %s "${variable}"\n', 0, {})


def take_commands(section: str, containing: str) -> str:
    """Returns the commands of the only block of a section that contains a text, and records the block as executed."""
    matches = [block for block in BLOCKS if block.section == section and containing in block.commands]
    expect(len(matches) == 1, f"one block in '{section}' contains '{containing}', but {len(matches)} do")
    executed.add(matches[0])
    # The manual prescribes this change for a script.
    return matches[0].commands.replace("|| break", "|| exit 1")


def run_commands(commands: str, exit_status: int, variables: dict[str, str]) -> str:
    with open(paths.LOGS / "guide.log", "a+") as transcript:
        transcript.write(f"\n{textwrap.indent(commands, '$ ')}")
        transcript.flush()
        start = transcript.tell()
        # On a timeout, `timeout` signals all processes of the block.
        result = subprocess.run(
            ["timeout", str(TIMEOUT_SECONDS), "bash", "-e", "-o", "pipefail", "-c", commands],
            cwd=paths.WORKSTATION,
            env=os.environ | variables,
            stdin=subprocess.DEVNULL,
            stdout=transcript,
            stderr=transcript,
            check=False,
        )
        transcript.seek(start)
        output = transcript.read()
    if result.returncode != exit_status:
        raise Failure(f"exit status {result.returncode} instead of {exit_status}:\n{commands}\n{output[-4000:]}")
    return output


def unexecuted_blocks() -> list[Block]:
    return [block for block in BLOCKS if block not in executed]
