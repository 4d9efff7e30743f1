#!/bin/sh
# PocketBase from its Go module, as a static binary. The superuser is ada@example.org, with the password gallery-secret.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

# With the encoding/json of Go 1.27, this version overflows its stack at the first login.
export GOEXPERIMENT=nojsonv2
CGO_ENABLED=0 GOBIN="$PWD/bin" go install -trimpath -ldflags '-s -w' github.com/pocketbase/pocketbase/examples/base@v0.36.8
mv bin/base bin/pocketbase

# By default, it logs requests to a database, under ids from Go's math/rand, which differ between nodes. This turns that off.
mkdir state/pb_migrations
cat >state/pb_migrations/1_no_log.js <<'END'
migrate((app) => {
  const settings = app.settings()
  settings.logs.maxDays = 0
  app.save(settings)
})
END
bin/pocketbase migrate up --dir state/pb_data
bin/pocketbase superuser create ada@example.org gallery-secret --dir state/pb_data

touch .installed
