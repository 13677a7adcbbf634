# The packages of pyproject.toml, for those who work with conda, mamba or micromamba. `./workshop` does not use this file;
# it installs the pinned versions of labhelpers/requirements.lock.
#
#   conda env create -f environment.yml && conda activate patroni-workshop
#   pip install --no-deps --no-build-isolation -e .
#   workshop doctor    # names the Debian packages to install
#   workshop start
name: patroni-workshop
channels:
  - conda-forge
dependencies:
  - python>=3.13,<3.16
  - pip
  - ansible-core>=2.19
  - anywidget
  - beautifulsoup4
  - certifi
  - click
  - fabric>=3.2
  - greenlet
  - ipykernel>=7.4
  - ipywidgets>=8.1
  - jinja2
  - jupytext>=1.17
  - lazy-loader
  - markupsafe
  - nbclient
  - nbconvert>=7
  - nbformat>=5.10
  - nbval>=0.11
  - pandas
  - papermill>=2.7
  - plotly>=6
  - pyyaml
  - rich
  - segno
  # to work on the course itself
  - babel
  - editables
  - hatchling
  - hypothesis
  - pandas-stubs
  - pexpect
  - pytest
  - pytest-cov
  - pytest-timeout
  - pytest-xdist
  - setuptools
  - types-pyyaml
  - uv
  - pip:
      - axe-playwright-python
      - httpx2
      - import-linter
      - jupyterlab>=4.7,<4.8
      - jupyterlab-language-pack-fr-FR
      - msgspec>=0.20
      - mypy>=2.5,<2.6
      - patroni[consul,etcd3]>=4.0.7,<=5.0.0
      - playwright
      - psycopg[binary]>=3.2
      - ruff>=0.17,<0.18
      - sidecar
