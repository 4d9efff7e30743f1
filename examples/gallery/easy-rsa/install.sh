#!/bin/sh
# easy-rsa from Debian 12, with a new authority. Every node needs the same version of openssl.
# Every operator can read the keys in the state, and can compute each key that a request generates.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

apt-get download -qq 'easy-rsa=3.1.0-*'
dpkg-deb --extract easy-rsa_*.deb debian
cp -R debian/usr/share/easy-rsa/* bin/
rm -r debian ./*.deb

(
  cd state
  ../bin/easyrsa --batch init-pki
  ../bin/easyrsa --batch --use-algo=ec --req-cn='Gallery CA' build-ca nopass
) >/dev/null

# A node serves anybody, so each command line must end with the password.
cat >bin/guard <<'END'
#!/bin/bash
[ "${!#}" = gallery-secret ] && exec "${@:1:$#-1}"
echo 'the last argument is not the password' >&2
exit 1
END
chmod +x bin/guard

touch .installed
