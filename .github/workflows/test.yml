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
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # tests install the released commits
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: sudo CI=true PATH="$PATH" bash .ci/run

  macos:
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 15
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-15, macos-15-intel]
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - name: Install the wheel
        run: |
          python -m venv .venv
          .venv/bin/pip wheel --no-deps --wheel-dir dist .
          .venv/bin/pip install dist/*.whl
      - name: Remove the sources, so that only the wheel can be imported
        run: rm -r etcdctl_remote templates
      - name: Download etcd, and test a snapshot
        run: .venv/bin/python -m tests.laptop_drill
