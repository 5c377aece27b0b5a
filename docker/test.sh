#!/usr/bin/env bash
# ./test.sh test      builds, generates, verifies, boots three unmodified op-conductors and their stubs, waits until the
#                     named leader sequences, and tears all of it down; the exit status tells. With STACK=real, each has
#                     a real op-node and op-geth in place of the stub, and more is tried (gate --stack real)
# ./test.sh inspect   info and verify of what was generated
#
# The practice cluster (docs/guides/practice.md):
# ./test.sh up                          starts three servers with op-node, op-geth and watchers, and leaves them running
# ./test.sh op-conductor-init ARGS...   runs the program in the cluster's network
# ./test.sh compose ARGS...             runs Docker Compose on the cluster
# ./test.sh cut-power                   kills and restarts all servers, whose execution clients lose their last blocks
# ./test.sh snapshot-clients            copies the databases of the execution clients
# ./test.sh lose-site                   destroys all servers, and restarts the execution clients from those copies
# ./test.sh down                        removes the cluster with its images and files
set -euo pipefail
action=${1:-}
caller_dir=$PWD
cd "$(dirname "$0")"
leader=sequencer-2
head=../tests/vectors/payload/v3.ssz

tool() {
    "$(../release/compile.sh)" "$@"
}

compose() {
    if docker compose version >/dev/null 2>&1; then
        docker compose --project-name op-conductor-init-test --file compose.yaml --file compose.stubs.yaml "$@"
    else
        docker-compose --project-name op-conductor-init-test --file compose.yaml --file compose.stubs.yaml "$@"
    fi
}

# Prints one line for each prerequisite that is missing.
list_missing_prerequisites() {
    if [ "$action" = test ] || [ -z "${PROGRAM:-}" ]; then
        command -v cargo >/dev/null || echo "Rust: install it with rustup (https://rustup.rs)"
        command -v cc >/dev/null || echo "a C compiler: on Debian, install gcc and libc6-dev"
    fi
    if [ "$action" = test ] || [ -z "${ORACLE_BIN:-}" ]; then
        command -v go >/dev/null || echo "Go: install it from https://go.dev/dl"
    fi
    if [ "$action" = up ]; then
        command -v curl >/dev/null || echo "curl: install it with your package manager"
        command -v jq >/dev/null || echo "jq: install it with your package manager"
    fi
    if ! command -v docker >/dev/null; then
        echo "Docker: install it and start its daemon"
    elif ! docker version >/dev/null 2>&1; then
        echo "a Docker daemon that this user can access: start it, or set DOCKER_HOST"
    fi
    if [ "$action" = test ] && [ "${STACK:-stub}" = real ]; then
        return
    fi
    if ! docker compose version >/dev/null 2>&1 && ! command -v docker-compose >/dev/null; then
        echo "Docker Compose: install the plugin, or docker-compose"
    fi
}

check_prerequisites() {
    local missing
    if [ "$(uname -s)" != Linux ]; then
        echo "error: docker/test.sh needs Linux, because it builds programs for this host and runs them in Linux containers" >&2
        echo "hint: on macOS, run it in a Linux virtual machine that has Rust, a C compiler, Go, Docker and Docker Compose" >&2
        exit 2
    fi
    missing=$(list_missing_prerequisites)
    if [ -n "$missing" ]; then
        printf 'error: docker/test.sh needs the following, and has built nothing:\n%s\n' "$missing" >&2
        exit 2
    fi
}

generate() {
    mkdir -p work/raft-state-replay
    cp "$head" work/head.ssz
    # Root can also replace state that another user owns.
    docker run --rm --user 0 --volume "$PWD/work:/work" op-conductor-init:local generate --force \
        --nodes sequencer-1:50050,sequencer-2:50050,sequencer-3:50050 \
        --server-ids sequencer-1,sequencer-2,sequencer-3 --initial-leader "$leader" \
        --unsafe-head /work/head.ssz --output-dir /work/raft-state --owner "$(id -u):$(id -g)"
}

# The sequencers that were started, by their stubs' own words.
started() {
    compose logs --no-color | grep '"event":"admin_startSequencer"' | grep '"result":"ok"' |
        sed -E 's/^(op-conductor-init-test[-_])?stub-([0-9]).*/sequencer-\2/' | sort -u
}

boot() {
    export OP_CONDUCTOR_IMAGE=op-conductor-init/op-conductor:${RELEASE:-v0.9.4} OWNER
    OWNER=$(id -u):$(id -g)
    cp ../oracle/op-conductor/rollup.json work
    trap 'compose down --volumes >/dev/null 2>&1' EXIT
    compose up --detach
    for _ in $(seq 60); do
        [ -z "$(started)" ] || break
        sleep 1
    done
    sleep 2
    local found
    found=$(started)
    if [ "$found" != "$leader" ]; then
        compose logs --no-color | tail -50 >&2
        echo "FAILED: expected the sequencer of $leader alone to be started within 60 s, found: ${found:-none}" >&2
        exit 1
    fi
    echo "PASSED: $leader leads and sequences"
}

case $action in
test)
    check_prerequisites
    if [ "${STACK:-stub}" = real ]; then
        ./build.sh
        generate
        tool gate --state-dir work/raft-state --stack real --target "${RELEASE:-v0.9.4}"
        exit
    fi
    ../oracle/image.sh "op-conductor:${RELEASE:-v0.9.4}" stub
    ./build.sh
    generate
    tool verify --state-dir work/raft-state
    boot
    ;;
inspect)
    [ -d work/raft-state ] || { echo "nothing was generated yet: ./test.sh test" >&2; exit 2; }
    tool info --state-dir work/raft-state
    tool verify --state-dir work/raft-state
    ;;
up | down | op-conductor-init | compose | cut-power | snapshot-clients | lose-site)
    [ "$action" != up ] || check_prerequisites
    # PROGRAM and ORACLE_BIN may be relative paths.
    cd "$caller_dir"
    exec "$(dirname "$0")/practice.sh" "$@"
    ;;
*)
    sed -En '2,14s/^# ?//p' test.sh >&2
    exit 2
    ;;
esac
