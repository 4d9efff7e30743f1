#!/bin/sh
# Sends the messages to a new network of four nodes, and compares the agreed answers.
set -eu
# Exit code 3 says that only some messages were done, and one is refused on purpose.
got=$(printf '%s\n' 'add 2' 'add 3' 'add many' 'get' | hp-p2p dev --once) || [ $? -eq 3 ]
want=$(printf '%s\n' 2 5 'error: send "add <1 to 1000>" or "get"' 5)
if [ "$got" != "$want" ]; then
  printf 'got:\n%s\nwant:\n%s\n' "$got" "$want"
  exit 1
fi
echo ok
