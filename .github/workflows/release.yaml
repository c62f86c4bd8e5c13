# To release: set the version in federation/system/version.py, give it a section in CHANGELOG.md, run `make generate test-all`,
# and push the tag vVERSION. After the first release, make the packages public in GitHub's settings.
name: release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

concurrency: release

env:
  REGISTRY: ghcr.io/${{ github.repository }}

jobs:
  tests:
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
      - run: apt-get update && apt-get install -y lsof && git config --global --add safe.directory "$PWD"
      # This container can run API servers but no lab. With CI=true, leaving out the labs would be an error.
      - run: CI=false make lint test test-conformance test-kubernetes

  machine:
    runs-on: ubuntu-24.04
    container: {image: "python:3.11-bookworm", options: --init --privileged}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - run: make test-machine

  files:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: azure/setup-helm@v4
        with: {version: v4.2.0}
      - run: make dist-notes ARGS="--git-tag $GITHUB_REF_NAME"
      - run: make dist-wheel dist-manifests dist-charts
      - uses: actions/upload-artifact@v4
        with: {name: files, path: dist, if-no-files-found: error}

  images:
    needs: files
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    # The images are made from the packages of the system that builds them.
    container: python:3.11-bookworm
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - run: apt-get update
      - run: make dist-images
      - uses: actions/upload-artifact@v4
        with:
          name: images-${{ matrix.runner }}
          path: dist
          compression-level: 0
          if-no-files-found: error

  site:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: mamba-org/setup-micromamba@v2
      - run: make dist-site
      - uses: actions/upload-artifact@v4
        with:
          name: site-${{ matrix.runner }}
          path: dist
          compression-level: 0
          if-no-files-found: error

  publish:
    needs: [tests, machine, images, site]
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: write
      packages: write
      id-token: write # cosign signs as this workflow
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: actions/download-artifact@v5
        with: {path: dist, merge-multiple: true}
      - uses: azure/setup-helm@v4
        with: {version: v4.2.0}
      - uses: imjasonh/setup-crane@v0.4
        with: {version: v0.21.6}
      - uses: sigstore/cosign-installer@v4.0.0
        with: {cosign-release: v3.0.4}
      - name: Log in
        env:
          TOKEN: ${{ github.token }}
        run: |
          crane auth login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
      - run: make push-images push-charts sign
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file dist/notes.md dist/*
