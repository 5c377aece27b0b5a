# Checks that the library is compatible with the last release. This is not part of .ci/run, because
# cargo-semver-checks takes about 25 minutes of CPU time to build where no prebuilt program is available.
name: semver
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true
jobs:
  semver:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          # The recipe finds the last release in the history.
          fetch-depth: 0
      - uses: Swatinem/rust-cache@v2
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-semver-checks,just
      - run: just semver
