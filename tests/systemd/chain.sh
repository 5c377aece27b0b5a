# shellcheck shell=bash
# Replaces the stubs with a real chain: op-node and op-geth on each host, and an L1 that survives a power cut of the hosts.

L1_ADDRESS=$SUBNET.254
CLIENT_URL=http://localhost:8545
OP_NODE_URL=http://localhost:9545
# The number of blocks that each execution client loses at least. op-conductor can repair a gap of one block by itself.
LOST_BLOCK_COUNT=4

# call HOST URL METHOD [PARAMS]: makes a JSON-RPC call from a host, and prints the result. Fails if the response is an error.
call() {
    local request
    request=$(jq -nc --arg method "$3" --argjson params "${4:-[]}" '{jsonrpc: "2.0", id: 1, $method, $params}')
    on_host "$1" curl -sS --max-time 20 -H content-type:application/json -d "$request" "$2" |
        jq -c 'if .error then error(.error.message) else .result end'
}

# block HOST TAG [URL]: prints the number and the hash of a block.
block() {
    call "$1" "${3:-$CLIENT_URL}" eth_getBlockByNumber "[\"$2\",false]" | jq -er 'values | "\(.number) \(.hash)"'
}

# Leaves a chain at its genesis block, and op-conductors that are stopped, have no state, and are configured for that chain.
create_chain() {
    local files=$SCRATCH/chain genesis_time host root l1_genesis l2_genesis
    genesis_time=$(date +%s)
    mkdir "$files"
    cp oracle/stack/{l1,l2}.json "$files"
    sed -i "s/TIME/$(printf '0x%x' "$genesis_time")/" "$files"/{l1,l2}.json
    printf '01%.0s' {1..32} >"$files/jwt"
    start_l1 "$files/l1.json"

    for host in "${HOSTS[@]}"; do
        root=$SCRATCH/seq-$host
        on_host "$host" systemctl stop op-conductor stub@8545 stub@9545
        find "$root/var/lib/op-conductor" -mindepth 1 -delete
        install "$ORACLE_BIN"/{op-geth,op-node} "$root/programs/bin"
        install -m 644 tests/systemd/{op-geth,op-node}.service "$root/etc/systemd/system"
        cp -R "$files" "$root/etc"
        echo "$L1_ADDRESS l1.example" >>"$root/etc/hosts"
        on_host "$host" op-geth --verbosity=2 init --datadir=/var/lib/op-geth --state.scheme=hash /etc/chain/l2.json
        on_host "$host" systemctl enable --now op-geth
    done

    wait_until block 1 0x0 http://l1.example:8545
    l1_genesis=$(block 1 0x0 http://l1.example:8545)
    for host in "${HOSTS[@]}"; do
        root=$SCRATCH/seq-$host
        wait_until block "$host" 0x0
        l2_genesis=$(block "$host" 0x0)
        jq --arg l1 "${l1_genesis#* }" --arg l2 "${l2_genesis#* }" --argjson time "$genesis_time" \
            '.genesis.l1.hash = $l1 | .genesis.l2.hash = $l2 | .genesis.l2_time = $time | .block_time = 2' \
            oracle/stack/rollup.json >"$root/etc/op-conductor/rollup.json"
        call "$host" "$CLIENT_URL" eth_getBlockByNumber '["latest",true]' >"$root/etc/op-conductor/head.json"
        on_host "$host" systemctl enable --now op-node
    done
    connect_op_nodes
}

# start_l1 GENESIS_FILE: starts the L1 on the bridge. It ends with the PID namespace of the test.
start_l1() {
    local geth=("$ORACLE_BIN/op-geth" --verbosity=2 --datadir="$SCRATCH/l1" --state.scheme=hash)
    ip address add "$L1_ADDRESS/24" dev bridge
    ip link set lo up
    "${geth[@]}" init "$1"
    mkdir "$TEST_CGROUP/l1"
    (
        echo "$BASHPID" >"$TEST_CGROUP/l1/cgroup.procs"
        exec "${geth[@]}" --dev --dev.period=6 --networkid=900 --gcmode=archive --cache=32 --ipcdisable --maxpeers=0 \
            --http --http.addr="$L1_ADDRESS" --http.vhosts='*' --http.api=eth,net,web3,debug
    ) >"$SCRATCH/l1.log" 2>&1 &
}

# connect_op_node HOST PEER_HOST
connect_op_node() {
    local peer_id
    peer_id=$(call "$2" "$OP_NODE_URL" opp2p_self | jq -er .peerID) &&
        call "$1" "$OP_NODE_URL" opp2p_connectPeer "[\"/ip4/$SUBNET.$2/tcp/9222/p2p/$peer_id\"]"
}

# Makes the op-nodes peers of each other. Static peers can take minutes to reconnect.
connect_op_nodes() {
    wait_until connect_op_node 1 2
    wait_until connect_op_node 1 3
    wait_until connect_op_node 2 3
}

# wait_for_blocks COUNT: waits until every execution client is that many blocks ahead of the first one's present head.
wait_for_blocks() {
    local latest host
    latest=$(block 1 latest)
    for host in "${HOSTS[@]}"; do
        wait_until block "$host" "$(printf '0x%x' $((${latest% *} + $1)))"
    done
}

# Cuts the power of all hosts, so that the execution clients lose their last blocks, and starts the hosts again. Sets
# LOST_BLOCK to the number and the hash of a block that was published, and that no execution client has any more.
cut_power() {
    local host database
    # The disk that survives is a copy from some blocks earlier.
    for host in "${HOSTS[@]}"; do
        database=$SCRATCH/seq-$host/var/lib/op-geth
        on_host "$host" systemctl kill --signal=STOP op-geth
        cp -a "$database" "$database.disk"
        on_host "$host" systemctl kill --signal=CONT op-geth
    done
    wait_for_blocks "$LOST_BLOCK_COUNT"
    LOST_BLOCK=$(block 1 latest)
    # The last block of the log may be left to op-conductor.
    wait_for_blocks 1

    power_off_hosts
    for host in "${HOSTS[@]}"; do
        database=$SCRATCH/seq-$host/var/lib/op-geth
        rm -r "$database"
        mv "$database.disk" "$database"
        boot_host "$host"
    done
    connect_op_nodes
}

# Checks that the chain continues, and that every execution client has LOST_BLOCK.
expect_lost_block_is_back() {
    local host
    for host in "${HOSTS[@]}"; do
        wait_until block "$host" "${LOST_BLOCK% *}"
    done
    wait_for_blocks 3
    for host in "${HOSTS[@]}"; do
        expect_equal "$LOST_BLOCK" "$(block "$host" "${LOST_BLOCK% *}")"
    done
}
