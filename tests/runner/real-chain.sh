#!/usr/bin/env bash
# Runs the tests of tier 3 that depend on the timing of a real chain. tests/run.sh starts this as a background step.
set -euo pipefail
cd "$(dirname "$0")/../.."

source tests/runner/steps.sh
source tests/runner/tiers.sh

set_priority -10
run_real_chain_tests
