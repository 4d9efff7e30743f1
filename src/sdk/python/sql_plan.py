"""Classifies an SQL statement before SQLite runs it. The resulting `_Plan` is unrelated to a query plan.

All requests of a ledger share one connection and one transaction, so no statement may end that transaction or affect a
later request. For example, COMMIT is left to the session to emulate, and `INSERT OR ROLLBACK` becomes `OR ABORT`.
"""

import re
from collections.abc import Iterator

# These patterns read SQL as SQLite's tokenizer does. `re` compiles them at their first use.
_SQL_COMMENT = r"--[^\n]*|/\*[\s\S]*?(?:\*/|\Z)"
_SQL_QUOTED = r"""(?:'[^']*'?)+|(?:"[^"]*"?)+|(?:`[^`]*`?)+|\[[^\]]*\]?"""
_SQL_LETTER = r"(?:[\w$]|[^\x00-\x7f])"
_SQL_TOKEN = rf"([ \t\n\v\f\r\ufeff]+|{_SQL_COMMENT})|{_SQL_QUOTED}|[$@:#]?{_SQL_LETTER}+|[\s\S]"


class _Plan:
    """What to do for a statement.

    SQLite runs `sql` for the kinds "query", "write", "define" and "attach". The library itself performs a "setting" and the
    kinds in `CONTROLS`.
    """

    CONTROLS = ("begin", "commit", "rollback", "savepoint", "release", "rollback to")
    # Matches a statement in which each name is `?`. It has a group for each of the controls.
    CONTROL = (
        r"(?:(begin)(?: deferred| immediate| exclusive)?|(commit|end)|(rollback))(?: transaction(?: \?)?)?"
        r"|(savepoint) \?|(release)(?: savepoint)? \?|(rollback)(?: transaction(?: \?)?)? to(?: savepoint)? \?"
    )
    QUERY_PRAGMAS = r"foreign_key_(check|list)|index_(x?info|list)|(integrity|quick)_check|table_(x?info|list)"
    # These change what statements do. All others concern the file, the log or memory, and stay as the library has set them.
    SETTING_PRAGMAS = (
        "analysis_limit|auto_vacuum|automatic_index|case_sensitive_like|count_changes|defer_foreign_keys|foreign_keys"
        "|full_column_names|ignore_check_constraints|legacy_alter_table|query_only|read_uncommitted|recursive_triggers"
        "|reverse_unordered_selects|short_column_names|trusted_schema|writable_schema"
    )

    # These change the connection even in a query. SQLite registers the table of a pragma at its first use.
    DIRTYING_NAMES = "fts3_tokenizer|hp_counters"
    NOT_ROUTINE = f"pragma_|{DIRTYING_NAMES}"
    LOOKS_BACK = r"\b(?:sqlite_stmt|pragma_optimize|pragma_data_version)\b"
    # A definition is routine only as long as it changes nothing, which the session checks.
    ROUTINE = r"(?:(?:explain query plan )?(?:select|values|with|insert|replace|update|delete)|create (?:\w+ ){1,2}if not exists)\b"

    # It is known to leave only its compiled form in the connection. After any other, the connection is not kept.
    is_routine = False
    # It is a routine query or change of rows, so nothing but its kind matters before it runs.
    is_plain = False
    # A table in it that would show what the connection has done before.
    looks_back = ""
    # The name of a savepoint or a pragma, and whether the pragma is switched on.
    name, is_on = "", False
    # The statement leaves something in the connection that a rollback does not remove.
    makes_dirty = False
    # It defines a rule that rolls back the transaction.
    defines_rollback = False
    # It defines a table with AUTOINCREMENT.
    defines_sequence = False
    # It had the clause `OR ROLLBACK`, which `sql` has lost.
    or_rollback = False

    def __init__(self, sql: str) -> None:
        self.sql = sql
        lower = sql.lower()
        has_special = any(word in lower for word in ("rollback", "pragma_", "sqlite_stmt", *self.DIRTYING_NAMES.split("|")))
        if lower[:7] in ("select ", "insert ", "update ", "delete ") and not has_special:
            self.kind = "query" if lower[:7] == "select " else "write"
            self.is_routine = self.is_plain = True
            return
        tokens = [token for token in re.finditer(_SQL_TOKEN, sql) if token[1] is None]
        while tokens and tokens[-1][0] == ";":
            tokens.pop()
        while tokens and tokens[0][0] == ";":
            del tokens[0]
        words = [token[0].lower() for token in tokens] or ["select"]
        if words[0] == "explain" and "pragma" in words[1:4:2]:
            raise _sqlite_error("NotSupportedError", "ledger.db cannot explain a pragma, because SQLite would also apply it")
        if words[0] not in ("pragma", "end", *self.CONTROLS):
            self._read_ordinary(tokens, words)
            self.is_routine = bool(re.match(self.ROUTINE, " ".join(words[:6])))
            if has_special:
                self.is_routine &= not re.search(self.NOT_ROUTINE, lower)
                self.makes_dirty |= bool(re.search(self.DIRTYING_NAMES, lower))
                self.looks_back = self._find_look_back(words)
            self.is_plain = self.is_routine and not has_special and self.kind != "define"
        elif ";" in words:
            raise _sqlite_error("ProgrammingError", "You can only execute one statement at a time.")
        elif words[0] == "pragma":
            self._read_pragma(words)
        else:
            self._read_control(words)

    def _read_ordinary(self, tokens: list[re.Match[str]], words: list[str]) -> None:
        verb = words[0]
        rollbacks = [at for at, word in enumerate(words) if word == "rollback"]
        self.makes_dirty = verb in ("attach", "analyze")
        if verb in ("create", "alter", "drop"):
            self.kind = "define"
            self.defines_rollback = any(words[at - 1] in ("conflict", "or", "(") for at in rollbacks)
            self.defines_sequence = "autoincrement" in words
        elif verb in ("select", "values", "explain") or (verb == "with" and {"into", "update", "delete"}.isdisjoint(words)):
            self.kind = "query"
        else:
            self.kind = "attach" if verb == "attach" else "write"
            for at in reversed(rollbacks):
                if words[at - 2 : at] in (["insert", "or"], ["update", "or"]):
                    self.or_rollback = True
                    self.sql = f"{self.sql[: tokens[at].start()]}ABORT{self.sql[tokens[at].end() :]}"

    def _find_look_back(self, words: list[str]) -> str:
        """A definition is searched whole, because the arguments of a virtual table hold names inside of text."""
        has_tables = False
        for at, word in enumerate(words):
            has_tables |= word in ("from", "in")
            if found := re.search(self.LOOKS_BACK, word):
                # SQLite takes text for a name where only a name can stand.
                is_name = word[0] != "'" or (has_tables and words[at - 1] in ("from", "join", "in", ".", ",", "("))
                if self.kind == "define" or (is_name and _unquote(word) == found[0]):
                    return found[0]
        return ""

    def _read_control(self, words: list[str]) -> None:
        shape = words[:1]
        for at, word in enumerate(words[1:], 1):
            is_last_name = at == len(words) - 1 and words[at - 1] in ("savepoint", "release", "to")
            is_keyword = not is_last_name and word in ("deferred", "immediate", "exclusive", "transaction", "to", "savepoint")
            shape.append(word if is_keyword else "?" if re.match(r"""[a-z_'"`\[]|[^\x00-\x7f]""", word) else "!")
        match = re.fullmatch(self.CONTROL, " ".join(shape))
        if match is None or match.lastindex is None:
            raise _sqlite_error("OperationalError", f"syntax error in: {self.sql}")
        self.kind, self.name = self.CONTROLS[match.lastindex - 1], _unquote(words[-1])

    def _read_pragma(self, words: list[str]) -> None:
        at = 3 if words[2:3] == ["."] else 1
        name, _, value, *_ = [*map(_unquote, words[at:]), "", "", ""]
        self.kind, self.name, has_value = "query", name, len(words) > at + 2
        if name == "wal_checkpoint":
            self.sql = "SELECT 0 AS busy, -1 AS log, -1 AS checkpointed"
        elif name == "data_version":
            # SQLite's own number tells how long the connection has been open.
            self.sql = "SELECT 1 AS data_version"
        elif name in ("incremental_vacuum", "optimize") or (has_value and name in ("application_id", "user_version")):
            # The temporary database has these numbers too.
            self.kind, self.makes_dirty = "write", name == "optimize" or (at == 3 and _unquote(words[1]) != "main")
        elif has_value and re.fullmatch(self.SETTING_PRAGMAS, name):
            self.kind, self.is_on = "setting", bool(re.fullmatch(r"on|yes|true|\+|0*[1-9]\d*", value))
        elif has_value and not re.fullmatch(self.QUERY_PRAGMAS, name):
            self.sql = f"PRAGMA {''.join(words[1 : at + 1])}"
        self.is_routine = self.kind == "query"


def _unquote(word: str) -> str:
    return word[1:-1] if word[0] in "'\"`[" else word


def _sqlite_error(kind: str, message: str) -> Exception:
    import sqlite3

    return getattr(sqlite3, kind)(message)


def _statements_of(script: str) -> Iterator[str]:
    import sqlite3

    start = 0
    for match in re.finditer(f"{_SQL_COMMENT}|{_SQL_QUOTED}|(;)", script):
        # A semicolon in a trigger does not end it.
        if match[1] and sqlite3.complete_statement(statement := script[start : match.end()].lstrip("\ufeff \t\r\n")):
            yield statement
            start = match.end()
    if script[start:].strip():
        yield script[start:]
