# Four validators that run your project. docs/containers.md is the manual. In this folder:
#   sh setup.sh /path/to/project
#   docker compose up --build --wait
#   docker compose exec node1 hp-p2p status

# The name decides which volumes are used. With a default, all checkouts would share them.
name: ${COMPOSE_PROJECT_NAME:?for a new network, run setup.sh. For an existing one, put COMPOSE_PROJECT_NAME=NAME into .env, where `docker volume ls` shows NAME_data1}

x-project: &project
  type: bind
  source: ${PROJECT:-../../../examples/echo-node}
  target: /project
  read_only: true
  bind:
    create_host_path: false

x-node: &node
  build:
    context: ../../..
    dockerfile: cfg/container/Containerfile
    args:
      BASE: ${BASE:-docker.io/library/node:26-trixie-slim}
      PYTHON: ${PYTHON:-docker.io/library/python:3.15-slim-trixie}
      PACKAGES: ${PACKAGES:-}
  command:
    - sh
    - -ec
    - |
      [ -z "$$IGNORED_HISTORY" ] || echo "warning: HP_P2P_CFG_HISTORY in .env or your shell is ignored: the nodes' settings belong in nodes.env" >&2
      hp-container prepare --validators node1:22860,node2:22860,node3:22860,node4:22860 ${PREPARE:-}
      exec hp-p2p run
  # The nodes' settings go here. Variables in .env only fill in this file.
  env_file: nodes.env
  environment:
    IGNORED_HISTORY: ${HP_P2P_CFG_HISTORY:-}
    HP_P2P_CFG_SANDBOX: ${SANDBOX:-on}
    HP_P2P_CFG_UPNP: "off"
    # For metrics and the console.
    HP_P2P_CFG_ADMINIP: 0.0.0.0
    HP_P2P_CFG_ADMINPORT: 9860
  restart: unless-stopped
  stop_grace_period: 1m
  # A healthy node votes, so the next one may stop after `up --wait`. Compose restarts no container for being unhealthy.
  healthcheck:
    test: hp-container ready || exit 1
    interval: 10s
    timeout: 15s
    start_period: 5m
  logging:
    driver: json-file
    options: { max-size: 20m, max-file: "5" }
  cap_drop: [ALL]
  security_opt:
    - no-new-privileges
    # The contract's sandbox needs user namespaces and its own /proc. These options allow that, and weaken the container.
    # With Podman, replace the last one by `unmask=/proc/*`.
    - seccomp=unconfined
    - apparmor=unconfined
    - systempaths=unconfined

services:
  node1:
    <<: *node
    hostname: node1
    volumes: ["data1:/data", "key1:/key", "founding:/founding", *project]
    ports: ["127.0.0.1:8081:8080", "127.0.0.1:9860:9860"]
  node2:
    <<: *node
    hostname: node2
    volumes: ["data2:/data", "key2:/key", "founding:/founding", *project]
    ports: ["127.0.0.1:8082:8080"]
  node3:
    <<: *node
    hostname: node3
    volumes: ["data3:/data", "key3:/key", "founding:/founding", *project]
    ports: ["127.0.0.1:8083:8080"]
  node4:
    <<: *node
    hostname: node4
    volumes: ["data4:/data", "key4:/key", "founding:/founding", *project]
    ports: ["127.0.0.1:8084:8080"]

# A key lies apart from its data, so that a node whose data is lost comes back as the same validator.
# `founding` holds the public keys of nodes that have not started yet.
volumes:
  data1:
  data2:
  data3:
  data4:
  key1:
  key2:
  key3:
  key4:
  founding:
