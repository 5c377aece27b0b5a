# The deployment tests start real Compose, Kubernetes and systemd, tests/attack injects faults at every system call, and the
# simulation of stored state runs enough seeds to reach every fault. They take too long for every pull request.
# The cluster simulation draws new seeds, so its failure need not be caused by the latest change.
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
        recipe: [test-compose, test-kubernetes, test-systemd, attack, gate-defects, state-simulation, cluster-simulation-new]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache-dependency-path: oracle/**/go.sum
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.recipe }}
      - uses: taiki-e/install-action@v2
        with:
          tool: just
      - if: matrix.recipe == 'test-kubernetes'
        uses: mamba-org/setup-micromamba@v2
      - run: sudo apt-get update
      - if: matrix.recipe == 'attack' || matrix.recipe == 'state-simulation'
        run: sudo apt-get install -y strace xfsprogs btrfs-progs
      # The tests need root for namespaces and mounts.
      - run: sudo env "PATH=$PATH" "HOME=$HOME" just ${{ matrix.recipe }}
      - name: Give the build directories back to the runner, which caches them
        if: always()
        run: sudo chown -R "$(id -u):$(id -g)" . "$HOME"
      - if: failure() && matrix.recipe == 'test-kubernetes'
        uses: actions/upload-artifact@v6
        with:
          name: kubernetes-logs
          path: target/kubernetes/state/logs
