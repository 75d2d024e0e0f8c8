# SPDX-License-Identifier: MIT
# Builds the files of a release, and keeps them with the run. It publishes nothing: see docs/internals/releasing.md.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  GO_RELEASE: "1.27"

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: debian:12
    steps:
      - name: Install git and jq
        run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git jq
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version: ${{ env.GO_RELEASE }}
          check-latest: true
          cache: false
      # tools/release installs GCC, CMake, Python and Java with it.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Build
        run: |
          git config --global safe.directory "$PWD"
          tools/release --tag "$GITHUB_REF_NAME"
      - name: Check that the proxy has the newest patch of Go
        run: |
          newest=$(go list -m -f 'v{{.Version}}' "go@$GO_RELEASE")
          used=$(jq -r '.components[] | select(.name == "stdlib") | .version' build/packages/*-sbom.cdx.json)
          if [ "$used" != "$newest" ]; then
            echo "regfast-proxy was built with Go $used; put Go $newest into the PATH, and build again" >&2
            exit 1
          fi
      - name: Check the proxy for known vulnerabilities
        env:
          GOTOOLCHAIN: auto # The newest govulncheck may need a newer Go to compile.
        run: |
          GOBIN=$PWD/build go install golang.org/x/vuln/cmd/govulncheck@latest
          build/govulncheck -C client/go/cmd/regfast-proxy ./...
      - uses: actions/upload-artifact@v4
        with:
          name: regfast-${{ github.ref_name }}
          path: build/packages
          if-no-files-found: error
