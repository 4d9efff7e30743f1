#!/bin/sh
# Verdaccio from npm, as a registry without an uplink. Anybody may sign up, and then publish.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

# The date pins the packages that it depends on.
(cd bin && echo "{}" >package.json && npm install --silent --no-audit --no-fund --ignore-scripts --before 2026-12-01 verdaccio@6.8.0)

# Its paths are relative to this file.
cat >state/config.yaml <<'END'
storage: ./storage
auth:
  htpasswd:
    file: ./htpasswd
packages:
  '**':
    access: $authenticated
    publish: $authenticated
log: { type: stdout, format: pretty, level: warn }
END

touch .installed
