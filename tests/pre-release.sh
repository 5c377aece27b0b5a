#!/usr/bin/env bash
# Runs the suites that .ci/run leaves out, and lists which ones passed, failed and could not run.
set -euo pipefail
cd "$(dirname "$0")/.."

source tests/runner/steps.sh
source tests/runner/prerequisites.sh
source tests/runner/docker.sh
source tests/runner/tiers.sh

SUITES=(deferred seeds state-simulation attack gate-defects templates fuzz-targets compose systemd kubernetes profiles)
RESULTS=()
NOT_RUN_COUNT=0

usage() {
    cat <<END
Usage: tests/pre-release.sh [SUITE...]

Runs the suites that .ci/run leaves out, or only some of them:
${SUITES[*]}

Most need root. Set OP_RETH and ROLLUP_BOOST to those programs to run their profiles.
OP_CONDUCTOR, OP_NODE and OP_BATCHER replace those programs with other builds.
With the last two, the op-reth profiles cross Lagoon.

Exit status: 0 if everything passed, 1 if a suite failed, and otherwise 2 if one could not run.
END
}

# run_suite NAME COMMAND...: records the result of a command, and sets SUITE_STATUS to its exit status.
run_suite() {
    local name=$1 requirement limit
    shift
    echo "==> $name"
    # An `if` or `||` here would disable `set -e` inside the function.
    set +e
    (
        set -e
        trap stop_docker_daemon EXIT
        "$@"
    ) 2>&1 | tee "$SCRATCH/suite.log"
    SUITE_STATUS=${PIPESTATUS[0]}
    set -e

    # Other programs exit with status 2 too, so a missing prerequisite must also be named.
    requirement=$(sed -En 's/^error: the tests? needs? //p' "$SCRATCH/suite.log" | tail -n 1)
    if [ "$SUITE_STATUS" = 0 ]; then
        limit=$(sed -n 's/^ *known limit: //p' "$SCRATCH/suite.log" | tail -n 1)
        RESULTS+=("passed   $name${limit:+, with a known limit: $limit}")
        PASSED_COUNT=$((PASSED_COUNT + 1))
    elif [ "$SUITE_STATUS" = 2 ] && [ -n "$requirement" ]; then
        RESULTS+=("not run  $name: needs $requirement")
        NOT_RUN_COUNT=$((NOT_RUN_COUNT + 1))
    else
        RESULTS+=("FAILED   $name: exit status $SUITE_STATUS")
        FAILED_COUNT=$((FAILED_COUNT + 1))
    fi
}

run_recipe() {
    need_rust
    has_program just || missing "just" "run: cargo install just"
    just "$1"
}

simulate_state() {
    is_root || missing "root, for file owners" "run the script as root"
    need strace
    run_recipe state-simulation
}

inject_faults() {
    is_root || missing "root, for mounts" "run the script as root"
    need python3
    need strace
    need mount
    need mkfs.xfs xfsprogs
    need mkfs.btrfs btrfs-progs
    run_recipe attack
}

test_gate_defects() {
    need_round_trip_prerequisites
    run_recipe gate-defects
}

test_templates() {
    need_round_trip_prerequisites
    need git
    need rsync
    need jq
    need python3 python3 python3-yaml
    python3 -c 'import yaml' || missing "PyYAML" "install the package python3-yaml"
    has_program gitlab-ci-local || has_program npm || missing "gitlab-ci-local or npm" "install Node.js 20 or newer"
    run_recipe templates
}

compile_fuzz_targets() {
    need_rust
    # libFuzzer is written in C++.
    need c++ g++
    cargo check --quiet --manifest-path fuzz/.package/Cargo.toml --target-dir "${CARGO_TARGET_DIR:-target}/checks" --bins --examples
}

test_kubernetes() {
    need_go
    need_docker
    run_recipe test-kubernetes
}

build_profiles() {
    is_root || missing "root, for namespaces" "run the script as root"
    need_rust
    need_go
    need unshare util-linux
    need ip iproute2
    need iptables
    need curl
    need jq
    need mkfs.ext4 e2fsprogs
    oracle/build.sh op-conductor:v0.9.4 op-node op-geth op-batcher payments
    select_tests oracle "$PROFILE_TESTS"
    printf '%s\n' "${SELECTED_TESTS[@]}" >"$SCRATCH/profiles"
}

test_profile() {
    local test=$1
    if [[ $test = *op_reth* && -z ${OP_RETH:-} ]]; then
        missing "OP_RETH" "set it to the path of op-reth"
    fi
    if [[ $test = *rollup_boost* && -z ${ROLLUP_BOOST:-} ]]; then
        missing "ROLLUP_BOOST" "set it to the path of rollup-boost"
    fi
    cargo_test --test oracle -- --include-ignored --nocapture --exact "$test"
}

run_profiles() {
    local tests test
    run_suite "the build of the profiles" build_profiles
    if [ "$SUITE_STATUS" = 0 ]; then
        mapfile -t tests <"$SCRATCH/profiles"
        for test in "${tests[@]}"; do
            run_suite "profile ${test#"$PROFILE_TESTS"}" test_profile "$test"
        done
    fi
}

for suite in "$@"; do
    if [[ $suite = -h || $suite = --help ]]; then
        usage
        exit
    elif ! printf '%s\n' "${SUITES[@]}" | grep -xF -- "$suite" >/dev/null; then
        usage >&2
        exit 2
    fi
done

for suite in "${@:-${SUITES[@]}}"; do
    case $suite in
    deferred) run_suite deferred tests/run.sh --deferred ;;
    seeds) run_suite seeds tests/cluster-seeds.sh fixed ;;
    state-simulation) run_suite state-simulation simulate_state ;;
    attack) run_suite attack inject_faults ;;
    gate-defects) run_suite gate-defects test_gate_defects ;;
    templates) run_suite templates test_templates ;;
    fuzz-targets) run_suite fuzz-targets compile_fuzz_targets ;;
    compose | systemd) run_suite "$suite" "tests/$suite/run.sh" ;;
    kubernetes) run_suite kubernetes test_kubernetes ;;
    profiles) run_profiles ;;
    esac
done

echo
printf '%s\n' "${RESULTS[@]}"
echo "$PASSED_COUNT passed, $FAILED_COUNT failed, $NOT_RUN_COUNT not run"
if [ "$FAILED_COUNT" != 0 ]; then
    exit 1
elif [ "$NOT_RUN_COUNT" != 0 ]; then
    exit 2
fi
