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
        target: [test-peers, test-all, test-race-all]
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends bzip2 ca-certificates git make
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the compatibility tests build every release
          persist-credentials: false
      - uses: ./.github/actions/setup
      - uses: ./.github/actions/memory-cgroup
      - run: make ${{ matrix.target }} SEED="$GITHUB_RUN_ID"
