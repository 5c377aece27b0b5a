name: op-conductor-init gate
description: Verify the Raft state of an op-conductor cluster, and test it with real op-conductor releases in containers
inputs:
  state-dir:
    description: State to test, either a directory with one subdirectory per server or a backup. Defaults to the value in the configuration file, or to raft-state.
    default: ""
  sample:
    description: Set to true to test a sample cluster instead of your own state. The job fails if state-dir is set too.
    default: ""
  config:
    description: TOML file with flags for the verify and gate commands, including those that have no input, such as accept. Defaults to gate.toml if that file exists.
    default: ""
  targets:
    description: Comma-separated op-conductor releases, such as v0.9.4, programs, such as ./op-conductor, or Raft versions, such as raft:1.7.3. Defaults to the image in conductor-settings, or without that input to the release that `gate --help` names.
    default: ""
  images:
    description: Comma-separated op-conductor container images to test.
    default: ""
  newest:
    description: Set to true to test the container image of the newest op-conductor release.
    default: ""
  deployed:
    description: The release or image that you run. The action tests the rolling upgrade from it to each of images, and with newest to the newest release. The job fails if there is neither.
    default: ""
  upgrades:
    description: Comma-separated rolling upgrades to test, such as v0.9.3..v0.9.4.
    default: ""
  no-rollback:
    description: Set to true to skip the rollback after each upgrade.
    default: ""
  stack:
    description: Set to real to run op-conductor with a real op-node and op-geth, or to stub to simulate them.
    default: ""
  conductor-settings:
    description: The settings of your op-conductor, as an environment file or another list of flags and variables, as rendered Kubernetes objects, or as a Compose file.
    default: ""
  old-conductor-settings:
    description: The settings before an upgrade, in the same forms. Unless you name an upgrade, the action tests the one between the images of the two files.
    default: ""
  rollup-config:
    description: The rollup configuration of your chain.
    default: ""
  timeout:
    description: How long to wait for each expected event, such as 60s.
    default: ""
  parallel:
    description: Number of targets to test at the same time.
    default: ""
  for:
    description: The op-conductor release that must be able to read the stored blocks. The verify command checks this.
    default: ""
  expect:
    description: File that lists the expected cluster members.
    default: ""
  ignore:
    description: Comma-separated ids of the findings that the verify command ignores.
    default: ""
  fail-on:
    description: Lowest severity that fails the job, either error or warning. It applies to verify and to gate.
    default: ""
  version:
    description: Release of op-conductor-init to use. Defaults to the version of this action, which is built from source and cached if it has no published release. Only a public repository can provide a release, so leave this empty for a private or local copy.
    default: ""
  reports:
    description: Directory for the JUnit and HTML reports.
    default: reports
  artifact:
    description: Name of the workflow artifact that contains the reports. It must be unique in a workflow run. Defaults to gate-JOB-SUFFIX, with the id of the job and a random suffix.
    default: ""
outputs:
  artifact:
    description: Name of the workflow artifact that contains the reports.
    value: ${{ steps.artifact.outputs.name }}
  verdict:
    description: The result of the gate command in one sentence.
    value: ${{ steps.gate.outputs.verdict }}
  failed:
    description: Comma-separated targets that did not pass. If the state itself is invalid, this lists all targets.
    value: ${{ steps.gate.outputs.failed }}
runs:
  using: composite
  steps:
    - name: Download op-conductor-init
      id: download
      shell: bash
      env:
        VERSION: ${{ inputs.version }}
        # The runner clears GITHUB_ACTION_REPOSITORY in the steps of a composite action.
        REPOSITORY: ${{ github.action_repository }}
      run: |
        # Read the version from Cargo.toml, which also works if the action is pinned to a branch or a commit.
        own=$(sed -n 's/^version = "\(.*\)"/\1/p' "$GITHUB_ACTION_PATH/Cargo.toml" | head -1)
        releases=$GITHUB_SERVER_URL/$REPOSITORY/releases/download
        status=0
        "$GITHUB_ACTION_PATH/docs/ci/install.sh" "$releases" "${VERSION:-$own}" "$RUNNER_TEMP/op-conductor-init/release" || status=$?
        if [ "$status" = 3 ] && [ -z "$VERSION" ]; then
          echo "unpublished=true" >>"$GITHUB_OUTPUT"
        elif [ "$status" != 0 ]; then
          echo "::error::op-conductor-init ${VERSION:-$own} could not be installed from $releases"
          exit "$status"
        fi
    - name: Compute the cache key of op-conductor-init
      id: source
      if: steps.download.outputs.unpublished == 'true'
      shell: bash
      run: |
        # The program embeds files from docs, oracle and tests, so the hash covers the whole action instead of a list of paths.
        # hashFiles cannot do this, because it reads only the workspace.
        cd "$GITHUB_ACTION_PATH"
        hash=$(find -L . -path ./.git -prune -o -path ./target -prune -o -type f -print0 | LC_ALL=C sort -z | xargs -0 sha256sum | sha256sum)
        # The program is linked to the runner's C library, so it may not start on another version of the system.
        if [ -f /etc/os-release ]; then
          system=$(. /etc/os-release && echo "$ID-$VERSION_ID")
        else
          system=$(uname -r)
        fi
        echo "key=op-conductor-init-program-$RUNNER_OS-$RUNNER_ARCH-$system-${hash%% *}" >>"$GITHUB_OUTPUT"
    - name: Restore cached op-conductor-init
      id: program
      if: steps.source.outcome == 'success'
      uses: actions/cache/restore@v5
      with:
        path: ${{ runner.temp }}/op-conductor-init/release/op-conductor-init
        key: ${{ steps.source.outputs.key }}
    - name: Build op-conductor-init
      id: build
      if: steps.source.outcome == 'success' && steps.program.outputs.cache-hit != 'true'
      shell: bash
      run: |
        # Build in the action's directory, so that the workspace's rust-toolchain.toml does not apply. Neither does its
        # .cargo/config.toml, unless the action is a local copy inside the workspace.
        cd "$GITHUB_ACTION_PATH"
        cargo build --release --locked --features gate --target-dir "$RUNNER_TEMP/op-conductor-init"
    # Save the program before the tests, so that a job that fails or is cancelled also keeps it. A pull request saves it too, for
    # its own later runs.
    - name: Cache op-conductor-init
      if: steps.build.outcome == 'success'
      uses: actions/cache/save@v5
      with:
        path: ${{ runner.temp }}/op-conductor-init/release/op-conductor-init
        key: ${{ steps.source.outputs.key }}
    - name: Install op-conductor-init
      id: install
      shell: bash
      env:
        WHAT: ${{ inputs.targets }} ${{ inputs.upgrades }} ${{ inputs.deployed }} ${{ inputs.stack }}
        CONFIG: ${{ inputs.config || 'gate.toml' }}
      run: |
        place=$RUNNER_TEMP/op-conductor-init
        echo "$place/release" >>"$GITHUB_PATH"
        version=$("$place/release/op-conductor-init" --version | tr ' ' -)
        targets=$( (echo "$WHAT"; IFS=:; cat $CONFIG 2>/dev/null || true) | sha256sum | cut -c1-12)
        echo "key=$version-$RUNNER_ARCH-$targets" >>"$GITHUB_OUTPUT"
        echo "any=$version-$RUNNER_ARCH-" >>"$GITHUB_OUTPUT"
    - name: Restore cached op-conductor images
      id: cache
      uses: actions/cache/restore@v5
      with:
        path: ${{ runner.temp }}/op-conductor-images.tar
        key: ${{ steps.install.outputs.key }}
        restore-keys: ${{ steps.install.outputs.any }}
    - name: Test the state with op-conductor
      id: gate
      if: ${{ !cancelled() && steps.install.outcome == 'success' }}
      shell: bash
      run: |
        "$GITHUB_ACTION_PATH/docs/ci/images.sh" load "$RUNNER_TEMP/op-conductor-images.tar" || true
        # To cancel a job, the runner signals only this process.
        exec "$GITHUB_ACTION_PATH/docs/ci/check.sh" gate
      env:
        STATE_DIR: ${{ inputs.state-dir }}
        SAMPLE: ${{ inputs.sample }}
        CONFIG: ${{ inputs.config }}
        TARGETS: ${{ inputs.targets }}
        UPGRADES: ${{ inputs.upgrades }}
        NEWEST: ${{ inputs.newest }}
        DEPLOYED: ${{ inputs.deployed }}
        FAIL_ON: ${{ inputs.fail-on }}
        REPORTS: ${{ inputs.reports }}
        FORMAT: github
        OP_CONDUCTOR_INIT_GATE_IMAGE: ${{ inputs.images }}
        OP_CONDUCTOR_INIT_GATE_NO_ROLLBACK: ${{ inputs.no-rollback }}
        OP_CONDUCTOR_INIT_GATE_STACK: ${{ inputs.stack }}
        OP_CONDUCTOR_INIT_GATE_CONDUCTOR_SETTINGS: ${{ inputs.conductor-settings }}
        OP_CONDUCTOR_INIT_GATE_OLD_CONDUCTOR_SETTINGS: ${{ inputs.old-conductor-settings }}
        OP_CONDUCTOR_INIT_GATE_ROLLUP_CONFIG: ${{ inputs.rollup-config }}
        OP_CONDUCTOR_INIT_GATE_TIMEOUT: ${{ inputs.timeout }}
        OP_CONDUCTOR_INIT_GATE_PARALLEL: ${{ inputs.parallel }}
    - name: Verify
      # GitHub keeps only the first annotations. This step runs after gate, so that gate's result is among them.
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
    # Save the images only on the default branch, because pull requests can read its cache but not the caches of other pull requests.
    # A saved cache cannot be updated, so save it only after a successful run. A scheduled run always uses the default branch, but its
    # event does not include the repository.
    - name: Collect the images
      id: images
      if: >-
        ${{ !cancelled() && steps.gate.outcome == 'success' && steps.cache.outputs.cache-hit != 'true' &&
        (github.event_name == 'schedule' || github.ref_name == github.event.repository.default_branch) }}
      shell: bash
      run: $GITHUB_ACTION_PATH/docs/ci/images.sh save "$RUNNER_TEMP/op-conductor-images.tar"
    - name: Cache the images
      if: ${{ !cancelled() && steps.images.outcome == 'success' }}
      uses: actions/cache/save@v5
      with:
        path: ${{ runner.temp }}/op-conductor-images.tar
        key: ${{ steps.install.outputs.key }}
    # An upload fails if the run already has an artifact with that name. The jobs of a matrix share their id, so the id is not enough.
    - name: Name the artifact
      id: artifact
      if: always()
      shell: bash
      env:
        ARTIFACT: ${{ inputs.artifact }}
      run: |
        suffix=$(od -An -N4 -tx1 /dev/urandom | tr -d ' ')
        echo "name=${ARTIFACT:-gate-$GITHUB_JOB-$suffix}" >>"$GITHUB_OUTPUT"
    - name: Upload the reports
      if: always()
      uses: actions/upload-artifact@v6
      with:
        name: ${{ steps.artifact.outputs.name }}
        path: ${{ inputs.reports }}
        if-no-files-found: warn
