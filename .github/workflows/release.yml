name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml
    with:
      part: ci

  release:
    needs: test
    permissions:
      contents: write
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          # The newest patch release has the security fixes that the one in go.mod may lack.
          go-version: "1.26.x"
          check-latest: true
          cache: false
      - run: go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./cmd/...
      - name: Build
        run: scripts/release "$GITHUB_REF_NAME"
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          # The release exists already if the tag was made on the releases page. Published files are never replaced.
          if gh release view "$GITHUB_REF_NAME" >/dev/null 2>&1; then
            gh release upload "$GITHUB_REF_NAME" dist/*
          else
            flags=(--verify-tag --title "raftmaster ${GITHUB_REF_NAME#v}")
            if [[ $GITHUB_REF_NAME == *-* ]]; then flags+=(--prerelease); fi
            gh release create "$GITHUB_REF_NAME" dist/* "${flags[@]}" \
              --notes "Built with $(go env GOVERSION). See docs/CHANGELOG.md and docs/operations/install.md."
          fi
