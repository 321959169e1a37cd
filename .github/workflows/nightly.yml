name: nightly
on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
jobs:
  full:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      # The Kubernetes tests install their cluster from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
      # The Kubernetes tests create network namespaces, which needs root.
      - run: sudo env "PATH=$PATH" CI=true npm run test:full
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
