# shellcheck shell=bash
# Tests user lookups on a host whose nsswitch.conf names systemd's module, as Debian's does by default. A statically
# linked glibc crashes when it loads that module, and the dynamically linked program of `cargo test` does not.

LOOKUP_DIR=$SCRATCH/user-lookup

# Creates the files of the simulated host: an /etc, a server's state, and a systemctl that reports a stopped unit.
prepare_user_lookups() {
    mkdir -p "$LOOKUP_DIR"/{bin,etc}
    printf '%s\n' 'passwd: files systemd' 'group: files systemd' >"$LOOKUP_DIR/etc/nsswitch.conf"
    printf '%s\n' root:x:0:0::/root:/bin/sh conductor:x:4000:4000::/:/bin/false >"$LOOKUP_DIR/etc/passwd"
    printf '%s\n' root:x:0: conductor:x:4000: >"$LOOKUP_DIR/etc/group"
    # glibc finds the module through this file.
    cp /etc/ld.so.cache "$LOOKUP_DIR/etc"

    cat >"$LOOKUP_DIR/bin/systemctl" <<END
#!/bin/sh
echo 'Id=op-conductor.service
LoadState=loaded
ActiveState=inactive
User=conductor
ExecStart={ argv[]=op-conductor --raft.server.id=a --raft.storage.dir=$LOOKUP_DIR/state ; }'
END
    chmod +x "$LOOKUP_DIR/bin/systemctl"

    # The users must be able to reach the state directory.
    chmod a+x "$SCRATCH"
    "$PROGRAM" generate --server-ids a --nodes a.example:50050 --initial-leader a --owner 4000:4000 \
        --unsafe-head examples/sample-block.json --output-dir "$LOOKUP_DIR/state" >/dev/null
}

# run_on_host ARGUMENT...: runs the program on the simulated host, which has no network and no other processes.
run_on_host() {
    # shellcheck disable=SC2016 # The inner shell expands the arguments.
    PATH=$LOOKUP_DIR/bin:$PATH unshare --mount --net --pid --fork --mount-proc \
        sh -c 'mount --bind "$0" /etc && "$@"' "$LOOKUP_DIR/etc" "$PROGRAM" "$@"
}

preflight_looks_up_known_and_unknown_users() {
    local preflight=(verify "$LOOKUP_DIR/state" --preflight --ignore NODE-016 --quiet)
    run_on_host "${preflight[@]}" --user conductor
    run_on_host "${preflight[@]}" --user conductor:conductor
    # This user has no name, and cannot read the state.
    expect_status 1 run_on_host "${preflight[@]}" --user 4711:4711
    expect_status 2 run_on_host "${preflight[@]}" --user no-such-user
}

verify_looks_up_the_user_of_a_stopped_unit() {
    local report
    run_on_host verify "$LOOKUP_DIR/state" --quiet

    # Only the unit names the user who can no longer open this database.
    chown 4711 "$LOOKUP_DIR/state/a/raft-log.db"
    report=$(expect_status 1 run_on_host verify "$LOOKUP_DIR/state" --format json)
    expect_contains change_owner "$(jq -r '.what_to_do.steps[].action' <<<"$report")"
}
