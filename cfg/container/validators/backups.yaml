# Backs each validator up once a day, into the restic repository that restic.env names. See docs/containers.md.
#   echo COMPOSE_FILE=compose.yaml:backups.yaml >> .env

# These are containers of their own, so that neither a node nor its contract has the repository's password.
x-backups: &backups
  build:
    context: ../../..
    dockerfile: cfg/container/Containerfile
    args:
      BASE: ${BASE:-docker.io/library/node:26-trixie-slim}
      PYTHON: ${PYTHON:-docker.io/library/python:3.15-slim-trixie}
      PACKAGES: ${PACKAGES:-}
  command:
    - sh
    - -c
    # The time is kept in a file, or each restart would push an older backup out. A time in the future does not count.
    - |
      while true; do
        recent=`find /backups/.tried -mmin -1440 ! -newermt '1 hour' 2>/dev/null`
        if [ -z "$$recent" ] && hp-p2p health --ready >/dev/null 2>&1; then
          hp-p2p backup /backups --keep "$$KEEP" --restic ||
            echo "container exit-code $$?" > "$$HP_P2P_DIR/hist/failed-backup"
          touch /backups/.tried
        fi
        sleep 30
      done
  env_file: restic.env
  environment:
    KEEP: ${KEEP:-14}
  restart: unless-stopped
  logging:
    driver: json-file
    options: { max-size: 20m, max-file: "5" }
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

services:
  # A node writes each backup itself.
  node1:
    volumes: ["backups1:/backups"]
  node2:
    volumes: ["backups2:/backups"]
  node3:
    volumes: ["backups3:/backups"]
  node4:
    volumes: ["backups4:/backups"]
  backups1:
    <<: *backups
    depends_on: [node1]
    volumes: ["data1:/data", "key1:/key:ro", "backups1:/backups"]
  backups2:
    <<: *backups
    depends_on: [node2]
    volumes: ["data2:/data", "key2:/key:ro", "backups2:/backups"]
  backups3:
    <<: *backups
    depends_on: [node3]
    volumes: ["data3:/data", "key3:/key:ro", "backups3:/backups"]
  backups4:
    <<: *backups
    depends_on: [node4]
    volumes: ["data4:/data", "key4:/key:ro", "backups4:/backups"]

volumes:
  backups1:
  backups2:
  backups3:
  backups4:
