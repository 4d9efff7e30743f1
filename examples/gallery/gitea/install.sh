#!/bin/sh
# Gitea from conda-forge, on SQLite. It needs git. The admin is ada, with the password gallery-secret.
set -eu
[ -e .installed ] && exit
mkdir -p bin/custom/conf state

micromamba create --yes --quiet --no-rc --no-deps --prefix "$PWD/conda" --override-channels --channel conda-forge gitea=1.25.5
cp conda/bin/gitea bin/
rm -r conda

# These steps stand for Gitea's installation page. The first line lets root run them too.
cat >bin/custom/conf/app.ini <<END
I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
[server]
HTTP_ADDR = 127.0.0.1
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
[oauth2]
JWT_SECRET = $(bin/gitea generate secret JWT_SECRET)
END
export HOME="$PWD/state"
bin/gitea migrate
bin/gitea admin user create --admin --username ada --password gallery-secret --email ada@example.org

# The first start adds settings and records in the order of a Go map, which would differ between nodes. So it happens here.
# It gets a copy of app.ini, because it stores this machine's path there.
sed 's|^HTTP_ADDR = .*|PROTOCOL = http+unix\nHTTP_ADDR = first.sock|' bin/custom/conf/app.ini >first.ini
bin/gitea web --config "$PWD/first.ini" >/dev/null &
while [ ! -e bin/first.sock ]; do kill -0 $! && sleep 1 || exit; done
kill $!
wait
rm -rf first.ini bin/first.sock bin/data/indexers bin/data/queues state/.ssh

touch .installed
