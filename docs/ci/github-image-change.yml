# An example workflow for GitHub Actions that tests a pull request which changes op-conductor's image. It assumes that the file
# deploy/op-conductor.image names the image. Replace OWNER and REF with the owner and the version of the action.
# Also run the action on your default branch, as github-workflow.yml does. Otherwise, each new pull request builds op-conductor-init.
name: op-conductor image
on:
  pull_request:
    paths: [deploy/op-conductor.*, deploy/rollup.json]
jobs:
  upgrade:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 2
      # The checkout merges the pull request, so its first parent has the deployed image.
      - id: images
        run: echo "upgrade=$(git show HEAD^:deploy/op-conductor.image)..$(cat deploy/op-conductor.image)" >>"$GITHUB_OUTPUT"
      # Replace this with the command that copies the latest backup of one server, or of each, into the directory backup.
      - run: ./scripts/fetch-latest-backup backup
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache: false
      - uses: OWNER/op-conductor-init@REF
        with:
          state-dir: backup
          upgrades: ${{ steps.images.outputs.upgrade }}
          conductor-settings: deploy/op-conductor.env
          rollup-config: deploy/rollup.json
          fail-on: warning
