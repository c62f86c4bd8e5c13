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
        target:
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
      - run: apt-get update && apt-get install -y iproute2 lsof r-cran-survival r-cran-metafor && git config --global --add safe.directory "$PWD"
      - uses: azure/setup-helm@9bc31f4ebc9c6b171d7bfbaa5d006ae7abdb4310 # v5.0.1
        with: {version: v4.2.0}
      - uses: azure/setup-kubectl@829323503d1be3d00ca8346e5391ca0b07a9ab0d # v5.1.0
        with: {version: v1.34.3}
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        if: matrix.target == 'flower-examples'
        with: {repository: flwrlabs/flower, path: build/flower, persist-credentials: false}
      # With CI=true, each week would have the same seed.
      - run: CI=false make ${{ matrix.target }} FLOWER=build/flower
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        if: failure()
        with:
          name: results-${{ strategy.job-index }}
          path: "*-results"
          if-no-files-found: ignore

  test-all:
    uses: ./.github/workflows/parts.yaml
    with: {target: test-all}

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
