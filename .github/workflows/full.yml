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
          - --only upgrade,chain-upgrade,chain-split-0.38,chain-split-1.0,chain-polygon
          - --only chain,chain-0.37,chain-0.39,chain-0.40,chain-1.0,chain-horcrux
          - --only chain-0.38,chain-sdk
          - --only witness,chain-life,fleet,ethereum
          - --only power-cuts,power-cuts-ext4,power-cuts-xfs,bench-gate,avalanche
          - --only planted-bugs
          - --only mutants
          - --only simulation,new-seeds-simulation
          - --only slow-parts,chain-slow,pager
          - --only solana
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # The upgrade test builds the released commits.
          fetch-depth: 0
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version: "1.27"
          cache: false
      # It reads .python-version.
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
      # Installs Helm and Kubernetes for the test of the chart.
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
      - uses: hashicorp/setup-terraform@dfe3c3f87815947d99a8997f908cb6525fc44e9e # v4.0.1
        with:
          terraform_wrapper: false
      - run: rustup show active-toolchain
      - uses: Swatinem/rust-cache@6323deb102c322ba6fcbdcafc7e3dddab59af2b6 # v2.9.2
        with:
          shared-key: full
          save-if: ${{ contains(matrix.steps, 'quick-tests') }}
      - if: matrix.steps == '--only solana'
        run: |
          sudo apt-get update
          sudo apt-get install --yes g++ libclang-dev libprotobuf-dev libssl-dev libudev-dev pkg-config protobuf-compiler
      # The fuzzer continues with the inputs of earlier nights.
      - if: contains(matrix.steps, 'new-seeds-fuzz')
        uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: target/fuzz/runs
          key: fuzz-${{ github.run_id }}
          restore-keys: fuzz-
      # As root, for real file systems, packages, pods and Solana.
      - run: sudo env "PATH=$PATH" "HOME=$HOME" .ci/run --full ${{ matrix.steps }}
      # The caches are saved without root.
      - if: always()
        run: sudo chown --recursive "$USER" target ~/.cargo
      - if: failure()
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: logs-${{ strategy.job-index }}
          path: target/test-logs
