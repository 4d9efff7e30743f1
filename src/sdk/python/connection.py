"""The object that a contract gets as `ledger.db`.

It imitates `sqlite3.Connection`, so that libraries such as SQLAlchemy and pandas work, but routes every statement
through the current request's session (session.py).

Each request gets a new one. A connection that the program keeps, as a pool does, serves later requests too. It then
applies its user-defined functions again, and the pragmas that were set before its first use, so that a node behaves the
same whether or not its process has just started.
"""

import sys
from collections.abc import Callable

from .cursor import _cursor_class
from .session import _Session
from .sql_plan import _Plan, _sqlite_error

TYPE_CHECKING = False
if TYPE_CHECKING:
    import sqlite3
    from typing import Any


def _is_called_by(package: str) -> bool:
    """SQLAlchemy's pool rolls back each connection that it takes back. That must undo only what was written through it."""
    frame = sys._getframe() if package in sys.modules else None
    while frame is not None and not str(frame.f_globals.get("__name__")).startswith(package):
        frame = frame.f_back
    return frame is not None


class _Connection:
    """Has the calls of `sqlite3.Connection`. A subclass would have to open a database, or could crash the interpreter."""

    @property  # type: ignore[misc]
    def __class__(self) -> Any:
        """Libraries such as pandas ask `isinstance`."""
        import sqlite3

        return sqlite3.Connection

    def __init__(self, current_session: Callable[[], _Session], session: _Session, is_pooled: bool) -> None:
        self._current_session, self._session = current_session, session
        self._is_pooled = is_pooled
        # True if a pool has got this connection: its own, or the one that the contract uses too.
        self._knows_pool = is_pooled
        # What the contract has set, by a name under which it can be replaced.
        self._settings: dict[object, Callable[[_Session], object]] = {}
        self._blocks: list[object] = []
        self._level: Any = ""
        self._is_used = False
        self.row_factory: Any = None
        self.text_factory: Any = str

    def __call__(self, *_: Any, isolation_level: Any = "", **__: Any) -> _Connection:
        """As the `factory` of `sqlite3.connect`, gives a library a connection of its own, in the mode that it asks for."""
        other = _Connection(self._current_session, self._current_session(), _is_called_by("sqlalchemy.pool"))
        other._level = isolation_level
        return other

    @property
    def _owner(self) -> object:
        """A pool's connection has transactions of its own. All others of a request share theirs."""
        return self if self._is_pooled or (self._knows_pool and _is_called_by("sqlalchemy")) else None

    def _enter(self) -> _Session:
        if not self._session.has_ended:
            return self._session
        session = self._current_session()
        if session is not self._session:
            self._session = session
            for apply in self._settings.values():
                apply(session)
        return session

    def _set(self, key: object, apply: Callable[[_Session], object]) -> Any:
        result = apply(self._enter())
        self._settings[key] = apply
        return result

    def _set_in_driver(self, method: str, values: Any, named: Any) -> Any:
        def apply(session: _Session) -> object:
            session.link.is_dirty = True
            return getattr(session.link.db, method)(*values, **named)

        # SQLAlchemy adds its functions to a connection before anything else.
        self._knows_pool |= _is_called_by("sqlalchemy.pool")
        # A function is known by its name and its number of arguments.
        key = [value for value in (*values, *named.values()) if isinstance(value, (str, int))]
        return self._set((method, *([] if method == "enable_load_extension" else key[:2])), apply)

    def _prepare(self, plan: _Plan) -> bool:
        """Returns False if the library has performed the statement itself."""
        session, kind = self._enter(), plan.kind
        if kind == "setting":
            # These three pragmas accompany one change of the data, so they are not applied again in later requests.
            if self._is_used or plan.name in ("foreign_keys", "defer_foreign_keys", "writable_schema"):
                session.set(plan)
            else:
                self._set(plan.name, lambda session: session.set(plan))
            return False
        if kind not in ("query", "attach"):
            owner = self._owner
            session.claim(owner)
            # A pool expects of definitions that they need no commit, as in `sqlite3`.
            begins = kind in ("write", "savepoint") or (kind == "define" and owner is None)
            if begins and self._level is not None and not session.savepoints:
                session.push(session.IMPLICIT)
        if kind in plan.CONTROLS:
            session.control(kind, plan.name)
            return False
        session.before(plan)
        self._is_used |= not plan.name
        session.link.db.text_factory = self.text_factory
        return True

    def cursor(self, factory: Any = None) -> Any:
        session = self._session
        if session.has_ended:
            session = self._enter()
        cursor = (_cursor_class(factory) if factory else _cursor_class())(session.link.db)
        cursor._hp_handle, cursor._hp_session = self, session
        if self.row_factory is not None:
            cursor.row_factory = self.row_factory
        return session.track(cursor)

    def execute(self, sql: str, values: Any = (), /) -> sqlite3.Cursor:
        return self.cursor().execute(sql, values)

    def executemany(self, sql: str, rows: Any, /) -> sqlite3.Cursor:
        return self.cursor().executemany(sql, rows)

    def executescript(self, script: str, /) -> sqlite3.Cursor:
        return self.cursor().executescript(script)

    def blobopen(self, *values: Any, **named: Any) -> Any:
        self._prepare(_Plan("select " if named.get("readonly") else "update "))
        return self._session.track(self._session.link.db.blobopen(*values, **named))

    @property
    def in_transaction(self) -> bool:
        """The garbage collector may let a pool roll back at any time, so this must not enter a later request."""
        session = self._session
        return not session.has_ended and bool(session.savepoints) and session.owner is self._owner

    def commit(self) -> None:
        if not self._session.has_ended:
            self._session.check_alive()
        if self.in_transaction:
            self._session.commit()

    def rollback(self) -> None:
        if self.in_transaction:
            # A pool swallows errors here, so the request fails at its end.
            self._session.has_lost_change |= self._session.is_joined
            self._session.control("rollback", "")

    def close(self) -> None:
        """Rolls back what must have a commit. The library closes the database."""
        if self._owner is not None or _Session.BEGUN in self._session.savepoints:
            self.rollback()

    def __enter__(self) -> Any:
        session, block = self._enter(), object()
        session.claim(self._owner)
        if session.BEGUN not in session.savepoints:
            if not session.savepoints:
                session.push(session.IMPLICIT)
            session.push(block)
        self._blocks.append(block)
        return self

    def __exit__(self, error: object, *_: object) -> Any:
        """An error undoes the block. Otherwise the outermost block commits."""
        block, savepoints = self._blocks.pop(), self._session.savepoints
        if block in savepoints and not self._session.has_ended:
            self._session.end(savepoints.index(block) + 1, error is None)
            if savepoints == [_Session.IMPLICIT] and (error is None or self._level is None):
                self.commit()
        elif error is None:
            self.commit()
        else:
            self.rollback()

    @property
    def isolation_level(self) -> Any:
        return self._level

    @isolation_level.setter
    def isolation_level(self, level: Any) -> None:
        if level is not None and str(level).upper() not in ("", "DEFERRED", "IMMEDIATE", "EXCLUSIVE"):
            raise ValueError("isolation_level string must be '', 'DEFERRED', 'IMMEDIATE', or 'EXCLUSIVE'")
        if level is None and self.in_transaction:
            self.commit()
        self._level = level

    @property
    def autocommit(self) -> Any:
        return self._level is None

    @autocommit.setter
    def autocommit(self, is_on: Any) -> None:
        self.isolation_level = None if is_on is True else ""

    @property
    def total_changes(self) -> int:
        return self._enter().link.total_changes()

    def _hook(self, method: str, values: tuple[Any, ...], neutral: tuple[Any, ...]) -> None:
        """Sets what could stop the library's own statements, and takes it back before those end the request."""

        def apply(session: _Session) -> None:
            call = getattr(session.link.db, method)
            # SQLite rolls back the transaction if a handler interrupts a change.
            if method == "set_progress_handler" and values[0] is not None:
                session.expect_rollback()
            call(*values)
            session.link.is_dirty = True
            session.cleanups[method] = lambda: call(*neutral)

        self._set(method, apply)

    def set_authorizer(self, authorizer_callback: Any) -> None:
        import sqlite3

        def decide(action: int, *names: object) -> int:
            is_free = authorizer_callback is None or action in (sqlite3.SQLITE_TRANSACTION, sqlite3.SQLITE_SAVEPOINT)
            return sqlite3.SQLITE_OK if is_free else authorizer_callback(action, *names)

        self._hook("set_authorizer", (decide,), (lambda *_: sqlite3.SQLITE_OK,))

    def set_progress_handler(self, progress_handler: Any, n: int) -> None:
        self._hook("set_progress_handler", (progress_handler, n), (None, 0))

    def setlimit(self, category: int, limit: int, /) -> int:
        old = self.getlimit(category)

        def apply(session: _Session) -> None:
            first = session.link.db.setlimit(category, limit)
            session.cleanups.setdefault(category, lambda: session.link.db.setlimit(category, first))
            # A statement that was compiled before would escape the limit.
            session.link.is_dirty = True

        self._set(category, apply)
        return old

    def backup(self, *values: Any, **named: Any) -> None:
        session = self._enter()
        # `sqlite3` would wait for ever for the transaction that holds a change.
        if session.link.use == "migration" or session.has_written:
            raise _sqlite_error("NotSupportedError", "ledger.db cannot be copied in a migration, or after a change of the request")
        session.isolate()
        session.link.db.backup(*values, **named)

    def deserialize(self, *_: Any, **__: Any) -> None:
        raise _sqlite_error("NotSupportedError", "ledger.db cannot be replaced: run the SQL of a dump instead")

    def interrupt(self) -> None:
        raise _sqlite_error("NotSupportedError", "ledger.db cannot be interrupted, because each node would stop at another row")

    def set_trace_callback(self, trace_callback: Any) -> None:
        self._hook("set_trace_callback", (trace_callback,), (None,))

    def __getattr__(self, name: str) -> Any:
        import sqlite3

        if not hasattr(sqlite3.Connection, name):
            raise AttributeError(f"ledger.db has no attribute {name!r}")
        if name.endswith(("Error", "Warning")):
            return getattr(sqlite3, name)
        if name in ("getconfig", "getlimit", "iterdump", "serialize"):
            # A dump that is half read holds a cursor which the library does not see.
            link = self._enter().link
            link.is_reusable &= name != "iterdump"
            link.db.text_factory = self.text_factory
            return getattr(link.db, name)
        if name.startswith("create_") or name in ("enable_load_extension", "load_extension", "setconfig"):
            return lambda *values, **named: self._set_in_driver(name, values, named)
        raise AttributeError(f"ledger.db does not offer {name!r}")
