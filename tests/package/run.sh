#!/usr/bin/env bash
# Tests the Linux packages that release/dist.sh has built, and an image of the packaged program. See README.md.
# Usage: tests/package/run.sh [DIST]
set -euo pipefail
DIST=$(realpath "${1:-$(dirname "$0")/../../dist}")
cd "$(dirname "$0")/../.."

source tests/runner/steps.sh
source tests/runner/assertions.sh
source tests/runner/prerequisites.sh
source tests/runner/docker.sh
source tests/package/user_lookup.sh
source tests/package/image.sh

VERSION=$(sed -n '/^version = /{s/.*"\(.*\)"/\1/p;q;}' Cargo.toml)
# The package for this host, and the path at which its program is unpacked.
PACKAGE=op-conductor-init-$VERSION-$(uname -m)-unknown-linux-gnu
PROGRAM=$SCRATCH/packages/$PACKAGE/op-conductor-init

need_package_prerequisites() {
    [ "$(uname -s)" = Linux ] || missing "Linux" "run the test in a Linux virtual machine"
    is_root || missing "root, for mounts and file owners" "run the script as root"
    [ -f "$DIST/$PACKAGE.tar.gz" ] || missing "$DIST/$PACKAGE.tar.gz" "run: just dist"
    ldconfig -p | grep libnss_systemd >/dev/null || missing "systemd's NSS module" "install libnss-systemd"
    need readelf binutils
    need dpkg-deb dpkg
    need unshare util-linux
    need jq
    need_docker
    if [ -z "${ORACLE_BIN:-}" ]; then
        need_go
        oracle/build.sh op-conductor:v0.9.4 stub
    fi
    ORACLE_BIN=$(realpath "${ORACLE_BIN:-oracle/bin}")
}

unpack_archives() {
    local archive
    mkdir "$SCRATCH/packages"
    for archive in "$DIST"/*-linux-gnu.tar.gz; do
        tar -xzf "$archive" -C "$SCRATCH/packages"
    done
}

checksums_match() {
    (cd "$DIST" && sha256sum --check --quiet SHA256SUMS)
}

programs_are_static_and_stripped() {
    local program headers
    for program in "$SCRATCH"/packages/*/op-conductor-init; do
        headers=$(readelf --wide --section-headers --program-headers "$program")
        if grep -E 'INTERP|\.symtab|\.debug_info' <<<"$headers"; then
            echo "error: $program needs a dynamic loader, or has symbols" >&2
            return 1
        fi
    done
}

program_reports_its_version() {
    expect_contains "op-conductor-init $VERSION" "$("$PROGRAM" --version)"
}

debian_package_contains_the_same_program() {
    dpkg-deb --extract "$DIST"/op-conductor-init_*_"$(dpkg --print-architecture)".deb "$SCRATCH/deb"
    cmp "$PROGRAM" "$SCRATCH/deb/usr/bin/op-conductor-init"
}

need_package_prerequisites
trap 'remove_docker_objects; clean_up' EXIT
unpack_archives

test_step checksums_match
test_step programs_are_static_and_stripped
test_step program_reports_its_version
test_step debian_package_contains_the_same_program

step "create a host with systemd's NSS module" prepare_user_lookups
test_step preflight_looks_up_known_and_unknown_users
test_step verify_looks_up_the_user_of_a_stopped_unit

step "build the image" build_image
test_step image_generates_and_verifies_state_as_its_own_user
step "start three op-conductors" start_cluster
test_step image_reports_the_status_of_a_cluster_by_name
test_step image_backs_up_a_running_cluster

finish_tests package
