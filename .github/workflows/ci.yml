name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: debian:12
      # Without the privilege to create namespaces, the lab skips every test that partitions the network.
      # The init process reaps killed postmasters, which would otherwise look alive.
      options: --privileged --init
    steps:
      - name: Install git
        run: |
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends ca-certificates git
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          # The compatibility tests and clang-tidy read earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      # With it, the tests fetch GCC and CMake.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Build and test
        run: .ci/run
      - name: Upload the test logs
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: test-logs
          path: build/release/test-logs
          if-no-files-found: ignore
