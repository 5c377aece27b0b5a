# A workflow for GitHub: copy it to .github/workflows/, and set the repository and the version of the action.
name: op-conductor state
on:
  # For all paths: a required check that is not started keeps a pull request from being merged.
  pull_request:
  # On the main branch the images of releases are saved, for all pull requests.
  push:
    branches: [main]
    paths: [raft-state/**, gate.toml]
  schedule:
    - cron: 17 3 * * *
jobs:
  state:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v6
      - uses: OWNER/op-conductor-init@REF
        with:
          state-dir: raft-state
          targets: v0.9.3,v0.9.4
          upgrades: v0.9.3..v0.9.4
  # The day after a release of op-conductor, it is known whether it takes the state.
  newest:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v6
      - uses: OWNER/op-conductor-init@REF
        with:
          state-dir: raft-state
          newest: "true"
