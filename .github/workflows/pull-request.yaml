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
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: {persist-credentials: false}
      - uses: actions/setup-python@ece7cb06caefa5fff74198d8649806c4678c61a1 # v6.3.0
        with: {python-version: "3.11"}
      - run: make lint
      - run: make docs

  python:
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.12", "3.13", "3.14"]
    runs-on: ubuntu-24.04
    # Tests fetch Debian's packages.
    container: {image: "python:${{ matrix.python }}-bookworm", options: --init --privileged}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        # The tests of upgrades install earlier commits.
        with: {persist-credentials: false, fetch-depth: 0}
      - uses: azure/setup-helm@9bc31f4ebc9c6b171d7bfbaa5d006ae7abdb4310 # v5.0.1
        with: {version: v4.2.0}
      - uses: azure/setup-kubectl@829323503d1be3d00ca8346e5391ca0b07a9ab0d # v5.1.0
        with: {version: v1.34.3}
      - run: apt-get update && apt-get install -y lsof && git config --global --add safe.directory "$PWD"
      - run: make test test-slow test-conformance

  kubernetes:
    runs-on: ubuntu-24.04
    defaults: {run: {shell: "as-root {0}"}}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        # The tests of upgrades install earlier commits.
        with: {persist-credentials: false, fetch-depth: 0}
      - uses: azure/setup-helm@9bc31f4ebc9c6b171d7bfbaa5d006ae7abdb4310 # v5.0.1
        with: {version: v4.2.0}
      - uses: azure/setup-kubectl@829323503d1be3d00ca8346e5391ca0b07a9ab0d # v5.1.0
        with: {version: v1.34.3}
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: ~/.cache/hanse/lab
          key: lab-${{ hashFiles('hanse/simulation/lab/releases.py', 'hanse/simulation/lab/binaries/*/go.sum') }}
      - uses: ./.github/actions/lab-host
      # GitHub sets CI=true. So this fails if no lab can run, and if a test is skipped.
      - run: make test-kubernetes

  # The README's commands as a user types them: without root, with Ubuntu's Python and kind's own node image.
  kind:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: {persist-credentials: false}
      - name: Install kind
        run: |
          GOBIN="$RUNNER_TEMP/bin" go install sigs.k8s.io/kind@v0.33.0
          echo "$RUNNER_TEMP/bin" >> "$GITHUB_PATH"
      - run: sudo sysctl -w fs.inotify.max_user_instances=512
      - run: |
          umask 027
          make simulate
          .venv/bin/hanse simulate simulations/hospitals --on kind --edges 2 --set spec.clusters.minimum=2

  lowest-versions:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: {persist-credentials: false}
      - uses: actions/setup-python@ece7cb06caefa5fff74198d8649806c4678c61a1 # v6.3.0
        with: {python-version: "3.11"}
      - run: make test-lowest

  machine:
    runs-on: ubuntu-24.04
    container: {image: "python:3.11-bookworm", options: --init --privileged}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: {persist-credentials: false}
      - name: Lift Ubuntu's restriction of user namespaces, which holds in a container too
        run: echo 0 > /proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - run: make test-machine

  dockerfile:
    strategy:
      fail-fast: false
      matrix:
        builder: [docker, podman] # BuildKit and Buildah
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: {persist-credentials: false}
      - run: tools/try_dockerfile.sh ${{ matrix.builder }} --build-arg BASE=docker.io/library/python:3.11-slim-bookworm

  dist:
    runs-on: ubuntu-24.04
    defaults: {run: {shell: "as-root {0}"}}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: {persist-credentials: false}
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
      - uses: ./.github/actions/lab-host
      - run: make dist REGISTRY=registry.test/hanse
      - run: make test-dist

  macos:
    runs-on: macos-15
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: {persist-credentials: false, fetch-depth: 0}
      - uses: actions/setup-python@ece7cb06caefa5fff74198d8649806c4678c61a1 # v6.3.0
        with: {python-version: "3.11"}
      - uses: azure/setup-helm@9bc31f4ebc9c6b171d7bfbaa5d006ae7abdb4310 # v5.0.1
        with: {version: v4.2.0}
      - uses: azure/setup-kubectl@829323503d1be3d00ca8346e5391ca0b07a9ab0d # v5.1.0
        with: {version: v1.34.3}
      - run: make simulate
      - name: Simulate with a pool and a drill
        run: make simulate ARGS='--pool --drill zurich.gate@3'
      # With CI=true, skipping the tests marked `linux` would be an error.
      - run: CI=false make test-fast
