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
Usage: tests/run.sh [--extended | --merge-check | --deferred]

Without an option, runs the tests of `cargo test` and the round trip with real hashicorp/raft and op-conductor.
With --extended, runs all other tests, and must run as root.
--merge-check runs the part of --extended that CI runs, and --deferred runs the rest.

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

# run_extended_tier PART
run_extended_tier() {
    export TIER_3_PART=$1
    cat <<'END'
Running tier 3: the op-node and op-geth stack, older releases, pods, FUSE, crash injection, shells, matrices and random runs.
tests/README.md gives the time of each part. The whole tier takes more than an hour on two cores.
It needs root, Go, Docker, FUSE and the programs listed in tests/README.md. On Debian, it installs what is missing.
END
    need_extended_prerequisites
    step "remove Docker objects of interrupted runs" remove_leftovers
    # The tests build older releases of op-conductor on first use, which takes about two minutes for each.
    build_everything "${RAFT_VERSIONS[@]}" op-conductor:v0.9.4 op-node op-geth payments payload

    export HOSTILE_COUNT=6000 SALVAGE_COUNT=168
    start_background_step "tests on a real chain" tests/runner/real-chain.sh
    step "tests that need root or other programs" run_ignored_tests
    if [ "$TIER_3_PART" != merge-check ]; then
        step "long random runs" run_long_random_tests
    fi
    step "tests against the real programs" run_remaining_oracle_tests
    finish_background_step
    step "nothing left in Docker" check_no_leftovers
    echo "These tests run only on request (see tests/README.md): ${MANUAL_TESTS[*]} $PROFILE_TESTS*"
    report_seeds
    finish_tests extended
}

case "$*" in
"") run_default_tiers ;;
--extended) run_extended_tier all ;;
--merge-check | --deferred) run_extended_tier "${1#--}" ;;
-h | --help) usage ;;
*)
    usage >&2
    exit 2
    ;;
esac
