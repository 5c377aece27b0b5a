#!/usr/bin/env bash
# Runs the commands of the Docker Compose guide with real Compose, op-conductor, op-node and op-geth. See README.md.
set -euo pipefail
cd "$(dirname "$0")/../.."

source tests/runner/steps.sh
source tests/runner/assertions.sh
source tests/runner/prerequisites.sh
source tests/runner/docker.sh
source tests/compose/project.sh
source tests/compose/guide.sh
source tests/compose/chain.sh
source tests/compose/scenarios.sh

# Makes `docker compose` available. A stand-alone Compose, such as that of conda-forge, also works as a plugin.
need_compose() {
    if ! docker compose version >/dev/null 2>&1 && has_program docker-compose; then
        export DOCKER_CONFIG=$SCRATCH/docker
        mkdir -p "$DOCKER_CONFIG/cli-plugins"
        ln -s "$(command -v docker-compose)" "$DOCKER_CONFIG/cli-plugins"
    fi
    docker compose version || missing "Docker Compose 2.19 or later" "install the plugin, or put its docker-compose on the PATH"
}

[ "$(uname -s)" = Linux ] || missing "Linux" "run the test in a Linux virtual machine"
need_docker
need_compose
need curl
need jq

if [ -z "${PROGRAM:-}" ]; then
    need_rust
    cargo build --locked
    PROGRAM=${CARGO_TARGET_DIR:-target}/debug/op-conductor-init
fi
if [ -z "${ORACLE_BIN:-}" ]; then
    need_go
    oracle/build.sh op-conductor:v0.9.4 op-node op-geth
    ORACLE_BIN=oracle/bin
fi

trap 'remove_project; clean_up' EXIT
trap 'exit 130' INT TERM
extract_guide_blocks
create_project
cd "$PROJECT_DIR"
create_chain

# The scenarios share one cluster, so the first failure ends the run.
for scenario in "${SCENARIOS[@]}"; do
    test_step "$scenario"
    if [ "$FAILED_COUNT" != 0 ]; then
        docker compose logs --no-color --tail 20 || true
        break
    fi
done
finish_tests compose
