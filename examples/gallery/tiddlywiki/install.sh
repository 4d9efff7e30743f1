#!/bin/sh
# TiddlyWiki from npm, with the wiki that `--init server` makes.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

# The date pins the packages that it depends on.
(cd bin && echo "{}" >package.json && npm install --silent --no-audit --no-fund --ignore-scripts --before 2027-01-08 tiddlywiki@5.4.1)

node bin/node_modules/tiddlywiki/tiddlywiki.js state/wiki --init server

touch .installed
