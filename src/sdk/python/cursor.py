"""The cursors of `ledger.db`. They subclass `sqlite3.Cursor`, and classify each statement (sql_plan.py) before it runs,
so that no request can end the ledger's transaction.
"""

import math
from collections.abc import Callable, Iterable
from functools import lru_cache

from .limits import Refusal
from .session import _Session
from .sql_plan import _Plan, _sqlite_error, _statements_of
from .step_tokens import _find_runaway_comment

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


# The plans of shorter statements are cached. A plan follows from the text alone, so it holds for any schema and connection.
_KEPT_SQL_LENGTH = 2000


def _check_sql_of_step(sql: str) -> None:
    """A migration runs only once, so no part of its SQL may be left out without an error."""
    if flaw := _find_runaway_comment(sql):
        raise Refusal(f"SQLite would skip the SQL after {flaw}")


def _check_values(values: Any) -> Any:
    """Returns the parameters, unless SQLite would store NULL in place of one. `sqlite3` refuses all else that it cannot store."""
    for value in values.values() if isinstance(values, dict) else values if hasattr(values, "__len__") else ():
        if isinstance(value, float) and math.isnan(value):
            raise _sqlite_error("DataError", "SQLite cannot hold NaN")
    return values


@lru_cache
def _cursor_class(factory: Any = None) -> Any:
    """`sqlite3` is imported only if a contract uses it. `factory` is a contract's own subclass of `sqlite3.Cursor`."""
    import sqlite3

    if factory is not None:
        if not (isinstance(factory, type) and issubclass(factory, sqlite3.Cursor)):
            raise TypeError("the factory of a cursor must be a subclass of sqlite3.Cursor")
        guarded = _cursor_class()
        return guarded if factory is sqlite3.Cursor else type(factory.__name__, (factory, guarded), {})

    plan_of = lru_cache(maxsize=256)(_Plan)
    execute, execute_many = sqlite3.Cursor.execute, sqlite3.Cursor.executemany

    class Cursor(sqlite3.Cursor):
        """Sends each statement through its request's session."""

        _hp_handle: Any
        _hp_session: _Session

        @property
        def connection(self) -> sqlite3.Connection:
            return self._hp_handle

        def execute(self, sql: str, values: Any = (), /) -> Cursor:
            # This is `_hp_run` without the steps that do nothing for a plain statement.
            if type(values) is tuple:
                for value in values:
                    if isinstance(value, float):
                        _check_values((value,))
            else:
                _check_values(values)
            handle, session = self._hp_handle, self._hp_session
            if type(sql) is not str or len(sql) >= _KEPT_SQL_LENGTH or session.has_ended or not (plan := plan_of(sql)).is_plain:
                return self._hp_run(execute, sql, values)
            db = session.link.db
            if db.in_transaction and (
                plan.kind == "query" or (not handle._knows_pool and session.before_plain_change(handle._level is not None))
            ):
                handle._is_used, db.text_factory = True, handle.text_factory
            else:
                handle._prepare(plan)
            try:
                execute(self, plan.sql, values)
            except BaseException as error:
                session.after_error(plan, error)
                raise
            return self

        def executemany(self, sql: str, rows: Iterable[Any], /) -> Cursor:
            return self._hp_run(execute_many, sql, map(_check_values, rows))

        def executescript(self, script: str, /) -> Cursor:
            session = self._hp_handle._enter()
            if session.link.use == "migration":
                _check_sql_of_step(script)
            # As in `sqlite3`, a script first commits. Changes without a BEGIN stay open to `rollback()`.
            if session.BEGUN in session.savepoints:
                self._hp_handle.commit()
            # The script may define a rule with ROLLBACK after its first change.
            if "rollback" in script.lower():
                session.isolate()
            for sql in _statements_of(script):
                sqlite3.Cursor.fetchall(self._hp_run(execute, sql, ()))
            return self

        def _hp_run(self, run: Callable[..., object], sql: str, values: object) -> Cursor:
            if not isinstance(sql, str):
                raise TypeError("the SQL must be a string")
            handle, session = self._hp_handle, self._hp_session
            if session.has_ended:
                raise sqlite3.ProgrammingError("Cannot operate on a closed cursor: its request has ended.")
            if session.link.use == "migration":
                _check_sql_of_step(sql)
            plan = plan_of(sql) if len(sql) < _KEPT_SQL_LENGTH else _Plan(sql)
            if (plan.kind == "setting" or plan.kind in plan.CONTROLS) and self.description:
                # This drops the rows of the last statement. For an empty one, `sqlite3` would repeat the last error.
                execute(self, "PRAGMA hp_nothing")
            if not handle._prepare(plan):
                return self
            try:
                run(self, session.link.admit(plan), values)
            except BaseException as error:
                session.after_error(plan, error)
                raise
            if plan.kind == "attach":
                session.check_attached()
            elif plan.kind == "define":
                session.after_definition()
            return self

    return Cursor
