"""The lifecycle of `ledger.db` during one execution: opens or reuses a connection, and commits at the end.

link.py wraps the connection, session.py gives each request its savepoint, connection.py and cursor.py are what the
contract sees, and database_file.py keeps the file's bytes identical on all nodes.
"""

import sys
from collections.abc import Callable


# The other modules of the database are imported inside of functions, so that only a contract that uses them compiles them.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from .connection import _Connection
    from .database_file import _DatabaseFile
    from .link import _Link
    from .cache import _Cache
    from .session import _Session


class _Transaction:
    """One transaction, with a savepoint for each request. It begins when the contract first asks for the database."""

    # The current execution's transaction. A connection that the program kept from an earlier one is routed here.
    _latest: _Transaction

    def __init__(self, read_only: bool, seconds: int, check_in_time: Callable[[str], None], cache: _Cache | None) -> None:
        self._use = "read" if read_only else "ledger"
        self._seconds, self._check_in_time = seconds, check_in_time
        self._file: _DatabaseFile | None = None
        self._cache = cache
        self._link = cache.link if cache and read_only else None
        self._session: _Session | None = None
        self._handle: _Connection | None = None
        # The version of SQLite, once it has opened the database for a ledger.
        self.version = b""
        _Transaction._latest = self

    def open(self) -> Any:
        from .connection import _Connection, _is_called_by

        session = self._enter()
        if _is_called_by("sqlalchemy.pool"):
            return _Connection(self._enter_latest, session, True)
        if self._handle is None:
            self._handle = _Connection(self._enter_latest, session, False)
        return self._handle

    @staticmethod
    def _enter_latest() -> _Session:
        return _Transaction._latest._enter()

    def _enter(self) -> _Session:
        self._check_in_time("ledger.db")
        if self._session is None:
            from .session import _Session

            link = self._link
            self._session = _Session(self._clean_link() if link is None or link.is_dirty else link)
        return self._session

    def _clean_link(self) -> _Link:
        from .database_file import _connect_to_read, _DatabaseFile
        from .link import _Link

        old = self._link
        # The steps of a migration may hand each other temporary tables.
        if old is not None and (not old.is_dirty or self._use == "migration"):
            return old
        if self._use != "read" and self._file is None:
            import sqlite3

            self.version, self._file = sqlite3.sqlite_version.encode(), _DatabaseFile()
            if kept := self._resume(self._file):
                self._link = kept
                return kept
        self._link = _Link(self._file.connect() if self._file else _connect_to_read(), self._use, self._seconds)
        if old is not None:
            old.db.close()
        return self._link

    def _resume(self, file: _DatabaseFile) -> _Link | None:
        """Returns the connection of the last ledger, if the file is what that ledger has left."""
        if self._cache is None or self._cache.link is None:
            return None
        link, self._cache.link = self._cache.link, None
        if self._use == "ledger" and link.left_file == file.found:
            link.begin(self._seconds)
            return link
        link.db.close()
        return None

    def migrate(self, steps: Callable[[], None]) -> None:
        """Foreign keys are only checked afterwards. Rebuilding a table would otherwise delete the rows that refer to it."""
        self._use = "migration"
        steps()
        if self._link is not None and (orphan := self._link.find_orphan()):
            sys.exit(f"the migrations leave {orphan}")
        self.commit(False)
        self._use = "ledger"

    def confirm_request(self) -> None:
        """The last step of a request that has gone well. Raises an error if SQLite does not keep the request's changes."""
        if self._session is not None:
            self._session.confirm()

    def end_request(self, is_kept: bool) -> None:
        if self._session is not None and not is_kept:
            self._session.undo()
        self._session = None
        self._handle = None

    def commit(self, node_writes: bool) -> list[bytes | memoryview]:
        """Returns the pieces of a frame `write`, if the node accepts one and there is something to leave to it."""
        link, file, self._link, self._file = self._link, self._file, None, None
        is_reusable = self._cache is not None and link is not None and link.is_reusable and not link.is_dirty
        pieces: list[bytes | memoryview] = []
        if link is not None and file is not None:
            link.run("COMMIT")
            pieces = file.end(link.db, node_writes, is_reusable)
            link.left_file = file.left
            is_reusable = file.left is not None
        elif link is not None and not is_reusable:
            link.db.close()
        elif file is not None:
            file.abandon()
        if self._cache is not None and link is not None:
            self._cache.link = link if is_reusable else None
        return pieces
