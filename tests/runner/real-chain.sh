#!/usr/bin/env bash
# Runs the tests of tier 3 that depend on the timing of a real chain. tests/run.sh starts this as a background step.
set -euo pipefail
cd "$(dirname "$0")/../.."

source tests/runner/steps.sh
source tests/runner/tiers.sh

# This is three times the share of the other tests. More would starve their containers.
set_priority -5
run_real_chain_tests
