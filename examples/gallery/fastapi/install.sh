#!/bin/sh
# All that `pip install "fastapi[standard]" sqlmodel` brings, uvloop included, with a small application on SQLite.
# Its user is ada, with the password gallery-secret.
set -eu
[ -e .installed ] && exit
mkdir -p bin state

python3 -m pip install --quiet --no-compile --no-deps --target bin \
  fastapi==0.172.0 sqlmodel==0.0.70 \
  Jinja2==3.1.6 MarkupSafe==3.0.4 PyYAML==6.0.5 Pygments==2.21.1 SQLAlchemy==2.1.11 agent-detector==2.0.0 \
  annotated-doc==0.0.7 annotated-types==0.9.0 anyio==4.17.0 certifi==2026.10.19.post1 charset-normalizer==3.5.3 \
  click==8.5.1 detect-installer==0.2.1 dnspython==2.9.2 email-validator==2.4.0 fastapi-cli==0.0.35 \
  fastapi-cloud-cli==0.29.3 fastar==0.12.0 googleapis-common-protos==1.76.1 h11==0.16.0 httpcore2==2.19.1 \
  httpcore==1.0.9 httptools==0.9.0 httpx2==2.19.1 httpx==0.29.0 idna==3.22 markdown-it-py==4.4.0 mdurl==0.1.2 \
  opentelemetry-api==1.46.2 opentelemetry-exporter-http-transport==0.67b2 opentelemetry-exporter-otlp-common==0.67b2 \
  opentelemetry-exporter-otlp-proto-common==1.46.2 opentelemetry-exporter-otlp-proto-http==1.46.2 \
  opentelemetry-proto==1.46.2 opentelemetry-sdk==1.46.2 opentelemetry-semantic-conventions==0.67b2 protobuf==7.37.1 \
  pydantic-extra-types==2.11.1 pydantic-settings==2.17.1 pydantic==2.14.4 pydantic_core==2.50.5 python-dotenv==1.2.5 \
  python-multipart==0.0.38 requests==2.34.2 rich-toolkit==0.20.6 rich==15.0.0 rignore==0.8.1 sentry-sdk==3.1.0 \
  shellingham==1.5.4 starlette==1.11.2 truststore==0.10.5 typer==0.37.1 typing-inspection==0.4.5 \
  typing_extensions==4.16.0 urllib3==2.8.1 uvicorn==0.59.1 uvloop==0.24.0 watchfiles==1.3.0 websockets==17.4

cat >bin/main.py <<'END'
import secrets
from datetime import datetime, timezone
from pathlib import Path
from typing import Annotated
from uuid import UUID, uuid4

from fastapi import Body, Cookie, Depends, FastAPI, Form, HTTPException, Response, UploadFile
from fastapi.responses import FileResponse
from sqlmodel import Field, Session, SQLModel, create_engine, select


class Login(SQLModel, table=True):
    token: str = Field(default_factory=secrets.token_hex, primary_key=True)
    user: str


class Note(SQLModel, table=True):
    id: UUID = Field(default_factory=uuid4, primary_key=True)
    time: datetime = Field(default_factory=lambda: datetime.now(timezone.utc))
    author: str
    text: str


engine = create_engine("sqlite:///notes.db")
SQLModel.metadata.create_all(engine)
app = FastAPI()


def open_database():
    with Session(engine) as session:
        yield session


Database = Annotated[Session, Depends(open_database)]


def find_user(database: Database, token: Annotated[str, Cookie()] = ""):
    login = database.get(Login, token)
    if login is None:
        raise HTTPException(401)
    return login.user


User = Annotated[str, Depends(find_user)]


@app.post("/login")
def log_in(name: Annotated[str, Form()], password: Annotated[str, Form()], database: Database, response: Response):
    if (name, password) != ("ada", "gallery-secret"):
        raise HTTPException(401)
    login = Login(user=name)
    database.add(login)
    database.commit()
    response.set_cookie("token", login.token, httponly=True)


@app.post("/notes", status_code=201)
def add_note(text: Annotated[str, Body(embed=True)], user: User, database: Database) -> Note:
    note = Note(author=user, text=text)
    database.add(note)
    database.commit()
    database.refresh(note)
    return note


@app.get("/notes")
def list_notes(_: User, database: Database) -> list[Note]:
    return database.exec(select(Note)).all()


@app.post("/file", status_code=204)
def upload(file: UploadFile, _: User):
    Path("file.bin").write_bytes(file.file.read())


@app.get("/file")
def download(_: User):
    return FileResponse("file.bin")
END

touch .installed
