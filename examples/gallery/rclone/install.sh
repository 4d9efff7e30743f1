#!/bin/sh
# rclone from conda-forge, to serve a folder by WebDAV.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

micromamba create --yes --quiet --no-rc --no-deps --prefix "$PWD/conda" --override-channels --channel conda-forge rclone=1.73.3
cp conda/bin/rclone bin/
rm -r conda

mkdir state/files

touch .installed
