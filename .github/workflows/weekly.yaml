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
        # The whole of test-all needs more disk than a runner has, so each of its parts gets one.
        target:
          - test-all PART=local
          - test-all PART=api-servers
          - test-torch
          - test-newest-flower
          - chaos
          - sequences
          - mutants
          - fuzz
          - real-tables
          - flower-examples
    runs-on: ${{ vars.WEEKLY_RUNNER || 'ubuntu-24.04' }}
    # Tests fetch Debian's packages. Small disks need the privileges.
    container: {image: "python:3.11-bookworm", options: --init --privileged, volumes: ["/usr:/runner/usr", /tmp]}
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        # The tests of upgrades install earlier commits.
        with: {persist-credentials: false, fetch-depth: 0}
      - name: Make room on the runner's disk
        if: runner.environment == 'github-hosted'
        run: cd /runner/usr && rm -rf local/.ghcup local/lib/android share/dotnet share/swift && df -h .
      - name: Lift Ubuntu's restriction of user namespaces, which holds in a container too
        if: runner.environment == 'github-hosted'
        run: echo 0 > /proc/sys/kernel/apparmor_restrict_unprivileged_userns
      # Newer installers of cosign need envsubst.
      - run: apt-get update && apt-get install -y gettext-base iproute2 lsof r-cran-survival r-cran-metafor && git config --global --add safe.directory "$PWD"
      - uses: azure/setup-helm@9bc31f4ebc9c6b171d7bfbaa5d006ae7abdb4310 # v5.0.1
        with: {version: v4.2.0}
      - uses: azure/setup-kubectl@829323503d1be3d00ca8346e5391ca0b07a9ab0d # v5.1.0
        with: {version: v1.34.3}
      # The file for a site takes its Python from conda-forge.
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        if: startsWith(matrix.target, 'test-all')
      # Without cosign, the test of the manual's signatures would be skipped.
      - uses: sigstore/cosign-installer@faadad0cce49287aee09b3a48701e75088a2c6ad # v4.0.0
        if: startsWith(matrix.target, 'test-all')
        with: {cosign-release: v3.0.4}
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        if: matrix.target == 'flower-examples'
        with: {repository: flwrlabs/flower, path: build/flower, persist-credentials: false}
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        if: startsWith(matrix.target, 'test-all')
        with:
          path: ~/.cache/hanse/lab/v1.*
          key: all-labs-${{ strategy.job-index }}-${{ hashFiles('hanse/lab/releases.py', 'hanse/lab/binaries/*/go.sum') }}
      # With CI=true, each week would have the same seed. A part that cannot run here fails all the same.
      - run: CI=false make ${{ matrix.target }} FLOWER=build/flower
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        if: failure()
        with:
          name: results-${{ strategy.job-index }}
          path: "*-results"
          if-no-files-found: ignore

  clusters:
    strategy:
      fail-fast: false
      matrix:
        target:
          - test-all PART=labs
          - test-all PART=federations
          - test-all PART=torch-images
          - test-all PART=torchvision
          - test-all PART=clinic-lora
    runs-on: ${{ vars.WEEKLY_RUNNER || 'ubuntu-24.04' }}
    defaults: {run: {shell: "as-root {0}"}}
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        # The tests of upgrades install earlier commits.
        with: {persist-credentials: false, fetch-depth: 0}
      - uses: ./.github/actions/lab-host
      - uses: azure/setup-helm@9bc31f4ebc9c6b171d7bfbaa5d006ae7abdb4310 # v5.0.1
        with: {version: v4.2.0}
      - uses: azure/setup-kubectl@829323503d1be3d00ca8346e5391ca0b07a9ab0d # v5.1.0
        with: {version: v1.34.3}
      # The file for a site takes its Python from conda-forge.
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
      # Without cosign, the test of the manual's signatures would be skipped.
      - uses: sigstore/cosign-installer@faadad0cce49287aee09b3a48701e75088a2c6ad # v4.0.0
        with: {cosign-release: v3.0.4}
      - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: ~/.cache/hanse/lab/v1.*
          key: clusters-${{ strategy.job-index }}-${{ hashFiles('hanse/lab/releases.py', 'hanse/lab/binaries/*/go.sum') }}
      # With CI=true, each week would have the same seed. A part that cannot run here fails all the same.
      - run: CI=false make ${{ matrix.target }}

  vulnerabilities:
    strategy:
      fail-fast: false
      matrix:
        # The locks from which the command and the images are made.
        lock: [base, edge, s3, sklearn, torch, lora]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: {persist-credentials: false}
      - run: pipx run pip-audit==2.10.1 --disable-pip --require-hashes --requirement requirements/${{ matrix.lock }}.txt
