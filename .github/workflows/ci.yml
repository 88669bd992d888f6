# Runs .ci/run: the same checks for every commit. long.yml runs the rest.
name: ci

on:
  push:
    branches: [main]
  pull_request:
  # release.yml runs it before it publishes.
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    # The tests use Debian's packages. Some make network namespaces and mount file systems.
    container:
      image: node:26-bookworm
      options: --privileged --init --shm-size=2g
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          # The test of an upgrade builds the last release.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$PWD"
      - run: bash .ci/run

  # This job has not run yet. Until it has passed once, its failure blocks neither a commit nor a release.
  macos:
    name: macOS (not yet run)
    runs-on: macos-latest
    continue-on-error: true
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      # .ci/run needs Debian's packages, so this job runs only the commands of README.
      - run: npm ci --no-audit --no-fund
      - run: npm start -- --exit
      - run: npm test
