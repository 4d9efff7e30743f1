"""One request's use of the SQLite connection.

A ledger is one transaction, and each request runs inside the savepoint `hp_0`, so that a failed request can be undone
alone. The request's own transactions are emulated with the nested savepoints `hp_1`, `hp_2` and so on.

No request may undo the changes of an earlier one. Before SQL that could roll back the whole transaction, the session
therefore commits the earlier requests (`isolate`), or refuses the write if it is too late for that.
"""

import weakref
from collections.abc import Callable

from .link import _Link
from .sql_plan import _Plan, _sqlite_error

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


class _Session:
    LOST = "SQLite has rolled back all changes of this request, which therefore fails"
    ALL_LOST = "SQLite has rolled back the ledger's transaction, as it does when the disk or memory is full"
    LEFT_OPEN = "the request has ended inside a transaction of its own: commit it or roll it back"
    POOL_UNDID = "SQLAlchemy has rolled back a change that was made on ledger.db during its transaction: commit or close the session first"
    TOO_LATE = "do this in a migration, or before the first change of the request"
    FIND_SECOND_NAME = (
        "SELECT name FROM pragma_database_list WHERE seq > 1 AND file <> '' AND file = (SELECT file FROM pragma_database_list WHERE seq = 0)"
    )
    FIND_RULE = "SELECT 1 FROM {}.sqlite_master WHERE sql LIKE '%rollback%'"
    # These stand in the list of savepoints for BEGIN, and for the transaction that `sqlite3` begins at a change.
    BEGUN, IMPLICIT = 1, 2

    def __init__(self, link: _Link) -> None:
        link.begin_request()
        self.link = link
        # The cursors and blobs, and the number at which those that are gone leave the list.
        self._resources: list[weakref.ref[Any]] = []
        self._sweep_at = 1000
        # These take back the contract's hooks when the request ends.
        self.cleanups: dict[object, Callable[[], object]] = {}
        # What the savepoints `hp_1`, `hp_2` and so on stand for: a name of the contract, one of the constants, or a `with` block.
        self.savepoints: list[object] = []
        # The connection of a pool that has begun the open transaction, or None if `ledger.db` itself has.
        self.owner: object = None
        self.has_ended = self.has_written = self._may_roll_back = self._checks_keys = False
        # True if `ledger.db` itself has taken part in a pool's open transaction, and if the pool has rolled that back.
        self.is_joined = self.has_lost_change = False
        # The schema's version before the request's first definition.
        self._old_schema: object = None
        # True if the request has defined or attached something that `_review_schemas` has not seen.
        self._has_unreviewed_schema = False

    def track(self, resource: Any) -> Any:
        """Closes it when the request ends. A half-read cursor would keep SQLite from ending the request."""
        if len(self._resources) == self._sweep_at:
            self._resources = [each for each in self._resources if each() is not None]
            self._sweep_at = 2 * len(self._resources) + 1000
        self._resources.append(weakref.ref(resource))
        return resource

    def check_alive(self) -> None:
        if not self.link.db.in_transaction:
            raise _sqlite_error("OperationalError", self.LOST)

    def before_plain_change(self, begins: bool) -> bool:
        """Does the work of `claim(None)`, of the implicit transaction if it `begins`, and of `before`, in the usual case.

        Returns False, and does nothing, if one of those might have to refuse the change or to note more. The caller has
        checked that SQLite's transaction is alive.
        """
        if self._has_unreviewed_schema or self._may_roll_back or self.owner is not None:
            return False
        if not self.savepoints:
            self.is_joined = False
            if begins:
                self.link.run("SAVEPOINT hp_1")
                self.savepoints.append(_Session.IMPLICIT)
        self.has_written = self.link.has_counted = True
        return True

    def before(self, plan: _Plan) -> None:
        """Call this before SQLite runs a statement, and `after_error` if that fails."""
        link = self.link
        self.check_alive()
        link.is_dirty |= plan.makes_dirty
        # The other database may have a rule with ROLLBACK.
        if plan.kind == "attach":
            self.isolate()
            self._has_unreviewed_schema = True
        if plan.kind in ("query", "attach"):
            return
        if plan.defines_rollback:
            self.expect_rollback()
        if plan.kind == "write" and self._has_unreviewed_schema and link.is_shared:
            self._review_schemas()
        if self._may_roll_back and link.is_shared and plan.kind != "define":
            raise _sqlite_error("OperationalError", f"a request cannot write on after it has set up a rollback: {self.TOO_LATE}")
        if plan.kind == "define" and self._old_schema is None:
            self._old_schema = link.schema_version()
        self._has_unreviewed_schema |= plan.defines_sequence
        self.has_written = link.has_counted = True

    def _review_schemas(self) -> None:
        """Keeps a new sequence, or a rule of an attached database, from rolling back the changes of earlier requests."""
        link = self.link
        # `CREATE TABLE IF NOT EXISTS` mostly changes nothing.
        if link.is_dirty or self._old_schema != link.schema_version():
            for schema in link.schemas():
                self._may_roll_back |= bool(link.ask(self.FIND_RULE.format(schema)))
                link.guard_sequences(schema)
        self._has_unreviewed_schema = False

    def after_definition(self) -> None:
        """A rollback restores the schema, but leaves the statements that were compiled for the other one."""
        self.link.is_reusable = self.link.is_reusable and self._old_schema == self.link.schema_version()

    def after_error(self, plan: _Plan, error: BaseException) -> None:
        self.link.is_reusable &= plan.kind != "define"
        if not self.link.db.in_transaction:
            self.savepoints.clear()
        elif plan.or_rollback and self.savepoints and str(error).startswith(("UNIQUE con", "NOT NULL con", "CHECK con")):
            self.end(1, False)

    def check_attached(self) -> None:
        """Under a second name, the database would lock itself."""
        for name in self.link.ask(self.FIND_SECOND_NAME):
            self.link.run("DETACH ?", name)
            raise _sqlite_error("OperationalError", "ledger.db cannot attach its own file")

    def claim(self, owner: object) -> None:
        """Prepares for a change. A pool's connection must not roll back what others have written."""
        if owner is not None and owner is not self.owner and self.savepoints:
            if self.owner is not None or self.savepoints != [self.IMPLICIT]:
                raise _sqlite_error("OperationalError", "database is locked: another connection of this request is in a transaction")
            self.end(1, True)
        if not self.savepoints:
            self.owner, self.is_joined = owner, False
        self.is_joined |= owner is not self.owner

    def push(self, meaning: object) -> None:
        self.check_alive()
        self.link.run(f"SAVEPOINT hp_{len(self.savepoints) + 1}")
        self.savepoints.append(meaning)

    def end(self, depth: int, is_kept: bool) -> None:
        if not is_kept:
            self.link.run(f"ROLLBACK TO hp_{depth}")
        self.link.run(f"RELEASE hp_{depth}")
        del self.savepoints[depth - 1 :]

    def commit(self) -> None:
        try:
            self.end(1, True)
        except self.link.db.OperationalError as error:
            # A cursor may still hold the rows of a RETURNING. The savepoint is then released with the request's.
            if "in progress" not in str(error):
                raise
            self.savepoints.clear()

    def control(self, kind: str, name: str) -> None:
        savepoints = self.savepoints
        if not self.link.db.in_transaction and kind == "rollback":
            return
        self.check_alive()
        if kind == "begin":
            if any(each == self.BEGUN or isinstance(each, str) for each in savepoints):
                raise _sqlite_error("OperationalError", "cannot start a transaction within a transaction")
            if savepoints:
                self.end(1, True)
            self.push(self.BEGUN)
        elif kind == "savepoint":
            self.push(name)
        elif kind in ("commit", "rollback"):
            if not savepoints:
                raise _sqlite_error("OperationalError", f"cannot {kind} - no transaction is active")
            self.end(1, kind == "commit")
        elif name not in savepoints:
            raise _sqlite_error("OperationalError", f"no such savepoint: {name}")
        else:
            depth = len(savepoints) - savepoints[::-1].index(name)
            self.link.run(f"{kind} hp_{depth}")
            del savepoints[depth - 1 if kind == "release" else depth :]

    def set(self, plan: _Plan) -> None:
        link, name = self.link, plan.name
        self.check_alive()
        if name == "foreign_keys":
            return None if plan.is_on else self._suspend_keys()
        if (name == "auto_vacuum" and link.use != "migration") or (name == "query_only" and link.use == "read"):
            return
        if name == "writable_schema" and plan.is_on and link.use != "migration":
            raise _sqlite_error("OperationalError", "only a migration can use PRAGMA writable_schema")
        # Switching it off would forget the violations that SQLite has counted so far.
        if name == "defer_foreign_keys" and not plan.is_on:
            return
        link.is_dirty = True
        # The output of `.dump` writes virtual tables into the schema, which SQLite must then read again.
        link.ask("PRAGMA writable_schema = RESET" if name == "writable_schema" and not plan.is_on else plan.sql)

    def _suspend_keys(self) -> None:
        """As in SQLite, the pragma does nothing inside a transaction."""
        if self.link.use != "ledger" or self.BEGUN in self.savepoints or self._checks_keys:
            return
        if self.has_written:
            raise _sqlite_error("OperationalError", f"it is too late for PRAGMA foreign_keys = OFF: {self.TOO_LATE}")
        self.link.is_dirty = self._checks_keys = True
        self._restart("PRAGMA foreign_keys = OFF")

    def expect_rollback(self) -> None:
        self.isolate()
        self._may_roll_back = True

    def isolate(self) -> None:
        """Commits the earlier requests, unless this one has changes that would be committed with them."""
        if self.link.is_shared and not self.has_written:
            self._restart("")

    def _restart(self, between: str) -> None:
        self.link.commit_and_begin(between)
        for depth in range(len(self.savepoints) + 1):
            self.link.run(f"SAVEPOINT hp_{depth}")

    def confirm(self) -> None:
        """The last step of a request that has gone well. Raises an error if its changes cannot be kept."""
        link = self.link
        self._clean_up()
        self.check_alive()
        if self.savepoints and (self.savepoints[0] == self.BEGUN or self.owner is not None):
            raise RuntimeError(self.LEFT_OPEN)
        if self.has_lost_change:
            raise RuntimeError(self.POOL_UNDID)
        if self._checks_keys and (orphan := link.find_orphan()):
            raise RuntimeError(f"the request leaves {orphan}")
        link.is_dirty |= self._old_schema is not None and self._old_schema != link.schema_version()
        # A commit checks deferred keys. If it fails, the transaction and its savepoints stay.
        if link.use == "ledger" and (link.commits_each or link.is_dirty):
            link.commit_and_begin()
        else:
            link.run("RELEASE hp_0")
            link.is_shared |= self.has_written and link.use == "ledger"

    def undo(self) -> None:
        """Undoes the request. Raises an error if the changes of earlier requests are gone too."""
        link = self.link
        self._clean_up()
        if not link.db.in_transaction and link.is_shared:
            raise RuntimeError(self.ALL_LOST)
        if not link.db.in_transaction:
            link.run("BEGIN")
        else:
            for sql in ("ROLLBACK", "BEGIN") if link.commits_each else ("ROLLBACK TO hp_0", "RELEASE hp_0"):
                link.run(sql)
        if link.is_dirty and link.use == "ledger":
            link.commit_and_begin()

    def _clean_up(self) -> None:
        self.has_ended = True
        while self._resources:
            if (resource := self._resources.pop()()) is not None:
                resource.close()
        while self.cleanups:
            self.cleanups.popitem()[1]()
