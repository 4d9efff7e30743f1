# Two nodes with an example contract. For four validators that run your project, see validators/. In this folder:
#   [ -e .env ] || echo COMPOSE_PROJECT_NAME=hp-p2p-$(date +%s) > .env    # keeps it apart from other checkouts
#   docker compose up --build --wait
#   docker compose exec node2 hp-p2p client ws://127.0.0.1:8080 --send hello
#   docker compose exec node1 hp-p2p console
name: ${COMPOSE_PROJECT_NAME:?put COMPOSE_PROJECT_NAME=NAME into .env, with a name that no other checkout has. For an existing network, `docker volume ls` shows NAME_node1}

x-node: &node
  build:
    context: ../..
    dockerfile: cfg/container/Containerfile
  restart: unless-stopped
  stop_grace_period: 1m
  # With /readyz instead of the image's /healthz, `up --wait` and `ps` tell whether users are served. Do not let a
  # validator depend on the readiness of another, which may need its vote.
  healthcheck:
    test: hp-p2p health --ready || exit 1
    interval: 10s
    start_period: 5m
  logging:
    driver: json-file
    options: { max-size: 20m, max-file: "5" }
  cap_drop: [ALL]
  security_opt:
    - no-new-privileges
    # The contract's sandbox needs user namespaces and its own /proc. These options allow that, and weaken the container.
    # Without them the nodes refuse to start.
    # With Podman, replace the last one by `unmask=/proc/*`.
    - seccomp=unconfined
    - apparmor=unconfined
    - systempaths=unconfined

services:
  node1:
    <<: *node
    command:
      - sh
      - -ec
      - |
        [ -e node/cfg/hp.cfg ] || hp-p2p new --open --binary /opt/hp-p2p/examples/echo-node/bin/echo.mjs
        exec hp-p2p run --adminport 0.0.0.0:9860
    volumes: ["node1:/data"]
    # The network is open, so that node2 can join. The port for peers, 22860, is therefore not published.
    ports: ["127.0.0.1:8080:8080", "127.0.0.1:9860:9860"]

  node2:
    <<: *node
    depends_on: [node1]
    command:
      - sh
      - -ec
      - |
        until [ -e node/cfg/hp.cfg ] || hp-p2p join node1:22860 --no-start; do sleep 2; done
        exec hp-p2p run --adminport 0.0.0.0:9861
    volumes: ["node2:/data"]
    ports: ["127.0.0.1:8081:8080", "127.0.0.1:9861:9861"]

volumes:
  node1:
  node2:
