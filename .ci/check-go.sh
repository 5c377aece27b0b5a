#!/usr/bin/env bash
# Checks the Go code of the oracle: format, vet, unit tests, and the payload vectors that it generates.
set -euo pipefail
cd "$(dirname "$0")/.."

source tests/runner/steps.sh

# These are the settings of oracle/build.sh, so that each package is compiled once for the checks and the binaries.
export CGO_ENABLED=0 GOGC=off GOMEMLIMIT=1GiB
ORACLE_FLAGS=-trimpath
OP_CONDUCTOR_FLAGS="-trimpath '-gcflags=all=-l -dwarf=false'"

check_format() {
    local unformatted
    unformatted=$("$(go env GOROOT)/bin/gofmt" -l oracle)
    if [ -n "$unformatted" ]; then
        echo "gofmt would change: $unformatted" >&2
        return 1
    fi
}

vet_oracle() {
    local -x GOFLAGS=$ORACLE_FLAGS
    go vet -C oracle .
    go vet -C oracle -modfile=versions/raft-1.6.1.mod -tags=boltv1 .
    go vet -C oracle -modfile=versions/raft-1.7.1.mod .
    go vet -C oracle -modfile=versions/raft-1.8.0.mod .
}

vet_other_modules() {
    local -x GOFLAGS=$OP_CONDUCTOR_FLAGS
    go vet -C oracle/op-conductor/v0.9.4 ./...
    go vet -C oracle/manifests .
    go vet -C oracle/nfs .
}

check_payload_vectors() {
    mkdir "$SCRATCH/payload"
    oracle/vectors.sh "$SCRATCH/payload"
    diff -r --exclude README.md tests/vectors/payload "$SCRATCH/payload"
}

step "gofmt" check_format
step "go vet: oracle" vet_oracle
step "go vet: other modules" vet_other_modules
step "go test: oracle" env GOFLAGS="$ORACLE_FLAGS" go test -C oracle -vet=off .
step "go test: op-node stub" env GOFLAGS="$OP_CONDUCTOR_FLAGS" go test -C oracle/op-conductor/v0.9.4 -vet=off ./...
step "the committed payload vectors are equal to Go's" check_payload_vectors
finish_checks
