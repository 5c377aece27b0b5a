# An example workflow for GitHub Actions that tests a pull request which changes op-conductor's image or settings. It tests the upgrade
# from the deployed files to the changed ones, and its rollback. Replace OWNER and REF with the owner and the version of the action.
name: op-conductor upgrade
on:
  pull_request:
    paths: [deploy/kubernetes/**, docker/**]
  # Name your default branch here. Its runs cache op-conductor-init for all pull requests.
  push:
    branches: [main]
    paths: [deploy/kubernetes/**, docker/**]
jobs:
  upgrade:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 2
      # The checkout merges the pull request, so its first parent has the deployed files.
      - name: Render the old and the new deployment
        env:
          # With Compose, commit docker/.env, and write: docker compose --project-directory docker config
          RENDER: kubectl kustomize deploy/kubernetes
        run: |
          git worktree add --quiet --detach "$RUNNER_TEMP/deployed" HEAD^
          (cd "$RUNNER_TEMP/deployed" && sh -c "$RENDER") >"$RUNNER_TEMP/old.yaml"
          sh -c "$RENDER" >"$RUNNER_TEMP/new.yaml"
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache: false
      # The sample cluster needs no access to production. If an image is private, log in and pull it before this step.
      - uses: OWNER/op-conductor-init@REF
        with:
          sample: "true"
          old-conductor-settings: ${{ runner.temp }}/old.yaml
          conductor-settings: ${{ runner.temp }}/new.yaml
          fail-on: warning
