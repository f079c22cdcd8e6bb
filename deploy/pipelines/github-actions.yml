# Save as .github/workflows/kedge.yml. The runner needs the package kedge-client and a route to the cluster.
name: kedge
on: pull_request
permissions:
  contents: read
jobs:
  validate:
    runs-on: [self-hosted, linux]
    steps:
      - uses: actions/checkout@v4
      - run: kedge validate -f site
  diff:
    needs: validate
    runs-on: [self-hosted, linux]
    environment: kedge # holds the secret; require a reviewer for it
    steps:
      - uses: actions/checkout@v4
      - env:
          CONTEXT_FILE: ${{ secrets.KEDGE_CONTEXT }}
        run: |
          umask 077
          printf '%s\n' "$CONTEXT_FILE" >"$RUNNER_TEMP/ci.kedge"
          kedge diff -f site --context "$RUNNER_TEMP/ci.kedge" || [ $? -eq 2 ]
