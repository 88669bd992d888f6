# Runs all that CI leaves out: the long tests, all mutants, and an hour of fresh seeds.
name: long

on:
  schedule:
    - cron: '17 1 * * *'
  workflow_dispatch:
  # release.yml runs it before it publishes.
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    # The tests use Debian's packages, make network namespaces, and mount file systems.
    container:
      image: node:26-bookworm
      options: --privileged --init --shm-size=2g
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
        with:
          # The tests of upgrades build earlier releases.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$PWD"
      - run: bash scripts/install-test-servers.sh --long
      - run: npm ci --no-audit --no-fund
      # A repeated job goes on with the record of its last attempt.
      - uses: actions/cache/restore@v4
        with:
          path: .long-checks
          key: long-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: long-${{ github.run_id }}-
      - run: npm run test:long
        timeout-minutes: 340
      - uses: actions/cache/save@v4
        if: failure() || cancelled()
        with:
          path: .long-checks
          key: long-${{ github.run_id }}-${{ github.run_attempt }}
