name: Install the tests' tools
description: Python, Node.js and micromamba, in the versions that the project names.

runs:
  using: composite
  steps:
    - uses: actions/setup-python@v7
      with:
        python-version-file: .python-version
    - uses: actions/setup-node@v7
      with:
        node-version-file: tests/browser/extension/package.json
    - uses: mamba-org/setup-micromamba@v3
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
