#!/bin/sh
# json-server from npm, with an empty list of posts. Its user is ada, with the password gallery-secret.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

# The date pins the packages that it depends on.
(cd bin && echo "{}" >package.json && npm install --silent --no-audit --no-fund --ignore-scripts --before 2027-01-08 json-server@0.17.4)

echo '{"posts": []}' >state/db.json

# json-server has no accounts, and leaves them to middleware.
cat >bin/login.js <<'END'
module.exports = (request, response, next) => {
  if (request.headers.authorization === `Basic ${btoa('ada:gallery-secret')}`) next()
  else response.set('www-authenticate', 'Basic realm="db"').sendStatus(401)
}
END

touch .installed
