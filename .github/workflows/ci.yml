# SPDX-License-Identifier: MIT
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        stage: [ci, extended]
    runs-on: ubuntu-24.04
    timeout-minutes: 120 # twice the time of --extended on two cores
    container:
      image: debian:12
      # Docker's default profiles forbid io_uring, namespaces and ptrace, which the tests use.
      options: --privileged --init
    steps:
      - name: Install git
        run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # clang-tidy reads the files that changed
          persist-credentials: false
      # tools/test installs GCC, CMake, Python, Node.js and Java with it.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Test
        shell: bash
        env:
          BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
          STAGE: ${{ matrix.stage }}
        run: |
          git config --global safe.directory "$PWD"
          if git cat-file -e "$BASE"; then tools/test "--$STAGE" --since "$BASE"; else tools/test "--$STAGE"; fi
