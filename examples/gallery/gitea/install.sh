#!/bin/sh
# Gitea from conda-forge, on SQLite. It needs git. The admin is ada, with the password gallery-secret.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

micromamba create --yes --quiet --no-rc --no-deps --prefix "$PWD/conda" --override-channels --channel conda-forge gitea=1.25.5
cp conda/bin/gitea bin/
rm -r conda

# In the state, Gitea would add its absolute path to this file. Without a sandbox, that differs between nodes.
cat >bin/app.ini <<END
I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
[server]
HTTP_ADDR = 127.0.0.1
DISABLE_SSH = true
SSH_CREATE_AUTHORIZED_KEYS_FILE = false
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
REVERSE_PROXY_TRUSTED_PROXIES = 192.88.99.1
[service]
DISABLE_REGISTRATION = true
REQUIRE_SIGNIN_VIEW = true
[oauth2]
ENABLED = false
# The first start would add three applications in the order of a Go map, which can differ between nodes.
DEFAULT_APPLICATIONS =
JWT_SECRET = $(bin/gitea generate secret JWT_SECRET)
[session]
PROVIDER = db
# Gitea writes .gitconfig in a random order, and its queues log durations. Neither may be in the state.
[git]
HOME_PATH = /tmp/gitea-git-home
[queue]
TYPE = immediate
[indexer]
ISSUE_INDEXER_TYPE = db
[cron]
ENABLED = false
[log]
LEVEL = warn
END
cd state
../bin/gitea --work-path "$PWD" --config "$PWD/../bin/app.ini" migrate
../bin/gitea --work-path "$PWD" --config "$PWD/../bin/app.ini" admin user create --admin --username ada --password gallery-secret --email ada@example.org
cd ..

touch .installed
