name: nightly
on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
jobs:
  full:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The tier is bound by CPU time, and a slow runner would not finish all of it.
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      # The Kubernetes tests install their cluster from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
      # The Kubernetes tests create network namespaces, which needs root.
      - run: sudo env "PATH=$PATH" CI=true npm run test:full -- --shard=${{ matrix.shard }}/3
  package:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 24
      - run: npm ci --ignore-scripts --no-audit --no-fund
      - run: npm run lint:package
      - run: npm run audit
