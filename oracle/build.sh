#!/bin/sh
# Builds static binaries into oracle/bin. Each argument is a raft version for the oracle, op-conductor:RELEASE for the
# unmodified op-conductor (a directory of oracle/op-conductor), op-node, op-batcher, op-geth or payments for the real stack,
# manifests for Kubernetes' types, nfs for a shared directory, blocks for logs of blocks, stub or payload; without arguments, the
# oracle for every raft version. Quick when nothing changed.
set -eu
cd "$(dirname "$0")"
OPTIMISM=github.com/ethereum-optimism/optimism
RAFT_VERSIONS="1.6.1 1.7.1 1.7.3 1.8.0"

if ! command -v go >/dev/null; then
    echo "oracle/build.sh needs Go 1.26 or newer: install it and put it on the PATH" >&2
    exit 2
fi

# For op-conductor and what runs beside it, which is a thousand packages: without inlining and debug information they take a third
# less work. The sources are upstream's. .ci/check-go.sh has the same flags, so that packages are compiled once.
LIGHT='-gcflags=all=-l -dwarf=false'

# A compiler ends before collecting its garbage is worth the work.
export GOGC=off GOMEMLIMIT=1GiB

# build OUTPUT PACKAGE VERSION FLAGS...: without version control's stamp, so that the bytes depend on the sources alone.
# VERSION is what a main package of op-conductor prints for --version, as upstream's justfile sets it.
build() {
    output=$1 package=$2 version=$3
    shift 3
    CGO_ENABLED=0 go build "$@" -trimpath -buildvcs=false -ldflags "-s -w -X main.Version=$version" -o "$output" "$package"
    echo "oracle/bin/$(basename "$output")"
}

raft() {
    output=bin/oracle-raft-$1
    case $1 in
    1.6.1) build "$output" . "" -modfile=versions/raft-1.6.1.mod -tags=boltv1 ;;
    1.7.3) build "$output" . "" ;;
    1.7.1 | 1.8.0) build "$output" . "" "-modfile=versions/raft-$1.mod" ;;
    *)
        echo "expected a raft version of $RAFT_VERSIONS, op-conductor:RELEASE, op-node, op-batcher, op-geth, payments, manifests, nfs, blocks, stub or payload, found $1" >&2
        exit 2
        ;;
    esac
}

# v1.19.6 embeds a file that isn't part of the module: builds from a copy of the module that has one. The code is
# unmodified, and go.sum holds for what is copied.
with_superchain() {
    copy=$PWD/bin/optimism-$1
    (
        cd "op-conductor/$1"
        go mod download "$OPTIMISM" >&2
        rm -rf "$copy" && mkdir -p "${copy%/*}"
        cp -R "$(go list -m -f '{{.Dir}}' "$OPTIMISM")" "$copy"
        chmod -R u+w "$copy"
        # For this machine, whatever the binary is built for.
        env -u GOOS -u GOARCH go run ./superchain "$copy/op-core/superchain"
        cp go.sum "$copy.sum"
        cp go.mod "$copy.mod"
        go mod edit -replace "$OPTIMISM=$copy" "$copy.mod"
    )
}

# optimism OUTPUT PROGRAM RELEASE: builds a program of the Optimism module that op-conductor/RELEASE requires.
optimism() {
    if [ -d "op-conductor/$3/superchain" ]; then
        with_superchain "$3"
        build "$1" "$OPTIMISM/$2/cmd" "$3" -C "op-conductor/$3" "$LIGHT" -modfile="$PWD/bin/optimism-$3.mod"
        rm -rf "$PWD/bin/optimism-$3" "$PWD/bin/optimism-$3.mod" "$PWD/bin/optimism-$3.sum"
    else
        build "$1" "$OPTIMISM/$2/cmd" "$3" -C "op-conductor/$3" "$LIGHT"
    fi
}

op_conductor() {
    if [ ! -f "op-conductor/$1/go.mod" ]; then
        echo "expected an op-conductor release of $(cd op-conductor && echo v*), found $1" >&2
        exit 2
    fi
    optimism "$PWD/bin/op-conductor-$1" op-conductor "$1"
}

[ $# -gt 0 ] || set -- $RAFT_VERSIONS
for wanted; do
    case $wanted in
    op-conductor:*) op_conductor "${wanted#op-conductor:}" ;;
    op-node | op-batcher) optimism "$PWD/bin/$wanted" "$wanted" v1.19.6 ;;
    op-geth) build "$PWD/bin/op-geth" github.com/ethereum/go-ethereum/cmd/geth "" -C stack "$LIGHT" ;;
    # Transactions for that stack.
    payments) build "$PWD/bin/$wanted" ./payments "" -C stack "$LIGHT" ;;
    manifests | nfs) build "$PWD/bin/$wanted" . "" -C "$wanted" "$LIGHT" ;;
    stub | payload) build "$PWD/bin/$wanted" "./$wanted" "" -C op-conductor/v0.9.4 "$LIGHT" ;;
    # What our speed is compared with.
    blocks) build "$PWD/bin/$wanted" "./$wanted" "" -C op-conductor/v0.9.4 ;;
    *) raft "$wanted" ;;
    esac
done
