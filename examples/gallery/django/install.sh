#!/bin/sh
# Django from PyPI, with the project that `startproject` makes. The admin is ada, with the password gallery-secret.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

python3 -m pip install --quiet --no-compile --no-deps --target bin django==6.1.4 asgiref==3.14.1 sqlparse==0.6.1

cd bin
export PYTHONDONTWRITEBYTECODE=1 DJANGO_SUPERUSER_PASSWORD=gallery-secret
python3 -m django startproject mysite .
python3 manage.py migrate --verbosity 0
python3 manage.py createsuperuser --noinput --username ada --email ada@example.org
cd ..

touch .installed
