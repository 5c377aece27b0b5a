# shellcheck shell=bash
# The scenarios of the Compose test. They share one cluster, and run in this order in the directory of the project.

# shellcheck disable=SC2034 # run.sh runs the scenarios.
SCENARIOS=(
    initial_leader_starts_the_chain
    gate_applies_the_settings_of_a_running_server
    misnamed_client_is_noticed_before_any_change
    status_reports_a_paused_server
    status_script_reads_the_files_of_its_server
    rpc_script_reports_failures_by_its_exit_status
    leadership_moves_to_a_standby
    runbook_kills_only_op_conductor_and_starts_it_again
    pinned_image_is_the_running_one
    rolling_restart_recreates_every_server
    rolling_restart_stops_before_it_loses_the_quorum
    cluster_continues_after_all_servers_were_removed
    watcher_that_cannot_write_is_unhealthy
    watchers_replay_the_blocks_after_a_power_cut
    operator_replays_the_blocks_while_the_watchers_are_stopped
    cron_job_backs_up_all_servers_and_keeps_14_backups
    corrupt_server_is_replaced
    lost_quorum_is_recovered_from_the_surviving_server
    lost_state_is_recovered_from_an_old_backup
    changed_settings_reach_one_client_at_a_time
    crashed_client_returns_after_another_server_has_taken_over
    rehearsal_leaves_every_watcher_protected
    every_block_of_the_guide_was_run
)

SERVERS=(sequencer-1 sequencer-2 sequencer-3)
WATCHERS=(replay-1 replay-2 replay-3)
RECOVERY="Recover from a lost quorum or a backup"
REHEARSAL="With Docker Compose"

op_conductor_init() {
    docker compose --progress quiet run --rm op-conductor-init "$@"
}

wait_until_healthy() {
    op_conductor_init status --members /config.toml --wait 5m
}

leader() {
    rpc sequencer-1:8547 conductor_leaderWithID | jq -er '.id | select(. != "")'
}

# Prints a server that is not the leader.
follower() {
    local leader
    leader=$(leader) && printf '%s\n' "${SERVERS[@]}" | grep -vx "$leader" | tail -n 1
}

# member_ids LEADER
member_ids() {
    rpc "$1:8547" conductor_clusterMembership | jq -r '[.servers[].id] | sort | join(" ")'
}

# has_saved_blocks SERVER
has_saved_blocks() {
    compgen -G "work/raft-state-replay/$1/*.ssz" >/dev/null
}

initial_leader_starts_the_chain() {
    local blocks first_election
    follow_guide "Start the cluster" 1
    expect_equal 3 "$(docker compose ps --quiet "${CLIENTS_OF_CHAIN[@]}" | xargs docker inspect --format '{{.Args}}' | grep -c 'sleep 30')"
    follow_guide "Start the cluster" 2
    connect_all_servers
    blocks=$(latest_blocks)
    follow_guide "Start the cluster" 3
    follow_guide "Start the cluster" 4
    expect_chain_continues "$blocks"

    # The lines have the form `CONTAINER | TIME MESSAGE`.
    first_election=$(docker compose logs --no-color --timestamps "${SERVERS[@]}" | grep 'election won' | sort -b -k 3 | sed -n 1p)
    expect_contains sequencer-1 "${first_election%%|*}"
}

gate_applies_the_settings_of_a_running_server() {
    local command applet
    add_program "$SCRATCH/images/busybox" bin/busybox "$(command -v busybox)"
    for applet in awk pidof sed sh tr; do
        ln -s busybox "$SCRATCH/images/busybox/bin/$applet"
    done
    build_image busybox 'CMD ["sh"]'
    cp "$REPOSITORY/deploy/print-settings.sh" .
    command=$(print_settings_command "$REPOSITORY" docker)
    bash -ec "${command/ busybox / $IMAGE_PREFIX-busybox }"
    expect_status 1 grep -e op-node -e sequencer-1 settings.list

    # The image of this test has another name than the published one.
    OP_CONDUCTOR_IMAGE=registry.example/op-conductor:v1 docker compose config >rendered.yaml
    expect_same_settings rendered.yaml settings.list
}

gate_starts_the_program_that_compose_starts() {
    local output
    output=$(cargo test --locked --features gate --test oracle -- --ignored verdict_agrees_with_compose_for_every_command_and_image)
    expect_contains " 1 passed" "$output"
}

gate_reads_random_files_as_compose_does() {
    local output
    output=$(cargo test --locked --features gate --lib -- --ignored random_files_are_read_as_compose_reads_them)
    expect_contains " 1 passed" "$output"
}

misnamed_client_is_noticed_before_any_change() {
    local output
    sed -i.original s/op-reth-3:/misspelled:/ compose.clients.yaml
    output=$(! follow_guide "Delay the start of the clients" 1 2>&1)
    mv compose.clients.yaml{.original,}
    expect_contains misspelled "$output"
    expect_equal 1 "$(wc -l <<<"$output")"
}

status_reports_a_paused_server() {
    local server report
    wait_until follow_guide "Check the cluster" 1
    server=$(follower)
    rpc "$server:8547" conductor_pause
    report=$(expect_status 1 follow_guide "Check the cluster" 1)
    rpc "$server:8547" conductor_resume
    expect_contains DEGRADED "$report"
    wait_until_healthy
}

status_script_reads_the_files_of_its_server() {
    local metrics
    wait_until watchers_have_states "protected protected protected"
    wait_until follow_guide "Check the cluster" 2
    metrics=$(./status.sh sequencer-2 --format prometheus)
    # This metric exists only if the Raft log was searched.
    expect_contains 'replaced_blocks{cluster="compose",server="sequencer-2"} 0' "$metrics"
    expect_contains 'server="sequencer-2",state="protected"} 1' "$metrics"
    expect_status 2 ./status.sh misspelled
}

rpc_script_reports_failures_by_its_exit_status() {
    expect_status 1 ./rpc.sh sequencer-1:8547 conductor_misspelled
    expect_status 2 ./rpc.sh misspelled:8547 conductor_leader
    expect_status 2 ./rpc.sh sequencer-1:50050 conductor_leader
}

leadership_moves_to_a_standby() {
    local blocks old_leader new_leader
    blocks=$(latest_blocks)
    old_leader=$(leader)
    follow_guide "Change the leader or the members" 1
    new_leader=$(leader)
    test "$new_leader" != "$old_leader"
    expect_chain_continues "$blocks"
    wait_until_healthy
}

# start_times SERVICE...: prints the time at which each container was last started.
start_times() {
    docker compose ps --quiet "$@" | xargs docker inspect --format '{{.State.StartedAt}}'
}

runbook_kills_only_op_conductor_and_starts_it_again() {
    local blocks commands old_times
    commands=$(code_blocks "$REPOSITORY/docs/runbooks/chain-halted.md" "End a blocked transfer" sh | grep '^docker compose')
    blocks=$(latest_blocks)
    old_times=$(start_times "${SERVERS[@]}" "${WATCHERS[@]}")
    SERVER=$(leader) bash -ec "$commands"
    wait_until_healthy
    expect_equal 1 "$(start_times "${SERVERS[@]}" "${WATCHERS[@]}" | grep -cvxF "$old_times")"
    expect_chain_continues "$blocks"
}

rolling_restart_recreates_every_server() {
    local blocks old_containers output watch watch_container
    blocks=$(latest_blocks)
    old_containers=$(docker compose ps --quiet "${SERVERS[@]}")
    follow_guide "Restart or upgrade the servers" 2 >"$SCRATCH/watch" &
    watch=$!
    wait_until grep -q '^HEALTHY' "$SCRATCH/watch"
    watch_container=$(docker ps --quiet --filter "label=com.docker.compose.project=$PROJECT" --filter label=com.docker.compose.service=op-conductor-init)
    output=$(follow_guide "Restart or upgrade the servers" 1)
    docker kill --signal INT "$watch_container"
    wait "$watch" || true
    expect_contains "Replaced blocks: none seen" "$(cat "$SCRATCH/watch")"
    expect_contains "none seen" "$(cat work/rollout.html)"
    expect_equal 3 "$(grep -c '^HEALTHY' <<<"$output")"
    expect_equal 3 "$(docker compose ps --quiet "${SERVERS[@]}" | grep -cvxF "$old_containers")"
    expect_chain_continues "$blocks"
}

pinned_image_is_the_running_one() {
    sed -i '/^OP_CONDUCTOR_IMAGE=/d' .env
    follow_guide "Take over new files" 1
    expect_equal "$IMAGE_PREFIX-conductor" "$(docker compose config --format json | jq -r '.services["sequencer-1"].image')"
}

rolling_restart_stops_before_it_loses_the_quorum() {
    local blocks containers
    op_conductor_init member drain sequencer-2 --members /config.toml
    docker compose stop sequencer-2
    blocks=$(latest_blocks)
    containers=$(docker compose ps --quiet "${SERVERS[@]}")
    follow_guide "Restart or upgrade the servers" 1
    expect_equal "$containers" "$(docker compose ps --quiet "${SERVERS[@]}")"
    expect_chain_continues "$blocks"
    docker compose start sequencer-2
    wait_until_healthy
}

cluster_continues_after_all_servers_were_removed() {
    local blocks
    docker compose rm --stop --force "${SERVERS[@]}"
    blocks=$(latest_blocks)
    follow_guide "Start the cluster" 4
    expect_chain_continues "$blocks"
}

# has_health SERVICE STATUS
has_health() {
    expect_equal "$2" "$(docker inspect --format '{{.State.Health.Status}}' "$(docker compose ps --quiet "$1")")"
}

# watchers_have_states STATES
watchers_have_states() {
    local report
    report=$(op_conductor_init status --members /config.toml --saved-blocks raft-state-replay --format json) || return
    expect_equal "$1" "$(jq -r '.live[0].watchers | sort_by(.server) | map(.state) | join(" ")' <<<"$report")"
}

watcher_that_cannot_write_is_unhealthy() {
    local dir=work/raft-state-replay/sequencer-2
    wait_until watchers_have_states "protected protected protected"
    wait_until has_health replay-2 healthy
    wait_until follow_guide "Check the watchers" 1

    chmod a-w "$dir"
    WAIT_TIMEOUT_SECONDS=240 wait_until watchers_have_states "protected no_recent_record protected"
    wait_until has_health replay-2 unhealthy
    chmod u+w "$dir"
    wait_until has_health replay-2 healthy
}

watchers_replay_the_blocks_after_a_power_cut() {
    local log
    cut_power "${SERVERS[@]}" "${WATCHERS[@]}"
    expect_chain_continues "$LOST_BLOCK"
    log=$(follow_guide "Read the log of the watchers" 1)
    echo "$log"
    # A follower may get the blocks from its peers before its own watcher acts.
    expect_contains "has imported block" "$log"
    has_saved_blocks sequencer-1
    wait_until_healthy
}

operator_replays_the_blocks_while_the_watchers_are_stopped() {
    local -x N
    local containers later_block
    follow_guide "Stop the watchers" 1
    cut_power "${SERVERS[@]}"
    for N in 1 2 3; do
        wait_until rpc "sequencer-$N:8547" conductor_active
        expect_status 4 block "op-reth-$N" "${LOST_BLOCK% *}"
    done
    for N in 1 2 3; do
        follow_guide "Replay blocks manually" 1
    done
    # The leader posts the last block only to its own op-node, so a follower may need a second replay.
    later_block=$(printf '0x%x' $((${LOST_BLOCK% *} + 10)))
    wait_until any_client_has_block "$later_block"
    for N in 1 2 3; do
        block "op-reth-$N" "$later_block" || follow_guide "Replay blocks manually" 1
    done
    expect_chain_continues "$LOST_BLOCK"

    # A deployment of an earlier release has neither the watchers nor their directory.
    docker compose rm --force "${WATCHERS[@]}"
    rm -r work/raft-state-replay
    containers=$(docker compose ps --quiet "${SERVERS[@]}")
    follow_guide "Start the watchers" 1
    wait_until has_saved_blocks sequencer-1
    expect_equal "$containers" "$(docker compose ps --quiet "${SERVERS[@]}")"
    wait_until_healthy
}

cron_job_backs_up_all_servers_and_keeps_14_backups() {
    local first_backup job backups
    echo "0 0 * * * another-job" | crontab -
    follow_guide "Schedule backups" 1
    expect_contains another-job "$(crontab -l)"
    first_backup=$(ls work/backups/raft-backup-*)
    job=$(crontab -l | tail -n 1 | cut -d ' ' -f 6-)

    for _ in $(seq 14); do
        # cron starts a job in another directory, and mails any output.
        (cd / && sh -c "$job") >"$SCRATCH/cron.log" 2>&1 || { cat "$SCRATCH/cron.log" && false; }
        expect_equal "" "$(cat "$SCRATCH/cron.log")"
    done
    backups=(work/backups/raft-backup-*)
    expect_equal 14 "${#backups[@]}"
    test ! -e "$first_backup"
    op_conductor_init backups verify backups
    expect_equal 3 "$(op_conductor_init verify "${backups[-1]#work/}" --format json | jq '.nodes | length')"
}

corrupt_server_is_replaced() {
    local -x SERVER
    local leader blocks backups
    wait_until_healthy
    leader=$(leader)
    SERVER=$(follower)
    docker compose stop "$SERVER"
    truncate --size=9000 "work/raft-state/$SERVER/raft-log.db"
    docker compose start "$SERVER"
    expect_status 1 follow_guide "Check the cluster" 1

    backups=$(ls work/backups)
    expect_status 1 ./backup.sh
    expect_equal "$backups" "$(ls work/backups)"

    blocks=$(latest_blocks)
    follow_guide "Replace a server" 1
    expect_equal 2 "$(member_ids "$leader" | wc -w)"
    follow_guide "Replace a server" 2
    follow_guide "Replace a server" 3
    expect_equal "${SERVERS[*]}" "$(member_ids "$(leader)")"
    expect_chain_continues "$blocks"
}

lost_quorum_is_recovered_from_the_surviving_server() {
    docker compose stop sequencer-1 sequencer-2
    rm -r work/raft-state/sequencer-1
    truncate --size=9000 work/raft-state/sequencer-2/raft-log.db
    recover_from raft-state
}

lost_state_is_recovered_from_an_old_backup() {
    docker compose stop "${SERVERS[@]}"
    find work/raft-state -mindepth 1 -delete
    rm work/plan.json
    recover_from backups
}

# recover_from SOURCE: follows the recovery of the guide, and checks that no block is lost.
recover_from() {
    local -x SOURCE=$1 CLIENTS
    local blocks refusal
    follow_guide "$RECOVERY" 1
    blocks=$(latest_blocks)

    refusal=$(expect_status 1 follow_guide "$RECOVERY" 2 2>&1)
    echo "$refusal"
    expect_contains "--allow RECOVER-001,RECOVER-002" "$refusal"
    # The reader's shell keeps this variable for the next block.
    CLIENTS=$(guide_block "$RECOVERY" 2 | sed -n 's/^ *CLIENTS=//p')
    follow_guide "$RECOVERY" 3
    follow_guide "$RECOVERY" 4
    expect_chain_continues "$blocks"
}

changed_settings_reach_one_client_at_a_time() {
    local blocks old_containers output
    blocks=$(latest_blocks)
    sed -i 's/sleep 30/sleep 31/' compose.clients.yaml

    old_containers=$(docker compose ps --quiet "${CLIENTS_OF_CHAIN[@]}")
    output=$(with_reconnecting_peers follow_guide "Delay the start of the clients" 1)
    echo "$output"
    expect_equal 3 "$(grep -c '^HEALTHY' <<<"$output")"
    expect_equal 3 "$(docker compose ps --quiet "${CLIENTS_OF_CHAIN[@]}" | grep -cvxF "$old_containers")"
    expect_chain_continues "$blocks"
}

crashed_client_returns_after_another_server_has_taken_over() {
    local blocks old_leader number
    old_leader=$(leader)
    number=${old_leader#sequencer-}
    blocks=$(latest_blocks)
    # Docker would not restart the container after `docker kill`.
    kill -KILL "$(docker top "$(docker compose ps --quiet "op-reth-$number")" -o pid | awk 'NR == 2 { print $1 }')"
    wait_until block "op-reth-$number" latest
    expect_equal false "$(rpc "op-node-$number:8545" admin_sequencerActive)"
    connect_all_servers
    expect_chain_continues "$blocks"
    wait_until_healthy
}

rehearsal_leaves_every_watcher_protected() {
    local -x N
    local blocks output
    blocks=$(latest_blocks)
    op_conductor_init member transfer sequencer-1 --members /config.toml
    follow_guide "$REHEARSAL" 1
    output=$(follow_guide "$REHEARSAL" 2)
    echo "$output"
    expect_equal 3 "$(grep -c '^OK' <<<"$output")"
    for N in 1 2 3; do
        output=$(expect_status 1 follow_guide "$REHEARSAL" 3)
        expect_contains DEGRADED "$output"
        expect_contains "2 of 3 voters ready" "$output"
        with_reconnecting_peers follow_guide "$REHEARSAL" 4
    done
    wait_until watchers_have_states "protected protected protected"
    expect_chain_continues "$blocks"
}
