#!/bin/sh
# DokuWiki from Debian 12. It needs the packages php-cli, php-xml and php-phpseclib. The admin is ada, with the password gallery-secret.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

apt-get download -qq dokuwiki=0.0.20220731.a-2
dpkg-deb --extract dokuwiki_*.deb debian
# Debian spreads the program over /usr, /etc and /var. This restores the layout of DokuWiki's own archive.
find debian -type l -delete
rm debian/usr/share/dokuwiki/inc/preload.php
cp -R debian/usr/share/dokuwiki/* debian/var/lib/dokuwiki/lib debian/var/lib/dokuwiki/data bin/
cp -R debian/etc/dokuwiki bin/conf
rm -r debian dokuwiki_*.deb

cat >bin/conf/local.php <<'END'
<?php
$conf['savedir'] = './data';
$conf['useacl'] = 1;
$conf['superuser'] = '@admin';
$conf['updatecheck'] = 0;
END
printf '* @ALL 0\n* @user 8\n' >bin/conf/acl.auth.php
echo "ada:$(php -r 'echo password_hash("gallery-secret", PASSWORD_BCRYPT);'):Ada:ada@example.org:admin,user" >bin/conf/users.auth.php

touch .installed
