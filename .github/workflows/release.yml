# SPDX-License-Identifier: MIT
# Builds the files of a release, and keeps them with the run. It publishes nothing: see docs/internals/releasing.md.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: debian:12
    steps:
      - name: Install git
        run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Build
        run: |
          git config --global safe.directory "$PWD"
          tools/release --tag "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v4
        with:
          name: regfast-${{ github.ref_name }}
          path: build/packages
          if-no-files-found: error
