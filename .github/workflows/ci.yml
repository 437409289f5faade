name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  checks:
    runs-on: ubuntu-24.04
    # .ci/run installs Debian's programs as root. Tests kill processes, whose remains an init must collect.
    # The rooms' tests make namespaces, which only a privileged container may.
    container:
      image: node:26-bookworm
      options: --privileged --init --shm-size=2g
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # tests compare with earlier releases
          persist-credentials: false
      - uses: astral-sh/setup-uv@v7 # with which make gets its Python
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run

  readme:
    strategy:
      fail-fast: false
      matrix:
        system: [ubuntu-24.04, ubuntu-24.04-arm, macos-15]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: make demo
      - run: make test

  windows:
    runs-on: windows-2025
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: python -m venv build/venv
      - run: build/venv/Scripts/python -m pip install '.[testing]'
      - run: build/venv/Scripts/python tools/windows/tour.py
