#!/bin/sh
# Node-RED from npm, with the settings that it ships and a login. The admin is ada, with the password gallery-secret.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

# The date pins the packages that it depends on.
(cd bin && echo "{}" >package.json && npm install --silent --no-audit --no-fund --ignore-scripts --before 2027-01-08 node-red@5.0.12)

hash=$(cd bin && node -p 'require("bcryptjs").hashSync("gallery-secret", 8)')
cp bin/node_modules/node-red/settings.js state/
cat >>state/settings.js <<END
module.exports.uiHost = '127.0.0.1'
module.exports.adminAuth = { type: 'credentials', users: [{ username: 'ada', password: '$hash', permissions: '*' }] }
END

touch .installed
