# Runs every test tier, builds the archives, the Helm chart and the client packages of a tag, and attaches them to a draft release.
name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
jobs:
  test:
    runs-on: ubuntu-24.04
    container: # Debian and root, so that the targets can install programs and create namespaces
      image: debian:bookworm
      options: --privileged --init
    timeout-minutes: 120
    permissions:
      contents: read
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends bzip2 ca-certificates git make
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the compatibility tests build the last release
          persist-credentials: false
      - uses: ./.github/actions/setup
      - uses: ./.github/actions/memory-cgroup
      - run: make test-all
  dist:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: 1.27.x
          check-latest: true
          cache: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      # The runner has helm.
      - run: make release VERSION="$GITHUB_REF_NAME"
      - run: gh release create "$GITHUB_REF_NAME" dist/* --draft --verify-tag --notes "See CHANGELOG.md."
        env:
          GH_TOKEN: ${{ github.token }}
