name: Test

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  readme:
    name: README on ${{ matrix.os }}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, macos-15-intel]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: "26"
          cache: npm
      - uses: ./.github/compilers
      - name: Allow the sandbox
        if: runner.os == 'Linux'
        run: |
          sudo apt-get update -q
          sudo apt-get install -y -q bubblewrap
          sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: npm ci
      - run: npm run demo -- --once
      - run: npm test
      - name: Every way of starting a contract that this machine has
        if: ${{ !cancelled() }}
        run: npx vitest run test/integration/contract/ways.test.ts test/long/contract/portable.test.ts

  everything:
    name: CI tier on ${{ matrix.os }}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm]
    steps:
      # Some tests build the earlier releases from the history.
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: "26"
      # It brings linters, and other builds of SQLite.
      - uses: mamba-org/setup-micromamba@v3
      - uses: ./.github/compilers
      - run: .github/prepare-runner ci
      # A command that root runs becomes the owner of its directory, and so would a test's process that calls one.
      - run: sudo chown -R root .
      - name: Run the tests as root
        run: sudo env "PATH=$PATH" .ci/run
