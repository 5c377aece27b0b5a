name: op-conductor-init gate
description: Verifies the raft state of an op-conductor cluster and boots it on real releases, in containers
inputs:
  state-dir:
    description: Directory with a directory for each server, or a backup; default is that of the file, or else raft-state
    default: ""
  sample:
    description: "true: boot a sample cluster, and no state of yours"
    default: ""
  config:
    description: File with flags of verify and gate, for those who share them; default is gate.toml, when there is one
    default: ""
  targets:
    description: Releases of op-conductor, such as v0.9.4, or raft:<version>, with commas; default is the newest that can be built
    default: ""
  images:
    description: Any images of op-conductor, with commas
    default: ""
  newest:
    description: "true: boot the newest release of op-conductor, by its image"
    default: ""
  upgrades:
    description: Upgrades to try, as v0.9.3..v0.9.4, with commas
    default: ""
  no-rollback:
    description: "true: skip the way back after an upgrade"
    default: ""
  stack:
    description: What op-conductor talks to, stub or real
    default: ""
  timeout:
    description: How long to wait for each expected event, such as 60s
    default: ""
  parallel:
    description: How many targets run at a time
    default: ""
  for:
    description: Release whose reading of the blocks verify checks
    default: ""
  expect:
    description: File that lists who should be in the cluster
    default: ""
  ignore:
    description: Ids of findings that verify leaves out, with commas
    default: ""
  fail-on:
    description: From which finding of verify on the job fails, error or warning
    default: ""
  version:
    description: Release of this tool; default is the action's own version, which is built from source when it has no release
    default: ""
  reports:
    description: Directory for verify.xml, gate.xml and gate.html
    default: reports
  artifact:
    description: Name of the artifact with the reports
    default: gate
outputs:
  verdict:
    description: The answer in one sentence, such as "v0.9.4 accepts raft-state"
    value: ${{ steps.gate.outputs.verdict }}
  failed:
    description: Targets that did not pass, with commas; all when the state is refused
    value: ${{ steps.gate.outputs.failed }}
runs:
  using: composite
  steps:
    - name: Install op-conductor-init
      id: install
      shell: bash
      env:
        VERSION: ${{ inputs.version }}
        # The runner empties GITHUB_ACTION_REPOSITORY in the steps of an action like this one.
        REPOSITORY: ${{ github.action_repository }}
        WHAT: ${{ inputs.targets }} ${{ inputs.upgrades }} ${{ inputs.stack }}
        CONFIG: ${{ inputs.config || 'gate.toml' }}
      run: |
        place=$RUNNER_TEMP/op-conductor-init
        # Also for a branch or the hash of a commit.
        own=$(sed -n 's/^version = "\(.*\)"/\1/p' "$GITHUB_ACTION_PATH/Cargo.toml" | head -1)
        releases=$GITHUB_SERVER_URL/$REPOSITORY/releases/download
        status=0
        "$GITHUB_ACTION_PATH/docs/ci/install.sh" "$releases" "${VERSION:-$own}" "$place/release" || status=$?
        if [ "$status" = 3 ] && [ -z "$VERSION" ]; then
          # There, so that rust-toolchain.toml and .cargo/config.toml of the workspace don't count.
          (cd "$GITHUB_ACTION_PATH" && cargo build --release --locked --features gate --target-dir "$place")
        elif [ "$status" != 0 ]; then
          echo "::error::op-conductor-init ${VERSION:-$own} could not be installed from $releases"
          exit "$status"
        fi
        echo "$place/release" >>"$GITHUB_PATH"
        version=$("$place/release/op-conductor-init" --version | tr ' ' -)
        targets=$( (echo "$WHAT"; IFS=:; cat $CONFIG 2>/dev/null || true) | sha256sum | cut -c1-12)
        echo "key=$version-$RUNNER_ARCH-$targets" >>"$GITHUB_OUTPUT"
        echo "any=$version-$RUNNER_ARCH-" >>"$GITHUB_OUTPUT"
    - name: Find the images of releases that were built before
      id: cache
      uses: actions/cache/restore@v5
      with:
        path: ${{ runner.temp }}/op-conductor-images.tar
        key: ${{ steps.install.outputs.key }}
        restore-keys: ${{ steps.install.outputs.any }}
    - name: Boot
      id: gate
      if: ${{ !cancelled() && steps.install.outcome == 'success' }}
      shell: bash
      run: |
        "$GITHUB_ACTION_PATH/docs/ci/images.sh" load "$RUNNER_TEMP/op-conductor-images.tar" || true
        "$GITHUB_ACTION_PATH/docs/ci/check.sh" gate
      env:
        STATE_DIR: ${{ inputs.state-dir }}
        SAMPLE: ${{ inputs.sample }}
        CONFIG: ${{ inputs.config }}
        TARGETS: ${{ inputs.targets }}
        UPGRADES: ${{ inputs.upgrades }}
        NEWEST: ${{ inputs.newest }}
        REPORTS: ${{ inputs.reports }}
        FORMAT: github
        OP_CONDUCTOR_INIT_GATE_IMAGE: ${{ inputs.images }}
        OP_CONDUCTOR_INIT_GATE_NO_ROLLBACK: ${{ inputs.no-rollback }}
        OP_CONDUCTOR_INIT_GATE_STACK: ${{ inputs.stack }}
        OP_CONDUCTOR_INIT_GATE_TIMEOUT: ${{ inputs.timeout }}
        OP_CONDUCTOR_INIT_GATE_PARALLEL: ${{ inputs.parallel }}
    - name: Verify
      # After the verdict, which is so the first of the errors that GitHub keeps.
      if: ${{ !cancelled() && steps.install.outcome == 'success' && inputs.sample != 'true' }}
      shell: bash
      run: $GITHUB_ACTION_PATH/docs/ci/check.sh verify
      env:
        STATE_DIR: ${{ inputs.state-dir }}
        CONFIG: ${{ inputs.config }}
        FAIL_ON: ${{ inputs.fail-on }}
        REPORTS: ${{ inputs.reports }}
        FORMAT: github
        OP_CONDUCTOR_INIT_VERIFY_FOR: ${{ inputs.for }}
        OP_CONDUCTOR_INIT_VERIFY_EXPECT: ${{ inputs.expect }}
        OP_CONDUCTOR_INIT_VERIFY_IGNORE: ${{ inputs.ignore }}
    # Pull requests can read what the main branch saved, and not what other pull requests did. What is saved can't be changed, so
    # it must be complete. A schedule is always of the main branch, and its event names no repository.
    - name: Collect the images
      id: images
      if: >-
        ${{ !cancelled() && steps.gate.outcome == 'success' && steps.cache.outputs.cache-hit != 'true' &&
        (github.event_name == 'schedule' || github.ref_name == github.event.repository.default_branch) }}
      shell: bash
      run: $GITHUB_ACTION_PATH/docs/ci/images.sh save "$RUNNER_TEMP/op-conductor-images.tar"
    - name: Keep the images
      if: ${{ !cancelled() && steps.images.outcome == 'success' }}
      uses: actions/cache/save@v5
      with:
        path: ${{ runner.temp }}/op-conductor-images.tar
        key: ${{ steps.install.outputs.key }}
    - name: Keep the reports
      if: always()
      uses: actions/upload-artifact@v6
      with:
        name: ${{ inputs.artifact }}
        path: ${{ inputs.reports }}
        if-no-files-found: warn
