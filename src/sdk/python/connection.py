"""The connection that a contract gets as `ledger.db`."""

from __future__ import annotations

import os
import time

from .database_file import _DATABASE_FILE

TYPE_CHECKING = False
if TYPE_CHECKING:
    import sqlite3


def _connect(read_only: bool, seconds: int) -> sqlite3.Connection:
    import sqlite3
    from weakref import ref

    handles: set = set()
    new_cursor, forget = sqlite3.Connection.cursor, handles.discard

    def track(handle):
        handles.add(ref(handle, forget))
        return handle

    class Connection(sqlite3.Connection):
        """Leaves the ledger's transaction open, which the usual habits of Python's sqlite3 would end."""

        def cursor(self, *args: object, **named: object) -> sqlite3.Cursor:
            return track(new_cursor(self, *args, **named))

        def execute(self, sql: str, values: object = ()) -> sqlite3.Cursor:
            return track(new_cursor(self)).execute(sql, values)

        def blobopen(self, *args: object, **named: object) -> object:
            return track(super().blobopen(*args, **named))

        def _close_handles(self) -> None:
            """A half-read cursor would hold its statement, and even the connection, until the garbage collector finds it."""
            while handles:
                if (handle := handles.pop()()) is not None:
                    handle.close()

        def commit(self) -> None:
            pass

        def close(self) -> None:
            pass

        def rollback(self) -> None:
            self.execute("ROLLBACK TO hp_request")

        def __enter__(self) -> Connection:
            self.execute("SAVEPOINT hp_block")
            return self

        def __exit__(self, error: object, *_: object) -> None:
            if error is not None and not self.in_transaction:
                return
            if error is not None:
                self.execute("ROLLBACK TO hp_block")
            self.execute("RELEASE hp_block")

        def executescript(self, script: str) -> sqlite3.Cursor:
            cursor, statement = self.cursor(), ""
            for part in script.split(";"):
                statement += part + ";"
                if sqlite3.complete_statement(statement):
                    cursor.execute(statement)
                    statement = ""
            return cursor.execute(statement[:-1])

    # An immutable database opens in a read-only folder even in WAL mode.
    name = f"file:{_DATABASE_FILE}" + ("?immutable=1" if read_only else "")
    is_empty = read_only and not os.path.exists(_DATABASE_FILE)
    db = sqlite3.connect(":memory:" if is_empty else name, uri=True, isolation_level=None, factory=Connection)
    for function, form in (("current_date", "%Y-%m-%d"), ("current_time", "%H:%M:%S"), ("current_timestamp", "%Y-%m-%d %H:%M:%S")):
        db.create_function(function, 0, lambda form=form: time.strftime(form, time.gmtime(seconds)))
    db.executescript("PRAGMA temp_store = MEMORY;" + ("PRAGMA query_only = ON" if read_only else ""))
    return db
