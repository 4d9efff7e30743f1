"""The transactions of a ledger's requests."""

from __future__ import annotations

import sys
from collections.abc import Callable

from .connection import _connect
from .database_file import _DATABASE_FILE, _DatabaseFile

TYPE_CHECKING = False
if TYPE_CHECKING:
    import sqlite3


class _Transaction:
    """One transaction, with a savepoint for each request. It begins when the contract first asks for the database."""

    # Such a schema lets a request roll back the transaction, or keep it from committing.
    FIND_RISK = "SELECT 1 FROM sqlite_master WHERE sql LIKE '%rollback%' OR sql LIKE '%deferred%'"
    ENDED_EARLY = (
        "the ledger's transaction has ended early: a contract must not run COMMIT or ROLLBACK on ledger.db,"
        " nor write on after a trigger or a conflict has rolled it back"
    )

    def __init__(self, read_only: bool, seconds: int) -> None:
        self._read_only, self._seconds = read_only, seconds
        self._db: sqlite3.Connection | None = None
        # A second connection tells whether anything was committed.
        self._observer: sqlite3.Connection | None = None
        self._commit_mark: object = None
        self._file: _DatabaseFile | None = None
        # True if each request is committed by itself, so that it cannot take others with it.
        self._commits_each = False
        # The version of SQLite, once it has opened the database for a ledger.
        self.version = b""
        self._is_migrating = False

    def open(self) -> sqlite3.Connection:
        if self._db is None:
            self._db = _connect(True, self._seconds) if self._read_only else self._begin()
        return self._db

    def _begin(self) -> sqlite3.Connection:
        import sqlite3

        self.version, db = sqlite3.sqlite_version.encode(), _connect(False, self._seconds)
        self._file = _DatabaseFile(db)
        db.execute(f"PRAGMA foreign_keys = {'OFF' if self._is_migrating else 'ON'}")
        self._commits_each = not self._is_migrating and bool(db.execute(self.FIND_RISK).fetchall())
        self._observer = sqlite3.connect(f"file:{_DATABASE_FILE}?mode=ro", uri=True) if self._commits_each else None
        self._commit_mark = self._read_commit_mark()
        db.execute("BEGIN")
        db.execute("SAVEPOINT hp_request")
        return db

    def _read_commit_mark(self) -> object:
        return self._observer and self._observer.execute("PRAGMA data_version").fetchall()

    def migrate(self, steps: Callable[[], None]) -> None:
        """Foreign keys are only checked afterwards. Rebuilding a table would otherwise delete the rows that refer to it."""
        self._is_migrating = True
        steps()
        if self._db is not None:
            self._db.row_factory = None
            for table, _, parent, _ in self._db.execute("PRAGMA foreign_key_check"):
                sys.exit(f"the migrations leave a row of {table} without its {parent}")
        self.commit(False)
        self._is_migrating = False

    def confirm_request(self) -> None:
        """The last step of a request that has gone well. Raises an error if SQLite does not keep the request's changes."""
        if self._db is not None:
            self._db._close_handles()
        if self._commits_each:
            for statement in ("RELEASE hp_request", "SAVEPOINT hp_request", "COMMIT"):
                self._db.execute(statement)

    def end_request(self, is_kept: bool) -> None:
        if self._db is not None and not is_kept:
            self._db._close_handles()
        if self._db is None or self._read_only:
            return
        try:
            if self._commits_each:
                self._begin_anew(is_kept)
            else:
                if not is_kept:
                    self._db.rollback()
                self._db.execute("RELEASE hp_request")
            self._db.execute("SAVEPOINT hp_request")
        except self._db.Error as error:
            raise RuntimeError(self.ENDED_EARLY) from error

    def _begin_anew(self, is_kept: bool) -> None:
        if self._db.in_transaction:
            self._db.execute("ROLLBACK")
        seen, self._commit_mark = self._commit_mark, self._read_commit_mark()
        if not is_kept and seen != self._commit_mark:
            raise RuntimeError(self.ENDED_EARLY)
        self._db.execute("BEGIN")

    def commit(self, node_writes: bool) -> list[bytes | memoryview]:
        """Returns the pieces of a frame `write`, if the node accepts one and there is something to leave to it."""
        db, self._db = self._db, None
        if db is None:
            return []
        if not self._read_only:
            db.execute("COMMIT")
        if self._observer:
            self._observer.close()
        if self._file is None:
            super(type(db), db).close()
            return []
        return self._file.close(db, node_writes)
