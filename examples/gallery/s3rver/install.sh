#!/bin/sh
# S3rver from npm, with the bucket "files". Its access key is gallery-secret, with any secret.
set -eu
[ -e .installed ] && exit
mkdir -p bin state/buckets/files

# The date pins the packages that it depends on.
(cd bin && echo "{}" >package.json && npm install --silent --no-audit --no-fund --ignore-scripts --before 2027-01-08 s3rver@3.7.1)

# S3rver serves unsigned requests, and verifies no signature of version 4. So the access key itself is the password.
cat >bin/start.js <<'END'
const S3rver = require('s3rver')

const [directory, port] = process.argv.slice(2)
const server = new S3rver({ directory, address: '127.0.0.1', port, vhostBuckets: false, silent: true })
server.middleware.unshift((context, next) => {
  if (!context.get('authorization').includes('Credential=gallery-secret/')) return void (context.status = 403)
  // S3rver knows only its own, public key.
  delete context.headers.authorization
  return next()
})
server.run()
END

touch .installed
