#!/usr/bin/env bash
# All checks and all tests, from a fresh clone. Installs and starts what it misses where it may: on Debian as root
# docker.io, iptables and Go from apt, and dockerd in the background. Elsewhere it says what to install.
set -euo pipefail
cd "$(dirname "$0")/.."
# Nothing here asks anything, and standard input may be closed.
exec </dev/null

export CARGO_TERM_COLOR=never RUST_BACKTRACE=1
# More damaged files than `cargo test` tries.
export HOSTILE_COUNT=6000 SALVAGE_COUNT=168
LABEL=op-conductor-init.cluster
NETWORKS="^oci[0-9]+-"
ORACLES="1.6.1 1.7.1 1.7.3 1.8.0 op-conductor:v0.9.4 op-node op-geth payments"
DAEMON_LOG=$(mktemp)
DAEMON_PID=
ORACLE_PID=
CHECKS_PID=
SCRATCH=$(mktemp -d)
# What only a second build needs takes time in a first one.
[ -d "${CARGO_TARGET_DIR:-target}/debug" ] || export CARGO_INCREMENTAL=0

finish() {
    status=$?
    if [ -n "$ORACLE_PID" ]; then
        kill "$ORACLE_PID" 2>/dev/null && wait "$ORACLE_PID" 2>/dev/null || true
    fi
    if [ -n "$CHECKS_PID" ]; then
        kill -- "-$CHECKS_PID" 2>/dev/null || true
    fi
    rm -rf "$SCRATCH"
    if [ -n "$DAEMON_PID" ]; then
        kill "$DAEMON_PID" 2>/dev/null && wait "$DAEMON_PID" 2>/dev/null || true
    fi
    rm -f "$DAEMON_LOG"
    exit "$status"
}
trap finish EXIT

# step NAME COMMAND...: runs it and tells how long it took.
step() {
    local name=$1 start=$SECONDS
    shift
    echo "==> $name"
    "$@"
    echo "    $name: $((SECONDS - start)) s"
}

missing() {
    echo "tests/run.sh needs $1: $2" >&2
    exit 2
}

is_debian_root() {
    [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null
}

APT_IS_FRESH=
apt() {
    if [ -z "$APT_IS_FRESH" ]; then
        apt-get update -qq
        APT_IS_FRESH=1
    fi
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@" >/dev/null
}

need_cc() {
    command -v cc >/dev/null && return
    is_debian_root || missing "a C linker" "install gcc"
    apt gcc libc6-dev
}

need_rust() {
    command -v cargo >/dev/null || missing "Rust" "install it with rustup (https://rustup.rs)"
    cargo --version >/dev/null || missing "the Rust of rust-toolchain.toml" "rustup toolchain install"
    cargo fmt --version >/dev/null 2>&1 || missing "rustfmt" "rustup component add rustfmt"
    cargo clippy --version >/dev/null 2>&1 || missing "clippy" "rustup component add clippy"
}

need_go() {
    if ! command -v go >/dev/null && is_debian_root; then
        apt golang-go
    fi
    command -v go >/dev/null || missing "Go 1.25 or newer, for the oracle" "install it and put it on the PATH"
    # From 1.21 on, an older Go fetches the one that go.mod asks for, unless GOTOOLCHAIN forbids it.
    (cd oracle && go version) || missing "Go 1.25 or newer, for the oracle" "found $(GOTOOLCHAIN=local go version)"
}

# need PROGRAM [PACKAGE]: a program that tests call, and its package of Debian if that has another name.
need() {
    if ! command -v "$1" >/dev/null && is_debian_root; then
        apt "${2:-$1}"
    fi
    command -v "$1" >/dev/null || missing "$1" "install it and put it on the PATH"
}

need_programs() {
    # Kills the command at each change that it makes.
    need strace
    # Its rules for proxies are ours.
    need curl
    # Printed commands use it.
    need jq
    # Completions are tested in the shells that they are for.
    need zsh
    need fish
    # Programs that op-conductor runs in and under, and a clock that is wrong.
    need ip iproute2
    need tmux
    need supervisord supervisor
    need faketime
}

# Two mounts of one directory are two machines that share it.
need_fuse() {
    [ -e /dev/fuse ] || { is_debian_root && modprobe fuse 2>/dev/null; } || true
    [ -e /dev/fuse ] || missing "/dev/fuse" "load the kernel's module fuse, or give the container this device"
    [ "$(id -u)" = 0 ] || command -v fusermount3 >/dev/null || missing "fusermount3" "install fuse3, or run this as root"
}

# A client that can talk to the daemon: one that came with the daemon is preferred.
docker_answers() {
    docker version >/dev/null 2>&1 && return
    if [ -x /usr/bin/docker ] && /usr/bin/docker version >/dev/null 2>&1; then
        PATH=/usr/bin:$PATH
        return
    fi
    return 1
}

need_docker() {
    docker_answers && return
    if ! command -v docker >/dev/null || ! command -v dockerd >/dev/null; then
        is_debian_root || missing "a Docker daemon" "install Docker and start it, or set DOCKER_HOST"
        apt docker.io iptables
        # From Debian 13 on the client is a package of its own.
        command -v docker >/dev/null || apt docker-cli
    fi
    docker_answers && return
    [ "$(id -u)" = 0 ] || missing "a Docker daemon" "start it, or set DOCKER_HOST"
    # For each container it starts itself anew three times, to do one small thing: an eighth less work for the processor when
    # garbage is collected later.
    GOGC=400 dockerd >"$DAEMON_LOG" 2>&1 </dev/null &
    DAEMON_PID=$!
    for _ in $(seq 120); do
        docker_answers && return
        sleep 0.5
    done
    tail -20 "$DAEMON_LOG" >&2
    missing "a Docker daemon" "dockerd was started, but does not answer (its last lines are above)"
}

# Containers, networks, volumes and images of runs that were interrupted, a kind and an id a line. Their names begin with the
# number of the test's process, so those of another run that goes on are left alone.
left_over() {
    {
        docker ps --all --filter "label=$LABEL" --format "{{.Label \"$LABEL\"}} container {{.ID}}"
        docker network ls --filter "name=$NETWORKS" --format '{{.Name}} network {{.ID}}'
        docker volume ls --filter "name=$NETWORKS" --format '{{.Name}} volume {{.Name}}'
        docker image ls --filter 'reference=op-conductor-init/oci*' --format '{{.Repository}} image {{.ID}}' |
            sed 's,^op-conductor-init/,,'
    } | while read -r name kind id; do
        name=${name#oci}
        kill -0 "${name%%-*}" 2>/dev/null || echo "$kind $id"
    done
}

sweep() {
    left_over | while read -r kind id; do
        # Containers come first: what one still uses stays.
        if [ "$kind" = container ]; then docker rm --force "$id"; else docker "$kind" rm "$id"; fi >/dev/null
    done
}

nothing_left() {
    local left
    left=$(left_over)
    [ -z "$left" ] || { echo "left in Docker: $left" >&2; return 1; }
}

go_checks() {
    # As the binaries are built, so that packages are compiled once for the checks and for them.
    local -x CGO_ENABLED=0 GOFLAGS=-trimpath GOGC=off GOMEMLIMIT=1GiB
    local unformatted
    unformatted=$("$(go env GOROOT)/bin/gofmt" -l oracle)
    [ -z "$unformatted" ] || { echo "gofmt: $unformatted" >&2; return 1; }
    (
        cd oracle
        go vet .
        go vet -modfile=versions/raft-1.6.1.mod -tags=boltv1 .
        go vet -modfile=versions/raft-1.7.1.mod .
        go vet -modfile=versions/raft-1.8.0.mod .
        go test -vet=off .
    )
    GOFLAGS+=" '-gcflags=all=-l -dwarf=false'"
    go vet -C oracle/op-conductor/v0.9.4 ./...
    go test -C oracle/op-conductor/v0.9.4 -vet=off ./...
    go vet -C oracle/manifests .
    go vet -C oracle/nfs .
}

# The committed vectors are what the oracle makes.
vectors() {
    mkdir "$SCRATCH/payload"
    oracle/vectors.sh "$SCRATCH/payload"
    diff -r --exclude README.md tests/vectors/payload "$SCRATCH/payload"
}

# What no test needs.
checks() {
    step "lints" cargo clippy --quiet --all-targets --features gate -- -D warnings
    # With examples the packages have the features that tests need, and few are compiled anew.
    step "docs" env RUSTDOCFLAGS="-D warnings" cargo doc --quiet --no-deps --features gate --package op-conductor-init --lib --examples
    step "oracle: format, vet, tests" go_checks
    step "payload vectors are Go's" vectors
    # This program has no gate, so it must not take the place of the one that the tests call.
    export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-target}/main-job
    step "lints without the gate" cargo clippy --quiet -- -D warnings
    step "the main job" main_job
}

# The checks run while tests wait for containers, and only then: a session of its own can have the lowest priority of all, which
# `nice` alone gives within a session. They begin when cargo has started the tests, which would otherwise wait for its lock.
start_checks() {
    export SCRATCH
    export -f step checks go_checks vectors main_job
    # shellcheck disable=SC2016 # for that shell
    setsid nice -n 19 bash -euo pipefail -c '
        { echo 19 >/proc/self/autogroup; } 2>/dev/null || true
        until grep -qs "^running" "$SCRATCH/tests"; do sleep 1; done
        checks' >"$SCRATCH/CHECKS_PID" 2>&1 &
    CHECKS_PID=$!
}

# ended NAME: waits for the work in the background whose process is in the variable NAME, and shows what it wrote.
ended() {
    local pid=${!1} status=0
    wait "$pid" || status=$?
    printf -v "$1" ''
    cat "$SCRATCH/$1"
    return "$status"
}

# Why tests failed, at the end of all output and in few lines.
failures() {
    grep -A2 "^thread .* panicked at" "$SCRATCH/tests" | cut -c1-400 | tail -60
    return 1
}

# All tests, each with the time it took, which libtest reports only when it is asked as on nightly; the runner asks, so that
# nothing is built anew for it.
tests() {
    cargo test --features gate --lib --bins --tests --config "target.'cfg(all())'.runner = ['env', 'RUSTC_BOOTSTRAP=1']" \
        -- -Z unstable-options --report-time | tee "$SCRATCH/tests" || failures
    echo "    the slowest tests:"
    sed -n 's/^test \(.*\) \.\.\. ok <\(.*\)s>$/\2 s \1/p' "$SCRATCH/tests" | sort -rn | sed -n '1,10s/^/    /p'
}

# The first of the README's two commands as it stands there, and verify on what it wrote.
main_job() {
    local command
    command=$(sed -n '/^cargo run -- generate/,/^```/p' README.md | sed '/^```/,$d')
    [ -n "$command" ] || { echo "README.md has no command that generates" >&2; return 1; }
    OP_CONDUCTOR_INIT_OUTPUT_DIR="$SCRATCH/raft-state" bash -c "$command" >/dev/null
    cargo run --quiet -- verify --state-dir "$SCRATCH/raft-state"
}

step "what is needed: Rust, a C linker" need_rust
need_cc
step "what is needed: Go" need_go
step "what is needed: programs that tests call" need_programs
step "what is needed: FUSE" need_fuse
step "what is needed: Docker" need_docker
sweep

step "format" cargo fmt --check
# shellcheck disable=SC2086 # a list of words
oracle/build.sh $ORACLES payload >"$SCRATCH/ORACLE_PID" 2>&1 &
ORACLE_PID=$!
step "tests: build" cargo test --quiet --features gate --lib --bins --tests --no-run
step "tests of the docs" cargo test --quiet --features gate --doc
step "oracle: binaries" ended ORACLE_PID
start_checks
# Two older releases of op-conductor are built too, on first use: three to four minutes.
step "tests" tests
step "nothing left in Docker" nothing_left
step "the checks beside the tests" ended CHECKS_PID
echo "all passed"
