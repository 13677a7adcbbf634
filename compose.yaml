# The course in a container: `docker compose up`. docs/container.md has the settings, such as PORT.
services:
  course:
    image: patroni-workshop
    build: {context: ., dockerfile: Containerfile}
    pull_policy: never # no registry has an image of this name
    command: [--port, "${PORT:-8888}"]
    ports: ["127.0.0.1:${PORT:-8888}:${PORT:-8888}"]
    volumes:
      - patroni-workshop:/var/lib/patroni-workshop
      - ${NOTEBOOKS:-./notebooks/mine}:/notebooks
    environment:
      JUPYTER_TOKEN: ${JUPYTER_TOKEN:-}
      WORKSHOP_HOST_NOTEBOOKS: ${NOTEBOOKS:-./notebooks/mine} # for the paths in messages
      WORKSHOP_LANGUAGE: ${WORKSHOP_LANGUAGE:-${LANG:-}}
      WORKSHOP_CHAPTERS: ${CHAPTERS:+/notebooks/${CHAPTERS:-}} # a folder inside NOTEBOOKS
      WORKSHOP_POSTGRES: ${WORKSHOP_POSTGRES:-}
      WORKSHOP_SLOWNESS: ${WORKSHOP_SLOWNESS:-}
      WORKSHOP_APT_OPTIONS: ${WORKSHOP_APT_OPTIONS:-}
    privileged: true
    network_mode: bridge # whose name servers the nodes can reach, too
    stop_grace_period: 1m # a clean stop takes some 15 s
volumes:
  patroni-workshop: {name: patroni-workshop}
