#!/bin/sh
# Datasette from PyPI, with an empty table and a query that writes to it. Its user is ada, with the password gallery-secret.
set -eu
[ -e .installed ] && exit
mkdir -p bin/plugins state

python3 -m pip install --quiet --no-compile --no-deps --target bin \
  datasette==0.65.8 \
  Jinja2==3.1.6 MarkupSafe==3.0.4 PyYAML==6.0.5 aiofiles==25.1.0 anyio==4.17.0 asgi-csrf==0.11 asgiref==3.14.1 \
  certifi==2026.10.19.post1 click==8.5.1 click-default-group==1.2.4 flexcache==0.3 flexparser==0.4 h11==0.16.0 \
  httpcore==1.0.9 httpx==0.29.0 hupper==1.12.1 idna==3.22 itsdangerous==2.2.0 janus==2.1.1 mergedeep==1.3.4 \
  platformdirs==4.17.0 pluggy==1.7.0 python-multipart==0.0.38 typing_extensions==4.16.0 uvicorn==0.59.1

python3 -c 'import sqlite3; sqlite3.connect("state/data.db").execute("create table note(text)")'
echo '{"databases": {"data": {"queries": {"add": {"sql": "insert into note values (:text)", "write": true}}}}}' >bin/metadata.json

# Datasette has no accounts, and leaves them to plugins.
cat >bin/plugins/login.py <<'END'
from base64 import b64encode

from datasette import Response, hookimpl


@hookimpl
def asgi_wrapper():
    def wrap(app):
        async def guard(scope, receive, send):
            login = (b"authorization", b"Basic " + b64encode(b"ada:gallery-secret"))
            if scope["type"] == "lifespan" or login in map(tuple, scope["headers"]):
                await app(scope, receive, send)
            else:
                await Response.text("Unauthorized", 401, {"www-authenticate": 'Basic realm="data"'}).asgi_send(send)

        return guard

    return wrap
END

touch .installed
