name: ci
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
  tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache-dependency-path: oracle/**/go.sum
      - uses: Swatinem/rust-cache@v2
      # The extended tests need root for mounts, namespaces and file owners. The script installs the programs that they use.
      - run: sudo env "PATH=$PATH" "HOME=$HOME" .ci/run
      - name: Give the build directories back to the runner, which caches them
        if: always()
        run: sudo chown -R "$(id -u):$(id -g)" . "$HOME"
  # Each change of a pull request, made wrong in one place at a time: the tests notice.
  mutants:
    if: github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
      - uses: Swatinem/rust-cache@v2
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-mutants
      - run: git diff "origin/$GITHUB_BASE_REF..." >change.diff
      - run: cargo mutants --in-diff change.diff
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: mutants
          path: mutants.out
  # What docs/ci gives to others.
  templates:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
      - uses: Swatinem/rust-cache@v2
      - run: cargo build --features gate
      - run: tests/templates.sh
  # The first tier as a newcomer runs it: an ordinary user, the default features and no additional programs.
  cargo-test:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, macos-15]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
      - uses: Swatinem/rust-cache@v2
      - run: cargo test --no-fail-fast
  dependencies:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          # By default, the action also checks the features that only the tests use, unlike `just deny`.
          arguments: --features gate
