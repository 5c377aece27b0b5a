#!/usr/bin/env bash
# Runs many seeds of the cluster simulation, and fails if the host was too slow to check enough of them.
set -euo pipefail
cd "$(dirname "$0")/.."

source tests/runner/steps.sh
source tests/runner/seeds.sh
source tests/runner/tiers.sh

# The families of tests/it/cluster_simulation/README.md begin at the multiples of this number.
FAMILY_SIZE=5000000
LAST_FAMILY=30000000

# run_seeds COUNT FIRST_SEED[,FIRST_SEED...]
run_seeds() {
    CLUSTER_COUNT=$1 CLUSTER_SEED=$2 step "$1 seeds from $2" \
        cargo_test --test it cluster_simulation::consecutive_seeds -- --ignored --nocapture
}

case ${1:-} in
fixed)
    run_seeds 60 20000000
    run_seeds 120 0,10000000
    ;;
new)
    offset=$(((RANDOM + 10) * 100))
    run_seeds "${2:?the number of seeds is missing}" "$(seq -s , "$offset" "$FAMILY_SIZE" $((LAST_FAMILY + offset)))"
    ;;
*)
    echo "Usage: tests/cluster-seeds.sh fixed | new SEEDS_PER_FAMILY" >&2
    exit 2
    ;;
esac
step "enough seeds were checked" check_enough_seeds
report_seeds
finish_tests seeds
