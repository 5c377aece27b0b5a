# An example workflow for GitHub Actions. Copy it to .github/workflows/, and replace OWNER and REF with the owner and the
# version of the action.
name: op-conductor state
on:
  # Do not filter by path here, because a required check that never starts prevents a pull request from being merged.
  pull_request:
  # Runs on the main branch cache op-conductor-init and the op-conductor images for all pull requests.
  push:
    branches: [main]
    paths: [raft-state/**, gate.toml, .github/workflows/**]
  schedule:
    - cron: 17 3 * * *
jobs:
  state:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache: false
      - uses: OWNER/op-conductor-init@REF
        with:
          state-dir: raft-state
          targets: v0.9.3,v0.9.4
          upgrades: v0.9.3..v0.9.4
  # This nightly job tests the upgrade from the release that you run to the newest one.
  newest:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache: false
      - uses: OWNER/op-conductor-init@REF
        with:
          state-dir: raft-state
          deployed: v0.9.4
          newest: "true"
