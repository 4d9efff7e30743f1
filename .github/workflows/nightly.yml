name: Nightly

on:
  schedule:
    - cron: "23 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    name: ${{ matrix.step }}
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        # The searches, and the folders of the long tier.
        step:
          [
            histories-node-state,
            histories-python-db,
            histories-web-server,
            histories-web-site,
            histories-succession,
            histories-twins,
            whole-nodes,
            differential,
            fuzz,
            fuzz-ports,
            chaos,
            topologies,
            drawn-servers,
            verdicts,
            stores,
            party-line,
            properties,
            core,
            search,
            long/adapters,
            long/alone,
            long/cli,
            long/client,
            long/containers,
            long/contract,
            long/engine,
            long/fuzz,
            long/governance,
            long/guides,
            long/netns,
            long/network,
            long/operator,
            long/releases,
            long/sdk,
            long/service,
            long/sim,
            long/users,
          ]
    steps:
      # Some tests build the earlier releases from the history.
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: "26"
      - uses: mamba-org/setup-micromamba@v3
      - uses: ./.github/compilers
      - run: .github/prepare-runner long
      - run: npm ci
      # A command that root runs becomes the owner of its directory, and so would a test's process that calls one.
      - run: sudo chown -R root .
      - name: Run the tests as root
        run: sudo env "PATH=$PATH" npm run release:check -- --explore --cache "$RUNNER_TEMP/results" ${{ matrix.step }}
      - name: Show the log
        if: ${{ always() }}
        run: find "$RUNNER_TEMP/results" -name '*.log' -exec tail -v -n +1 {} +

  # Most shipped libraries are bundled devDependencies, which an audit of production dependencies would miss.
  scan:
    name: Scan the SBOM
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: "26"
      - run: npm ci && npm run build
      - uses: anchore/scan-action@v7.4.3
        with:
          sbom: dist/program/sbom.cdx.json
          severity-cutoff: medium
          fail-build: true
          output-format: table
      - name: Audit the packages outside the bundle
        if: ${{ !cancelled() }}
        run: npm audit --omit=dev --audit-level=moderate
