#!/usr/bin/env bash
# Runs clippy and rustdoc.
# Usage: .ci/check-rust.sh [--low-priority]
set -euo pipefail
cd "$(dirname "$0")/.."

source tests/runner/steps.sh

# A separate directory keeps these builds from blocking those of concurrent tests.
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$PWD/target}/checks

check_rustdoc() {
    # With --examples, the dependencies get the same features as in the clippy step, so few are compiled again.
    RUSTDOCFLAGS="-D warnings" cargo doc --quiet --no-deps --all-features --package op-conductor-init --lib --examples
}

if [ "${1:-}" = --low-priority ]; then
    # At the lowest priority, a slow host would leave these builds for the end, where they use only one core.
    set_priority 10
fi
step "clippy" cargo clippy --quiet --all-targets --all-features -- -D warnings
step "rustdoc" check_rustdoc
step "clippy without the gate feature" cargo clippy --quiet --lib --bins --tests -- -D warnings
finish_checks
