# When a draft release is published, pushes its image to the repository in the variable IMAGE_REPOSITORY.
name: Image
on:
  release:
    types: [published]
permissions:
  contents: read
env:
  IMAGE_REPOSITORY: ${{ vars.IMAGE_REPOSITORY }}
  REGISTRY_USER: ${{ vars.REGISTRY_USER }}
jobs:
  # Each architecture is built on its own kind of runner, because Go compiles far slower under emulation.
  push:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: tools/release/image push "$GITHUB_REF_NAME"
        env:
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
  join:
    needs: push
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: tools/release/image join "$GITHUB_REF_NAME"
        env:
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
