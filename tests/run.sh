#!/usr/bin/env bash
# Runs the tests from a fresh clone. tests/README.md describes the tiers.
set -euo pipefail
cd "$(dirname "$0")/.."

source tests/runner/steps.sh
source tests/runner/prerequisites.sh
source tests/runner/docker.sh
source tests/runner/seeds.sh
source tests/runner/tiers.sh

RAFT_VERSIONS=(1.6.1 1.7.1 1.7.3 1.8.0)

usage() {
    cat <<'END'
Usage: tests/run.sh [--extended]

Without an option, runs the tests of `cargo test` and the round trip with real hashicorp/raft and op-conductor.
With --extended, runs all other tests, and must run as root.

Exit status: 0 if everything passed, 1 if a step failed, 2 if a prerequisite is missing.
END
}

# build_everything GO_TARGET...: builds the Go programs (see oracle/build.sh) and the Rust tests in parallel.
build_everything() {
    start_background_step "build the Go programs" oracle/build.sh "$@"
    step "build the tests" build_tests
    finish_background_step
}

run_default_tiers() {
    cat <<'END'
Running tiers 1 and 2: the tests of `cargo test`, then the round trip with real hashicorp/raft and op-conductor.
This takes about 20 minutes on two cores, half of it for the first build.
It needs Go and Docker. As root on Debian, it installs and starts them. Without them, run `cargo test`.
END
    need_round_trip_prerequisites
    step "remove Docker objects of interrupted runs" remove_leftovers
    build_everything "${RAFT_VERSIONS[@]}" op-conductor:v0.9.4 stub

    step "unit, integration and model tests" run_tier_1_tests
    step "doc tests" cargo_test --quiet --doc
    step "round trip: the first election" run_tests --test round_trip --
    step "round trip: Go's files, Raft and op-conductor" run_round_trip_oracle_tests
    step "nothing left in Docker" check_no_leftovers
    finish_tests tests
}

run_extended_tier() {
    cat <<'END'
Running tier 3: the op-node and op-geth stack, older releases, pods, FUSE, crash injection, shells, matrices and random runs.
This takes about an hour on two cores, and longer if tests/run.sh has not built the tests yet.
It needs root, Go, Docker, FUSE and the programs listed in tests/README.md. On Debian, it installs what is missing.
END
    need_extended_prerequisites
    step "remove Docker objects of interrupted runs" remove_leftovers
    # The tests build two older releases of op-conductor on first use, which takes three to four minutes.
    build_everything "${RAFT_VERSIONS[@]}" op-conductor:v0.9.4 op-node op-geth payments payload

    export HOSTILE_COUNT=6000 SALVAGE_COUNT=168
    start_background_step "tests on a real chain" tests/runner/real-chain.sh
    step "tests that need root or other programs" run_ignored_tests
    step "long random runs" run_long_random_tests
    step "tests against the real programs" run_remaining_oracle_tests
    finish_background_step
    step "nothing left in Docker" check_no_leftovers
    echo "These tests run only on request (see tests/README.md): ${MANUAL_TESTS[*]} $PROFILE_TESTS*"
    report_seeds
    finish_tests extended
}

case "$*" in
"") run_default_tiers ;;
--extended) run_extended_tier ;;
-h | --help) usage ;;
*)
    usage >&2
    exit 2
    ;;
esac
