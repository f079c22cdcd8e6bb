name: CI
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
permissions:
  contents: read
jobs:
  commit:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    strategy:
      fail-fast: false
      matrix:
        debian: [bookworm, trixie]
    uses: ./.github/workflows/tests.yml
    with:
      debian: ${{ matrix.debian }}
      name: commit
      command: .ci/run
      minutes: 90
  nightly:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6]
    uses: ./.github/workflows/tests.yml
    with:
      debian: bookworm # its steps include those for Debian 13
      name: shard${{ matrix.shard }}
      command: tests/run.sh --all --shard ${{ matrix.shard }}/6
      minutes: 360
