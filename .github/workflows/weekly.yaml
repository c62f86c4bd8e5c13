# What takes too long for each change. Check changes of this file with actionlint.
name: weekly

on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  make:
    strategy:
      fail-fast: false
      matrix:
        target: [test-all, chaos, fuzz, real-tables, flower-examples]
    # The standard runner promises too little disk for test-all; see docs/contribute/testing.md.
    runs-on: ${{ vars.WEEKLY_RUNNER || 'ubuntu-24.04' }}
    # Tests fetch Debian's packages. Labs and small disks need the privileges.
    container: {image: "python:3.11-bookworm", options: --init --privileged}
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v5
        # The tests of upgrades install earlier commits.
        with: {persist-credentials: false, fetch-depth: 0}
      # Newer installers of cosign need envsubst.
      - run: apt-get update && apt-get install -y gettext-base lsof r-cran-survival r-cran-metafor && git config --global --add safe.directory "$PWD"
      - uses: azure/setup-helm@v4
        with: {version: v4.2.0}
      - uses: azure/setup-kubectl@v4
        with: {version: v1.34.3}
      # Without cosign, the test of the manual's signatures would be skipped.
      - uses: sigstore/cosign-installer@v4.0.0
        if: matrix.target == 'test-all'
        with: {cosign-release: v3.0.4}
      - uses: actions/checkout@v5
        if: matrix.target == 'flower-examples'
        with: {repository: flwrlabs/flower, path: build/flower, persist-credentials: false}
      - uses: actions/cache@v4
        if: matrix.target == 'test-all'
        with:
          path: ~/.cache/hanse/lab
          key: all-labs-${{ hashFiles('hanse/lab/releases.py', 'hanse/lab/binaries/*/go.sum') }}
      # With CI=true, each week would have the same seed.
      - run: CI=false make ${{ matrix.target }} FLOWER=build/flower
        env: {HANSE_TEST_HUGGING_FACE: "1"}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: ${{ matrix.target }}
          path: "*-results"
          if-no-files-found: ignore
