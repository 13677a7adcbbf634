# Each step is a command that runs the same way in a clone: docs/contributing/tests.md.
name: Tests

on:
  push:
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  default:
    name: Coverage and one lab
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/test
        with:
          arguments: failover slow coverage

  parts:
    name: ${{ matrix.part }}
    if: github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        part:
          - slow coverage fuzz
          - simulation
          - extension
          - pages
          - failover
          - lifecycle
          - api
          - jupyterlab
          - wrong_states
          - tasks --shard 1/2
          - tasks --shard 2/2
          - production
          - random_incidents
          - runbooks
          - chapter_order
          - container
          - installation
          - nbval --language en --shard 1/2
          - nbval --language en --shard 2/2
          - papermill --language fr --shard 1/2
          - papermill --language fr --shard 2/2
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/test
        with:
          arguments: ${{ matrix.part }}

  nightly:
    name: All of ${{ matrix.parts }}
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 360  # GitHub's limit, which one job for all parts would exceed
    strategy:
      fail-fast: false
      matrix:
        parts:  # reader_pace has the next job
          - notebooks
          - chapter_order tasks
          - wrong_states api
          - runbooks random_incidents production
          - machine
          - lifecycle jupyterlab failover browser standalone coverage
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/test
        with:
          arguments: ${{ matrix.parts }} --all
          seed: ${{ github.run_number }}

  reader-pace:
    name: At a reader's pace, ${{ matrix.shard }}
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        shard: [1/4, 2/4, 3/4, 4/4]
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/test
        with:
          arguments: reader_pace --shard ${{ matrix.shard }}

  simulator:
    name: Simulator, ${{ matrix.os }}, Python ${{ matrix.python }}, ${{ matrix.patroni }}
    if: github.event_name != 'push'
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        include:
          - { os: ubuntu-24.04, python: "3.11", patroni: locked }
          - { os: ubuntu-24.04, python: "3.12", patroni: locked }
          - { os: ubuntu-24.04, python: "3.13", patroni: locked }
          - { os: ubuntu-24.04, python: "3.14", patroni: locked }
          - { os: ubuntu-24.04, python: "3.13", patroni: newest }
          - { os: macos-latest, python: "3.13", patroni: locked }
          - { os: windows-latest, python: "3.13", patroni: locked }
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-python@v5
        with:
          python-version: ${{ matrix.python }}
      - run: python -m pip install --require-hashes -r labhelpers/requirements-simulate.lock
      - run: python -m pip install --no-deps --no-build-isolation .
      - run: python -m pip install pytest pytest-timeout
      - run: python -m pip install --upgrade patroni
        if: matrix.patroni == 'newest'
      - run: workshop simulate tests/standalone/simulation/patroni.yml
      - run: >-
          python -m pytest --noconftest tests/standalone/simulation/test_each_fault.py tests/standalone/simulation/test_decisions.py
          tests/standalone/simulation/test_initial_states.py
