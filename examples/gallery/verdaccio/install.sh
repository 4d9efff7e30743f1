#!/bin/sh
# Verdaccio from npm, as a registry without an uplink. Its user is ada, with the password gallery-secret.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

# The date pins the packages that it depends on.
(cd bin && echo "{}" >package.json && npm install --silent --no-audit --no-fund --ignore-scripts --before 2027-01-08 verdaccio@6.10.4)

# Its paths are relative to this file.
cat >state/config.yaml <<'END'
storage: ./storage
auth:
  htpasswd:
    file: ./htpasswd
    max_users: -1
packages:
  '**':
    access: $authenticated
    publish: $authenticated
log: { type: stdout, format: pretty, level: warn }
END
echo "ada:$(cd bin && node -p 'require("bcryptjs").hashSync("gallery-secret", 8)')" >state/htpasswd

touch .installed
