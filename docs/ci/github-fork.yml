# An example workflow for GitHub Actions that tests each change to a fork of op-conductor. Copy the workflow to .github/workflows/, and
# replace OWNER and REF with the owner and the version of the action.
name: op-conductor fork
on:
  pull_request:
  # Name your default branch here. Its runs cache op-conductor-init and the images for all pull requests.
  push:
    branches: [main]
jobs:
  upgrade:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
      # Recent versions of op-conductor embed a generated file. Upstream's script needs yq, jq and zip, which the runner has.
      - name: Generate superchain-configs.zip if it is missing
        run: |
          if [[ $(go list -deps ./op-conductor/cmd 2>&1) == *superchain-configs.zip* ]]; then
            git submodule update --init --depth 1 superchain-registry
            bash op-core/superchain/sync-superchain.sh
          fi
      - name: Build the program
        run: CGO_ENABLED=0 GOOS=linux go build -o op-conductor/bin/op-conductor ./op-conductor/cmd
      # To accept an intended change, add its name to the list `accept` in the table [gate] of gate.toml.
      - uses: OWNER/op-conductor-init@REF
        with:
          sample: "true"
          # Replace v0.9.4 with the release or the image that you run.
          upgrades: v0.9.4.../op-conductor/bin/op-conductor
          fail-on: warning
