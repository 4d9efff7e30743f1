"""The hp-p2p contract library for Python 3.8 or later. This file has no dependencies and may be copied (MIT licence).

    serve(lambda request, ledger: f"{request.text} at {ledger.time}")

docs/contracts.md of hp-p2p is the manual, and protocols/messages.md has the formats.
"""

# A contract may start anew for each ledger, so rarely used modules are imported where they are needed.
from __future__ import annotations

import errno
import faulthandler
import json
import os
import re
import sys
import time
from bisect import bisect_left
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Iterator, Sequence

TYPE_CHECKING = False
if TYPE_CHECKING:
    import sqlite3

__all__ = ["Ledger", "Limits", "Refusal", "Request", "serve"]


class Limits:
    """The library keeps a ledger within these limits, so that only the request that would exceed one fails.

    They are a network's defaults. If your network has other limits, set the attributes before you call `serve`.
    """

    user_messages = 4096  # The most messages of one user in a ledger. The rest are dropped, with one error.
    user_output_bytes = 8 << 20  # The most bytes that one user gets in a ledger. Answers may fill 7/8, and `send` 3/4.
    output_bytes = 32 << 20  # The same for all users together, events included.
    events = 65536  # The most events in a ledger.
    event_bytes = 65536  # The most bytes of one event, with its topic.
    all_event_bytes = 4 << 20  # The most bytes of all events in a ledger.
    party_messages = 4096  # The most messages that one node sends on the party line in a ledger.
    party_message_bytes = 131072  # The most bytes of one message on the party line.
    party_bytes = 4 << 20  # The most bytes that one node sends on the party line in a ledger.
    party_wait_seconds = 15.0  # How long a ledger may wait on the party line in all: half of an execution's time.


class Refusal(Exception):
    """Raise a `Refusal` to fail a request and tell the user why.

    Any other error fails the request too, but its text goes only to the contract's log, because it may differ between nodes.
    """


_ENCODER = json.JSONEncoder(sort_keys=True, separators=(",", ":"), ensure_ascii=False, allow_nan=False)


def _to_json(value: object) -> bytes:
    return b"%d" % value if type(value) is int else _ENCODER.encode(value).encode(errors="backslashreplace")


def _refuse_coroutine(result: object) -> object:
    if hasattr(result, "__await__"):
        raise TypeError("nothing awaits this function: define it without `async`, and use asyncio.run inside")
    return result


# Runtimes give up on deep JSON at different depths, so a user could otherwise make the nodes' results differ.
_JSON_DEPTH_MAX = 128


def _is_too_deep(data: bytes) -> bool:
    if data.count(b"[") + data.count(b"{") <= _JSON_DEPTH_MAX:
        return False
    depth, quoted, characters = 0, False, iter(data.decode("latin1"))
    for character in characters:
        if character == "\\":
            next(characters, None)
        elif character == '"':
            quoted = not quoted
        elif not quoted and character in "[]{}":
            depth += 1 if character in "[{" else -1
            if depth > _JSON_DEPTH_MAX:
                return True
    return False


def _parse_json(data: bytes) -> object:
    try:
        # NaN and Infinity are not JSON, and `int` rejects them.
        return json.loads(data.decode(errors="replace"), parse_constant=int)
    except (ValueError, RecursionError):
        raise Refusal("the message is not JSON") from None


class Request:
    """One message of a user."""

    def __init__(self, user: str, data: bytes, read_only: bool) -> None:
        self.user: str = user  # The user's public key, as 64 hex digits.
        self.bytes: bytes = data  # The message as the user sent it.
        self.text: str = data.decode(errors="replace")  # The message, decoded as UTF-8.
        self.read_only: bool = read_only  # True in a read, which runs on one node and cannot change the state.

    def json(self) -> object:
        """Parses the message. Raises a `Refusal` if it is not JSON, or is nested more than 128 deep."""
        if _is_too_deep(self.bytes):
            raise Refusal("the message is nested too deeply")
        return _parse_json(self.bytes)


# The store consists of sorted lists of lines `<key>\t<value>`. A stored key ends with its tab, which sorts before every
# byte of a key. protocols/key-value.md of hp-p2p has the format.
_CONTROL = re.compile(rb"[\x00-\x1f]")


def _stored_key_of(data: bytes) -> bytes:
    """Control characters are escaped in a way that keeps the order of keys."""
    if _CONTROL.search(data):
        data = _CONTROL.sub(lambda match: bytes([0x1F, match[0][0] + 64]), data)
    return data + b"\t"


def _text_of_key(key: bytes) -> str:
    if b"\x1f" in key:
        key = re.sub(rb"\x1f(.)", lambda match: bytes([match[1][0] - 64]), key)
    return key[:-1].decode()


def _key_of_line(line: bytes) -> bytes:
    return line[: line.index(9) + 1]


def _bytes_of(lines: list[bytes]) -> int:
    return len(lines) + sum(map(len, lines))


def _merge(lines: list[bytes], changes: list[bytes]) -> list[bytes]:
    """Each change replaces the line with its key, or is put in its place."""
    merged: list[bytes] = []
    start, count = 0, len(lines)
    for change in changes:
        key = change[: change.index(9) + 1]
        end = bisect_left(lines, key, start)
        merged += lines[start:end]
        merged.append(change)
        start = end + 1 if end < count and lines[end].startswith(key) else end
    return merged + lines[start:]


def _group(lines: list[bytes], children: list[bytes]) -> list[list[bytes]]:
    """The lines that belong to each of the children."""
    cuts = [0, *(bisect_left(lines, _key_of_line(child)) for child in children[1:]), len(lines)]
    return [lines[start:end] for start, end in zip(cuts, cuts[1:])]


def _divide_up(dividend: int, divisor: int) -> int:
    return -(-dividend // divisor)


class _Tree:
    """A B-epsilon tree of small files: changes wait in inner nodes, and move down in batches.

    A node is a pair of lists. The first has a line for each child, with its lowest key and the name of its file. The
    second has the values, where a line that ends with a tab marks a deleted key.
    """

    DIR, ROOT, FORMAT = b"state/kv.tree/", b"state/kv.tree/root", b"kv1 "
    BUFFER_BYTES, LEAF_BYTES, FANOUT = 65536, 131072, 16
    # A deletion's mark has a tab for this many bytes of the value, so that marks move down soon where they free much.
    BYTES_PER_MARK = 4
    CACHE_BYTES, LINE_OVERHEAD, LOADS_PER_SWEEP = 96 << 20, 48, 32

    def __init__(self) -> None:
        # Only the root's file ever changes, and no name is used twice. So the cache stays true from ledger to ledger.
        self._cache: dict[bytes, tuple[tuple, int]] = {}
        self._cached_bytes = self._loads = self._next_name = 0
        self._root: tuple | None = None

    def refresh(self) -> None:
        """Another process may have changed the tree."""
        self._root = None

    def get(self, key: bytes) -> bytes:
        """Returns no bytes for a key that is missing."""
        children, lines = self._root or self._read_root()
        while True:
            index = bisect_left(lines, key)
            if index < len(lines) and lines[index].startswith(key):
                return b"" if lines[index][-1] == 9 else lines[index][len(key) :]
            if not children:
                return b""
            children, lines = self._load(children[bisect_left(children, key + b"~", 1) - 1])

    def lists_at(self, key: bytes) -> tuple[list[list[bytes]], bytes | None]:
        """The lists that may hold keys from `key` on, and the key from which on other lists are needed, if any."""
        children, lines = self._root or self._read_root()
        lists, end = [lines], None
        while children:
            index = bisect_left(children, key + b"~", 1)
            if index < len(children):
                end = _key_of_line(children[index])
            children, lines = self._load(children[index - 1])
            lists.append(lines)
        return lists, end

    def apply(self, changes: list[bytes]) -> None:
        """Writes sorted changes to the files."""
        changes = [change for line in changes if (change := self._mark_of(line) if line[-1] == 9 else line)]
        if not changes:
            return
        os.makedirs(self.DIR, exist_ok=True)
        nodes = self._update(self._root or self._read_root(), changes)
        while len(nodes) > 1:
            nodes = self._split_inner(self._store(nodes, b"\t"), [])
        self._root = nodes[0] if nodes else ([], [])
        # ext4 writes a file to the disk at once if it was emptied first, so the old text is overwritten instead.
        with open(os.open(self.ROOT, os.O_WRONLY | os.O_CREAT, 0o644), "wb") as file:
            file.write(b"%s%d\n%s" % (self.FORMAT, self._next_name, self._format(self._root)))
            file.truncate()

    def _mark_of(self, key: bytes) -> bytes:
        """A key that is missing needs no mark."""
        size = len(self.get(key))
        return key + b"\t" * min(size // self.BYTES_PER_MARK, self.BUFFER_BYTES) if size else b""

    def _update(self, node: tuple, changes: list[bytes]) -> list[tuple]:
        """Returns the nodes that take the place of `node`."""
        children, lines = node[0], _merge(node[1], changes)
        if children and (excess := _bytes_of(lines) - self.BUFFER_BYTES) > 0:
            groups, places = _group(lines, children), [[child] for child in children]
            for size, index in sorted((-_bytes_of(group), index) for index, group in enumerate(groups)):
                if excess <= 0:
                    break
                start, _, name = children[index].partition(b"\t")
                nodes = self._update(self._load(children[index]), groups[index])
                self._forget(name)
                os.remove(self.DIR + name)
                places[index], groups[index] = self._store(nodes, start + b"\t"), []
                excess += size
            children, lines = sum(places, []), sum(groups, [])
        return self._split_inner(children, lines) if children else self._split_leaf([line for line in lines if line[-1] != 9])

    def _split_inner(self, children: list[bytes], lines: list[bytes]) -> list[tuple]:
        size = _divide_up(len(children), _divide_up(len(children), self.FANOUT))
        groups = _group(lines, children[::size])
        return [(children[index * size : (index + 1) * size], group) for index, group in enumerate(groups)]

    def _split_leaf(self, lines: list[bytes]) -> list[tuple]:
        total = _bytes_of(lines)
        if total <= self.LEAF_BYTES:
            return [([], lines)] if lines else []
        leaves: list[tuple] = []
        size = target = _divide_up(total, _divide_up(total, self.LEAF_BYTES))
        for line in lines:
            # A large value gets a file of its own, so that its neighbours change without it.
            if size >= target or len(line) >= self.LEAF_BYTES:
                leaves.append(([], []))
                size = 0
            leaves[-1][1].append(line)
            size += len(line) + 1
        return leaves

    def _store(self, nodes: list[tuple], start: bytes) -> list[bytes]:
        """Writes new files, and returns their lines for the parent. The first one begins at `start`."""
        children: list[bytes] = []
        for node in nodes:
            name, data = b"%d" % self._next_name, self._format(node)
            self._next_name += 1
            with open(self.DIR + name, "wb") as file:
                file.write(data)
            self._remember(name, node, len(data))
            children.append((_key_of_line((node[0] or node[1])[0]) if children else start) + name)
        return children

    @staticmethod
    def _format(node: tuple) -> bytes:
        return b"\n".join([b"%d" % len(node[0]), *node[0], *node[1], b""])

    @staticmethod
    def _parse(data: bytes) -> tuple:
        lines = data.split(b"\n")
        end = 1 + int(lines[0])
        return lines[1:end], lines[end:-1]

    def _read_root(self) -> tuple:
        head, _, data = (_read_file(self.ROOT) or self.FORMAT + b"1\n0\n").partition(b"\n")
        if not head.startswith(self.FORMAT):
            raise RuntimeError("state/kv.tree/root is not of this library's format: use a newer library")
        self._next_name, self._root = int(head[len(self.FORMAT) :]), self._parse(data)
        return self._root

    def _load(self, child: bytes) -> tuple:
        name = child[child.index(9) + 1 :]
        if cached := self._cache.get(name):
            return cached[0]
        # A process that only reads is not told which files the ledgers have replaced.
        self._loads += 1
        if self._loads % self.LOADS_PER_SWEEP == 0:
            for old in [old for old in self._cache if not os.path.exists(self.DIR + old)]:
                self._forget(old)
        with open(self.DIR + name, "rb") as file:
            data = file.read()
        node = self._parse(data)
        self._remember(name, node, len(data))
        return node

    def _remember(self, name: bytes, node: tuple, size: int) -> None:
        size += self.LINE_OVERHEAD * len(node[1])
        while self._cache and self._cached_bytes + size > self.CACHE_BYTES:
            self._forget(next(iter(self._cache)))
        self._cache[name] = node, size
        self._cached_bytes += size

    def _forget(self, name: bytes) -> None:
        self._cached_bytes -= self._cache.pop(name, (None, 0))[1]


def _read_file(path: bytes) -> bytes:
    """Returns no bytes for a file that is missing."""
    try:
        with open(path, "rb") as file:
            return file.read()
    except FileNotFoundError:
        return b""


class _KeyFiles:
    """The store of one file for each key, which release 0.2 wrote and which is handy as an initial state.

    A file counts before the tree, until a ledger has moved it there.
    """

    DIR = b"state/kv/"
    # One ledger moves no more than this, so that it stays well within its time.
    MOVED_FILES, MOVED_BYTES = 10000, 32 << 20

    def __init__(self) -> None:
        self.names: dict[bytes, bytes] = {}
        for name in sorted(os.listdir(self.DIR)) if os.path.isdir(self.DIR) else []:
            if name.endswith(b".json"):
                key = re.sub(rb"%([0-7][0-9A-F])", lambda match: bytes([int(match[1], 16)]), name[: -len(".json")])
                self.names[_stored_key_of(key)] = name
        self.keys = sorted(self.names)

    def read(self, key: bytes) -> bytes:
        # People save such files with a byte order mark, indentation and line ends.
        return re.sub(rb"^\xef\xbb\xbf|[\t\r\n]", b"", _read_file(self.DIR + self.names[key]))

    def move_into(self, changes: dict[bytes, bytes]) -> None:
        """Adds some files' values to the changes, and deletes the files of all changed keys."""
        size = 0
        for key in self.keys[: self.MOVED_FILES]:
            if size >= self.MOVED_BYTES:
                break
            if key not in changes:
                changes[key] = self.read(key)
            size += len(changes[key])
        for key in self.names.keys() & changes.keys():
            os.remove(self.DIR + self.names[key])
        if self.keys and not os.listdir(self.DIR):
            os.rmdir(self.DIR)


def _key_of(text: str) -> bytes:
    if not isinstance(text, str):
        raise TypeError(f"a key must be a str, not {type(text).__name__}")
    try:
        if len(data := text.encode()) <= 250:
            return _stored_key_of(data)
    except UnicodeEncodeError:
        pass
    raise Refusal("a key must be text of at most 250 bytes")


class State:
    """JSON values by key. A key is text of at most 250 bytes. A request that fails changes nothing, and a read cannot write."""

    _SCAN_STEP = 32

    def __init__(self, tree: _Tree, read_only: bool, check_in_time: Callable[[str], None]) -> None:
        self._tree, self._read_only, self._check_in_time = tree, read_only, check_in_time
        self._files = _KeyFiles()
        # The values that this execution has set, by stored key. An empty one marks a deleted key.
        self._changes: dict[bytes, bytes] = {}
        # What the current request has replaced in the changes.
        self._undo: dict[bytes, bytes | None] = {}
        # The keys of the changes are sorted only when a scan needs them.
        self._sorted_keys: list[bytes] = []
        self._unsorted_keys: set[bytes] = set()

    def get(self, key: str, fallback: object = None) -> object:
        """Returns a copy of the key's value, or `fallback` if the key is missing. To keep a change of the copy, call `set`."""
        self._check_in_time("state.get")
        data = self._find(_key_of(key))
        return json.loads(data.decode()) if data else fallback

    def set(self, key: str, value: object) -> None:
        """Stores a value. Raises an error if JSON cannot hold it, as with a set or NaN."""
        self._check_in_time("state.set")
        self._change(key, _to_json(value))

    def delete(self, key: str) -> None:
        """Removes a key, if it exists."""
        self._check_in_time("state.delete")
        self._change(key, b"")

    def keys(self, prefix: str = "") -> list[str]:
        """Returns all keys that begin with `prefix`, sorted by their bytes. If there can be many, use `range`."""
        self._check_in_time("state.keys")
        return [_text_of_key(key) for key, _ in self._scan(prefix, "", None)]

    def range(
        self, prefix: str = "", *, start: str | None = None, end: str | None = None, limit: int = 100
    ) -> tuple[list[tuple[str, object]], str | None]:
        """Returns one page of (key, value) pairs, sorted by the keys' bytes, and the first key of the next page.

        The page has up to `limit` keys that begin with `prefix`, from `start` to before `end`. To get the next page, give
        the second result as `start`. That result is None on the last page.
        """
        self._check_in_time("state.range")
        if not isinstance(limit, int) or limit < 1:
            raise Refusal("a limit must be a whole number above 0")
        entries: list[tuple[str, object]] = []
        for key, data in self._scan(prefix, start or "", end):
            if len(entries) == limit:
                return entries, _text_of_key(key)
            entries.append((_text_of_key(key), json.loads(data.decode())))
        return entries, None

    def _find(self, key: bytes) -> bytes:
        data = self._changes.get(key)
        if data is not None:
            return data
        return self._files.read(key) if key in self._files.names else self._tree.get(key)

    def _change(self, text: str, data: bytes) -> None:
        if self._read_only:
            raise Refusal("a read cannot change the state")
        key = _key_of(text)
        before = self._changes.get(key)
        if before is None:
            self._unsorted_keys.add(key)
        self._undo.setdefault(key, before)
        self._changes[key] = data

    def _scan(self, prefix: str, start: str, end: str | None) -> Iterator[tuple[bytes, bytes]]:
        """Yields stored keys with their values. The lists only suggest keys: a lookup decides whether each one exists."""
        if self._unsorted_keys:
            self._sorted_keys, self._unsorted_keys = _merge(self._sorted_keys, sorted(self._unsorted_keys)), set()
        first, at, last = (_stored_key_of(text.encode(errors="replace")) for text in (prefix, start, end or ""))
        at, stem = max(first, at), first[:-1]
        while at is not None and at.startswith(stem):
            keys, at = self._keys_from(at)
            for key in keys:
                if not key.startswith(stem) or (end is not None and key >= last):
                    return
                if data := self._find(key):
                    yield key, data

    def _keys_from(self, at: bytes) -> tuple[list[bytes], bytes | None]:
        """All keys that any list has from `at` to before the second result."""
        (lists, end), keys = self._tree.lists_at(at), set()
        for lines in (*lists, self._sorted_keys, self._files.keys):
            index = bisect_left(lines, at)
            some = [_key_of_line(line) for line in lines[index : index + self._SCAN_STEP + 1]]
            if len(some) > self._SCAN_STEP and (end is None or some[-1] < end):
                end = some[-1]
            keys.update(some)
        return sorted(key for key in keys if end is None or key < end), end

    def _end_request(self, is_kept: bool) -> None:
        for key, data in () if is_kept else self._undo.items():
            if data is None:
                del self._changes[key]
            else:
                self._changes[key] = data
        self._undo.clear()

    def _save(self) -> None:
        self._files.move_into(self._changes)
        self._tree.apply(sorted(key + data for key, data in self._changes.items()))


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
    name = f"file:{_Transaction.FILE}" + ("?immutable=1" if read_only else "")
    is_empty = read_only and not os.path.exists(_Transaction.FILE)
    db = sqlite3.connect(":memory:" if is_empty else name, uri=True, isolation_level=None, factory=Connection)
    for function, form in (("current_date", "%Y-%m-%d"), ("current_time", "%H:%M:%S"), ("current_timestamp", "%Y-%m-%d %H:%M:%S")):
        db.create_function(function, 0, lambda form=form: time.strftime(form, time.gmtime(seconds)))
    db.executescript("PRAGMA temp_store = MEMORY;" + ("PRAGMA query_only = ON" if read_only else _Transaction.SETTINGS))
    return db


class _WriteAheadLog:
    """Collects a ledger's changes of a large database. The node then writes those pages, and has to read nothing else."""

    # A smaller file is read whole in less time than a log takes.
    FILE_BYTES_MIN = 1 << 20
    # A larger log would exceed the limits of the frame `write`.
    BYTES_MAX, PAGES_MAX = 60 << 20, 65000
    HEAD_BYTES, FRAME_HEAD_BYTES = 32, 24
    INDEX_VERSION, INDEX_BLOCK_BYTES = 3007000, 32768
    UNPROVEN = "the write-ahead log of ledger.db does not hold what SQLite has committed: leave its files alone"

    def __init__(self, database: str, header: bytes) -> None:
        self._database, self._header = database, header
        # SQLite uses a log that it finds, whatever the header says, so the file at rest needs no WAL mode.
        with open(f"{database}-wal", "wb") as file:
            file.write(bytes(self.HEAD_BYTES))

    @classmethod
    def begin(cls, database: str) -> _WriteAheadLog | None:
        if not os.path.exists(database) or os.path.getsize(database) < cls.FILE_BYTES_MIN:
            return None
        with open(database, "rb", buffering=0) as file:
            header = file.read(100)
        is_in_wal_mode = header[18] == 2
        has_journal = os.path.exists(f"{database}-wal") or os.path.exists(f"{database}-journal")
        return None if is_in_wal_mode or has_journal else cls(database, header)

    def read(self, size: int) -> tuple[int, list[tuple[int, bytes | memoryview]]] | None:
        """The last committed version of each page, or None if there are too many. `size` is what SQLite reports for the database."""
        if os.path.getsize(f"{self._database}-wal") > self.BYTES_MAX:
            return None
        with open(f"{self._database}-wal", "rb", buffering=0) as file, open(f"{self._database}-shm", "rb", buffering=0) as index:
            log = memoryview(file.read())
            numbers = self._numbers_of_frames(index.read(), bytes(log[16:24]))
        page_bytes = int.from_bytes(log[8:12], "big")
        step = self.FRAME_HEAD_BYTES + page_bytes
        end, pages = self.HEAD_BYTES + len(numbers) * step, {}
        # The last frame is a commit, which names the size of the database.
        if numbers and (end > len(log) or int.from_bytes(log[end - step + 4 : end - step + 8], "big") * page_bytes != size):
            sys.exit(self.UNPROVEN)
        for number, at in zip(numbers, range(self.HEAD_BYTES, end, step)):
            if number == 0 or int.from_bytes(log[at : at + 4], "big") != number:
                sys.exit(self.UNPROVEN)
            if number * page_bytes <= size:
                pages[(number - 1) * page_bytes] = log[at + self.FRAME_HEAD_BYTES : at + step]
        return None if len(pages) > self.PAGES_MAX else (size, list(pages.items()))

    @classmethod
    def _numbers_of_frames(cls, index: bytes, salt: bytes) -> list[int]:
        """The page number of each committed frame, by the log's index. sqlite.org/walformat.html has the format.

        The log alone cannot tell where it ends. Before version 3.50.2, SQLite commits frames without their salt and checksum
        once a savepoint with spilled pages has been rolled back.
        """
        words = memoryview(index[: len(index) // cls.INDEX_BLOCK_BYTES * cls.INDEX_BLOCK_BYTES]).cast("I")
        # The index begins with two copies of its header. The first half of each block lists page numbers.
        if not words or words[0] != cls.INDEX_VERSION or index[:48] != index[48:96] or (words[4] and index[32:40] != salt):
            sys.exit(cls.UNPROVEN)
        block, numbers = cls.INDEX_BLOCK_BYTES // 4, []
        for start in range(0, len(words), block):
            numbers += words[start or 34 : start + block // 2][: words[4] - len(numbers)].tolist()
        if len(numbers) < words[4]:
            sys.exit(cls.UNPROVEN)
        return numbers

    def stamps(self) -> list[tuple[int, bytes]]:
        """With a log, SQLite does not count every change in the header. Readers rely on that count to drop their caches."""
        counter = ((int.from_bytes(self._header[24:28], "big") + 1) % 2**32).to_bytes(4, "big")
        return [(24, counter), (92, counter), (_Transaction.VERSION_OFFSET, _Transaction.FIXED_VERSION)]

    def remove(self) -> None:
        for path in (f"{self._database}-wal", f"{self._database}-shm"):
            if os.path.exists(path):
                os.remove(path)


class _Transaction:
    """One transaction, with a savepoint for each request. It begins when the contract first asks for the database."""

    NAME = "db.sqlite"
    FILE = f"state/{NAME}"
    # The node makes the state durable and undoes failed executions, so SQLite needs no journal file and no sync.
    SETTINGS = "PRAGMA page_size = 4096; PRAGMA synchronous = OFF; PRAGMA secure_delete = ON"
    # SQLite writes its own version into the header here.
    VERSION_OFFSET, FIXED_VERSION = 96, (3000000).to_bytes(4, "big")
    # Such a schema lets a request roll back the transaction, or keep it from committing.
    FIND_RISK = "SELECT 1 FROM sqlite_master WHERE sql LIKE '%rollback%' OR sql LIKE '%deferred%'"
    STILL_OPEN = "another connection to ledger.db is still open: close it before the ledger ends"
    ENDED_EARLY = (
        "the ledger's transaction has ended early: a contract must not run COMMIT or ROLLBACK on ledger.db,"
        " nor write on after a trigger or a conflict has rolled it back"
    )

    def __init__(self, read_only: bool, seconds: int) -> None:
        self._read_only, self._seconds = read_only, seconds
        self._db: sqlite3.Connection | None = None
        # A second connection tells whether anything was committed, and keeps the first from emptying the log at its close.
        self._observer: sqlite3.Connection | None = None
        self._commit_mark: object = None
        self._log: _WriteAheadLog | None = None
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

        self.version, self._log = sqlite3.sqlite_version.encode(), _WriteAheadLog.begin(self.FILE)
        db = _connect(False, self._seconds)
        db.execute("PRAGMA wal_autocheckpoint = 0" if self._log else "PRAGMA journal_mode = MEMORY")
        db.execute(f"PRAGMA foreign_keys = {'OFF' if self._is_migrating else 'ON'}")
        self._commits_each = not self._is_migrating and bool(db.execute(self.FIND_RISK).fetchall())
        self._observer = sqlite3.connect(f"file:{self.FILE}?mode=ro", uri=True) if self._commits_each or self._log else None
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
        db, log, self._db = self._db, self._log, None
        if db is None:
            return []
        if not self._read_only:
            db.execute("COMMIT")
        pages = log.read(self._measure(db)) if log and node_writes else None
        has_changed = log and (pages[1] if pages else self._empty_log(db))
        super(type(db), db).close()
        if self._observer:
            self._observer.close()
        if log:
            log.remove()
            self._check_unused()
        if has_changed and pages:
            pieces = [f"{pages[0]} {self.NAME}\n".encode()]
            for offset, data in pages[1] + log.stamps():
                pieces += offset.to_bytes(8, "big") + len(data).to_bytes(4, "big"), data
            return pieces
        if has_changed or not (log or self._read_only):
            self._stamp(log.stamps() if log else [(self.VERSION_OFFSET, self.FIXED_VERSION)])
        return []

    @staticmethod
    def _measure(db: sqlite3.Connection) -> int:
        db.row_factory = None
        [(count,)], [(size,)] = db.execute("PRAGMA main.page_count"), db.execute("PRAGMA main.page_size")
        return count * size

    @staticmethod
    def _empty_log(db: sqlite3.Connection) -> bool:
        """Lets SQLite write the log into the file. Returns False if the log held no change."""
        db.row_factory = None
        [(is_busy, frames, _)] = db.execute("PRAGMA wal_checkpoint(FULL)")
        if is_busy:
            sys.exit(_Transaction.STILL_OPEN)
        return frames > 0

    def _check_unused(self) -> None:
        """A connection that outlives the log keeps its index. Later ledgers would trust that index, and lose their changes."""
        if self._is_locked():
            import gc

            # A connection that the contract has dropped is closed only by the garbage collector.
            gc.collect()
            if self._is_locked():
                sys.exit(self.STILL_OPEN)

    def _is_locked(self) -> bool:
        import sqlite3

        probe = sqlite3.connect(self.FILE, timeout=0, isolation_level=None)
        try:
            probe.execute("BEGIN EXCLUSIVE")
            return False
        except sqlite3.OperationalError as error:
            if "locked" not in str(error):
                raise
            return True
        finally:
            probe.close()

    def _stamp(self, stamps: list[tuple[int, bytes]]) -> None:
        with open(self.FILE, "r+b", buffering=0) as file:
            for offset, data in stamps:
                if os.pread(file.fileno(), len(data), offset) not in (b"", data):
                    os.pwrite(file.fileno(), data, offset)


class _DescriptorLine:
    """Carries the party line's messages over the descriptors of one execution."""

    def __init__(self, source: int, target: int) -> None:
        self._source, self._target, self._unparsed = source, target, bytearray()

    def send(self, message: bytes) -> None:
        while True:
            try:
                os.write(self._target, message)
                return
            except OSError as error:
                # Where Linux would block on a full queue, macOS fails.
                if error.errno != errno.ENOBUFS:
                    raise
                time.sleep(0.001)

    def receive(self, seconds: float) -> tuple[str, bytes] | None:
        """The next sender and message, or None after the time."""
        end = time.monotonic() + seconds
        while True:
            head = re.match(rb"Length: (\d+)\nPubkey: (\w+)\n\n", bytes(self._unparsed[:128]))
            if head and len(self._unparsed) >= (size := head.end() + int(head[1])):
                message = bytes(self._unparsed[head.end() : size])
                del self._unparsed[:size]
                return head[2].decode(), message
            if not (chunk := _read_until(self._source, end)):
                return None
            self._unparsed += chunk


def _read_until(fd: int, end: float) -> bytes:
    """Returns no bytes if none come before the monotonic time `end`."""
    import select

    return os.read(fd, 1 << 16) if select.select([fd], [], [], max(0, end - time.monotonic()))[0] else b""


class _Channel:
    """Carries the frames of a resident program. protocols/resident.md of hp-p2p describes them."""

    def __init__(self, source: int, target: int) -> None:
        self._source, self._target, self._unparsed = source, open(target, "wb", 1 << 16), bytearray()

    def next_job(self) -> tuple[dict, dict[str, bytes]] | None:
        """What the node says about the next ledger or read, and its inputs. None when the node has no more work."""
        inputs = {}
        while frame := self._read(None):
            kind, key, body = frame
            if kind == "input":
                inputs[key] = body
            elif kind == "ledger":
                return json.loads(body), inputs
        return None

    def receive(self, seconds: float) -> tuple[str, bytes] | None:
        end = time.monotonic() + seconds
        while frame := self._read(end):
            if frame[0] == "party":
                return frame[1:]
        return None

    def send(self, message: bytes) -> None:
        self.write([("party", "-", message)])

    def write(self, frames: list[tuple[str, str, bytes]]) -> None:
        self._target.write(b"".join(f"{kind} {key} {len(body)}\n".encode() + body for kind, key, body in frames))
        self._target.flush()

    def write_pieces(self, kind: str, pieces: list[bytes | memoryview]) -> None:
        """Begins a large frame without joining it first. The next `write` flushes its end."""
        self._target.write(f"{kind} - {sum(map(len, pieces))}\n".encode())
        self._target.writelines(pieces)

    def _read(self, end: float | None) -> tuple[str, str, bytes] | None:
        while True:
            if start := self._unparsed.find(10) + 1:
                kind, key, length = self._unparsed[:start].decode().split()
                if len(self._unparsed) >= (size := start + int(length)):
                    body = bytes(self._unparsed[start:size])
                    del self._unparsed[:size]
                    return kind, key, body
            if not (chunk := os.read(self._source, 1 << 16) if end is None else _read_until(self._source, end)):
                return None
            self._unparsed += chunk


def _finite_of(value: object) -> float | None:
    # Adding 0 turns -0.0 into 0.0.
    return value + 0.0 if type(value) in (int, float) and abs(value) <= sys.float_info.max else None


class _Median:
    """Byzantine agreement on a number that lies between the honest validators' numbers.

    It has no clock and no line of its own. protocols/messages.md of hp-p2p has the rules and the argument.
    """

    KINDS = ("value", "low", "high", "propose", "echo", "ready", "commit", "leave", "done")
    PAUSES = 4  # A round lasts this many of its pauses.
    NEVER = float("inf")

    def __init__(self, value: float | None, unl: list[str], own: str, absent: set[str], unit: float, say: Callable) -> None:
        self.is_over = False
        self.result: float | None = None
        self._unl, self._own, self._absent, self._unit, self._send = unl, own, absent, unit, say
        self._faulty = (len(unl) - 1) // 3
        self._quorum = len(unl) - self._faulty
        # Each validator's value, by kind and round.
        self._votes: dict[tuple, dict[str, float | None]] = defaultdict(dict)
        self._said: dict[tuple, float | None] = {}
        # Round 0 begins with a quorum of numbers. The lock is the last round in which this node has committed.
        self._round, self._start, self._lock = 0, self.NEVER, -1
        self._say("value", 0, value)

    def silent(self) -> set[str]:
        return set(self._unl) - self._votes["value", 0].keys()

    def take(self, node: str, message: object) -> None:
        """Takes whatever a validator has sent."""
        if not isinstance(message, list) or len(message) != 3:
            return
        kind, round_, value = message[0], _finite_of(message[1]), _finite_of(message[2])
        if kind not in self.KINDS or round_ is None or (value is None and (message[2] is not None or kind != "value")):
            return
        if node not in self._votes[kind, round_] or kind in ("low", "high"):
            self._votes[kind, round_][node] = value

    def step(self, now: float) -> float:
        """Applies all rules. Returns the time of the next call, unless a vote comes before."""
        few, quorum, given = self._faulty + 1, self._quorum, self._votes["value", 0].values()
        values = sorted(value for value in given if value is not None)
        if len(values) >= quorum:
            self._start = min(self._start, now)
        while True:
            self._offer("leave", self._round, self._find("leave", self._round, few))
            if self._find("leave", self._round, quorum) is None:
                break
            self._round, self._start = self._round + 1, now
        round_, accepted = self._round, []
        for each in range(round_ + 1):
            self._offer("ready", each, self._find("echo", each, quorum))
            self._offer("ready", each, self._find("ready", each, few))
            accepted.append(self._find("ready", each, quorum))
            self._offer("done", 0, self._find("commit", each, quorum))
        if self._offer("commit", round_, accepted[round_]):
            self._lock = round_
        self._offer("done", 0, self._find("done", 0, few))
        self.result = self._find("done", 0, quorum)
        self.is_over = self.result is not None or len(given) - len(values) >= quorum

        pause = (round_ + 1) * self._unit
        paused, end = self._start + pause, self._start + self.PAUSES * pause
        if round_ > 0:
            self._follow_leader(values, accepted, now >= paused)
        elif len(values) >= quorum and (now >= paused or self.silent() <= self._absent):
            self._offer("echo", 0, self._middle_of(values))
        if now >= end:
            self._offer("leave", round_, 0)
        return paused if paused > now else end if end > now else self.NEVER

    def _follow_leader(self, values: list[float], accepted: list[float | None], is_pause_over: bool) -> None:
        if len(values) >= self._quorum:
            self._say("low", 0, values[self._faulty])
            self._say("high", 0, values[-1 - self._faulty])
        leader = self._unl[(self._round - 1) % len(self._unl)]
        if leader == self._own and is_pause_over:
            newest = [value for value in accepted if value is not None][-1:]
            covered = [value for value in values if self._count_covering(value) >= self._quorum]
            self._offer("propose", self._round, self._middle_of(newest or covered))
        proposal = self._votes["propose", self._round].get(leader)
        if proposal is None:
            return
        if proposal in accepted[max(self._lock, 0) :] or (self._lock < 0 and self._count_covering(proposal) > self._faulty):
            self._offer("echo", self._round, proposal)

    @staticmethod
    def _middle_of(values: list[float]) -> float | None:
        return values[(len(values) - 1) // 2] if values else None

    def _count_covering(self, value: float) -> int:
        """How many validators' ranges hold the value."""
        highs = self._votes["high", 0]
        return sum(low <= value <= highs.get(node, -self.NEVER) for node, low in self._votes["low", 0].items())

    def _find(self, kind: str, round_: int, least: int) -> float | None:
        """The number that at least `least` validators have said."""
        return next((value for value, count in Counter(self._votes[kind, round_].values()).items() if count >= least), None)

    def _offer(self, kind: str, round_: int, value: float | None) -> bool:
        """Says the value, if there is one and this node has said no other."""
        if value is None or (kind, round_) in self._said:
            return False
        self._say(kind, round_, value)
        return True

    def _say(self, kind: str, round_: int, value: float | None) -> None:
        if self._said.get((kind, round_), self.NEVER) != value:
            self._said[kind, round_] = value
            self._send([kind, round_, value])


class PartyLine:
    """Exchanges JSON values between the nodes while they execute the same request.

    Every node must make the same calls in the same order. A call waits at most `timeout` seconds.
    """

    # The timeout of a median holds this many of its shortest pauses.
    _MEDIAN_UNITS = 50

    def __init__(self, line: _DescriptorLine | _Channel | None, unl: list[str], own: str) -> None:
        self._line, self._unl, self._own = line, set(unl), own
        # A test's line has a clock of its own, so that timeouts take no time.
        self._now: Callable[[], float] = getattr(line, "now", time.monotonic)
        # The validators that said nothing in the last median.
        self._absent: set[str] = set()
        # Unread messages by topic. A topic is the number of a request and of a round within it.
        self._inbox: dict[bytes, deque[tuple[str, bytes]]] = defaultdict(deque)
        self._request = self._round = self._sent_messages = self._sent_bytes = 0
        self._waited = 0.0

    def send(self, value: object) -> None:
        """Sends a value to all nodes, this one included. They get it from `receive`."""
        self._say(b"%d.0" % self._request, value)

    def receive(self, timeout: float = 5) -> tuple[str, object] | None:
        """Returns a validator's key and the next value that it gave to `send`, or None after the timeout.

        The order differs between nodes.
        """
        message = self._next(b"%d.0" % self._request, self._now() + timeout)
        return None if message is None else (message[0], _parse_json(message[1]))

    def everybody(self, value: object, timeout: float = 5) -> dict[str, object]:
        """Sends a value, and returns every validator's value by its key. Raises a `Refusal` if any validator does not answer."""
        said = dict(self._exchange(value, timeout))
        if len(said) < len(self._unl):
            raise Refusal("not every validator answered in time")
        return {node: _parse_json(said[node]) for node in sorted(said)}

    def quorum(self, value: object, timeout: float = 5) -> object:
        """Sends a value, and returns the value that over two thirds of the validators sent. Raises a `Refusal` if there is none."""
        votes: Counter[bytes] = Counter()
        for _, data in self._exchange(value, timeout):
            votes[data] += 1
            if 3 * votes[data] > 2 * len(self._unl):
                return _parse_json(data)
        raise Refusal("no quorum of validators said the same")

    def median(self, value: float | None, timeout: float = 5) -> float:
        """Sends a number that differs between nodes, such as a price, and returns the same number on all of them.

        The result lies between the honest validators' numbers, even if under a third of the validators are down or lie.
        A whole result is an int. A node that has no number passes None or NaN.
        Raises a `Refusal` if the validators agree on no number in time.
        """
        if value is not None and not hasattr(value, "__float__"):
            raise TypeError(f"a median needs a number or None, not a {type(value).__name__}")
        self._round += 1
        topic, end = b"%d.%d" % (self._request, self._round), self._now() + timeout
        own = None if value is None else _finite_of(float(value))
        say = lambda vote: self._say(topic, vote)
        median, wake = _Median(own, sorted(self._unl), self._own, self._absent, timeout / self._MEDIAN_UNITS, say), end
        while not median.is_over and self._now() < end and self._waited < Limits.party_wait_seconds:
            message = self._next(topic, min(wake, end))
            while message:
                median.take(message[0], _parse_json(message[1]))
                message = self._next(topic, 0)
            wake = median.step(self._now())
        self._absent = median.silent()
        if median.result is None:
            raise Refusal("the validators agreed on no number")
        return int(median.result) if median.result.is_integer() else median.result

    def _exchange(self, value: object, timeout: float) -> Iterator[tuple[str, bytes]]:
        self._round += 1
        topic, end, silent = b"%d.%d" % (self._request, self._round), self._now() + timeout, set(self._unl)
        self._say(topic, value)
        while silent and (message := self._next(topic, end)):
            if message[0] in silent:
                silent.remove(message[0])
                yield message

    def _open_line(self) -> _DescriptorLine | _Channel:
        if self._line is None:
            raise Refusal("a read has no party line")
        return self._line

    def _say(self, topic: bytes, value: object) -> None:
        message = topic + b" " + _to_json(value)
        room = min(Limits.party_message_bytes, Limits.party_bytes - self._sent_bytes)
        if len(message) > room or self._sent_messages >= Limits.party_messages:
            raise Refusal("too much for the party line")
        self._open_line().send(message)
        self._sent_bytes += len(message)
        self._sent_messages += 1

    def _next(self, topic: bytes, end: float) -> tuple[str, bytes] | None:
        line = self._open_line()
        while not self._inbox[topic]:
            start = self._now()
            left = min(end - start, Limits.party_wait_seconds - self._waited)
            message = line.receive(left) if left > 0 else None
            self._waited += self._now() - start
            if message is None:
                return None
            self._take(*message)
        return self._inbox[topic].popleft()

    def _take(self, node: str, message: bytes) -> None:
        topic, _, data = message.partition(b" ")
        # An observer hears itself too, and a faulty validator may send anything.
        try:
            _parse_json(data)
        except Refusal:
            return
        if node in self._unl:
            self._inbox[topic].append((node, data))


_HEAD = re.compile(rb"\x1e([\w-]{1,64}) (request|confirm) ")
_UNESCAPED = {b"\\n": b"\n", b"\\s": b"\x1e", b"\\\\": b"\\"}


def _split_messages(data: bytes) -> Iterator[tuple[bytes | None, bytes | None, bytes]]:
    """Yields the id (None for a plain line), the payload (None if malformed), and what to repeat before the answer."""
    for match in re.finditer(rb"\x1e[^\x1e\n]*\n?|[^\x1e\n]+", data):
        line = match[0]
        head = _HEAD.match(line)
        if not line.startswith(b"\x1e"):
            yield None, line[:-1] if line.endswith(b"\r") else line, b""
        elif not head or not line.endswith(b"\n"):
            yield head[1] if head else b"-", None, b""
        else:
            try:
                payload = line[head.end() : -1]
                if b"\\" in payload:
                    payload = re.sub(rb"\\.?", lambda pair: _UNESCAPED[pair[0]], payload)
                yield head[1], payload, line if head[2] == b"confirm" else b""
            except KeyError:
                yield head[1], None, b""


def _encode(request_id: bytes | None, value: object, raw: bool) -> bytes:
    if isinstance(value, (Refusal, str)):
        kind, payload = b"text" if isinstance(value, str) else b"error", str(value).encode(errors="replace")
    elif isinstance(value, (bytes, bytearray, memoryview)):
        kind, payload = b"bytes", bytes(value)
    elif value is None and (raw or request_id is None):
        return b""
    else:
        kind, payload = b"json", _to_json(value)
    plain = b"error: " + payload if kind == b"error" else payload
    if raw:
        return plain
    # A plain answer must not pass for several messages, a frame or a node's notice.
    if request_id is None and b"\n" not in plain and b"\x1e" not in plain and not plain.startswith(b'{"hotpocket":'):
        return plain + b"\n"
    escaped = payload.replace(b"\\", b"\\\\").replace(b"\n", b"\\n").replace(b"\x1e", b"\\s")
    return b"\x1e%s %s %s\n" % (request_id or b"-", kind, escaped)


_TOPIC = re.compile(r"[A-Za-z0-9_./:-]{1,200}")


def _encode_event(topic: str, value: object) -> bytes:
    """protocols/events.md of hp-p2p has the format."""
    if not isinstance(topic, str) or not _TOPIC.fullmatch(topic):
        raise Refusal("a topic must be 1 to 200 of the characters A-Z a-z 0-9 _ . / : -")
    data = _to_json(value)
    if _is_too_deep(data):
        raise Refusal("the event is nested too deeply")
    line = b"%s %s\n" % (topic.encode(), data)
    if len(line) > Limits.event_bytes:
        raise Refusal("the event is too large")
    return line


# Unasked messages leave room for answers, and answers leave room for errors.
_SEND_SHARE, _ANSWER_SHARE, _ERROR_SHARE = 3 / 4, 7 / 8, 1


class Ledger:
    """The ledger (block) that is being executed, and all that a contract can do in it. Use it only until your handler ends."""

    def __init__(self, facts: dict, users: list[str], tree: _Tree, line: _DescriptorLine | _Channel | None, raw: bool) -> None:
        self._read_only = facts.get("readonly") is True
        self.state: State = State(tree, self._read_only, self._check_in_time)  # JSON values by key.
        self.party: PartyLine = PartyLine(line, facts["unl"], facts["pubkey"])  # Talks to the other nodes, but not in a read.
        self.time: int = int(facts["time"])  # The ledger's time in seconds since 1970. Use it in place of the clock.
        self.hash: str = facts["lcl"]  # The ledger's hash, in hex.
        self.unl: list[str] = facts["unl"]  # The validators' public keys: the validator list (UNL).
        self.node: str = facts["pubkey"]  # This node's public key. Keep it out of answers and the state.
        self.users: list[str] = users  # Whom `send` can reach: all with a message in this ledger, and some connected users.
        self._raw = raw
        self._transaction = _Transaction(self._read_only, self.time)
        # What the node is to write into the database, if it offers that.
        self._node_writes, self._file_writes = facts.get("writes") is True, []
        self._is_in_request = False
        self._draws = self._output_bytes = 0
        # Outputs are held back, so that the writes of a failed request can be withdrawn.
        self._outputs = {user: bytearray() for user in self.users}
        self._writes: list[tuple[str, int]] = []
        self._may_emit = "events" in facts
        self._events, self._event_count = bytearray(), 0

    @property
    def db(self) -> sqlite3.Connection:
        """The SQLite database `state/db.sqlite`. A request that fails changes nothing in it, and a read cannot change it.

        The library runs the transaction, so do not run BEGIN, COMMIT or ROLLBACK. `commit()` and `close()` do nothing, and
        `rollback()` undoes only the current request's changes.
        """
        self._check_in_time("ledger.db")
        return self._transaction.open()

    def random(self) -> float:
        """Returns a number from 0 to below 1, which is the same on all nodes. Validators can foresee and bias it."""
        import hashlib

        digest = hashlib.sha256(f"{self.hash}:{self._draws}".encode()).digest()
        self._draws += 1
        return (int.from_bytes(digest[:8], "big") >> 11) / 2**53

    def send(self, user: str, value: object) -> bool:
        """Sends text, bytes or a JSON value to a user. A request that fails sends nothing.

        Returns False and sends nothing if the user is not in `users`, if the output is full, or in a read.
        """
        self._check_in_time("ledger.send")
        if self._read_only or user not in self._outputs:
            return False
        return self._write(user, _encode(b"-", value, self._raw), _SEND_SHARE)

    def emit(self, topic: str, value: object = None) -> None:
        """Publishes a JSON value as an event. A request that fails emits nothing, and a read cannot emit.

        Anybody can subscribe to the topic, which has 1 to 200 of the characters `A-Z a-z 0-9 _ . / : -`.
        """
        self._check_in_time("ledger.emit")
        if self._read_only:
            raise Refusal("a read cannot emit events")
        if not self._may_emit:
            raise Refusal("events need wire version 6: update all validators")
        line = _encode_event(topic, value)
        room = min(Limits.all_event_bytes - len(self._events), _SEND_SHARE * Limits.output_bytes - self._output_bytes)
        if len(line) > room or self._event_count >= Limits.events:
            raise Refusal("too many events in one ledger")
        self._events += line
        self._event_count += 1
        self._output_bytes += len(line)

    def _check_in_time(self, call: str) -> None:
        if not self._is_in_request:
            raise RuntimeError(f"{call} came after its request had ended: wait for everything that a handler starts")

    def _migrate(self, migrations: Sequence) -> bool:
        """Returns False in a read that comes before the migrations."""
        done = int(_read_file(b"state/migrations.count") or 0) if migrations else 0
        if self._read_only or done >= len(migrations):
            return done >= len(migrations)

        def run_steps() -> None:
            for number, step in enumerate(migrations[done:], done + 1):
                migrate = lambda: self.db.executescript(step) if isinstance(step, str) else _refuse_coroutine(step(self))
                if refusal := self._transact(migrate):
                    sys.exit(f"migration {number} failed, and the ledger with it: {refusal}")

        self._transaction.migrate(run_steps)
        with open("state/migrations.count", "w") as file:
            print(len(migrations), file=file)
        return True

    def _write(self, user: str, data: bytes, share: float) -> bool:
        output = self._outputs[user]
        if len(data) > min(share * Limits.user_output_bytes - len(output), share * Limits.output_bytes - self._output_bytes):
            return False
        self._writes.append((user, len(output)))
        self._output_bytes += len(data)
        output += data
        return True

    def _transact(self, work: Callable[[], object]) -> Refusal | None:
        """Runs one request, and undoes its effects if it fails."""
        output_bytes, self._writes, refusal = self._output_bytes, [], None
        event_bytes, event_count = len(self._events), self._event_count
        self.party._request, self.party._round = self.party._request + 1, 0
        self._is_in_request = True
        try:
            work()
            self._transaction.confirm_request()
        # Parsers such as argparse raise SystemExit on a user's bad input.
        except (Exception, SystemExit) as error:
            self._output_bytes, self._event_count = output_bytes, event_count
            del self._events[event_bytes:]
            for user, length in reversed(self._writes):
                del self._outputs[user][length:]
            refusal = self._refusal_of(error)
        self._is_in_request = False
        self.state._end_request(refusal is None)
        self._transaction.end_request(refusal is None)
        return refusal

    def _refusal_of(self, error: BaseException) -> Refusal:
        if isinstance(error, Refusal):
            # The error's traceback would keep the handler's cursors open, and SQLite undoes nothing beside a half-read change.
            return Refusal(str(error))
        if self._read_only and error.args == ("attempt to write a readonly database",):
            return Refusal("a read cannot change the state")
        import traceback

        traceback.print_exc()
        return Refusal("the contract failed on this request")

    def _serve_user(self, user: str, data: bytes, handle: Callable[[Request, Ledger], object]) -> None:
        def answer() -> None:
            if count > Limits.user_messages:
                raise Refusal("too many messages in one ledger")
            if payload is None:
                raise Refusal("malformed frame")
            value = _refuse_coroutine(handle(Request(user, payload, self._read_only), self))
            if isinstance(value, Exception):
                raise value
            if not self._write(user, quote + _encode(request_id, value, self._raw), _ANSWER_SHARE):
                raise Refusal("the answer is too large")

        messages = _split_messages(data)
        if self._raw or self._read_only:
            messages = iter([(b"-", data[:-1] if data.endswith(b"\n") and not self._raw else data, b"")])
        for count, (request_id, payload, quote) in zip(range(1, Limits.user_messages + 2), messages):
            if refusal := self._transact(answer):
                self._write(user, quote + _encode(request_id, refusal, self._raw), _ERROR_SHARE)


# An execution that takes this many seconds logs where it is, since the node's time limit would end it without a word.
_STUCK_SECONDS = 5


def _execute(ledger: Ledger, input_of: Callable[[str], bytes], handle: Callable, on_ledger: Callable | None, migrations: Sequence) -> None:
    """Serves all requests and saves the state."""
    if not ledger._migrate(migrations):
        handle = lambda *_: Refusal("the state is not migrated yet: read again after the next ledger")
    for user in ledger._outputs:
        if (data := input_of(user)) or ledger._read_only:
            ledger._serve_user(user, data, handle)
    if not ledger._read_only:
        if on_ledger and (refusal := ledger._transact(lambda: _refuse_coroutine(on_ledger(ledger)))):
            print(f"on_ledger: {refusal}", file=sys.stderr)
        ledger.state._save()
    ledger._file_writes = ledger._transaction.commit(ledger._node_writes)


def _serve_once(fdlist: dict, raw: bool, execute: Callable) -> None:
    fds = fdlist["user"]

    def input_of(user: str) -> bytes:
        with open(fds[user][0], "rb", closefd=False) as file:
            return file.read()

    line = None if fdlist.get("readonly") else _DescriptorLine(*fdlist["npl"])
    ledger = Ledger(fdlist, sorted(fds), _Tree(), line, raw)
    execute(ledger, input_of)
    outputs = [(fds[user][1], output) for user, output in ledger._outputs.items()]
    for fd, output in [*outputs, (fdlist.get("events"), ledger._events)]:
        if output:
            with open(fd, "wb", closefd=False) as file:
                file.write(output)


def _serve_resident(channel: _Channel, raw: bool, execute: Callable) -> None:
    tree, seen = _Tree(), None
    while job := channel.next_job():
        facts, inputs = job
        if facts.get("state") != seen:
            tree.refresh()
        seen = facts.get("state")
        ledger = Ledger(facts, facts["users"], tree, None if facts.get("readonly") else channel, raw)
        execute(ledger, lambda user: inputs.get(user, b""))
        sys.stdout.flush()
        frames = [("output", user, output) for user, output in ledger._outputs.items()] + [("events", "-", ledger._events)]
        frames.append(("sqlite", "-", ledger._transaction.version))
        if ledger._file_writes:
            channel.write_pieces("write", ledger._file_writes)
            ledger._file_writes = []
        channel.write([frame for frame in frames if frame[2]] + [("done", "-", b"")])


def serve(
    handle: Callable[[Request, Ledger], object],
    *,
    raw: bool = False,
    on_ledger: Callable[[Ledger], object] | None = None,
    migrations: Sequence[str | Callable[[Ledger], object]] = (),
) -> None:
    """Runs the contract: calls `handle(request, ledger)` for each message in the agreed order.

    The handler returns the answer: text, bytes or a JSON value. It must not be `async`. If it raises an error, the request's
    changes of `state` and `db` are undone, and the ledger's other requests go on.

    `on_ledger(ledger)` runs after the requests of each execution, even if there were none. In a resident program `serve`
    does not return, so use `on_ledger` for work that follows a ledger's requests.

    `migrations` are SQL scripts or functions that set up or change your data. Each runs once, before the requests of the
    first ledger whose program lists it. Add new ones at the end, and never remove one. If one fails, the whole ledger fails.

    `raw` is for clients of the Hot Pocket prototype. It takes all of a user's input in a ledger as one message, and writes
    the answer without a frame or line end.
    """
    try:
        given = {} if sys.stdin.isatty() else json.load(sys.stdin)
    except ValueError:
        given = {}

    def execute(ledger: Ledger, input_of: Callable[[str], bytes]) -> None:
        faulthandler.dump_traceback_later(_STUCK_SECONDS, file=2)
        _execute(ledger, input_of, handle, on_ledger, migrations)
        faulthandler.cancel_dump_traceback_later()

    if "resident" in given:
        _serve_resident(_Channel(*given["resident"]), raw, execute)
    elif "user" in given:
        _serve_once(given, raw, execute)
    else:
        sys.exit("a node with the fdlist interface must start this contract: try `hp-p2p dev`")
