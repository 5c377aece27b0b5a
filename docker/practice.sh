#!/usr/bin/env bash
# Runs the practice cluster of docs/guides/practice.md on the chain of the Compose test. test.sh calls this script, and has the usage.
set -euo pipefail
PROGRAM=${PROGRAM:+$(realpath -m "$PROGRAM")}
ORACLE_BIN=${ORACLE_BIN:+$(realpath -m "$ORACLE_BIN")}
cd -P "$(dirname "$0")/.."

# No variable or argument chooses the project. Each clone has its own, because the files are in the clone.
PROJECT=practice-$(cksum <<<"$PWD" | cut -d ' ' -f 1)
PROJECT_DIR=$PWD/docker/work/practice
IMAGE_LABEL=op-conductor-init.practice=$PROJECT
SCRATCH=$PROJECT_DIR

source tests/runner/assertions.sh
source tests/compose/project.sh
source tests/compose/chain.sh

# refuse MESSAGE HINT
refuse() {
    printf 'error: %s\nhint: %s\n' "$1" "$2" >&2
    exit 2
}

# Makes `docker compose` run the stand-alone Compose, also in rpc.sh.
use_standalone_compose() {
    # shellcheck disable=SC2317,SC2329 # This function replaces the program.
    docker() {
        if [ "$1" = compose ]; then
            docker-compose "${@:2}"
        else
            command docker "$@"
        fi
    }
    export -f docker
}

check_daemon_is_local() {
    local endpoint
    endpoint=${DOCKER_HOST:-$(docker context inspect --format '{{.Endpoints.docker.Host}}')}
    if [[ $endpoint != unix://* ]]; then
        refuse "the practice cluster runs only on this host, but Docker uses $endpoint" "unset DOCKER_HOST, or select a local Docker context"
    fi
}

enter_project() {
    [ -e "$PROJECT_DIR/.env" ] || refuse "there is no practice cluster" "start it with: docker/test.sh up"
    cd "$PROJECT_DIR"
}

# The container gets no variable or settings file of the caller.
op_conductor_init() {
    docker compose --progress quiet run --rm --env OP_CONDUCTOR_INIT_CLUSTER=/config.toml \
        --env OP_CONDUCTOR_INIT_STATUS_SAVED_BLOCKS=raft-state-replay op-conductor-init "$@"
}

build_programs() {
    local program
    if [ -z "$PROGRAM" ]; then
        cargo build --locked
        PROGRAM=${CARGO_TARGET_DIR:-target}/debug/op-conductor-init
    fi
    if [ -z "$ORACLE_BIN" ]; then
        echo "Building op-conductor, op-node and op-geth"
        oracle/build.sh op-conductor:v0.9.4 op-node op-geth >/dev/null
        ORACLE_BIN=oracle/bin
    fi
    for program in "$PROGRAM" "$ORACLE_BIN"/{op-conductor-v0.9.4,op-node,op-geth}; do
        [ -f "$program" ] || refuse "there is no program at $program" "correct or unset PROGRAM and ORACLE_BIN"
    done
}

# Takes the steps of "Start the cluster" in docs/guides/docker-compose.md.
start_servers() {
    mkdir -p work/raft-state work/raft-state-replay
    cp rollup.json work
    docker compose --progress quiet up --detach "${OP_NODES[@]}"
    connect_all_servers
    op_conductor_init generate --quiet --members /config.toml --initial-leader sequencer-1 --execution-rpc http://op-reth-1:8545
    docker compose --progress quiet up --detach
    op_conductor_init status --wait 10m
}

start_cluster() {
    local containers
    containers=$(docker ps --all --quiet --filter "label=com.docker.compose.project=$PROJECT")
    if [ -e "$PROJECT_DIR" ] || [ -n "$containers" ]; then
        refuse "the practice cluster already exists" "to start again, first run: docker/test.sh down"
    fi
    build_programs

    trap 'refuse "the practice cluster did not start" "read \`docker/test.sh compose logs\`, and then run: docker/test.sh down"' EXIT
    echo "Creating the images"
    create_project
    enter_project
    echo "OWNER=$(id -u):$(id -g)" >>.env
    # On a busy host, the chain starts minutes behind the clock, and cannot catch up while failed health checks rotate the leader.
    sed -i '/HEALTHCHECK_UNSAFE_INTERVAL/s/"[0-9]*"/"600"/' compose.yaml
    echo "Starting the L1 and the execution clients"
    create_chain
    echo "Starting the op-nodes, the op-conductors and the watchers"
    start_servers
    trap - EXIT

    echo
    echo "The practice cluster is running. The drills are in docs/guides/practice.md."
    echo "Remove the cluster with: docker/test.sh down"
}

remove_cluster() {
    remove_project
    rm -rf "$PROJECT_DIR"
    echo "The practice cluster is removed."
}

check_cluster_is_healthy() {
    echo "Checking that the cluster is healthy"
    if ! op_conductor_init status --wait 1m >/dev/null 2>&1; then
        refuse "the practice cluster is not healthy" "run: docker/test.sh op-conductor-init status"
    fi
}

# A service that was stopped stays stopped, as it does after a real reboot.
cut_power_of_cluster() {
    local services
    check_cluster_is_healthy
    mapfile -t services < <(docker compose ps --services --status running | grep -E '^(sequencer|replay)-')
    echo "Cutting the power after the next few blocks"
    cut_power "${services[@]}"
    echo "The power is back. Every execution client lost block $((${LOST_BLOCK% *})) (${LOST_BLOCK#* }), among others."
}

snapshot_clients() {
    check_cluster_is_healthy
    copy_client_databases snapshot
    # A backup that follows then has blocks that the snapshots lack.
    wait_for_blocks "$LOST_BLOCK_COUNT"
    echo "Every execution client has a snapshot."
}

# Destroys the servers, and takes steps 1 and 2 of "Recover from a lost site" in docs/runbooks/disaster-recovery.md.
lose_site() {
    local client node
    for client in "${CLIENTS_OF_CHAIN[@]}"; do
        [ -d "chain/$client.snapshot" ] || refuse "$client has no snapshot" "run: docker/test.sh snapshot-clients"
    done
    if ! compgen -G 'work/backups/raft-backup-*' >/dev/null; then
        refuse "there is no backup" "run: docker/test.sh op-conductor-init backup raft-state/sequencer-1 backups --archive"
    fi

    echo "Destroying the servers"
    docker compose --progress quiet kill sequencer-{1,2,3} replay-{1,2,3} "${OP_NODES[@]}" "${CLIENTS_OF_CHAIN[@]}"
    find work/raft-state work/raft-state-replay -mindepth 1 -delete
    rm -f work/plan.json

    echo "Restoring the execution clients from their snapshots"
    restore_client_databases snapshot
    docker compose --progress quiet start "${CLIENTS_OF_CHAIN[@]}" "${OP_NODES[@]}"
    connect_all_servers
    for node in "${OP_NODES[@]}"; do
        wait_until has_derived_l1 "$node"
    done
    echo "The execution clients and the op-nodes are running. The op-conductors and the watchers are stopped, and have no state."
}

select_project
check_daemon_is_local
docker compose version >/dev/null 2>&1 || use_standalone_compose

case "$*" in
up) start_cluster ;;
down) remove_cluster ;;
cut-power)
    enter_project
    cut_power_of_cluster
    ;;
snapshot-clients)
    enter_project
    snapshot_clients
    ;;
lose-site)
    enter_project
    lose_site
    ;;
op-conductor-init | "op-conductor-init "*)
    enter_project
    op_conductor_init "${@:2}"
    ;;
compose | "compose "*)
    enter_project
    docker "$@"
    ;;
*) refuse "unexpected arguments: $*" "for the usage, run: docker/test.sh" ;;
esac
