# SPDX-License-Identifier: MIT
# The longest tier of the tests, with one job for each part: see docs/internals/testing.md.
name: Full tests

on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        part: [slow, libraries, sharding, sanitizers, serial, long, soak, packages, systems, builds, analysis]
    runs-on: ubuntu-24.04
    timeout-minutes: 300 # twice the longest time that a part may take on two cores
    container:
      image: debian:12
      # Docker's default profiles forbid io_uring, namespaces and ptrace, which the tests use.
      options: --privileged --init
    steps:
      - name: Install git
        run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The tests of upgrades build earlier releases.
          persist-credentials: false
      # tools/test installs the toolchain, Kubernetes and the newest proxies with it.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Test
        env:
          PART: ${{ matrix.part }}
        run: |
          git config --global safe.directory "$PWD"
          tools/test --full "$PART"
