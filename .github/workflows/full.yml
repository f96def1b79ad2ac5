# Each night: `cargo xtask test --full`, with the seeds of that day. A release runs it too.
# A test of xtask checks that each step is in one job, and that the limits of the steps fit the limit of the job.
name: full
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  full:
    strategy:
      fail-fast: false
      matrix:
        steps:
          - --only format,lints,doc-tests,documentation,no-std,no-std-bare
          - --only quick-tests,slow-tests,misuse,planted-rules,new-seeds-tests,new-seeds-fuzz
          - --only long-tests,packages,helm,watching
          - --only upgrade,chain-upgrade,chain-split-0.38,chain-split-1.0
          - --only chain,chain-0.37,chain-0.39,chain-0.40,chain-1.0,chain-horcrux
          - --only witness,chain-life,fleet,ethereum
          - --only power-cuts,power-cuts-ext4,power-cuts-xfs,bench-gate
          - --only planted-bugs
          - --only simulation,new-seeds-simulation
          - --only slow-parts,chain-slow
          - --only solana
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade test builds the released commits.
          fetch-depth: 0
      - uses: actions/setup-go@v5
        with:
          go-version: "1.26"
          cache: false
      # Installs Helm and Kubernetes for the test of the chart.
      - uses: mamba-org/setup-micromamba@v2
      - uses: hashicorp/setup-terraform@v3
        with:
          terraform_wrapper: false
      - run: rustup show active-toolchain
      - if: matrix.steps == '--only solana'
        run: |
          rustup toolchain install nightly --profile minimal
          sudo apt-get update
          sudo apt-get install --yes g++ libclang-dev libprotobuf-dev libssl-dev libudev-dev pkg-config protobuf-compiler
      # The fuzzer continues with the inputs of earlier nights.
      - if: contains(matrix.steps, 'new-seeds-fuzz')
        uses: actions/cache@v4
        with:
          path: target/fuzz/runs
          key: fuzz-${{ github.run_id }}
          restore-keys: fuzz-
      # As root, for real file systems, packages, pods and Solana.
      - run: sudo env "PATH=$PATH" "HOME=$HOME" .ci/run --full ${{ matrix.steps }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ strategy.job-index }}
          path: target/test-logs
