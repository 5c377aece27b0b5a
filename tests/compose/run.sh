#!/usr/bin/env bash
# Runs the commands of the Docker Compose guide and the drills with real Compose, op-conductor, op-node and op-geth. See README.md.
set -euo pipefail
cd "$(dirname "$0")/../.."

source tests/runner/steps.sh
source tests/runner/assertions.sh
source tests/runner/prerequisites.sh
source tests/runner/docker.sh
source tests/runner/printed_settings.sh

# With this name and label, remove_leftovers in tests/runner/docker.sh finds the objects of a test that was killed.
PROJECT=oci$$-compose
IMAGE_LABEL=op-conductor-init.cluster=$PROJECT
PROJECT_DIR=$SCRATCH/project
REPOSITORY=$PWD
PART=${1:-all}

source tests/compose/project.sh
source tests/compose/guide.sh
source tests/compose/chain.sh
source tests/compose/scenarios.sh
source tests/compose/drills.sh

# Makes `docker compose` available. A stand-alone Compose, such as that of conda-forge, also works as a plugin.
need_compose() {
    if ! docker compose version >/dev/null 2>&1 && has_program docker-compose; then
        export DOCKER_CONFIG=$SCRATCH/docker
        mkdir -p "$DOCKER_CONFIG/cli-plugins"
        ln -s "$(command -v docker-compose)" "$DOCKER_CONFIG/cli-plugins"
    fi
    docker compose version || missing "Docker Compose 2.19 or later" "install the plugin, or put its docker-compose on the PATH"
}

# run_scenarios DOCKER_COMMAND SCENARIO...: the scenarios share one cluster, so the first failure ends them and prints its logs.
run_scenarios() {
    local scenario failed_before=$FAILED_COUNT
    for scenario in "${@:2}"; do
        test_step "$scenario"
        if [ "$FAILED_COUNT" != "$failed_before" ]; then
            "$1" compose logs --no-color --tail 20 || true
            return
        fi
    done
}

if [[ $# -gt 1 || ! $PART =~ ^(all|guide|drills|settings)$ ]]; then
    echo "Usage: tests/compose/run.sh [guide|drills|settings]" >&2
    exit 2
fi

[ "$(uname -s)" = Linux ] || missing "Linux" "run the test in a Linux virtual machine"
need_docker
need_compose
need curl
need jq
need busybox

if [ -z "${PROGRAM:-}" ]; then
    need_rust
    cargo build --locked --features gate
    PROGRAM=${CARGO_TARGET_DIR:-target}/debug/op-conductor-init
fi
if [ -z "${ORACLE_BIN:-}" ]; then
    need_go
    oracle/build.sh op-conductor:v0.9.4 op-node op-geth
    ORACLE_BIN=oracle/bin
fi

PROGRAM=$(realpath "$PROGRAM")
ORACLE_BIN=$(realpath "$ORACLE_BIN")
export PROGRAM ORACLE_BIN

select_project
copy_practice_scripts
trap '"$PRACTICE_CLONE/docker/test.sh" down >/dev/null || true; remove_project || true; clean_up' EXIT
trap 'exit 130' INT TERM
create_project

if [[ $PART =~ ^(all|settings)$ ]]; then
    need_rust
    test_step gate_reads_random_files_as_compose_does
    test_step gate_starts_the_program_that_compose_starts
fi
if [ "$PART" = settings ]; then
    SCENARIOS=(initial_leader_starts_the_chain gate_applies_the_settings_of_a_running_server)
fi
if [ "$PART" != drills ]; then
    extract_guide_blocks "$REPOSITORY/docs/guides/docker-compose.md"
    extract_guide_blocks "$REPOSITORY/docs/guides/failover-rehearsal.md" "$REHEARSAL"
    replace_crontab
    cd "$PROJECT_DIR"
    create_chain
    run_scenarios docker "${SCENARIOS[@]}"
fi
if [[ $PART =~ ^(all|drills)$ ]]; then
    BLOCKS_DIR=$SCRATCH/drill-blocks
    extract_guide_blocks "$REPOSITORY/docs/guides/practice.md"
    cd "$PRACTICE_CLONE"
    run_scenarios docker/test.sh "${DRILL_SCENARIOS[@]}"
fi
finish_tests compose
