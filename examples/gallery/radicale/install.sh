#!/bin/sh
# Radicale from PyPI. Its user is ada, with the password gallery-secret.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

python3 -m pip install --quiet --no-compile --no-deps --target bin radicale==3.9.5 \
  defusedxml==0.7.1 passlib==1.10.0 python-dateutil==4.0.0 pytz==2026.6 six==1.17.0 tzdata==2026.6 vobject==0.9.15

echo 'ada:gallery-secret' >bin/users

touch .installed
