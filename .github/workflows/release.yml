# Publishes a release for a tag, and a rebuilt host image every week. docs/internals/releases.md lists the secrets.
name: Release
on:
  push:
    tags: ['v[0-9]*']
  schedule:
    - cron: '43 3 * * 2'
  workflow_dispatch:
permissions:
  contents: read
concurrency: release
jobs:
  test:
    if: github.event_name == 'push'
    uses: ./.github/workflows/tests.yml
    with:
      debian: bookworm # its steps include those for Debian 13
      name: release
      command: tests/run.sh --release
      minutes: 360
  publish:
    needs: test
    # A fork has no destination.
    if: ${{ !cancelled() && contains(fromJSON('["success", "skipped"]'), needs.test.result) && vars.KEDGE_UPLOAD != '' }}
    runs-on: ubuntu-latest
    timeout-minutes: 180
    environment: release
    container:
      image: debian:trixie
      options: --privileged --init -v /var/tmp # for the chroots
    env:
      UPLOAD: ${{ vars.KEDGE_UPLOAD }}
      RSYNC_RSH: ssh -i /root/upload-key -o UserKnownHostsFile=/root/upload-host
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates gnupg rsync openssh-client golang-go
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$PWD"
      - name: Install the keys
        env:
          SIGNING_KEY: ${{ secrets.KEDGE_SIGNING_KEY }}
          UPLOAD_KEY: ${{ secrets.KEDGE_UPLOAD_KEY }}
          UPLOAD_HOST: ${{ vars.KEDGE_UPLOAD_HOST }}
        run: |
          umask 077
          printenv SIGNING_KEY | gpg --batch --import
          printenv UPLOAD_KEY >/root/upload-key
          printenv UPLOAD_HOST >/root/upload-host
      - run: rsync -rtl "$UPLOAD/" /var/tmp/releases/
      - name: Select the newest published release, to rebuild its image
        if: github.event_name != 'push'
        run: |
          newest=$(find /var/tmp/releases -maxdepth 1 -regex '.*/[0-9.]+' -printf '%f\n' | sort -V | tail -n 1)
          git checkout --detach "v$newest"
      - run: deploy/release/release.sh ${{ github.event_name != 'push' && '--only image' || '' }} --cache /var/tmp/cache /var/tmp/releases
      - run: rsync -rtl --delay-updates --delete-delay /var/tmp/releases/ "$UPLOAD/"
