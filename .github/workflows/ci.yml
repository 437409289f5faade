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
      image: node:22-bookworm
      options: --privileged --init --shm-size=2g
    timeout-minutes: 90
    steps:
      - run: apt-get update && apt-get install --yes --no-install-recommends python3-venv python3-dev
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # tests compare with earlier releases
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run

  readme:
    strategy:
      fail-fast: false
      matrix:
        system: [ubuntu-24.04]
        python: ["3.11", "3.12", "3.13", "3.14"]
        include:
          - { system: ubuntu-24.04-arm, python: "3.13" }
          - { system: macos-15, python: "3.13" }
    runs-on: ${{ matrix.system }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python }}
      - run: make demo
      - run: make test

  windows:
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.14"]
    runs-on: windows-2025
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python }}
      - run: python -m venv build/venv
      - run: build/venv/Scripts/python -m pip install '.[testing]'
      - run: build/venv/Scripts/python tools/windows/tour.py
