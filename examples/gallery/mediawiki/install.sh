#!/bin/sh
# MediaWiki from Debian 12, on SQLite. It needs only that system's php-cli. The admin is Ada, with the password gallery-secret.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

apt-get download -qq 'mediawiki=1:1.39.*' 'mediawiki-classes=1:1.39.*' \
  php8.2-intl php8.2-mbstring php8.2-sqlite3 php8.2-xml libonig5 libsqlite3-0
for package in *.deb; do dpkg-deb --extract "$package" debian; done
# This restores the layout of MediaWiki's own archive, without the optional extensions and Debian's paths for logs.
find debian/usr/share/mediawiki -maxdepth 1 -type l -delete
rm -r debian/usr/share/mediawiki/extensions-core debian/usr/share/mediawiki/includes/PlatformSettings.php
mv debian/usr/share/mediawiki/* bin/

# PHP runs without the machine's settings, so that it makes no difference which extensions are installed there.
mkdir bin/php
cp debian/usr/lib/php/*/*.so debian/usr/lib/*/libonig.so.5 debian/usr/lib/*/libsqlite3.so.0 bin/php/
{
  printf '%s\n' display_errors=Off log_errors=On zend_extension=opcache
  printf 'extension=%s\n' ctype fileinfo iconv pdo
  printf 'extension=../bin/php/%s.so\n' dom intl mbstring pdo_sqlite xml xmlreader
} >bin/php/php.ini
rm -r debian ./*.deb

cd state
LD_LIBRARY_PATH=../bin/php php -n -c ../bin/php/php.ini ../bin/maintenance/install.php \
  --dbtype sqlite --dbpath "$PWD/../bin/data" --scriptpath '' --pass gallery-secret Gallery Ada >/dev/null
cd ..
# The installer has written this machine's path and one fixed address. Each node has its own.
echo '$wgServer = WebRequest::detectServer();' >>bin/LocalSettings.php
for right in read edit createaccount; do echo "\$wgGroupPermissions['*']['$right'] = false;"; done >>bin/LocalSettings.php
sed -i "s|^\$wgSQLiteDataDir = .*|\$wgSQLiteDataDir = __DIR__ . '/data';|" bin/LocalSettings.php

# PHP's own server ignores .htaccess, and would hand out the wiki's data.
cat >bin/router.php <<'END'
<?php
if (preg_match('#^/(resources/|skins/|(index|api|load|rest|thumb|opensearch_desc)\.php$)#', $_SERVER['SCRIPT_NAME'])) return false;
http_response_code(404);
END

touch .installed
