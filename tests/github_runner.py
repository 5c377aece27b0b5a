#!/usr/bin/env python3
"""Runs one job of a GitHub workflow on this host, with the working directory as its workspace.

Usage: github_runner.py WORKFLOW JOB ACTION_DIR CACHE_DIR

ACTION_DIR stands for OWNER/op-conductor-init@REF, and CACHE_DIR for GitHub's cache, with one file for each key. The event is a
pull request, and GITHUB_SERVER_URL comes from the environment. The runner implements only what the files in docs/ci use, and
raises an exception for an unknown action, context or step id. It does not model the scopes of caches, or restore-keys.
"""
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import yaml

OWN_ACTION = "OWNER/op-conductor-init@REF"
# The host already has the checkout and Go.
IGNORED_ACTIONS = ("actions/checkout@", "actions/setup-go@")
TOKEN = re.compile(r"'[^']*'|&&|\|\||[=!]=|\w+\(\)|[\w.-]+|\S")
OPERATORS = {"&&": "and", "||": "or", "!": "not", "==": "==", "!=": "!=", "(": "(", ")": ")"}


class Scope:
    """The contexts that the steps of a job, or of a composite action, can read."""

    def __init__(self, values):
        self.values = dict(values)
        self.has_failed = False

    def look_up(self, name):
        functions = {"always()": True, "cancelled()": False, "success()": not self.has_failed}
        if name in functions:
            return functions[name]
        step, separator, _ = name.partition(".outputs.")
        if separator and f"{step}.outcome" in self.values:
            return self.values.get(name, "")
        return self.values[name]

    def evaluate(self, expression):
        words = []
        for token in TOKEN.findall(expression):
            if token in OPERATORS:
                words.append(OPERATORS[token])
            elif token.startswith("'"):
                words.append(repr(token[1:-1]))
            else:
                words.append(repr(self.look_up(token)))
        return eval(" ".join(words))

    def expand(self, text):
        return re.sub(r"\$\{\{(.*?)\}\}", lambda match: str(self.evaluate(match[1])), str(text))

    def should_run(self, step):
        condition = step.get("if", "success()").strip().removeprefix("${{").removesuffix("}}")
        # GitHub adds success() to a condition that calls no status function.
        if "()" not in condition:
            condition = f"success() && ({condition})"
        return self.evaluate(condition)


class Runner:
    """The state that lasts for a whole job."""

    def __init__(self, job, action_dir, cache_dir, temp_dir):
        self.action_dir = action_dir
        self.cache_dir = cache_dir
        self.temp_dir = temp_dir
        self.artifact_names: set[str] = set()
        self.contexts = {
            "runner.temp": str(temp_dir),
            "github.action_repository": "OWNER/op-conductor-init",
            "github.event_name": "pull_request",
            "github.ref_name": "1/merge",
            "github.event.repository.default_branch": "main",
        }
        self.environment = {
            "RUNNER_OS": "Linux",
            "RUNNER_ARCH": "X64",
            **os.environ,
            "RUNNER_TEMP": str(temp_dir),
            "GITHUB_JOB": job,
            "GITHUB_ACTION_PATH": str(action_dir),
            "GITHUB_OUTPUT": str(temp_dir / "output"),
            "GITHUB_PATH": str(temp_dir / "path"),
            "GITHUB_STEP_SUMMARY": str(temp_dir / "summary"),
        }

    def run_steps(self, steps, values):
        """Runs the steps, prints the outcome of each, and returns whether none has failed."""
        scope = Scope(values)
        for step in steps:
            outputs = {}
            if not scope.should_run(step):
                outcome = "skipped"
            elif self.run_step(step, scope, outputs):
                outcome = "success"
            else:
                outcome = "failure"
                scope.has_failed = True
            print(f"{outcome}: {step.get('name') or step.get('uses') or step['run']}", flush=True)
            if "id" in step:
                scope.values[f"steps.{step['id']}.outcome"] = outcome
                for name, value in outputs.items():
                    scope.values[f"steps.{step['id']}.outputs.{name}"] = value
        return not scope.has_failed

    def run_step(self, step, scope, outputs):
        """Runs one step, adds its outputs to `outputs`, and returns whether it succeeded."""
        if "run" in step:
            return self.run_script(step, scope, outputs)
        action = step["uses"]
        inputs = {name: scope.expand(value) for name, value in step.get("with", {}).items()}
        if action == OWN_ACTION:
            return self.run_own_action(inputs)
        if action.startswith("actions/cache/restore@"):
            entry = self.cache_dir / inputs["key"]
            if entry.exists():
                Path(inputs["path"]).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(entry, inputs["path"])
                outputs["cache-hit"] = "true"
        elif action.startswith("actions/cache/save@"):
            shutil.copy(inputs["path"], self.cache_dir / inputs["key"])
        elif action.startswith("actions/upload-artifact@"):
            # The reports stay in the workspace. GitHub refuses a name that the run has already used.
            if inputs["name"] in self.artifact_names:
                return False
            self.artifact_names.add(inputs["name"])
            print(f"artifact: {inputs['name']}", flush=True)
        elif not action.startswith(IGNORED_ACTIONS):
            raise ValueError(f"unknown action {action}")
        return True

    def run_own_action(self, inputs):
        action = yaml.safe_load((self.action_dir / "action.yml").read_text())
        values = dict(self.contexts)
        for name, definition in action["inputs"].items():
            values[f"inputs.{name}"] = inputs.get(name, definition["default"])
        return self.run_steps(action["runs"]["steps"], values)

    def run_script(self, step, scope, outputs):
        output_file = self.temp_dir / "output"
        path_file = self.temp_dir / "path"
        output_file.write_text("")
        path_file.write_text("")
        variables = {name: scope.expand(value) for name, value in step.get("env", {}).items()}
        command = ["bash", "--noprofile", "--norc", "-eo", "pipefail", "-c", scope.expand(step["run"])]
        status = subprocess.call(command, env=self.environment | variables)

        outputs.update(line.split("=", 1) for line in output_file.read_text().splitlines())
        for directory in path_file.read_text().splitlines():
            self.environment["PATH"] = f"{directory}:{self.environment['PATH']}"
        return status == 0


def main():
    workflow, job, action_dir, cache_dir = sys.argv[1:]
    steps = yaml.safe_load(Path(workflow).read_text())["jobs"][job]["steps"]
    with tempfile.TemporaryDirectory() as temp_dir:
        runner = Runner(job, Path(action_dir).resolve(), Path(cache_dir).resolve(), Path(temp_dir))
        return 0 if runner.run_steps(steps, runner.contexts) else 1


if __name__ == "__main__":
    sys.exit(main())
