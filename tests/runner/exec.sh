#!/bin/sh
# Cargo starts every program of this package through this script (.cargo/config.toml).

# tiers.sh passes this to get the time of each test, which is an unstable option of the test harness.
if [ "$1" = --unstable ]; then
    export RUSTC_BOOTSTRAP=1
    shift
fi

# Most tests of tests/it wait for a mock server or a timeout, so even two cores can run many at a time. The tests that
# start Go programs or containers are in other binaries, and keep the default of one thread for each core.
case ${1##*/} in
it-*)
    export RUST_TEST_THREADS="${RUST_TEST_THREADS:-16}"
    # The fixtures need the modes that a service gives its files. A separate test runs the commands with other masks.
    umask 022
    ;;
esac
exec "$@"
