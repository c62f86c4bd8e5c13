# What every change must pass. Check changes of this file with actionlint.
name: pull request

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  # As with CI=true: a change fails for what it changed, not for another seed.
  HANSE_TEST_SEED: "20260101"

jobs:
  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: actions/setup-python@v6
        with: {python-version: "3.11"}
      - run: make lint
      - run: make docs
      - name: Check the types as on macOS
        run: .venv/bin/mypy --platform darwin -p coordinator -p edge_agent -p federation -p hanse

  linux:
    runs-on: ubuntu-24.04
    # Tests fetch Debian's packages.
    container: {image: "python:3.11-bookworm", options: --init}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        # The tests of upgrades install earlier commits.
        with: {persist-credentials: false, fetch-depth: 0}
      - uses: azure/setup-helm@v4
        with: {version: v4.2.0}
      - uses: azure/setup-kubectl@v4
        with: {version: v1.34.3}
      - uses: actions/cache@v4
        with:
          path: ~/.cache/hanse/lab
          key: lab-${{ hashFiles('hanse/lab/releases.py', 'hanse/lab/binaries/*/go.sum') }}
      - run: apt-get update && apt-get install -y lsof && git config --global --add safe.directory "$PWD"
      # This container can run API servers but no lab. With CI=true, leaving out the labs would be an error.
      - run: CI=false make test test-conformance test-kubernetes

  machine:
    runs-on: ubuntu-24.04
    container: {image: "python:3.11-bookworm", options: --init --privileged}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - run: make test-machine

  macos:
    runs-on: macos-15
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false, fetch-depth: 0}
      - uses: actions/setup-python@v6
        with: {python-version: "3.11"}
      - uses: azure/setup-helm@v4
        with: {version: v4.2.0}
      - uses: azure/setup-kubectl@v4
        with: {version: v1.34.3}
      - run: make simulate
      - name: Simulate with a pool and a drill
        run: make simulate ARGS='--pool --drill zurich.gate@3'
      # With CI=true, skipping the tests marked `linux` would be an error.
      - run: CI=false make test-fast
