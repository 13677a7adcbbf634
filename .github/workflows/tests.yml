# Each step is a command that runs the same way in a clone: docs/contributing/tests.md.
name: Tests

on:
  push:
    branches: [main]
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
  checks:
    name: .ci/run
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/tools
      - run: sudo env PATH="$PATH" .ci/run
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: checks
          path: test-results

  parts:
    name: ${{ matrix.parts }}
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        parts: [simulation, processes, extension, failover]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/test
        with:
          arguments: ${{ matrix.parts }}

  nightly:
    name: All of ${{ matrix.parts }}
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 360  # GitHub's limit, which one job for all parts would exceed
    strategy:
      fail-fast: false
      matrix:
        parts:  # reader_pace and wrong_states are in the next job
          - notebooks
          - chapter_order tasks
          - api production random_incidents
          - start_order trial
          - runbooks
          - machine
          - lifecycle jupyterlab failover browser standalone coverage
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/test
        with:
          arguments: ${{ matrix.parts }} --all
          seed: ${{ github.run_number }}

  # Each night takes the shard of its weekday, so that a week covers all tests.
  rotating:
    name: A seventh of ${{ matrix.part }}
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        part: [reader_pace, wrong_states]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - id: date
        run: date -u +weekday=%u >>"$GITHUB_OUTPUT"
      - uses: ./.github/actions/test
        with:
          arguments: ${{ matrix.part }} --all --shard ${{ steps.date.outputs.weekday }}/7
          seed: ${{ github.run_number }}

  simulator:
    name: Simulator, ${{ matrix.os }}, Python ${{ matrix.python }}, ${{ matrix.patroni }}
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        include:
          - { os: ubuntu-24.04, python: "3.13", patroni: locked }
          - { os: ubuntu-24.04, python: "3.14", patroni: locked }
          - { os: ubuntu-24.04, python: "3.15", patroni: locked }
          - { os: ubuntu-24.04, python: "3.15", patroni: newest }
          - { os: macos-latest, python: "3.15", patroni: locked }
          - { os: windows-latest, python: "3.15", patroni: locked }
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: ${{ matrix.python }}
      - run: grep -A2 '^setuptools==' labhelpers/requirements-simulate.lock > setuptools.txt
        shell: bash
      - run: python -m pip install --require-hashes -r setuptools.txt
      - run: python -m pip install --require-hashes --no-build-isolation --use-pep517 -r labhelpers/requirements-simulate.lock
      - run: python -m pip install --no-deps --no-build-isolation .
      - run: python -m pip install pytest pytest-timeout
      - run: | # the installed Patroni is simulated only on request
          python -m pip install --upgrade patroni
          python -c 'from patroni.version import __version__ as v; print(f"WORKSHOP_PATRONI={v}")' >> "$GITHUB_ENV"
        if: matrix.patroni == 'newest'
      - run: workshop simulate tests/standalone/simulation/patroni.yml
      - run: >-
          python -m pytest --noconftest -o required_plugins= tests/standalone/simulation/test_each_fault.py
          tests/standalone/simulation/test_decisions.py tests/standalone/simulation/test_initial_states.py
