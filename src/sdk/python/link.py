"""Wraps one connection of `sqlite3`, which requests share and a resident program keeps from ledger to ledger.

Sharing must not be observable: a node whose program has just restarted must compute the same answers and the same file
as any other. A request that changes the connection beyond what a rollback undoes makes it "dirty", and the next request
gets a new one. SQLite's counters are reset between requests, and SQL that would reveal the connection's history is
refused. protocols/key-value.md lists the conditions under "Keeping the connection".
"""

import time

from .sql_plan import _Plan, _sqlite_error

TYPE_CHECKING = False
if TYPE_CHECKING:
    import sqlite3
    from typing import Any


class _Link:
    # Such a schema lets a request roll back the transaction, or keep it from committing.
    FIND_RISK = "SELECT 1 FROM sqlite_master WHERE sql LIKE '%rollback%' OR sql LIKE '%deferred%'"
    # A view or a trigger with these words may reach the connection's past, and no statement's text would show it.
    FIND_LOOK_BACK = (
        "SELECT 1 FROM sqlite_master WHERE sql LIKE '%pragma!_%' ESCAPE '!' OR sql LIKE '%sqlite_stmt%' OR sql LIKE '%fts3_tokenizer%'"
    )
    # With these, the file's bytes would depend on what the connection has done before: protocols/key-value.md of hp-p2p.
    FIND_MEMORY = (
        "SELECT 1 FROM sqlite_master WHERE type = 'table' AND (rootpage = 0 OR name LIKE 'sqlite_stat_' OR sql LIKE '%without%rowid%')"
    )
    FIND_SEQUENCES = "SELECT name FROM {}.sqlite_master WHERE type = 'table' AND rootpage > 0 AND sql LIKE '%autoincrement%'"
    # When AUTOINCREMENT runs out of numbers, SQLite rolls back the whole transaction, unless the statement has a journal of
    # its own. A trigger that might abort gives it one.
    GUARD = "CREATE TEMP TRIGGER hp_guard_{} AFTER INSERT ON {}.{} WHEN 0 BEGIN SELECT RAISE(ABORT, ''); END"

    def __init__(self, db: sqlite3.Connection, use: str, seconds: int) -> None:
        """`use` is "ledger", "migration" or "read"."""
        self.db, self.use, self.run = db, use, db.cursor().execute
        # True if a request has left something behind that only closing the connection removes.
        self.is_dirty = False
        # True if the transaction holds changes of earlier requests.
        self.is_shared = False
        # True if `changes()` and `last_insert_rowid()` must be reset before the next request.
        self.has_counted = False
        self._earlier_changes = self._guards = 0
        # Identifies the file as the last ledger left it, if the connection was kept.
        self.left_file: object = None
        self._now = ""
        db.create_function("current_date", 0, lambda: self._now[:10])
        db.create_function("current_time", 0, lambda: self._now[11:])
        db.create_function("current_timestamp", 0, lambda: self._now)
        db.create_function("total_changes", 0, self.total_changes)
        if use == "read":
            # The last pragma opens the temporary database, which an earlier read might have done.
            db.executescript("PRAGMA temp_store = MEMORY; PRAGMA query_only = ON; PRAGMA temp.user_version")
        else:
            self.run(f"PRAGMA foreign_keys = {'ON' if use == 'ledger' else 'OFF'}")
        # True if each request is committed separately, because it could otherwise roll back the earlier ones.
        self.commits_each = use == "ledger" and bool(self.ask(self.FIND_RISK))
        has_memory = use == "migration" or (use == "ledger" and self.ask(self.FIND_MEMORY))
        # True if the schema lets the connection serve several ledgers or reads.
        self.is_plain = not has_memory and not self.ask(self.FIND_LOOK_BACK)
        # False if the connection must not outlast its execution.
        self.is_reusable = self.is_plain
        if use == "ledger":
            self.run("CREATE TEMP TABLE hp_counters(unused)")
            # A kept connection has this row too.
            self.run("INSERT INTO hp_counters(rowid) VALUES (0)")
            self.has_counted = True
            self.guard_sequences("main")
        self.begin(seconds)

    def begin(self, seconds: int) -> None:
        self._now, self.is_shared = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(seconds)), False
        if self.use != "read":
            # The query opens the log. New and kept connections then start alike, with no page in their cache.
            self.ask("PRAGMA main.schema_version")
            self.run("PRAGMA shrink_memory")
        self.run("BEGIN")

    def admit(self, plan: _Plan) -> str:
        """Returns the text to run. A new connection refuses the same as a kept one, so that all nodes agree."""
        if self.is_plain and plan.looks_back:
            reason = "because it tells how long this node's program has run"
            raise _sqlite_error("NotSupportedError", f"ledger.db cannot use {plan.looks_back} here, {reason}")
        self.is_reusable &= plan.is_routine
        # `PRAGMA optimize` goes by all queries that the connection has seen.
        if self.is_plain and plan.name == "optimize":
            return "PRAGMA optimize(0)" if self.use == "read" else "ANALYZE main.sqlite_master"
        return plan.sql

    def guard_sequences(self, schema: str) -> None:
        """`schema` is quoted. A second guard on a table does no harm."""
        for (name,) in self.ask(self.FIND_SEQUENCES.format(schema)):
            self._guards += 1
            self.run(self.GUARD.format(self._guards, schema, _quote(name)))

    def schemas(self) -> list[str]:
        return [_quote(name) for _, name, _ in self.ask("PRAGMA database_list")]

    def ask(self, sql: str) -> list[Any]:
        self.db.text_factory = str
        return self.run(sql).fetchall()

    def total_changes(self) -> int:
        return self.db.total_changes - self._earlier_changes

    def schema_version(self) -> object:
        return self.ask("PRAGMA main.schema_version"), self.ask("PRAGMA temp.schema_version")

    def find_orphan(self) -> str | None:
        rows = self.ask('SELECT "table", parent FROM pragma_foreign_key_check LIMIT 1')
        return "a row of {} without its {}".format(*rows[0]) if rows else None

    def begin_request(self) -> None:
        if self.has_counted and self.use == "ledger":
            # SQL has no other way to set `last_insert_rowid()` and `changes()` to 0.
            if self.run("DELETE FROM temp.hp_counters WHERE 0").lastrowid != 0:
                self.run("REPLACE INTO temp.hp_counters(rowid) VALUES (0)")
                self.run("DELETE FROM temp.hp_counters WHERE 0")
            self._earlier_changes, self.has_counted = self.db.total_changes, False
        self.run("SAVEPOINT hp_0")

    def commit_and_begin(self, between: str = "") -> None:
        """`between` is a statement that works only outside of a transaction."""
        for sql in filter(None, ("COMMIT", between, "BEGIN")):
            self.run(sql)
        self.is_shared = False


def _quote(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'
