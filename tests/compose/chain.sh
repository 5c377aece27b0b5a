# shellcheck shell=bash
# Creates and queries the chain of stack.yaml. The functions run in the directory of the project.

CLIENTS_OF_CHAIN=(op-reth-1 op-reth-2 op-reth-3)
OP_NODES=(op-node-1 op-node-2 op-node-3)
# The number of blocks that each execution client loses at least. op-conductor can repair a gap of one block by itself.
LOST_BLOCK_COUNT=4

# rpc SERVICE:PORT METHOD [PARAMS]: prints the result of a call. Fails if the response is an error.
rpc() {
    local response
    response=$(./rpc.sh "$@") && jq -c .result <<<"$response"
}

# block SERVICE TAG: prints the number and the hash of a block.
block() {
    rpc "$1:8545" eth_getBlockByNumber "[\"$2\",false]" | jq -er 'values | "\(.number) \(.hash)"'
}

# any_client_has_block NUMBER: succeeds if an execution client has this block.
any_client_has_block() {
    local client
    for client in "${CLIENTS_OF_CHAIN[@]}"; do
        if block "$client" "$1"; then
            return 0
        fi
    done
    return 1
}

# Writes the genesis blocks and rollup.json, and starts the L1 and the execution clients.
create_chain() {
    local genesis_time client l1_genesis l2_genesis
    # The guide adds this variable to .env later.
    local -x OWNER
    OWNER=$(id -u):$(id -g)
    genesis_time=$(date +%s)
    sed -i "s/TIME/$(printf '0x%x' "$genesis_time")/" chain/l1.json chain/l2.json
    printf '01%.0s' {1..32} >chain/jwt

    init_database l1 l1.json
    for client in "${CLIENTS_OF_CHAIN[@]}"; do
        init_database "$client" l2.json
    done
    docker compose --progress quiet up --detach l1 "${CLIENTS_OF_CHAIN[@]}"
    for client in l1 "${CLIENTS_OF_CHAIN[@]}"; do
        wait_until block "$client" 0x0
    done

    l1_genesis=$(block l1 0x0)
    l2_genesis=$(block op-reth-1 0x0)
    jq --arg l1 "${l1_genesis#* }" --arg l2 "${l2_genesis#* }" --argjson time "$genesis_time" \
        '.genesis.l1.hash = $l1 | .genesis.l2.hash = $l2 | .genesis.l2_time = $time | .block_time = 2' \
        chain/rollup.json >rollup.json
    cp rollup.json chain
}

# init_database SERVICE GENESIS_FILE
init_database() {
    docker compose --progress quiet run --rm --entrypoint /op-geth l1 --verbosity=1 init --datadir="/chain/$1" "/chain/$2"
}

# container_address SERVICE
container_address() {
    docker inspect --format '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' "$(docker compose ps --quiet "$1")"
}

# connect_servers NUMBER PEER_NUMBER: makes two op-nodes peers, and also their execution clients, from which a follower
# fetches the blocks that it has missed.
connect_servers() {
    local peer_id enode
    peer_id=$(rpc "op-node-$2:8545" opp2p_self | jq -er .peerID) &&
        rpc "op-node-$1:8545" opp2p_connectPeer "[\"/ip4/$(container_address "op-node-$2")/tcp/9222/p2p/$peer_id\"]" &&
        enode=$(rpc "op-reth-$2:8545" admin_nodeInfo | jq -er .enode) &&
        rpc "op-reth-$1:8545" admin_addPeer "[\"${enode%@*}@$(container_address "op-reth-$2"):30303\"]"
}

connect_all_servers() {
    wait_until connect_servers 1 2
    wait_until connect_servers 1 3
    wait_until connect_servers 2 3
}

# with_reconnecting_peers COMMAND...: runs a command that restarts op-nodes or clients, and connects them as static peers would.
with_reconnecting_peers() {
    local marker=$SCRATCH/reconnecting connector status=0
    touch "$marker"
    while [ -e "$marker" ]; do
        connect_servers 1 2 || true
        connect_servers 1 3 || true
        connect_servers 2 3 || true
        sleep 5
    done >/dev/null 2>&1 &
    connector=$!
    "$@" || status=$?
    rm "$marker"
    wait "$connector"
    return "$status"
}

# Prints the latest block of each execution client, one on each line.
latest_blocks() {
    local client
    for client in "${CLIENTS_OF_CHAIN[@]}"; do
        block "$client" latest || return
    done
}

# expect_chain_continues BLOCKS: checks that every execution client gets a successor of each of these blocks.
expect_chain_continues() {
    local client number hash
    for client in "${CLIENTS_OF_CHAIN[@]}"; do
        while read -r number hash; do
            wait_until block "$client" "$(printf '0x%x' $((number + 1)))" </dev/null
            expect_equal "$number $hash" "$(block "$client" "$number" </dev/null)"
        done <<<"$1"
    done
}

# wait_for_blocks COUNT: waits until every execution client is that many blocks ahead of the first one's present head.
wait_for_blocks() {
    local latest client
    latest=$(block op-reth-1 latest)
    for client in "${CLIENTS_OF_CHAIN[@]}"; do
        wait_until block "$client" "$(printf '0x%x' $((${latest% *} + $1)))"
    done
}

# copy_client_databases SUFFIX: copies the database of each running execution client to chain/CLIENT.SUFFIX.
copy_client_databases() {
    local client
    for client in "${CLIENTS_OF_CHAIN[@]}"; do
        rm -rf "chain/$client.$1"
        # On a busy host, Docker can time out while it freezes the processes.
        wait_until docker compose --progress quiet pause "$client"
        cp -a "chain/$client" "chain/$client.$1"
        docker compose --progress quiet unpause "$client"
    done
}

# restore_client_databases SUFFIX: replaces the database of each stopped execution client with its copy.
restore_client_databases() {
    local client
    for client in "${CLIENTS_OF_CHAIN[@]}"; do
        rm -r "chain/$client"
        mv "chain/$client.$1" "chain/$client"
    done
}

# has_derived_l1 OP_NODE: succeeds if the op-node has processed L1 up to its head.
has_derived_l1() {
    rpc "$1:8545" optimism_syncStatus | jq -e '.head_l1.number > 0 and .current_l1.number >= .head_l1.number'
}

# cut_power SERVICE...: kills these services, the op-nodes and the execution clients, which lose their last blocks, and
# starts them again. Sets LOST_BLOCK to the number and the hash of a block that was published, and that no client has any more.
cut_power() {
    local services=("$@" "${OP_NODES[@]}" "${CLIENTS_OF_CHAIN[@]}")
    # The disk that survives is a copy from some blocks earlier.
    copy_client_databases disk
    wait_for_blocks "$LOST_BLOCK_COUNT"
    # shellcheck disable=SC2034 # The scenarios read this variable.
    LOST_BLOCK=$(block op-reth-1 latest)
    # The last block of the log may be left to op-conductor.
    wait_for_blocks 1

    docker compose --progress quiet kill "${services[@]}"
    restore_client_databases disk
    docker compose --progress quiet start "${services[@]}"
    connect_all_servers
}
