# Each night: `cargo xtask test --full`, with the seeds of that day. It is split, because a job has six hours.
name: full
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  full:
    strategy:
      fail-fast: false
      matrix:
        steps:
          - --except planted-bugs,simulation,solana
          - --only planted-bugs,simulation
          - --only solana
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade test builds an older commit.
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
      # As root, for real file systems, packages, pods and Solana.
      - run: sudo env "PATH=$PATH" "HOME=$HOME" .ci/run --full ${{ matrix.steps }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ strategy.job-index }}
          path: target/test-logs
