#!/bin/sh
# pass from Debian 12, with a new key that has no passphrase. Every node needs the same versions of gpg and tree.
# Every operator can read that key, and can compute each password and session key that a request generates.
set -eu
[ -e .installed ] && exit
mkdir -p bin state/.password-store

apt-get download -qq 'pass=1.7.4-*'
dpkg-deb --extract pass_*.deb debian
cp debian/usr/bin/pass bin/
rm -r debian ./*.deb

GNUPGHOME=$(mktemp -d)
export GNUPGHOME
# gpg would rewrite its seed file in every read, and has no network in which to look for keys.
printf '%s\n' no-random-seed-file disable-dirmngr >"$GNUPGHOME/gpg.conf"
# A ledger's time may be a little behind this clock, and gpg refuses a key from the future.
gpg --batch --quiet --passphrase '' --faked-system-time 20250101T000000 \
  --quick-generate-key team@example.org future-default default never
gpg --batch --quiet --check-trustdb
gpgconf --kill all
rm -f "$GNUPGHOME"/S.*
# Nodes never get a folder named .gnupg, which could be somebody's own.
mv "$GNUPGHOME" state/keys
echo team@example.org >state/.password-store/.gpg-id

# A node serves anybody, so each command line must end with the password.
cat >bin/guard <<'END'
#!/bin/bash
[ "${!#}" = gallery-secret ] && exec "${@:1:$#-1}"
echo 'the last argument is not the password' >&2
exit 1
END
chmod +x bin/guard

touch .installed
