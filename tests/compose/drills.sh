# shellcheck shell=bash
# The scenarios for docs/guides/practice.md. They share one practice cluster, and run in this order in PRACTICE_CLONE.
# The project of the other scenarios plays the user's own cluster, which the environment names.

# shellcheck disable=SC2034 # run.sh runs the scenarios.
DRILL_SCENARIOS=(
    practice_cluster_starts_beside_the_users_cluster
    practice_cluster_publishes_ports_only_on_loopback
    second_start_keeps_the_practice_cluster
    drill_restarts_every_server
    drill_replaces_a_lost_disk
    drill_survives_a_power_cut
    drill_replays_the_blocks_without_the_watchers
    site_is_kept_without_snapshots_or_a_backup
    drill_recovers_a_lost_site
    removal_leaves_only_the_users_cluster
    every_block_of_the_guide_was_run
)

# Each clone has its own practice cluster, so the test leaves that of the repository alone.
PRACTICE_CLONE=$SCRATCH/clone
PRACTICE_DIR=$PRACTICE_CLONE/docker/work/practice

copy_practice_scripts() {
    mkdir "$PRACTICE_CLONE"
    cp --parents docker/*.{sh,yaml,toml} tests/compose/* tests/runner/assertions.sh oracle/stack/*.json "$PRACTICE_CLONE"
}

# with_users_environment COMMAND...
with_users_environment() {
    COMPOSE_PROJECT_NAME=$PROJECT COMPOSE_FILE=$PROJECT_DIR/compose.yaml:$PROJECT_DIR/compose.override.yaml \
        COMPOSE_ENV_FILES=$PROJECT_DIR/.env OWNER=1:1 OP_CONDUCTOR_INIT_CLUSTER=$PROJECT_DIR/config.toml "$@"
}

# follow_drill HEADING NUMBER
follow_drill() {
    with_users_environment follow_guide "$@"
}

# in_practice_cluster COMMAND...: runs a command or a function on the practice cluster, without the script under test.
in_practice_cluster() (
    unset COMPOSE_PROJECT_NAME
    cd "$PRACTICE_DIR" || exit
    "$@"
)

# list_containers PROJECT: prints the id, the state and the start time of each container.
list_containers() {
    docker ps --all --quiet --filter "label=com.docker.compose.project=$1" |
        xargs --no-run-if-empty docker inspect --format '{{.Id}} {{.State.Status}} {{.State.StartedAt}}' | sort
}

practice_project() {
    sed -n 's/^COMPOSE_PROJECT_NAME=//p' "$PRACTICE_DIR/.env"
}

practice_cluster_starts_beside_the_users_cluster() {
    with_users_environment docker compose --progress quiet stop
    with_users_environment docker compose --progress quiet create --no-recreate "${SERVERS[@]}"
    list_containers "$PROJECT" >"$SCRATCH/users-containers"
    test -s "$SCRATCH/users-containers"

    expect_status 2 follow_drill "Start the cluster" 2
    follow_drill "Start the cluster" 1
    in_practice_cluster wait_until watchers_have_states "protected protected protected"
    wait_until follow_drill "Start the cluster" 2
}

practice_cluster_publishes_ports_only_on_loopback() {
    local addresses
    addresses=$(in_practice_cluster docker compose ps --quiet | xargs docker inspect |
        jq -r '[.[].NetworkSettings.Ports[][]?.HostIp] | unique | join(" ")')
    expect_equal 127.0.0.1 "$addresses"
}

second_start_keeps_the_practice_cluster() {
    local containers
    containers=$(list_containers "$(practice_project)")
    expect_status 2 follow_drill "Start the cluster" 1
    expect_equal "$containers" "$(list_containers "$(practice_project)")"
}

drill_restarts_every_server() {
    local blocks containers
    blocks=$(in_practice_cluster latest_blocks)
    containers=$(list_containers "$(practice_project)")
    follow_drill "A rolling restart" 1
    expect_equal 3 "$(list_containers "$(practice_project)" | grep -cvxF "$containers")"
    in_practice_cluster expect_chain_continues "$blocks"
}

drill_replaces_a_lost_disk() {
    local blocks report
    blocks=$(in_practice_cluster latest_blocks)
    follow_drill "A lost disk" 1
    in_practice_cluster wait_for_blocks 2
    report=$(expect_status 1 follow_drill "A lost disk" 2)
    echo "$report"
    expect_contains DEGRADED "$report"
    follow_drill "A lost disk" 3
    expect_equal "${SERVERS[*]}" "$(in_practice_cluster member_ids "$(in_practice_cluster leader)")"
    in_practice_cluster expect_chain_continues "$blocks"
}

# parse_lost_block OUTPUT: prints the number and the hash of the block that `cut-power` has named.
parse_lost_block() {
    [[ $1 =~ lost\ block\ ([0-9]+)\ \((0x[0-9a-f]+)\) ]] && printf '0x%x %s\n' "${BASH_REMATCH[@]:1}"
}

drill_survives_a_power_cut() {
    local output lost_block
    output=$(follow_drill "A power cut" 1)
    echo "$output"
    lost_block=$(parse_lost_block "$output")
    expect_contains "has imported block" "$output"
    in_practice_cluster expect_chain_continues "$lost_block"
}

# has_unsafe_head OP_NODE
has_unsafe_head() {
    rpc "$1:8545" optimism_syncStatus | jq -e '.unsafe_l2.number > 0'
}

status_on_a_server_recommends_replay() {
    expect_contains "op-conductor-init replay" "$(docker compose exec sequencer-1 op-conductor-init status)"
}

drill_replays_the_blocks_without_the_watchers() {
    local output lost_block node
    output=$(expect_status 1 follow_drill "A power cut" 2)
    echo "$output"
    lost_block=$(parse_lost_block "$output")
    expect_contains HALTED "$output"
    for node in "${OP_NODES[@]}"; do
        in_practice_cluster wait_until has_unsafe_head "$node"
    done
    in_practice_cluster wait_until status_on_a_server_recommends_replay
    follow_drill "A power cut" 3
    in_practice_cluster expect_chain_continues "$lost_block"
}

site_is_kept_without_snapshots_or_a_backup() {
    local containers
    containers=$(list_containers "$(practice_project)")
    expect_contains "has no snapshot" "$(expect_status 2 follow_drill "A lost site" 2 2>&1)"
    with_users_environment docker/test.sh snapshot-clients
    expect_contains "no backup" "$(expect_status 2 follow_drill "A lost site" 2 2>&1)"
    expect_equal "$containers" "$(list_containers "$(practice_project)")"
}

# Prints the number and the hash of the last block in the backup.
last_block_of_backup() {
    local head
    head=$(docker/test.sh op-conductor-init info backups --json | jq -er '.nodes[0].unsafe_head | "\(.number) \(.hash)"') &&
        printf '0x%x %s\n' "${head% *}" "${head#* }"
}

drill_recovers_a_lost_site() {
    local last_block output
    follow_drill "A lost site" 1
    last_block=$(last_block_of_backup)
    follow_drill "A lost site" 2
    expect_equal "" "$(find "$PRACTICE_DIR"/work/raft-state{,-replay} -mindepth 1)"
    # op-conductor could repair a gap of one block without a replay.
    expect_status 1 in_practice_cluster any_client_has_block "$(printf '0x%x' $((${last_block% *} - 1)))"

    follow_drill "A lost site" 3
    output=$(follow_drill "A lost site" 4)
    echo "$output"
    expect_contains "op-conductor-init replay --yes" "$output"
    expect_contains "Start the watcher" "$output"

    follow_drill "A lost site" 5
    WAIT_TIMEOUT_SECONDS=600 wait_until follow_drill "A lost site" 6
    in_practice_cluster expect_chain_continues "$last_block"
    follow_drill "A lost site" 7
    in_practice_cluster wait_until watchers_have_states "protected protected protected"
}

removal_leaves_only_the_users_cluster() {
    local name
    name=$(practice_project)
    follow_drill "Remove the cluster" 1
    expect_equal "" "$(list_containers "$name")"
    expect_equal "" "$(docker network ls --quiet --filter "name=$name")"
    expect_equal "" "$(docker image ls --quiet --filter "label=op-conductor-init.practice=$name")"
    test ! -e "$PRACTICE_DIR"

    follow_drill "Remove the cluster" 1
    expect_equal "$(cat "$SCRATCH/users-containers")" "$(list_containers "$PROJECT")"
}
