#!/usr/bin/env bash
# Checks what is built without the `gate` feature: the README's main command, lints, the tests and the fuzz targets.
# Usage: .ci/check-default-build.sh [--low-priority]
set -euo pipefail
cd "$(dirname "$0")/.."

source tests/runner/steps.sh

# A separate directory keeps this build from replacing the program that concurrent tests run.
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$PWD/target}/default-build

# Linux divides CPU time between sessions first, so the nice value of this process alone is not enough. The caller must
# have started this script in a session of its own.
lower_priority() {
    renice -n 19 -p $$ >/dev/null
    { echo 19 >/proc/self/autogroup; } 2>/dev/null || true
}

# Runs the `cargo run -- generate` command exactly as README.md shows it, and verifies the result.
run_readme_command() {
    local command
    command=$(sed -n '/^cargo run -- generate/,/^```/p' README.md | sed '/^```/,$d')
    if [ -z "$command" ]; then
        echo "README.md has no command that starts with: cargo run -- generate" >&2
        return 1
    fi
    OP_CONDUCTOR_INIT_OUTPUT_DIR="$SCRATCH/raft-state" bash -c "$command" >/dev/null
    cargo run --quiet -- verify --state-dir "$SCRATCH/raft-state"
}

if [ "${1:-}" = --low-priority ]; then
    lower_priority
fi
step "the README's main command" run_readme_command
step "clippy without the gate feature" cargo clippy --quiet -- -D warnings
step "the tests compile without the gate feature" cargo check --quiet --tests
step "the fuzz targets compile" cargo check --quiet --manifest-path fuzz/.package/Cargo.toml --bins --examples
finish_checks
