# Builds dist/ once, and runs each part of a check on that build. release.yaml and weekly.yaml call it.
name: parts

on:
  workflow_call:
    inputs:
      target:
        description: release-check or test-all
        type: string
        required: true

permissions:
  contents: read

env:
  REGISTRY: ghcr.io/${{ github.repository }}
  TARGET: ${{ inputs.target }}

jobs:
  # It builds what is published, except the files for Arm.
  build:
    runs-on: ubuntu-24.04
    defaults: {run: {shell: "as-root {0}"}}
    timeout-minutes: 90
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        # The tests of upgrades install earlier commits.
        with: {persist-credentials: false, fetch-depth: 0}
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
      - uses: ./.github/actions/lab-host
      - run: make dist
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with: {name: files, path: dist, compression-level: 0, if-no-files-found: error}
      - id: list
        run: echo "parts=$(python3 -m tools.release_check.parts "$TARGET")" >> "$GITHUB_OUTPUT"

  part:
    needs: build
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.build.outputs.parts) }}
    runs-on: ${{ vars.WEEKLY_RUNNER || 'ubuntu-24.04' }}
    defaults: {run: {shell: "as-root {0}"}}
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        # The tests of upgrades install earlier commits.
        with: {persist-credentials: false, fetch-depth: 0}
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
      - uses: ./.github/actions/lab-host
      - uses: azure/setup-helm@9bc31f4ebc9c6b171d7bfbaa5d006ae7abdb4310 # v5.0.1
        with: {version: v4.2.0}
      - uses: azure/setup-kubectl@829323503d1be3d00ca8346e5391ca0b07a9ab0d # v5.1.0
        with: {version: v1.34.3}
      # Without cosign, the test of the manual's signatures would be skipped.
      - uses: sigstore/cosign-installer@faadad0cce49287aee09b3a48701e75088a2c6ad # v4.0.0
        with: {cosign-release: v3.0.4}
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: ~/.cache/hanse/lab/v1.*
          key: ${{ inputs.target }}-${{ matrix.part }}-${{ hashFiles('hanse/simulation/lab/releases.py', 'hanse/simulation/lab/binaries/*/go.sum') }}
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with: {name: files, path: dist}
      - run: apt-get install -y r-base-core
      - run: make "$TARGET"
        # Less than the job's limit, so that the logs are uploaded after a timeout too.
        timeout-minutes: 180
        env:
          PART: ${{ matrix.part }}
          HANSE_TEST_DIST: ${{ github.workspace }}/dist
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        if: always()
        with: {name: "log-${{ matrix.part }}", path: build/release-check, if-no-files-found: ignore}
