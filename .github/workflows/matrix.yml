name: matrix

on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        run: echo "parts=$(make --silent parts | jq -cR 'split(" ")')" >>"$GITHUB_OUTPUT"

  part:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # tests install the released commits
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: mamba-org/setup-micromamba@v2 # for Kubernetes' programs
      - run: sudo CI=true PATH="$PATH" make matrix PART="$PART"
        env:
          PART: ${{ matrix.part }}
