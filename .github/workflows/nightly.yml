name: Nightly
on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-24.04
    container:
      image: debian:bookworm
      options: --privileged --init
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        target:
          - test-peers
          - test-all
          - test-race-all
          - test-full PACKAGES=./test/e2e/... TAGS=,jitter
          - gate-programs test-jitter TIER=gate
          - gate-programs test-paused TIER=gate
          - test-repeated
          - test-platforms
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends bzip2 ca-certificates git make
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the compatibility tests build every release
          persist-credentials: false
      - uses: ./.github/actions/setup
      - uses: ./.github/actions/memory-cgroup
      - run: tools/with-zone Pacific/Chatham make ${{ matrix.target }} SEED="$GITHUB_RUN_ID"
  # The README's commands, on a machine that has only Go.
  readme:
    name: ${{ matrix.name }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include:
          - {name: newest Go, runner: ubuntu-24.04, go: stable}
          - {name: macOS, runner: macos-15, go: 1.27.x}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: ${{ matrix.go }}
          check-latest: true
      - run: make demo
      - run: make install
      - run: make test SEED="$GITHUB_RUN_ID"
  windows:
    name: Windows demo
    runs-on: windows-2025
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: 1.27.x
          check-latest: true
      - run: go run ./cmd/runtime demo
