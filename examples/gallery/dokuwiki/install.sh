#!/bin/sh
# DokuWiki from Debian 12. It needs only that system's php-cli. The admin is ada, with the password gallery-secret.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

apt-get download -qq dokuwiki=0.0.20220731.a-2 php8.2-xml php-phpseclib php-geshi libphp-simplepie
for package in *.deb; do dpkg-deb --extract "$package" debian; done
# Debian spreads the program over /usr, /etc and /var. This restores the layout of DokuWiki's own archive.
find debian -type l -delete
rm debian/usr/share/dokuwiki/inc/preload.php
cp -R debian/usr/share/dokuwiki/* debian/var/lib/dokuwiki/lib debian/var/lib/dokuwiki/data bin/
cp -R debian/etc/dokuwiki bin/conf
cp -R debian/usr/share/php debian/usr/share/php-geshi bin/vendor/
sed -i "s|'/usr/share/php|__DIR__ . '/../php|" bin/vendor/composer/autoload_*.php
sed -i "s|'/usr/share/php|DOKU_INC . 'vendor/php|" bin/inc/load.php bin/inc/parserutils.php

# PHP runs without the machine's settings, so that it makes no difference which extensions are installed there.
mkdir bin/php
cp debian/usr/lib/php/*/xml.so bin/php/
printf '%s\n' display_errors=Off log_errors=On zend_extension=opcache extension=ctype extension=iconv \
  extension=../bin/php/xml.so >bin/php/php.ini
rm -r debian ./*.deb

cat >bin/conf/local.php <<'END'
<?php
$conf['savedir'] = './data';
$conf['useacl'] = 1;
$conf['superuser'] = '@admin';
$conf['disableactions'] = 'register';
END
printf '* @ALL 0\n* @user 8\n' >bin/conf/acl.auth.php
echo "ada:$(php -n -r 'echo password_hash("gallery-secret", PASSWORD_BCRYPT);'):Ada:ada@example.org:admin,user" >bin/conf/users.auth.php

# PHP's own server ignores .htaccess, and would hand out the wiki's data.
cat >bin/router.php <<'END'
<?php
if (preg_match('#^/(lib/|(index|doku|feed)\.php$)#', $_SERVER['SCRIPT_NAME'])) return false;
http_response_code(404);
END

touch .installed
