#!/bin/sh
# json-server from npm, with an empty list of posts.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

# The date pins the packages that it depends on.
(cd bin && echo "{}" >package.json && npm install --silent --no-audit --no-fund --ignore-scripts --before 2026-12-01 json-server@0.17.4)

echo '{"posts": []}' >state/db.json

touch .installed
