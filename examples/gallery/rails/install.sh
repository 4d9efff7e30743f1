#!/bin/sh
# Rails from Debian 12, with what `rails new` and the scaffold generator make, under Puma and on SQLite.
# It needs that system's ruby and libxslt1.1. Its user is ada, with the password gallery-secret.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

for gem in rails railties actioncable actionmailbox actionmailer actionpack actiontext actionview activejob activemodel \
  activerecord activestorage activesupport; do set -- "$@" "ruby-$gem=2:6.1.7.*"; done
for gem in builder concurrent crass erubi globalid i18n loofah mail marcel method-source mini-mime mini-portile2 nio4r nokogiri \
  pkg-config rack rack-test rails-deprecated-sanitizer rails-dom-testing rails-html-sanitizer sprockets sprockets-rails sqlite3 \
  thor tzinfo websocket-driver websocket-extensions zeitwerk; do set -- "$@" "ruby-$gem"; done
apt-get download -qq "$@" puma libsqlite3-0
for package in *.deb; do dpkg-deb --extract "$package" debian; done

# The gems go into the program, so that the nodes need not have them.
mkdir -p bin/debian/gems bin/debian/lib
cp -RL debian/usr/share/rubygems-integration/*/* debian/usr/lib/*/rubygems-integration/*/* bin/debian/gems/ 2>/dev/null || true
cp -R debian/usr/lib/ruby/vendor_ruby/* debian/usr/lib/*/ruby/vendor_ruby/*/* bin/debian/lib/
cp debian/usr/lib/*/libsqlite3.so.0 bin/debian/lib/
rm -r debian ./*.deb

cd bin
export GEM_PATH="$PWD/debian/gems:" RUBYLIB="$PWD/debian/lib" LD_LIBRARY_PATH="$PWD/debian/lib"
ruby -e 'gem "railties"; require "rails/cli"' new . --quiet --minimal --skip-bundle --skip-git --skip-sprockets --skip-test
printf "gem 'rails'\ngem 'puma'\ngem 'sqlite3'\n" >Gemfile
export RAILS_ENV=production
ruby bin/rails generate scaffold Note text:string --quiet
ruby bin/rails db:migrate VERBOSE=false
sed -i "1a\  http_basic_authenticate_with name: 'ada', password: 'gallery-secret'" app/controllers/application_controller.rb
cd ..

touch .installed
