# Adds a project to the image, for Kubernetes. Build in the project's folder:
#   docker build -f /path/to/hp-p2p/cfg/container/project.Containerfile -t registry.example.org/my-project:1 .
ARG BASE=hp-p2p

FROM ${BASE} AS project
COPY --chown=node:node . /project
# Whoever can pull the image would get these. Name your other secrets in the project's .dockerignore.
RUN cd /project && rm -rf .devnet .git .env .env.*

FROM ${BASE}
COPY --from=project --chown=node:node /project /project
