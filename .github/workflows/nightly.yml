# Runs the suites of `just pre-release`, which take too long for every pull request. It omits `profiles`, which needs op-reth and
# rollup-boost.
# It also looks for new releases of op-conductor and for new advisories, and the cluster simulation draws new seeds. The failure of those
# jobs need not be caused by the latest change.
name: nightly
on:
  schedule:
    - cron: "23 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  slow-tests:
    strategy:
      fail-fast: false
      matrix:
        recipe:
          - pre-release deferred
          - pre-release seeds
          - pre-release state-simulation
          - pre-release attack
          - pre-release gate-defects
          - pre-release templates
          - pre-release fuzz-targets
          - pre-release compose
          - pre-release systemd
          - pre-release kubernetes
          - cluster-simulation-new
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache-dependency-path: oracle/**/go.sum
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.recipe }}
      - uses: taiki-e/install-action@v2
        with:
          tool: just
      - if: matrix.recipe == 'pre-release kubernetes'
        uses: mamba-org/setup-micromamba@v3
      - run: sudo apt-get update
      # The tests need root for namespaces and mounts.
      - run: sudo env "PATH=$PATH" "HOME=$HOME" just ${{ matrix.recipe }}
      - name: Give the build directories back to the runner, which caches them
        if: always()
        run: sudo chown -R "$(id -u):$(id -g)" . "$HOME"
      - if: failure() && matrix.recipe == 'pre-release kubernetes'
        uses: actions/upload-artifact@v6
        with:
          name: kubernetes-logs
          path: target/kubernetes/state/logs
  upstream:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache-dependency-path: oracle/**/go.sum
      - uses: Swatinem/rust-cache@v2
      - run: cargo build --locked --features gate
      - run: PATH="$PWD/target/debug:$PATH" .ci/check-upstream.sh
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: upstream-reports
          path: reports
  advisories:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          command: check advisories
          # By default, the action also checks the features that only the tests use, unlike `just deny`.
          arguments: --features gate
