#!/usr/bin/env bash
# Checks what is built without the `gate` feature: lints, the tests and the fuzz targets.
# Usage: .ci/check-rust.sh [--low-priority]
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

if [ "${1:-}" = --low-priority ]; then
    lower_priority
fi
step "clippy without the gate feature" cargo clippy --quiet -- -D warnings
step "the tests compile without the gate feature" cargo check --quiet --tests
step "the fuzz targets compile" cargo check --quiet --manifest-path fuzz/.package/Cargo.toml --bins --examples
finish_checks
