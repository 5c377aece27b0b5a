# shellcheck shell=bash
# Tests the packaged program in the project's image, with the image's own user and a read-only root file system.

# The name of the network, and the prefix of the containers. list_test_objects (runner/docker.sh) recognizes it.
CLUSTER=oci$$-package
IMAGE=op-conductor-init/$CLUSTER
IMAGE_USER=65532
DATA_DIR=$SCRATCH/data

build_image() {
    docker/build.sh "$IMAGE" "$PROGRAM"
    docker network create --internal "$CLUSTER" >/dev/null
    install -d -o "$IMAGE_USER" -g "$IMAGE_USER" "$DATA_DIR"
    install -m 644 tests/vectors/payload/v3.ssz "$DATA_DIR/head.ssz"
    install -m 644 oracle/op-conductor/rollup.json "$DATA_DIR"
}

# run_container ARGUMENT...: calls `docker run` with the restrictions that every container of this test has.
run_container() {
    docker run --label "op-conductor-init.cluster=$CLUSTER" --network "$CLUSTER" --volume "$DATA_DIR:/data" \
        --read-only --cap-drop ALL --security-opt no-new-privileges "$@"
}

# run_in_image ARGUMENT...: runs op-conductor-init in the image.
run_in_image() {
    run_container --rm "$IMAGE" "$@"
}

# start_oracle_program HOST_NAME PROGRAM ARGUMENT...: starts a static program from ORACLE_BIN in the background.
start_oracle_program() {
    run_container --detach --name "$CLUSTER-$1" --network-alias "$1" \
        --volume "$ORACLE_BIN/$2:/program:ro" --entrypoint /program "$IMAGE" "${@:3}" >/dev/null
}

start_cluster() {
    local id
    for id in sequencer-1 sequencer-2 sequencer-3; do
        start_oracle_program "$id-stub" stub --addr 0.0.0.0:8545 --head-file /data/head.ssz
    done
    for id in sequencer-1 sequencer-2 sequencer-3; do
        start_oracle_program "$id" op-conductor-v0.9.4 \
            --raft.server.id="$id" --raft.storage.dir=/data/state --raft.bootstrap=false \
            --consensus.addr=0.0.0.0 --consensus.port=50050 --consensus.advertised="$id:50050" \
            --node.rpc="http://$id-stub:8545" --execution.rpc="http://$id-stub:8545" --rollup.config=/data/rollup.json \
            --healthcheck.interval=1 --healthcheck.unsafe-interval=10 --healthcheck.min-peer-count=1 \
            --rpc.addr=0.0.0.0 --rpc.port=8547
    done
}

remove_docker_objects() {
    {
        docker ps --all --quiet --filter "label=op-conductor-init.cluster=$CLUSTER" | xargs -r docker rm --force
        docker network rm "$CLUSTER"
        docker image rm "$IMAGE"
    } >/dev/null 2>&1 || true
}

image_generates_and_verifies_state_as_its_own_user() {
    run_in_image generate --server-ids sequencer-1,sequencer-2,sequencer-3 --initial-leader sequencer-2 \
        --nodes sequencer-1:50050,sequencer-2:50050,sequencer-3:50050 --unsafe-head /data/head.ssz --output-dir /data/state
    expect_equal "$IMAGE_USER" "$(stat --format=%u "$DATA_DIR/state/sequencer-1/raft-log.db")"
    run_in_image verify /data/state
}

image_reports_the_status_of_a_cluster_by_name() {
    local report
    # The URL is that of a follower, so `status` must also resolve the name of the leader.
    wait_until run_in_image status http://sequencer-1:8547
    report=$(run_in_image status http://sequencer-1:8547 --format json)
    expect_equal sequencer-2 "$(jq -r '.live[0].leader' <<<"$report")"
    expect_equal 3 "$(jq '[.live[0].servers[] | select(.runs)] | length' <<<"$report")"
}

image_backs_up_a_running_cluster() {
    run_in_image backup --archive /data/state /data/backups
    # The archive is unpacked in /tmp.
    run_container --rm --tmpfs /tmp "$IMAGE" backups verify "/data/backups/$(ls "$DATA_DIR/backups")"
}
