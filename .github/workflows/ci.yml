# The stages of "make test-all", as parallel jobs.
name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  stage:
    runs-on: ubuntu-24.04
    container: # Debian and root, so that the targets can install programs and create namespaces
      image: debian:bookworm
      options: --privileged --init
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        target: [test, test-properties, static, test-race, test-e2e, test-slow, test-console, test-cluster, test-memory, test-bench]
    env:
      PSYCH_COMPUTING: "1"
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends bzip2 ca-certificates git make
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the compatibility tests build the last release
          persist-credentials: false
      - uses: ./.github/actions/setup
      - uses: ./.github/actions/memory-cgroup
      - run: tools/with-zone Pacific/Chatham make ${{ matrix.target }}
  vulncheck:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: make vulncheck
