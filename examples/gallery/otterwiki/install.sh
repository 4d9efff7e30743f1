#!/bin/sh
# An Otter Wiki from PyPI, under gunicorn. It needs git. The admin is ada@example.org, with the password gallery-secret.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

# It pins older releases of PyYAML and lxml, which have no builds for Python 3.15.
python3 -m pip install --quiet --no-compile --no-deps --target bin \
  otterwiki==2.28.2 gunicorn==27.0.1 \
  Flask-Login==0.6.3 Flask-Mail==0.10.0 Flask-SQLAlchemy==3.1.1 Flask-WTF==1.2.2 Flask==3.1.3 GitPython==3.2.1 \
  Jinja2==3.1.6 MarkupSafe==3.0.4 PyYAML==6.0.5 Pygments==2.20.0 SQLAlchemy==2.0.36 WTForms==3.3.2 Werkzeug==3.1.9 \
  beautifulsoup4==4.12.3 blinker==1.9.0 click==8.5.1 feedgen==1.0.0 gitdb==4.0.12 itsdangerous==2.2.0 \
  lxml==6.2.1 mistune==3.3.4 pillow==13.0.0 pluggy==1.5.0 python-dateutil==4.0.0 regex==2026.11.24 smmap==5.0.3 \
  soupsieve==4.2 typing_extensions==4.16.0 tzdata==2026.6 unidiff==0.7.5

# It requires the first three settings. Flask looks for this file from bin/otterwiki, and the server works in the state.
cat >bin/settings.cfg <<'END'
import os, subprocess
REPOSITORY = os.path.abspath('repository')
SQLALCHEMY_DATABASE_URI = 'sqlite:///' + os.path.abspath('db.sqlite')
SECRET_KEY = 'gallery-secret-gallery-secret'
READ_ACCESS = WRITE_ACCESS = ATTACHMENT_ACCESS = 'APPROVED'
DISABLE_REGISTRATION = True
# A first state leaves out every .git, so the first start makes the repository.
if not os.path.isdir(REPOSITORY):
    subprocess.run(['git', 'init', '--quiet', '--initial-branch', 'main', REPOSITORY], check=True)
END

cd state
PYTHONPATH=../bin OTTERWIKI_SETTINGS=../settings.cfg python3 -B - <<'END'
from otterwiki.server import app, db
from otterwiki.auth import SimpleAuth, generate_password_hash

with app.app_context():
    app.test_cli_runner().invoke(args='user create ada@example.org Ada -f email_confirmed,approved -p admin')
    SimpleAuth.User.query.one().password_hash = generate_password_hash('gallery-secret')
    db.session.commit()
END
rm -rf repository
cd ..

touch .installed
