"""A web server that keeps keys and values in one of several ways.

    app.py serve store=sqlite journal=wal connections=4 workers=threads mmap=0 port=8000
    app.py dump store=sqlite      prints the data in the working directory, after SQLite's own check

A response depends only on the stored data and on the request, so a restart must not show in it.
Each write counts itself under the key SERIAL, and its response begins with that count.
All that the server knows of hp-p2p is one header, which it returns so that the test can tell a read.
"""

import http.server
import json
import mmap
import multiprocessing
import os
import sqlite3
import sys
import threading
import time
import urllib.parse
import zlib

SETTINGS = dict(word.split("=") for word in sys.argv[2:])
SERIAL = 0
KEYS = 16
SCHEMA = "CREATE TABLE IF NOT EXISTS item(key INTEGER PRIMARY KEY, value TEXT)"
# An index gives integrity_check something to compare the table with.
INDEX = "CREATE INDEX IF NOT EXISTS by_value ON item(substr(value, 1, 40))"


def describe(rows):
    return " ".join("%d:%d:%08x" % (key, len(text), zlib.crc32(text.encode())) for key, text in sorted(rows.items()) if text)


class Store:
    """One connection to the data. An empty value stands for a deleted key."""

    def tidy(self):
        pass

    def flush(self):
        pass

    def write(self, key, value, ending):
        serial = int(self.rows().get(SERIAL) or 0) + 1
        if ending != "rollback":
            self.save({SERIAL: str(serial), key: value})
        return serial


class Sqlite(Store):
    def __init__(self):
        self.db = sqlite3.connect("app.db", isolation_level=None)
        self.prepare(self.db)

    @staticmethod
    def prepare(db):
        # A small cache makes a large transaction spill into the files before it commits.
        pragmas = ["journal_mode=" + SETTINGS["journal"], "mmap_size=" + SETTINGS["mmap"], "cache_size=50"]
        for sql in ["PRAGMA " + pragma for pragma in pragmas] + [SCHEMA, INDEX]:
            db.execute(sql).fetchall()

    def run(self, sql, *values):
        return self.db.execute(sql, values).fetchall()

    def rows(self):
        return dict(self.run("SELECT key, value FROM item"))

    def write(self, key, value, ending):
        # Without a journal, the effect of ROLLBACK is undefined.
        if ending == "rollback" and SETTINGS["journal"] == "off":
            return 0
        self.run("BEGIN IMMEDIATE")
        serial = super().write(key, value, "commit")
        if ending == "abort":
            return serial
        self.run("ROLLBACK" if ending == "rollback" else "COMMIT")
        return serial

    def save(self, changes):
        for key, value in changes.items():
            if value:
                self.run("REPLACE INTO item VALUES (?, ?)", key, value)
            else:
                self.run("DELETE FROM item WHERE key = ?", key)

    def tidy(self):
        self.run("VACUUM")
        self.run("PRAGMA wal_checkpoint(TRUNCATE)")


class Alchemy(Sqlite):
    """SQLAlchemy's default pool, which hands out its connections in turn."""

    def __init__(self):
        import sqlalchemy

        size = int(SETTINGS["pool"])
        self.engine = sqlalchemy.create_engine("sqlite:///app.db", pool_size=size, isolation_level="AUTOCOMMIT")
        sqlalchemy.event.listen(self.engine, "connect", lambda db, _: self.prepare(db))
        self.held = None
        # Requests that overlap would fill the pool in the same way.
        for connection in [self.engine.connect() for _ in range(size)]:
            connection.close()

    def run(self, sql, *values):
        connection = self.held or self.engine.connect()
        result = connection.exec_driver_sql(sql, values)
        rows = [tuple(row) for row in result] if result.returns_rows else []
        self.held = connection if connection.connection.driver_connection.in_transaction else None
        if self.held is None:
            connection.close()
        return rows


class Mapped(Store):
    """A slot for each key in a shared mapping. No system call tells of a write."""

    SLOT = 65536

    def __init__(self):
        descriptor = os.open("slots", os.O_RDWR | os.O_CREAT, 0o644)
        if os.fstat(descriptor).st_size == 0:
            os.ftruncate(descriptor, KEYS * self.SLOT)
        self.map = mmap.mmap(descriptor, 0)

    def rows(self):
        return {key: self.map[key * self.SLOT : (key + 1) * self.SLOT].rstrip(b"\0").decode() for key in range(KEYS)}

    def save(self, changes):
        for key, value in changes.items():
            self.map[key * self.SLOT : (key + 1) * self.SLOT] = value.encode()[: self.SLOT].ljust(self.SLOT, b"\0")

    def tidy(self):
        self.map.flush()


class Appended(Store):
    """A log that stays open. Each connection reads on from where it has stopped."""

    def __init__(self):
        self.writer = open("changes", "a")
        self.reader = open("changes")
        self.known = {}

    def rows(self):
        for line in self.reader.readlines():
            self.known.update(json.loads(line))
        return self.known

    def save(self, changes):
        print(json.dumps(list(changes.items())), file=self.writer, flush=True)


class Renamed(Store):
    def rows(self):
        if not os.path.exists("data.json"):
            return {}
        with open("data.json") as file:
            return dict(json.load(file))

    def save(self, changes):
        rows = {**self.rows(), **changes}
        with open("data.json.new", "w") as file:
            json.dump(sorted(rows.items()), file)
        os.rename("data.json.new", "data.json")


class Timed(Store):
    """Answers from memory, and saves shortly afterwards."""

    def __init__(self):
        self.known = Renamed().rows()
        self.lock = threading.Lock()

    def rows(self):
        return self.known

    def save(self, changes):
        self.known = {**self.known, **changes}
        threading.Timer(0.05, self.flush).start()

    def flush(self):
        with self.lock:
            Renamed().save(self.known)


class Periodic(Timed):
    """Answers from memory, and saves at a fixed interval if anything has changed."""

    def __init__(self):
        super().__init__()
        self.saved = self.known
        if "period" in SETTINGS:
            threading.Thread(target=self.keep_saving, daemon=True).start()

    def save(self, changes):
        self.known = {**self.known, **changes}

    def keep_saving(self):
        while True:
            time.sleep(int(SETTINGS["period"]) / 1000)
            if self.saved is not self.known:
                self.saved = self.known
                self.flush()


STORE = {
    "sqlite": Sqlite,
    "sqlalchemy": Alchemy,
    "mmap": Mapped,
    "append": Appended,
    "rename": Renamed,
    "timer": Timed,
    "periodic": Periodic,
}[SETTINGS["store"]]


def call(store, method, *values):
    try:
        return describe(store.rows()) if method == "list" else getattr(store, method)(*values)
    except Exception as error:
        return RuntimeError(repr(error))


def work(pipe):
    store = STORE()
    pipe.send("ready")
    while True:
        pipe.send(call(store, *pipe.recv()))


def connect():
    """Returns a function that calls a new connection, which may live in a thread or a process of its own."""
    if SETTINGS["workers"] == "none":
        store = STORE()
        return lambda *message: call(store, *message)
    near, far = multiprocessing.Pipe()
    worker = threading.Thread if SETTINGS["workers"] == "threads" else multiprocessing.get_context("fork").Process
    worker(target=work, args=(far,), daemon=True).start()
    near.recv()

    def ask(*message):
        near.send(message)
        return near.recv()

    return ask


class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self):
        url = urllib.parse.urlsplit(self.path)
        action = url.path.split("/")[-1]
        query = {name: int(value) for name, value in urllib.parse.parse_qsl(url.query)}

        def ask(which, *message):
            result = pool[query.get(which, 0) % len(pool)](*message)
            if isinstance(result, Exception):
                raise result
            return result

        # Like most handlers, this one looks something up first, and may get another connection for its write.
        seen = ask("look", "list")
        if action == "list":
            return 200, seen
        if action in ("tidy", "flush"):
            ask("via", action)
            return 200, seen
        value = ("%d," % query["tag"] * query["size"])[: query["size"]]
        serial = ask("via", "write", query["key"], value, action)
        if action in ("abort", "crash"):
            os._exit(1)
        if action == "flood":
            return 200, "x" * 7_000_000
        return {"put": 200, "rollback": 409, "error": 500}[action], "%d after %s" % (serial, seen)

    def do_GET(self):
        try:
            status, text = self.answer()
        except RuntimeError as error:
            status, text = 501, str(error)
        self.send_response(status)
        self.send_header("x-readonly", self.headers.get("hp-readonly", "0"))
        self.send_header("content-length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    do_POST = do_GET

    def log_message(self, *_):
        pass


if sys.argv[1] == "serve":
    pool = [connect() for _ in range(int(SETTINGS["connections"]))]
    http.server.HTTPServer(("127.0.0.1", int(SETTINGS["port"])), Handler).serve_forever()
elif issubclass(STORE, Sqlite):
    database = sqlite3.connect("app.db")
    print("integrity_check:", *(line for (line,) in database.execute("PRAGMA integrity_check")))
    print(describe(dict(database.execute("SELECT key, value FROM item"))))
else:
    print(describe(STORE().rows()))
