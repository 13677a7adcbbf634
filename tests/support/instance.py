"""The names and paths of the instance on the labs that this test session builds: see ``workshop test --postgres``."""

from __future__ import annotations

from labhelpers.course.authoring.template import topology_of
from labhelpers.lab.edition import new_lab_edition

EDITION = new_lab_edition()
TOPOLOGY = topology_of(EDITION)
VERSION = TOPOLOGY.postgres_version
SCOPE = TOPOLOGY.scope
UNIT = TOPOLOGY.patroni_unit
CONFIG = TOPOLOGY.patroni_config
DATA = TOPOLOGY.data_directory
BIN = TOPOLOGY.bin_directory
PG_CTLCLUSTER = f"pg_ctlcluster --skip-systemctl-redirect {VERSION} main"
