# The course and its lab in one image; docs/container.md says how to run it. A build needs no privilege:
#   docker build -f Containerfile -t patroni-workshop .
# For a package index of your own, pass pip's settings and its certificates as secrets, which the image does not keep:
#   --secret id=pip.conf,src=/etc/pip.conf --secret id=certificates,src=/etc/ssl/certs/ca-certificates.crt
ARG BASE=docker.io/library/debian:trixie-slim
FROM $BASE

COPY container/require-root.sh /tmp/
RUN sh /tmp/require-root.sh && rm /tmp/require-root.sh

# Docker's legacy builder would fail only minutes later, at `RUN --mount`. It alone has /.dockerenv and no TARGETARCH.
ARG TARGETARCH
RUN if [ -z "$TARGETARCH" ] && [ -e /.dockerenv ]; then \
      echo "This build needs Docker's plugin Buildx: install docker-buildx (Debian 13) or docker-buildx-plugin (Docker's" \
        "repository), unset DOCKER_BUILDKIT, and build again." >&2; \
      exit 1; \
    fi

# A clone from a ZIP file may lack the permissions to execute.
WORKDIR /opt/patroni-workshop
COPY labhelpers/lab/playbook/files/install-packages.sh labhelpers/lab/playbook/files/host_packages.py \
     labhelpers/lab/playbook/files/
RUN cd labhelpers/lab/playbook/files && chmod +x install-packages.sh && \
    ./install-packages.sh python3-venv tini ca-certificates curl iputils-ping less nano && python3 host_packages.py && \
    rm -rf /var/lib/apt/lists/* /var/cache/apt/* /var/log/*

# The nodes' image. Only the files that define it are copied, so that Docker's cache keeps it. `made` has its date.
COPY labhelpers/lab/playbook/warmup.sh labhelpers/lab/playbook/inventory.yml labhelpers/lab/playbook/editions.txt \
     labhelpers/lab/playbook/
COPY labhelpers/lab/playbook/files/customize-image.sh labhelpers/lab/playbook/files/dpkg.cfg \
     labhelpers/lab/playbook/files/shift_owners.py labhelpers/lab/playbook/files/
RUN chmod +x labhelpers/lab/playbook/*.sh labhelpers/lab/playbook/files/*.sh && \
    mkdir /usr/share/patroni-workshop && date >/usr/share/patroni-workshop/made && \
    { STATE=/usr/share/patroni-workshop labhelpers/lab/playbook/warmup.sh & } && \
    { tail -n +1 -F --pid=$! /usr/share/patroni-workshop/log/warmup.log 2>/dev/null; wait $!; } && \
    rm -rf /usr/share/patroni-workshop/log /usr/share/patroni-workshop/images/*/root/var/cache/apt/*.bin \
      /var/lib/apt/lists/* /var/cache/apt/*

# setuptools comes first and builds the packages that have no wheel: an isolated build would download unpinned tools.
COPY container/requirements.lock container/
RUN --mount=type=secret,id=pip.conf --mount=type=secret,id=certificates \
    python3 -m venv .venv && export PIP_CONFIG_FILE=/run/secrets/pip.conf && \
    options='--progress-bar=off --no-cache-dir --no-compile --no-deps --require-hashes --no-build-isolation --use-pep517' && \
    grep -A2 '^setuptools==' container/requirements.lock >.venv/setuptools.txt && \
    .venv/bin/pip install $options -r .venv/setuptools.txt && \
    .venv/bin/pip install $options -r container/requirements.lock && \
    echo 'Compiling the Python packages' && .venv/bin/python3 -W ignore -m compileall -q -x '/tests?/' .venv

COPY . .
# No line may begin with Python's `from`: the dev container CLI would take it for a base image.
RUN chmod +x container/workshop container/*.sh labhelpers/lab/playbook/*.sh labhelpers/lab/playbook/files/*.sh && \
    .venv/bin/pip install -q --no-index --no-build-isolation --no-deps --editable . && \
    .venv/bin/python3 -m compileall -q labhelpers && \
    ln -s /opt/patroni-workshop/container/workshop /usr/local/bin/

# Every supported release of Patroni, so that neither the simulator nor an upgrade of the nodes needs a network.
RUN --mount=type=secret,id=pip.conf --mount=type=secret,id=certificates \
    PIP_CONFIG_FILE=/run/secrets/pip.conf PIP_NO_CACHE_DIR=1 .venv/bin/python3 -c \
      'from labhelpers.common.patroni.releases import RELEASES, unpacked; list(map(unpacked, RELEASES))'

# reveal.js, so that the slides need no network. Without an npm registry, `workshop slides` downloads it when it first runs.
# Where a site inspects TLS, the certificates that pip trusts serve this download too.
RUN --mount=type=secret,id=pip.conf --mount=type=secret,id=certificates \
    certificates=$(PIP_CONFIG_FILE=/run/secrets/pip.conf .venv/bin/pip config list | sed -n "s/^global.cert='\(.*\)'$/\1/p"); \
    if [ -s /run/secrets/certificates ]; then certificates=/run/secrets/certificates; fi; \
    if [ -n "$certificates" ]; then export SSL_CERT_FILE="$certificates"; fi; \
    .venv/bin/python3 -c 'from labhelpers.trainer.slides.build import reveal_files; reveal_files()' 2>&1 | tail -n 1

ENV LANG=C.UTF-8 WORKSHOP_LISTEN=0.0.0.0 WORKSHOP_NOTEBOOKS=/notebooks JUPYTER_RUNTIME_DIR=/run/jupyter
EXPOSE 8888
ENTRYPOINT ["tini", "--", "/opt/patroni-workshop/.venv/bin/python3", "-P", "-m", "labhelpers.cli.entrypoint"]
