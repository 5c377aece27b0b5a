# shellcheck shell=bash
# Starts a Docker daemon if none responds, and finds the Docker objects that tests left behind.

WITHOUT_DOCKER="Without Docker, run \`cargo test\`, which needs only Rust"

# Succeeds if a client reaches a daemon. If only the client of the distribution does, it is put first on the PATH.
docker_responds() {
    if docker version >/dev/null 2>&1; then
        return 0
    fi
    if [ -x /usr/bin/docker ] && /usr/bin/docker version >/dev/null 2>&1; then
        PATH=/usr/bin:$PATH
        return 0
    fi
    return 1
}

install_docker() {
    can_install_packages || missing "a Docker daemon" "install Docker and start it, or set DOCKER_HOST. $WITHOUT_DOCKER"
    install_packages docker.io iptables
    # From Debian 13 on, the client is a separate package.
    need docker docker-cli
}

start_docker_daemon() {
    is_root || missing "a Docker daemon" "start it, join the group docker, or set DOCKER_HOST. $WITHOUT_DOCKER"
    # dockerd executes itself three times for each container. Less garbage collection saves an eighth of its CPU time.
    GOGC=400 dockerd >"$SCRATCH/dockerd.log" 2>&1 &
    # shellcheck disable=SC2034 # clean_up in steps.sh stops the daemon.
    DOCKERD_PID=$!
    for _ in $(seq 120); do
        if docker_responds; then
            return 0
        fi
        sleep 0.5
    done
    tail -20 "$SCRATCH/dockerd.log" >&2
    missing "a Docker daemon" "dockerd was started but does not respond; its last log lines are above. $WITHOUT_DOCKER"
}

need_docker() {
    if docker_responds; then
        return 0
    fi
    if ! has_program docker || ! has_program dockerd; then
        install_docker
    fi
    docker_responds || start_docker_daemon
}

# Prints "NAME KIND ID" for each Docker object of a test. NAME starts with "oci" and the id of the test's process.
# Containers come first, because an object cannot be removed while a container uses it.
list_test_objects() {
    local label=op-conductor-init.cluster
    docker ps --all --filter "label=$label" --format "{{.Label \"$label\"}} container {{.ID}}" &&
        docker ps --all --filter 'name=^/?oci[0-9]+-round-trip-' --format '{{.Names}} container {{.ID}}' &&
        docker network ls --filter 'name=^oci[0-9]+-' --format '{{.Name}} network {{.ID}}' &&
        docker volume ls --filter 'name=^oci[0-9]+-' --format '{{.Name}} volume {{.Name}}' &&
        docker image ls --filter 'reference=op-conductor-init/oci*' --format '{{.Repository}} image {{.ID}}'
}

# Prints "KIND ID" for each object whose test process has ended. The objects of a concurrent run are not listed.
list_leftovers() {
    local name kind id
    list_test_objects | while read -r name kind id; do
        name=${name#op-conductor-init/}
        name=${name#oci}
        kill -0 "${name%%-*}" 2>/dev/null || [ -e "/proc/${name%%-*}" ] || echo "$kind $id"
    done
}

remove_leftovers() {
    local kind id
    list_leftovers | while read -r kind id; do
        if [ "$kind" = container ]; then
            docker rm --force "$id" >/dev/null
        else
            docker "$kind" rm "$id" >/dev/null
        fi
    done
}

check_no_leftovers() {
    local leftovers
    leftovers=$(list_leftovers)
    if [ -n "$leftovers" ]; then
        echo "The tests left these objects in Docker: $leftovers" >&2
        return 1
    fi
}
