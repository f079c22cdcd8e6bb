# One job of ci.yml.
name: Tests
on:
  workflow_call:
    inputs:
      debian: {type: string, required: true}
      name: {type: string, required: true}
      command: {type: string, required: true}
      minutes: {type: number, required: true}
jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: ${{ inputs.minutes }}
    container:
      image: debian:${{ inputs.debian }}
      # The tests create namespaces, cgroups and loop devices, and need a real file system for their data.
      options: --privileged --init --cgroupns=host -v /dev:/dev -v /tmp -v /var/tmp
    env:
      CACHE_KEY: ${{ inputs.debian }}-${{ inputs.name }}
      # What is compiled. The Debian systems would not fit into a repository's cache.
      CACHE_PATHS: |
        ~/.cache/ccache
        ~/.cache/go-build
        ~/.cache/kedge/lint
        ~/.cache/kedge/releases
        ~/.cache/kedge/test-kernel
      CCACHE_MAXSIZE: 500M
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates zstd
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
      # tests/install-tools.sh needs micromamba, and tests/install-servers.sh also npm.
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: actions/cache/restore@v4
        with:
          path: ${{ env.CACHE_PATHS }}
          key: ${{ env.CACHE_KEY }}-${{ github.sha }}
          restore-keys: ${{ env.CACHE_KEY }}-
      - run: tests/install-tools.sh
      - run: git config --global --add safe.directory "$PWD" && ${{ inputs.command }}
      - uses: actions/cache/save@v4
        if: always()
        with:
          path: ${{ env.CACHE_PATHS }}
          key: ${{ env.CACHE_KEY }}-${{ github.sha }}
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: test-logs-${{ inputs.debian }}-${{ inputs.name }}
          path: build/test-logs
