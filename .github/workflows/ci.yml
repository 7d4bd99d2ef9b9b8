name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The tests install Debian's packages. They need a privileged container for their network namespaces and Docker
    # engines, and a volume for /var/lib, because an engine cannot keep its images on the container's overlay file system.
    container:
      image: golang:1.27-bookworm
      options: --privileged --cgroupns host --init --volume /var/lib
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # The upgrade tests build the last release, and the linters compare with it.
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: bash .ci/run
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: testbed-logs
          path: /tmp/shoal-testbed-logs
          if-no-files-found: ignore

  macos:
    runs-on: macos-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - run: make install-client PREFIX="$RUNNER_TEMP/client"
      - run: '"$RUNNER_TEMP/client/bin/shoal" --version'
      - run: go test -trimpath ./cli/login ./cli/multiplex ./cli/nodeadd
      - run: make package ARCHS=amd64

  # This job is not a part of .ci/run, because it needs the internet. It does not fail the workflow, because the Docker
  # module has advisories that get no fix: see SECURITY.md.
  vulncheck:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    continue-on-error: true
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - run: make vulncheck
