name: Weekly

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

# Both jobs use the newest patch release of Go, as a release does.
jobs:
  full:
    runs-on: ubuntu-latest
    timeout-minutes: 320
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade test builds an earlier release
      - uses: actions/setup-go@v5
        with:
          go-version: "1.26.x"
          check-latest: true
          cache-dependency-path: |
            go.sum
            .ci/tools/go.sum
      - uses: actions/setup-java@v4
        with:
          distribution: temurin
          java-version: 17
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      - uses: actions/cache@v4
        with:
          path: ~/.cache/raftmaster/spark-*
          key: pyspark-3.5.10-4.3.0-python-3.11
      # The runner's user is not root, so tests that need root are skipped and listed; see docs/TESTING.md.
      - name: Install system packages and run scripts/test --full
        run: .ci/run --full
        env:
          RAFTMASTER_CI_TIMEOUT: 300m

  govulncheck:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: "1.26.x"
          check-latest: true
      - run: go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./cmd/...
