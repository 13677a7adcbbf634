# The course in a container: `docker compose up`, or `podman compose up` as root. README, "Start".
# Another port: PORT=8889 docker compose up
services:
  course:
    image: patroni-workshop
    build: {context: ., dockerfile: Containerfile}
    command: [--port, "${PORT:-8888}"]
    ports: ["127.0.0.1:${PORT:-8888}:${PORT:-8888}"]
    volumes: ["patroni-workshop:/var/lib/patroni-workshop"]
    environment: {WORKSHOP_LANGUAGE: "${LANG:-}"}
    privileged: true
    network_mode: bridge # whose name servers the nodes can reach, too
    stop_grace_period: 1m # a clean stop takes some 15 s
volumes:
  patroni-workshop: {name: patroni-workshop}
