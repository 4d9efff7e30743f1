#!/bin/sh
# Writes the .env of a new network:   sh setup.sh /path/to/project
# Compose finds volumes by a name, so `down --volumes` in one checkout would delete the network of another with the
# same name. The name is random, because a path can be used again after its checkout has moved.
set -eu
fail() {
  printf 'setup.sh: %s\n' "$1" >&2
  exit 1
}

[ $# -eq 1 ] || fail "name your project's folder: sh setup.sh /path/to/project"
[ -d "$1" ] || fail "$1 is not a folder"
unset CDPATH
project=$(cd -- "$1" && pwd | sed 's/[\\"]/\\&/g; s/\$/$$/g')
cd -- "$(dirname -- "$0")"
[ ! -e .env ] || fail '.env exists, and may belong to a network. Edit it, or use a new checkout for a new network.'
[ -z "${COMPOSE_PROJECT_NAME:-}" ] || fail 'COMPOSE_PROJECT_NAME in your shell would override the new name: unset it'

name=hp-p2p-$(od -An -N4 -tx1 /dev/urandom | tr -d ' \n')
printf 'COMPOSE_PROJECT_NAME=%s\nPROJECT="%s"\n' "$name" "$project" >.env
echo "The new network is $name. Keep .env: Compose finds the volumes by that name."
