# shellcheck shell=bash
# Creates, starts and stops the hosts seq-1.example to seq-3.example. Each one is a set of namespaces with systemd as
# its first process. A bridge connects the hosts to each other, and to nothing else.

HOSTS=(1 2 3)
SUBNET=10.245.0
# Each host also has this address, which stands for its public one.
OTHER_ADDRESS=192.0.2.1
# The directory on each host in which the operator runs the commands of the guide.
OPERATOR_DIR=/root/systemd
# The parent of the hosts' cgroups. start_hosts sets it.
TEST_CGROUP=

# create_root HOST: creates a minimal root file system. boot.sh mounts /usr into it.
create_root() {
    local root=$SCRATCH/seq-$1 directory peer
    mkdir -p "$root"/{dev,etc/systemd/system,mnt,proc,programs/bin,root,run,sys,usr,var/lib,var/log}
    install -d -m 1777 "$root/tmp" "$root/var/tmp"
    for directory in bin sbin lib lib64; do
        ln -s "usr/$directory" "$root/$directory"
    done

    # boot.sh hides the link that starts the journal at boot.
    mkdir "$root/etc/systemd/system/sysinit.target.wants"
    ln -s /usr/lib/systemd/system/systemd-journald.service "$root/etc/systemd/system/sysinit.target.wants"

    cp /etc/os-release /etc/login.defs "$root/etc"
    echo root:x:0:0::/root:/bin/bash >"$root/etc/passwd"
    echo root:x:0: >"$root/etc/group"
    printf '%s\n' 'passwd: files systemd' 'group: files systemd' 'hosts: files' >"$root/etc/nsswitch.conf"
    printf '%032d\n' "$1" >"$root/etc/machine-id"
    echo "seq-$1" >"$root/etc/hostname"
    echo "127.0.0.1 localhost" >"$root/etc/hosts"
    for peer in "${HOSTS[@]}"; do
        echo "$SUBNET.$peer seq-$peer.example" >>"$root/etc/hosts"
    done
}

# prepare_for_guide HOST: does what the section "Before you start" of the guide asks for, with stubs for op-node and
# the execution client.
prepare_for_guide() {
    local root=$SCRATCH/seq-$1
    install "$PROGRAM" "$root/programs/bin/op-conductor-init"
    install "$ORACLE_BIN/op-conductor-v0.9.4" "$root/programs/bin/op-conductor"
    install "$ORACLE_BIN/stub" "$root/programs/bin/stub"
    install -m 644 tests/vectors/payload/v3.ssz "$root/etc/stub-head.ssz"
    install -m 644 tests/systemd/stub@.service "$root/etc/systemd/system"

    local files=$root$OPERATOR_DIR
    cp -R deploy/systemd "$files"
    cp oracle/op-conductor/rollup.json "$files"
    cp tests/vectors/payload/v3.block.json "$files/head.json"
    sed -i "/_SERVER_ID=/s/sequencer-1/sequencer-$1/; s/=seq-1/=seq-$1/" "$files/op-conductor.env"
    sed -i "/_ONLY=/s/sequencer-1/sequencer-$1/" "$files/state.env"
}

# connect_host HOST: creates the network namespace of a host, and connects it to the bridge.
connect_host() {
    local name=seq-$1
    ip netns add "$name"
    ip link add "$name" type veth peer name eth0 netns "$name"
    ip link set "$name" master bridge up
    ip -netns "$name" address add "$SUBNET.$1/24" dev eth0
    ip -netns "$name" link set eth0 up
    ip -netns "$name" link set lo up
    ip -netns "$name" address add "$OTHER_ADDRESS/32" dev eth0
}

# boot_host HOST: starts systemd in a cgroup of its own, which becomes the root of the host's cgroup tree.
boot_host() {
    local name=seq-$1
    mkdir "$TEST_CGROUP/$name"
    (
        echo "$BASHPID" >"$TEST_CGROUP/$name/cgroup.procs"
        exec nsenter --net="/run/netns/$name" \
            unshare --pid --mount --uts --ipc --cgroup --fork --kill-child tests/systemd/boot.sh "$SCRATCH/$name"
    ) >"$SCRATCH/$name.log" 2>&1 &
    echo $! >"$SCRATCH/$name.pid"
    # Otherwise, the shell would report a power cut as a killed job.
    disown
}

# on_host HOST COMMAND...: runs a command as root on a host.
on_host() {
    local systemd_pid
    systemd_pid=$(pgrep --parent "$(cat "$SCRATCH/seq-$1.pid")")
    nsenter --target "$systemd_pid" --pid --mount --net --uts --ipc --cgroup \
        env -i --chdir="$OPERATOR_DIR" PATH=/usr/local/bin:/usr/bin:/usr/sbin "${@:2}"
}

start_hosts() {
    local host
    # These mounts are private to the test. `ip netns` keeps its files in /run.
    mount -t tmpfs tmpfs /run
    mkdir /run/cgroup
    mount -t cgroup2 cgroup2 /run/cgroup
    TEST_CGROUP=$(mktemp -d /run/cgroup/op-conductor-init-test.XXXXXX)
    ip link add name bridge up type bridge

    for host in "${HOSTS[@]}"; do
        create_root "$host"
        prepare_for_guide "$host"
        connect_host "$host"
        boot_host "$host"
    done
    for host in "${HOSTS[@]}"; do
        if ! wait_until on_host "$host" systemctl start systemd-journald stub@8545 stub@9545; then
            cat "$SCRATCH/seq-$host.log" >&2
            return 1
        fi
    done
}

# Kills all processes of the hosts at once. boot_host starts a host again.
power_off_hosts() {
    local host
    for host in "${HOSTS[@]}"; do
        echo 1 >"$TEST_CGROUP/seq-$host/cgroup.kill"
    done
    for host in "${HOSTS[@]}"; do
        wait_until find "$TEST_CGROUP/seq-$host" -depth -type d -delete
    done
}

# Ends the hosts and removes their cgroups, which would outlive the namespaces.
stop_hosts() {
    [ -n "$TEST_CGROUP" ] || return 0
    echo 1 >"$TEST_CGROUP/cgroup.kill"
    wait_until find "$TEST_CGROUP" -depth -type d -delete
}
