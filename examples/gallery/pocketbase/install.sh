#!/bin/sh
# PocketBase from its Go module, as a static binary. The superuser is ada@example.org, with the password gallery-secret.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

CGO_ENABLED=0 GOBIN="$PWD/bin" go install -trimpath -ldflags '-s -w' github.com/pocketbase/pocketbase/examples/base@v0.40.4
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
# By default, anybody may create an account in the collection "users". Without a rule, only a superuser may.
cat >state/pb_migrations/2_no_sign_up.js <<'END'
migrate((app) => {
  const users = app.findCollectionByNameOrId('users')
  users.createRule = null
  app.save(users)
})
END
bin/pocketbase migrate up --dir state/pb_data
bin/pocketbase superuser create ada@example.org gallery-secret --dir state/pb_data

touch .installed
