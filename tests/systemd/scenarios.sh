#!/usr/bin/env bash
# The scenarios of the systemd test. They share one cluster and run in order. run.sh starts this script in new namespaces.
set -euo pipefail

if [ $$ != 1 ]; then
    echo "error: start this test with tests/systemd/run.sh" >&2
    exit 2
fi

source tests/runner/steps.sh
source tests/runner/assertions.sh
source tests/runner/printed_settings.sh
source tests/systemd/hosts.sh
source tests/systemd/chain.sh

STATE_DIR=/var/lib/op-conductor
SAVED_BLOCKS_DIR=/var/lib/op-conductor-replay
BACKUP_DIR=/var/lib/op-conductor-backups
OFFSITE_DIR=/var/lib/offsite/example-bucket/op-conductor
# The blocks of the stub reach neither its execution client nor Raft, and `status` must notice that.
STUB_PROBLEMS="execution_client_behind raft_bypassed"

# follow_guide HOST HEADING: runs the commands in a section of the guide.
follow_guide() {
    local commands
    commands=$(code_blocks docs/guides/systemd.md "$2" sh)
    on_host "$1" sh -ec "$commands"
}

# rpc HOST METHOD [PARAMS]: calls the op-conductor of a host, and prints the result. Fails if the response is an error.
rpc() {
    call "$1" "http://seq-$1.example:8547" "${@:2}"
}

# follows_initial_leader HOST
follows_initial_leader() {
    [ "$(rpc "$1" conductor_leaderWithID | jq -r .id)" = sequencer-1 ]
}

# is_retrying HOST: succeeds if op-conductor.service has failed, and systemd waits to start it again.
is_retrying() {
    [ "$(on_host "$1" systemctl show --value --property=SubState op-conductor)" = auto-restart ]
}

# status_reports_only HOST PROBLEMS: succeeds if `status` finds the initial leader, and no problems but those with these ids.
status_reports_only() {
    local report
    report=$(expect_status 1 on_host "$1" op-conductor-init status --format json) &&
        expect_equal "sequencer-1 $2" "$(jq -r '.live[0] | [.leader] + ([.problems[].id] | unique) | join(" ")' <<<"$report")"
}

wait_until_healthy() {
    on_host 1 op-conductor-init status --members config.toml --wait 2m
}

member_ids() {
    rpc 1 conductor_clusterMembership | jq -r '[.servers[].id] | sort | join(" ")'
}

# list_backups HOST: prints the names of the backups, the oldest first.
list_backups() {
    on_host "$1" ls "$BACKUP_DIR"
}

# has_backup HOST
has_backup() {
    list_backups "$1" | grep '^raft-backup-'
}

# has_saved_blocks HOST
has_saved_blocks() {
    on_host "$1" ls "$SAVED_BLOCKS_DIR/sequencer-$1" | grep '\.ssz$'
}

# has_no_state HOST
has_no_state() {
    on_host "$1" test ! -e "$STATE_DIR/sequencer-$1/raft-log.db"
}

first_start_needs_the_marker() {
    local host
    for host in "${HOSTS[@]}"; do
        follow_guide "$host" "Install the units"
    done
    expect_equal 30min "$(on_host 3 systemctl show --value --property=TimeoutStartUSec op-conductor)"
    expect_status 1 on_host 3 systemctl start op-conductor
    has_no_state 3
    on_host 3 systemctl stop op-conductor
}

# The file has block 100. Only the client of the second host has block 101, and it listens on that host's address.
first_start_refuses_a_head_that_another_client_has_left() {
    install -m 644 tests/vectors/payload/v4.ssz "$SCRATCH/seq-2/etc/later-head.ssz"
    on_host 2 systemd-run --unit=later-client /usr/local/bin/stub --addr "$SUBNET.2:8545" --head-file /etc/later-head.ssz
    wait_until block 3 latest http://seq-2.example:8545
    expect_status 1 follow_guide 3 "Start the cluster"
    has_no_state 3
    wait_until has_logged 3 "the execution client of sequencer-2 has block 101"
    on_host 3 systemctl stop op-conductor
    on_host 2 systemctl stop later-client
}

# has_logged HOST TEXT
has_logged() {
    on_host "$1" journalctl --unit=op-conductor --no-pager | grep --fixed-strings "$2"
}

initial_leader_wins_although_it_starts_last() {
    local host
    for host in 3 2 1; do
        follow_guide "$host" "Start the cluster"
    done
    for host in "${HOSTS[@]}"; do
        wait_until follows_initial_leader "$host"
        on_host "$host" test ! -e /etc/op-conductor/first-start
        on_host "$host" systemctl --quiet is-enabled op-conductor
    done
    wait_until status_reports_only 1 "$STUB_PROBLEMS"
    expect_status 1 follow_guide 1 "Check the cluster"
}

# run.sh passes the list to gate.
settings_of_a_running_server_are_printed() {
    # On Debian, awk is a link into /etc, which the hosts do not share.
    ln -s "$(realpath "$(command -v awk)")" "$SCRATCH/seq-1/programs/bin/awk"
    cp deploy/print-settings.sh "$SCRATCH/seq-1$OPERATOR_DIR"
    on_host 1 sh -ec "$(print_settings_command . sh)"
    on_host 1 cat settings.list >"$PRINTED_SETTINGS"
    expect_status 1 grep -e localhost -e seq-1 "$PRINTED_SETTINGS"
}

ports_listen_only_on_the_address_in_the_cluster() {
    local address port
    for port in 8547 50050; do
        on_host 1 bash -c ": </dev/tcp/$SUBNET.1/$port"
        for address in "$OTHER_ADDRESS" 127.0.0.1; do
            expect_contains "Connection refused" "$(on_host 1 bash -c ": </dev/tcp/$address/$port" 2>&1)"
        done
    done
}

# In each attempt, one name is that of a running stub, and the other unit is missing.
drop_ins_need_both_units() {
    local commands
    commands=$(code_blocks docs/guides/systemd.md "Stop op-node with its client" sh)
    expect_contains inactive "$(! on_host 1 sh -ec "${commands/NODE=op-node/NODE=stub@9545}")"
    expect_contains inactive "$(! on_host 1 sh -ec "${commands/CLIENT=op-reth/CLIENT=stub@8545}")"
    expect_equal "" "$(on_host 1 find /etc/systemd/system -name '*.service.d')"
}

# The watchers keep running during the later scenarios, which they must not disturb.
watcher_is_added_to_a_running_server_with_the_least_privilege() {
    local host conductor_pid pid
    conductor_pid=$(on_host 1 systemctl show --value --property=MainPID op-conductor)
    for host in "${HOSTS[@]}"; do
        follow_guide "$host" "Install the watcher"
        wait_until has_saved_blocks "$host"
    done
    expect_equal "$conductor_pid" "$(on_host 1 systemctl show --value --property=MainPID op-conductor)"

    pid=$(on_host 1 systemctl show --value --property=MainPID op-conductor-replay)
    expect_equal op-conductor "$(on_host 1 stat --format=%U "/proc/$pid")"
    on_host 1 grep -Eq '^CapBnd:\s+0+$' "/proc/$pid/status"
    expect_contains "Read-only file system" "$(on_host 1 touch "/proc/$pid/root$STATE_DIR/sequencer-1/file" 2>&1)"
}

# expect_password_is_hidden HOST: restarts the watcher with a password in its URLs, and checks that another user finds it nowhere.
expect_password_is_hidden() {
    local pid settings=/etc/op-conductor/op-conductor.env
    on_host "$1" sed -i.original 's|//localhost|//ops:example-password@localhost|' "$settings"
    on_host "$1" systemctl restart op-conductor-replay
    wait_until watcher_has_argument "$1" --watch
    pid=$(on_host "$1" systemctl show --value --property=MainPID op-conductor-replay)
    expect_equal 2 "$(on_host "$1" grep -zc '^OP_CONDUCTOR_INIT_REPLAY_.*example-password' "/proc/$pid/environ")"
    expect_equal "" "$(on_host "$1" setpriv --reuid=65534 --regid=65534 --clear-groups \
        sh -c 'grep -rls "example-passwor[d]" /etc /proc/[0-9]*/cmdline')"
    on_host "$1" mv "$settings.original" "$settings"
    on_host "$1" systemctl restart op-conductor-replay
}

other_users_cannot_read_a_password() {
    expect_password_is_hidden 2
    expect_equal "640 op-conductor" "$(on_host 2 stat --format='%a %G' /etc/op-conductor/state.env)"
}

units_wait_for_the_address_of_their_host() {
    on_host 2 systemctl stop op-conductor op-conductor-replay
    on_host 2 ip address delete "$SUBNET.2/24" dev eth0
    on_host 2 systemctl start op-conductor op-conductor-replay
    wait_until is_retrying 2
    on_host 2 systemctl --quiet is-active op-conductor-replay
    on_host 2 ip address add "$SUBNET.2/24" dev eth0
    wait_until follows_initial_leader 2
}

backup_service_copies_a_running_server() {
    follow_guide 1 "Schedule backups"
    on_host 1 systemctl --quiet is-active op-conductor-backup.timer
    on_host 1 op-conductor-init backups verify "$BACKUP_DIR/$(list_backups 1)"
}

backup_service_keeps_the_latest_14_backups() {
    local oldest
    oldest=$(list_backups 1)
    for _ in $(seq 14); do
        # This resets systemd's limit of five starts in ten seconds.
        on_host 1 systemctl reset-failed
        on_host 1 systemctl start op-conductor-backup
    done
    expect_equal 14 "$(list_backups 1 | wc -l)"
    on_host 1 test ! -e "$BACKUP_DIR/$oldest"
}

failed_backup_is_followed_by_pruning() {
    local drop_in=/etc/systemd/system/op-conductor-backup.service.d
    on_host 1 mkdir "$drop_in"
    # Like a backup of state with errors, the service now stores a backup and then fails.
    printf '[Service]\nExecStart=false\n' | on_host 1 tee "$drop_in/test.conf" >/dev/null
    on_host 1 systemctl daemon-reload
    on_host 1 systemctl reset-failed
    expect_status 1 on_host 1 systemctl start op-conductor-backup
    on_host 1 systemctl --quiet is-failed op-conductor-backup
    expect_equal 14 "$(list_backups 1 | wc -l)"
    on_host 1 rm -r "$drop_in"
    on_host 1 systemctl daemon-reload
}

# The job must follow op-conductor to another storage directory, and must fail if it names the former one.
backup_service_saves_the_state_in_use() {
    local settings=/etc/op-conductor/op-conductor.env moved=/var/lib/op-conductor-moved
    on_host 3 systemctl stop op-conductor
    on_host 3 cp -a "$STATE_DIR" "$moved"
    on_host 3 sed -i.original "s|=$STATE_DIR\$|=$moved|" "$settings"
    on_host 3 systemctl start op-conductor
    wait_until follows_initial_leader 3
    on_host 3 systemctl start op-conductor-backup
    expect_equal "$moved" "$(on_host 3 op-conductor-init backups list "$BACKUP_DIR" --json | jq -r '.backups[-1].source')"

    # Without the file, the service backs up the default directory.
    on_host 3 rm "$settings"
    expect_status 1 on_host 3 systemctl start op-conductor-backup
    expect_equal 2 "$(list_backups 3 | wc -l)"
    expect_contains BACKUP-009 "$(on_host 3 journalctl --unit=op-conductor-backup --no-pager)"

    on_host 3 systemctl stop op-conductor
    on_host 3 mv "$settings.original" "$settings"
    on_host 3 sh -ec "rm -r $STATE_DIR/sequencer-3 && mv $moved/sequencer-3 $STATE_DIR && rm -r $moved"
    on_host 3 systemctl reset-failed
    on_host 3 systemctl start op-conductor
    wait_until follows_initial_leader 3
}

backup_that_hangs_fails_and_deletes_nothing() {
    local backups drop_in=/etc/systemd/system/op-conductor-backup.service.d
    expect_equal 1h "$(on_host 1 systemctl show --value --property=TimeoutStartUSec op-conductor-backup)"
    backups=$(list_backups 1)
    on_host 1 mkdir "$drop_in"
    printf '[Service]\nExecStartPre=sleep infinity\nTimeoutStartSec=1s\n' | on_host 1 tee "$drop_in/test.conf" >/dev/null
    on_host 1 systemctl daemon-reload
    on_host 1 systemctl reset-failed
    expect_status 1 on_host 1 systemctl start op-conductor-backup
    expect_equal timeout "$(on_host 1 systemctl show --value --property=Result op-conductor-backup)"
    on_host 1 systemctl --quiet is-failed op-conductor-backup
    expect_equal "$backups" "$(list_backups 1)"
    on_host 1 rm -r "$drop_in"
    on_host 1 systemctl daemon-reload
}

timer_makes_up_for_a_missed_backup() {
    # systemd reads the time of the last run from this file. Only the random delay of the timer is removed.
    on_host 2 mkdir -p /var/lib/systemd/timers /etc/systemd/system/op-conductor-backup.timer.d
    on_host 2 touch --date='2 days ago' /var/lib/systemd/timers/stamp-op-conductor-backup.timer
    printf '[Timer]\nRandomizedDelaySec=0\nAccuracySec=1s\n' |
        on_host 2 tee /etc/systemd/system/op-conductor-backup.timer.d/test.conf >/dev/null
    on_host 2 systemctl daemon-reload
    on_host 2 systemctl start op-conductor-backup.timer
    wait_until has_backup 2
}

offsite_backup_reaches_another_host() {
    on_host 1 mkdir -p "$OFFSITE_DIR"
    on_host 1 systemd-run --quiet --unit=offsite rclone serve webdav --addr :8080 /var/lib/offsite
    wait_until on_host 3 curl -fsS -o /dev/null http://seq-1.example:8080
    on_host 3 rclone config create --config rclone.conf offsite webdav url http://seq-1.example:8080
    follow_guide 3 "Schedule backups off the host"
    on_host 3 systemctl --quiet is-active op-conductor-offsite-backup.timer
    on_host 1 op-conductor-init backups verify "$OFFSITE_DIR/$(on_host 1 ls "$OFFSITE_DIR")"
}

server_with_an_empty_disk_rejoins() {
    on_host 2 systemctl stop op-conductor
    on_host 2 rm -r "$STATE_DIR/sequencer-2"
    on_host 2 systemctl start op-conductor
    wait_until follows_initial_leader 2
}

corrupt_server_is_neither_started_nor_backed_up() {
    local backups
    on_host 3 systemctl start op-conductor-backup
    backups=$(list_backups 3)

    on_host 3 systemctl stop op-conductor
    on_host 3 truncate --size=9000 "$STATE_DIR/sequencer-3/raft-log.db"
    expect_status 1 on_host 3 systemctl start op-conductor
    wait_until is_retrying 3

    expect_status 1 on_host 3 systemctl start op-conductor-backup
    on_host 3 systemctl --quiet is-failed op-conductor-backup
    expect_equal "$backups" "$(list_backups 3)"

    backups=$(on_host 1 find "$OFFSITE_DIR" -name '*.tar.zst' -ls)
    expect_status 1 on_host 3 systemctl start op-conductor-offsite-backup
    on_host 3 systemctl --quiet is-failed op-conductor-offsite-backup
    expect_equal "$backups" "$(on_host 1 find "$OFFSITE_DIR" -name '*.tar.zst' -ls)"
}

# follow_step HOST STEP: carries out one step from the JSON output of `verify`.
follow_step() {
    local command
    command=$(jq -r '.command // .rpc.member_command // empty' <<<"$2")
    if [ -n "$command" ]; then
        # A server that first started after the election has no cluster.json, which would name its address.
        if [[ $command = *=ADDRESS* ]]; then
            on_host "$1" test ! -e "$STATE_DIR/cluster.json"
            command=${command//=ADDRESS/=seq-$1.example:50050}
        fi
        # Corrupt state names no other server, so the operator replaces this placeholder.
        on_host "$1" sh -ec "${command//LEADER/seq-1.example}"
    else
        # An RPC call without a command would leave the operator with curl.
        expect_equal null "$(jq -c .rpc <<<"$2")"
    fi
}

printed_steps_repair_a_corrupt_server() {
    local report steps step
    expect_status 1 follow_guide 3 "Repair corrupt state"
    report=$(expect_status 1 on_host 3 op-conductor-init verify "$STATE_DIR" --format json)
    # The other servers are running, so the steps under that condition apply.
    mapfile -t steps < <(jq -c '.what_to_do.steps[] | . + .only_if
        | select(.condition_id | IN(null, "servers_available"))' <<<"$report")

    for step in "${steps[@]}"; do
        follow_step 3 "$step"
        if [ "$(jq -r .action <<<"$step")" = clear_for_rejoin ]; then
            # The directory is now empty, so systemd must not be able to start the server as a voter.
            expect_equal inactive "$(on_host 3 systemctl show --value --property=ActiveState op-conductor)"
            expect_equal "sequencer-1 sequencer-2" "$(member_ids)"
        fi
    done

    expect_equal "sequencer-1 sequencer-2 sequencer-3" "$(member_ids)"
    wait_until_healthy
    # The directory that was moved aside does not disturb later backups.
    on_host 3 systemctl start op-conductor-backup
}

runbook_replaces_a_server_that_has_lost_its_state() {
    local commands
    on_host 1 op-conductor-init member drain sequencer-3 --members config.toml
    on_host 3 rm "$STATE_DIR/sequencer-3/raft-log.db"
    commands=$(code_blocks docs/runbooks/replace-server.md Steps sh)
    # The runbook expects `verify` to fail.
    commands=${commands/op-conductor-init verify/! op-conductor-init verify}
    on_host 3 sh -ec "${commands//raft-state/$STATE_DIR}"
    on_host 3 sh -ec "$(code_blocks docs/runbooks/replace-server.md "Check the result" sh)"
    on_host 3 test -d sequencer-3.old
    expect_equal "sequencer-1 sequencer-2 sequencer-3" "$(member_ids)"
}

# Prints the id that systemd has given to the current run of each op-conductor.
unit_invocations() {
    local host
    for host in "${HOSTS[@]}"; do
        on_host "$host" systemctl show --value --property=InvocationID op-conductor
    done
}

rolling_restart_restarts_every_unit() {
    local commands old_invocations output
    commands=$(code_blocks docs/guides/operations.md "Restart or upgrade the servers" sh)
    old_invocations=$(unit_invocations)
    # The hosts have neither ssh nor sudo, so the loop runs outside of them.
    commands=${commands//op-conductor-init/on_host 1 op-conductor-init}
    # shellcheck disable=SC2016 # eval expands the variable.
    output=$(eval "${commands/'ssh "$server" sudo'/'on_host "${server#sequencer-}"'}")
    expect_equal 3 "$(grep -c '^HEALTHY' <<<"$output")"
    expect_equal 3 "$(unit_invocations | grep -cvxF "$old_invocations")"
}

verify_names_the_unit_of_a_running_server() {
    local report store=$STATE_DIR/sequencer-2/raft-stable.db
    # op-conductor uses this database only in an election, so it keeps running while the file is corrupt.
    on_host 2 cp "$store" /var/lib/raft-stable.db
    on_host 2 dd if=/dev/zero of="$store" bs=4096 count=2 conv=notrunc status=none
    report=$(expect_status 1 on_host 2 op-conductor-init verify "$STATE_DIR" --format json)
    on_host 2 dd if=/var/lib/raft-stable.db of="$store" conv=notrunc status=none
    expect_contains "systemctl stop op-conductor" "$(jq .what_to_do <<<"$report")"
}

units_start_after_a_recovery_that_changes_an_address() {
    local host
    on_host 1 sed -i "/_ADVERTISED=/s/seq-1.example/$SUBNET.1/" /etc/op-conductor/op-conductor.env
    for host in "${HOSTS[@]}"; do
        on_host "$host" systemctl stop op-conductor
        on_host "$host" op-conductor-init recover collect "$STATE_DIR" --output facts.json
        on_host "$host" cat facts.json | on_host 1 tee "sequencer-$host.json" >/dev/null
    done
    on_host 1 op-conductor-init recover plan sequencer-{1,2,3}.json --set "sequencer-1=$SUBNET.1:50050" \
        --initial-leader sequencer-1 --output plan.json
    # state.env still has the address of the first start.
    for host in "${HOSTS[@]}"; do
        on_host 1 cat plan.json | on_host "$host" op-conductor-init recover apply - "$STATE_DIR" --only "sequencer-$host"
    done
    for host in "${HOSTS[@]}"; do
        on_host "$host" systemctl start op-conductor
    done
    for host in "${HOSTS[@]}"; do
        wait_until follows_initial_leader "$host"
    done
}

# The later scenarios need a real chain. For example, `member add` promotes no server whose op-node is a stub.
cluster_starts_on_a_real_chain() {
    local commands host batcher=/etc/systemd/system/op-batcher.service
    create_chain
    commands=$(code_blocks docs/guides/systemd.md "Stop op-node with its client" sh)
    for host in "${HOSTS[@]}"; do
        printf '[Unit]\nRequires=op-node.service\n[Service]\nExecStart=/usr/bin/sleep infinity\n' | on_host "$host" tee "$batcher" >/dev/null
        on_host "$host" systemctl start op-batcher
        expect_contains RequiredBy=op-batcher.service "$(! on_host "$host" sh -ec "${commands/CLIENT=op-reth/CLIENT=op-geth}")"
        on_host "$host" test ! -e /etc/systemd/system/op-node.service.d/client.conf
        on_host "$host" sh -ec "sed -i s/^Requires=/Wants=/ $batcher; systemctl daemon-reload"
        on_host "$host" sh -ec "${commands/CLIENT=op-reth/CLIENT=op-geth}"
        code_blocks docs/guides/monitoring.md "List the servers in config.toml" toml | on_host "$host" tee config.toml >/dev/null
        follow_guide "$host" "Start the cluster"
    done
    wait_for_blocks 2
    wait_until_healthy
}

# watcher_has_state HOST STATE
watcher_has_state() {
    expect_equal "$2" "$(on_host "$1" op-conductor-init status --format json | jq -r '.live[0].watchers[0].state')"
}

check_unit_fails_while_the_watcher_has_no_record() {
    on_host 1 systemctl --quiet is-active op-conductor-replay-check.timer
    wait_until watcher_has_state 1 protected
    on_host 1 systemctl start op-conductor-replay-check

    follow_guide 1 "Stop the watchers"
    WAIT_TIMEOUT_SECONDS=240 wait_until watcher_has_state 1 no_recent_record
    expect_status 1 on_host 1 systemctl start op-conductor-replay-check
    wait_until on_host 1 op-conductor-init status
    follow_guide 1 "Start the watchers"
    wait_until watcher_has_state 1 protected
    on_host 1 systemctl start op-conductor-replay-check
}

# watcher_has_argument HOST ARGUMENT
watcher_has_argument() {
    local pid
    pid=$(on_host "$1" systemctl show --value --property=MainPID op-conductor-replay)
    on_host "$1" grep -qzxF -e "$2" "/proc/$pid/cmdline"
}

watcher_accepts_the_default_port_and_a_members_file() {
    on_host 2 sed -i.original /_RPC_PORT=/d /etc/op-conductor/op-conductor.env
    on_host 2 systemctl restart op-conductor-replay
    on_host 2 mv /etc/op-conductor/op-conductor.env{.original,}
    wait_until watcher_has_argument 2 http://seq-2.example:8545
    # The op-conductor of this test has another port.
    wait_until watcher_has_state 2 saves_only

    follow_guide 2 "Give the watcher a members file"
    wait_until watcher_has_argument 2 --members
    expect_password_is_hidden 2
    wait_until watcher_has_state 2 protected
}

# listening_addresses HOST: prints the addresses of op-conductor's two ports.
listening_addresses() {
    on_host "$1" ss -Hltn 'sport = :8547 or sport = :50050' | awk '{ print $4 }' | sort | xargs
}

ports_of_a_leader_move_to_its_address_in_the_cluster() {
    local commands published settings=/etc/op-conductor/op-conductor.env unit=/etc/systemd/system/op-node.service
    commands=$(code_blocks docs/reference/versions.md "Move the ports to the address in the cluster" sh)
    # The server first gets the settings from which the guide starts.
    on_host 3 sed -i.original '/_ADDR=/s/=.*/=0.0.0.0/' "$settings"
    on_host 3 sed -i.original 's/%H.example/localhost/' "$unit"
    restart_with_peers 3 "$commands"
    expect_equal '*:50050 *:8547' "$(listening_addresses 3)"
    wait_until watcher_has_state 3 protected
    on_host 3 op-conductor-init member transfer sequencer-3 --members config.toml

    published=$(block 3 latest)
    on_host 3 mv "$settings.original" "$settings"
    on_host 3 mv "$unit.original" "$unit"
    restart_with_peers 3 "$commands"
    expect_equal "$SUBNET.3:50050 $SUBNET.3:8547" "$(listening_addresses 3)"
    on_host 3 op-conductor-init member transfer sequencer-3 --members config.toml
    LOST_BLOCK=$published expect_lost_block_is_back
}

# restart_with_peers HOST COMMANDS: runs commands that restart an op-node, and connects it as static peers would.
restart_with_peers() {
    local pid
    on_host "$1" env "SERVER=sequencer-$1" sh -ec "$2" &
    pid=$!
    while kill -0 "$pid" 2>/dev/null; do
        connect_op_nodes
        sleep 5
    done
    wait "$pid"
}

# op_node_has_state HOST STATE
op_node_has_state() {
    expect_equal "$2" "$(on_host "$1" systemctl show --value --property=ActiveState op-node)"
}

op_node_stops_with_its_client_until_another_server_leads() {
    local leader published
    wait_until_healthy
    leader=$(rpc 1 conductor_leaderWithID | jq -r '.id | ltrimstr("sequencer-")')
    published=$(block "$leader" latest)

    on_host "$leader" systemctl kill --signal=KILL op-geth
    wait_until op_node_has_state "$leader" inactive
    wait_until op_node_has_state "$leader" active
    on_host "$leader" systemctl --quiet is-active op-batcher
    expect_equal false "$(rpc "$leader" conductor_leader)"

    connect_op_nodes
    LOST_BLOCK=$published expect_lost_block_is_back
    wait_until_healthy
}

name_that_resolves_to_loopback_fails_status_but_not_a_later_start() {
    on_host 1 op-conductor-init member drain sequencer-2 --members config.toml
    on_host 2 sed -i.original "s/^$SUBNET.2 /127.0.1.1 /" /etc/hosts
    on_host 2 systemctl restart op-conductor
    wait_until rpc 2 conductor_active
    expect_status 1 on_host 2 op-conductor-init status
    expect_status 1 on_host 1 op-conductor-init status
    on_host 2 mv /etc/hosts{.original,}
    on_host 2 systemctl restart op-conductor
    wait_until_healthy
}

client_can_start_without_op_node() {
    on_host 1 op-conductor-init member drain sequencer-2 --members config.toml
    on_host 2 systemctl stop op-node
    on_host 2 systemctl restart --job-mode=ignore-requirements op-geth
    on_host 2 systemctl stop op-geth
    on_host 2 systemctl start --job-mode=ignore-requirements op-geth
    wait_until block 2 latest
    op_node_has_state 2 inactive
    on_host 2 systemctl start op-node
    connect_op_nodes
    wait_until_healthy
}

runbook_kills_only_op_conductor_and_systemd_starts_it_again() {
    local commands leader old_invocations published watcher_pid
    commands=$(code_blocks docs/runbooks/chain-halted.md "End a blocked transfer" sh | grep '^systemctl')
    leader=$(rpc 1 conductor_leaderWithID | jq -r '.id | ltrimstr("sequencer-")')
    published=$(block "$leader" latest)
    old_invocations=$(unit_invocations)
    watcher_pid=$(on_host "$leader" systemctl show --value --property=MainPID op-conductor-replay)

    on_host "$leader" sh -ec "$commands"
    wait_until is_retrying "$leader"
    wait_until_healthy
    expect_equal 1 "$(unit_invocations | grep -cvxF "$old_invocations")"
    expect_equal "$watcher_pid" "$(on_host "$leader" systemctl show --value --property=MainPID op-conductor-replay)"
    LOST_BLOCK=$published expect_lost_block_is_back
}

watchers_replay_the_blocks_after_a_power_cut() {
    local host log
    cut_power
    expect_lost_block_is_back
    # A follower may get the blocks from its peers before its own watcher acts.
    log=$(for host in "${HOSTS[@]}"; do follow_guide "$host" "Read the log of the watcher"; done)
    echo "$log"
    expect_contains "has imported block" "$log"
}

# any_host_has_block NUMBER
any_host_has_block() {
    local host
    for host in "${HOSTS[@]}"; do
        if block "$host" "$1"; then
            return 0
        fi
    done
    return 1
}

operator_replays_the_blocks_while_the_watchers_are_stopped() {
    local host later_block
    for host in "${HOSTS[@]}"; do
        follow_guide "$host" "Stop the watchers"
    done
    cut_power
    for host in "${HOSTS[@]}"; do
        expect_equal inactive "$(on_host "$host" systemctl show --value --property=ActiveState op-conductor-replay)"
        wait_until rpc "$host" conductor_active
        expect_status 4 block "$host" "${LOST_BLOCK% *}"
    done
    for host in "${HOSTS[@]}"; do
        follow_guide "$host" "Replay blocks manually"
    done
    # The leader posts the last block only to its own op-node, so a follower may need a second replay.
    later_block=$(printf '0x%x' $((${LOST_BLOCK% *} + 10)))
    wait_until any_host_has_block "$later_block"
    for host in "${HOSTS[@]}"; do
        block "$host" "$later_block" || follow_guide "$host" "Replay blocks manually"
    done
    expect_lost_block_is_back
    follow_guide 1 "Start the watchers"
    on_host 1 systemctl --quiet is-active op-conductor-replay
}

# This scenario needs the real chain, because `status` would put the problems of the stubs first.
status_names_a_unit_that_keeps_failing() {
    local report
    wait_until on_host 3 op-conductor-init status
    on_host 3 sed -i '/_HEALTHCHECK_INTERVAL=/s/=.*/=no-number/' /etc/op-conductor/op-conductor.env
    on_host 3 systemctl restart op-conductor
    wait_until is_retrying 3
    report=$(expect_status 1 on_host 3 op-conductor-init status --format json)
    expect_contains unit_failing "$(jq -r '.live[0].problems[].id' <<<"$report")"

    # The printed command and the command in the guide both show the cause.
    expect_contains no-number "$(on_host 3 sh -ec "$(jq -r '.live[0].step.command' <<<"$report")")"
    expect_contains no-number "$(follow_guide 3 "Read the log")"
}

trap 'stop_hosts; clean_up' EXIT
# The first process of a PID namespace ignores the signals for which it has no handler.
trap 'exit 130' INT TERM
start_hosts

for scenario in \
    first_start_needs_the_marker \
    first_start_refuses_a_head_that_another_client_has_left \
    initial_leader_wins_although_it_starts_last \
    settings_of_a_running_server_are_printed \
    ports_listen_only_on_the_address_in_the_cluster \
    drop_ins_need_both_units \
    watcher_is_added_to_a_running_server_with_the_least_privilege \
    other_users_cannot_read_a_password \
    units_wait_for_the_address_of_their_host \
    backup_service_copies_a_running_server \
    backup_service_keeps_the_latest_14_backups \
    failed_backup_is_followed_by_pruning \
    backup_service_saves_the_state_in_use \
    backup_that_hangs_fails_and_deletes_nothing \
    timer_makes_up_for_a_missed_backup \
    offsite_backup_reaches_another_host \
    server_with_an_empty_disk_rejoins \
    units_start_after_a_recovery_that_changes_an_address \
    cluster_starts_on_a_real_chain \
    verify_names_the_unit_of_a_running_server \
    corrupt_server_is_neither_started_nor_backed_up \
    printed_steps_repair_a_corrupt_server \
    runbook_replaces_a_server_that_has_lost_its_state \
    rolling_restart_restarts_every_unit \
    check_unit_fails_while_the_watcher_has_no_record \
    watcher_accepts_the_default_port_and_a_members_file \
    ports_of_a_leader_move_to_its_address_in_the_cluster \
    op_node_stops_with_its_client_until_another_server_leads \
    name_that_resolves_to_loopback_fails_status_but_not_a_later_start \
    client_can_start_without_op_node \
    runbook_kills_only_op_conductor_and_systemd_starts_it_again \
    watchers_replay_the_blocks_after_a_power_cut \
    operator_replays_the_blocks_while_the_watchers_are_stopped \
    status_names_a_unit_that_keeps_failing; do
    test_step "$scenario"
done

if [ "$FAILED_COUNT" != 0 ]; then
    for host in "${HOSTS[@]}"; do
        echo "==> The last log lines of seq-$host"
        on_host "$host" journalctl --unit='op-conductor*' --lines=20 --no-pager
    done
fi
finish_tests systemd
