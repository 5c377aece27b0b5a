# A tag v0.2.0 makes the packages of that version and a draft of the release with them.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  packages:
    strategy:
      matrix:
        include:
          - runner: ubuntu-24.04
            targets: x86_64-unknown-linux-gnu aarch64-unknown-linux-gnu
          - runner: macos-15
            targets: x86_64-apple-darwin aarch64-apple-darwin
    runs-on: ${{ matrix.runner }}
    env:
      TARGETS: ${{ matrix.targets }}
    steps:
      - uses: actions/checkout@v6
      - name: The tag is the version
        run: grep -qx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - name: Install the targets and tools
        run: |
          # From rustup 1.30 on, `rustup target` does not install the toolchain of rust-toolchain.toml.
          rustup toolchain install
          # shellcheck disable=SC2086 # a list of words
          rustup target add $TARGETS
          cargo install --locked cargo-deb cargo-cyclonedx
          cargo install --locked cargo-about --features cli
      - name: Install the other compiler
        if: runner.os == 'Linux'
        run: sudo apt-get update && sudo apt-get install --yes gcc-aarch64-linux-gnu libc6-dev-arm64-cross
      - name: Make the packages
        run: |
          # shellcheck disable=SC2086 # a list of words
          release/dist.sh $TARGETS
      - uses: actions/setup-go@v6
        if: runner.os == 'Linux'
        with:
          go-version: "1.26"
          cache-dependency-path: oracle/**/go.sum
      - name: Test the packages
        if: runner.os == 'Linux'
        run: |
          oracle/build.sh op-conductor:v0.9.4 stub
          sudo env "PATH=$PATH" ORACLE_BIN=oracle/bin tests/package/run.sh dist
      - uses: actions/upload-artifact@v6
        with:
          name: packages-${{ runner.os }}
          path: dist
  install:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
        with:
          # Cargo cannot fetch from a shallow clone.
          fetch-depth: 0
      - name: Test the installation with Cargo
        run: tests/package/install.sh
  release:
    needs: [packages, install]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v6
      - uses: actions/download-artifact@v7
        with:
          pattern: packages-*
          path: packages
      - name: One list of checksums
        run: |
          mkdir dist
          # Each artifact has its own SHA256SUMS and bill of materials, and one cp refuses to write the same file twice.
          for artifact in packages/*; do cp "$artifact"/* dist; done
          rm dist/SHA256SUMS
          cd dist && sha256sum -- * >SHA256SUMS
      - name: Publish the image
        run: |
          echo "$TOKEN" | docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
          docker/publish.sh dist "ghcr.io/${GITHUB_REPOSITORY,,}" "${GITHUB_REF_NAME#v}"
        env:
          TOKEN: ${{ github.token }}
      - name: Draft the release
        run: |
          release/notes.sh "${GITHUB_REF_NAME#v}" "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME" >notes.md
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "$GITHUB_REF_NAME" --notes-file notes.md dist/*
        env:
          GH_TOKEN: ${{ github.token }}
