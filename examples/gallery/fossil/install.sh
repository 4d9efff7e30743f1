#!/bin/sh
# Fossil from Debian 12, with an empty repository. Its user is ada, with the password gallery-secret.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

apt-get download -qq 'fossil=1:2.21-*' 'libfuse2=2.9.9-*'
for package in *.deb; do dpkg-deb --extract "$package" debian; done
cp debian/usr/bin/fossil debian/lib/*/libfuse.so.2 bin/
rm -r debian ./*.deb

export LD_LIBRARY_PATH=bin FOSSIL_HOME="$PWD"
bin/fossil init --admin-user ada state/project.fossil >/dev/null
bin/fossil user password ada gallery-secret --repository state/project.fossil
for guest in nobody anonymous; do bin/fossil user capabilities "$guest" '' --repository state/project.fossil >/dev/null; done
# This background job would write outside any request, and each page would store a lease for it.
bin/fossil settings backoffice-disable 1 -R state/project.fossil

touch .installed
