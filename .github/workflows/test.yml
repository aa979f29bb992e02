# Runs the README's two commands, and looks for known vulnerabilities. The tests that need root are in .ci/run.
name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # some tests read the released commits
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true # govulncheck also examines the standard library
      - run: make demo
      - run: make test
      - run: go run golang.org/x/vuln/cmd/govulncheck@latest ./...
