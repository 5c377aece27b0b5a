# shellcheck shell=bash
# Creates the images and the directory of a Compose project, for the test and for docker/practice.sh. First set PROJECT to its
# name, PROJECT_DIR to its directory, IMAGE_LABEL to the label of its images, and SCRATCH to a directory for temporary files.

IMAGE_PREFIX=op-conductor-init/$PROJECT

# add_program ROOT NAME PROGRAM: copies a program and its shared libraries into the root directory of an image.
add_program() {
    local library
    install -D "$3" "$1/$2"
    # ldd fails for a static program.
    for library in $(ldd "$3" 2>/dev/null | grep -o '/[^ ]*' || true); do
        install -D "$library" "$1/$library"
    done
}

# build_image NAME INSTRUCTION: builds an image from the files in $SCRATCH/images/NAME.
build_image() {
    local root=$SCRATCH/images/$1
    install -d -m 1777 "$root/tmp"
    tar -c -C "$root" . |
        docker import --change "LABEL $IMAGE_LABEL" --change "$2" - "$IMAGE_PREFIX-$1" >/dev/null
    rm -r "$root"
}

create_project() {
    add_program "$SCRATCH/images/tool" op-conductor-init "$PROGRAM"
    build_image tool 'ENTRYPOINT ["/op-conductor-init"]'
    # Like the published image, this one has a default command and no entry point.
    add_program "$SCRATCH/images/conductor" op-conductor "$ORACLE_BIN/op-conductor-v0.9.4"
    # The drills run the tool beside op-conductor, as on a sequencer host.
    add_program "$SCRATCH/images/conductor" bin/op-conductor-init "$PROGRAM"
    build_image conductor 'CMD ["/op-conductor"]'
    add_program "$SCRATCH/images/stack" op-node "$ORACLE_BIN/op-node"
    add_program "$SCRATCH/images/stack" op-geth "$ORACLE_BIN/op-geth"
    # The entry point that delays a client needs these three programs.
    add_program "$SCRATCH/images/stack" bin/sh /bin/sh
    add_program "$SCRATCH/images/stack" bin/sleep "$(command -v sleep)"
    ln -s /op-geth "$SCRATCH/images/stack/bin/op-reth"
    build_image stack 'CMD ["/op-geth"]'

    mkdir -p "$PROJECT_DIR/chain"
    cp docker/{compose.yaml,compose.clients.yaml,config.toml,rpc.sh,status.sh,backup.sh} "$PROJECT_DIR"
    cp tests/compose/stack.yaml "$PROJECT_DIR/compose.override.yaml"
    cp oracle/stack/{l1,l2,rollup}.json "$PROJECT_DIR/chain"
    cat >"$PROJECT_DIR/.env" <<END
COMPOSE_PROJECT_NAME=$PROJECT
OP_CONDUCTOR_INIT_IMAGE=$IMAGE_PREFIX-tool
OP_CONDUCTOR_IMAGE=$IMAGE_PREFIX-conductor
STACK_IMAGE=$IMAGE_PREFIX-stack
END
}

# Keeps the caller's environment from selecting another project, other files or other images.
select_project() {
    unset "${!COMPOSE_@}" OWNER OP_CONDUCTOR_IMAGE OP_CONDUCTOR_INIT_IMAGE STACK_IMAGE
    export COMPOSE_PROJECT_NAME=$PROJECT
}

# Removes the containers, the network and the images, as far as they exist.
remove_project() {
    local images image
    # Without its files, Compose finds the objects by the name of the project.
    (cd / && docker compose --progress quiet --project-name "$PROJECT" down --timeout 0 --remove-orphans) || return
    images=$(docker image ls --format '{{.Repository}}' "$IMAGE_PREFIX-*") || return
    for image in $images; do
        docker image rm "$image" >/dev/null || return
    done
}
