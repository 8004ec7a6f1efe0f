name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      part:
        description: The argument of scripts/test
        type: string
        required: true

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the upgrade test builds an earlier release
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          # Other workflows test with the newest patch release, with which a release is built.
          go-version: ${{ inputs.part && '1.26.x' || '' }}
          go-version-file: go.mod
          check-latest: true
          cache-dependency-path: |
            go.sum
            .ci/tools/go.sum
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: | # the last is the default
            11
            17
      - uses: actions/setup-python@v6
        id: python
        with:
          python-version: "3.11"
      - uses: actions/cache@v5
        if: ${{ !inputs.part || startsWith(inputs.part, 'spark-') }} # others would save an incomplete cache
        with:
          path: |
            ~/.cache/raftmaster/spark-3.5.10
            ~/.cache/raftmaster/spark-4.3.0
          key: pyspark-3.5.10-4.3.0-python-${{ steps.python.outputs.python-version }}
      - uses: mamba-org/setup-micromamba@v3
        if: inputs.part == 'kubernetes'
      # Power losses and Kubernetes need root. sudo would reset PATH, and HOME, which has the caches.
      - name: Test as root
        env:
          PART: ${{ inputs.part || 'ci' }}
        run: |
          sudo git config --system --add safe.directory "$GITHUB_WORKSPACE"
          sudo env PATH="$PATH" HOME="$HOME" JAVA_HOME="$JAVA_HOME" RAFTMASTER_TEST_JAVA11="$JAVA_HOME_11_X64" \
            RAFTMASTER_TEST_REAL_IMAGES=1 .ci/run "$PART"
      - name: Let the runner save the caches
        run: sudo chown -R "$USER" ~/.cache "$(go env GOMODCACHE)"
