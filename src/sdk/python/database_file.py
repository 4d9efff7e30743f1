"""Manages the file of `ledger.db`, so that its bytes end up identical on all nodes.

The file is part of the hashed state. This module fixes the pragmas whose defaults differ between builds of SQLite, and
overwrites the header's change counters and version after a commit.

The changes of a large file collect in SQLite's write-ahead log. Their pages go to the node in a `write` frame, so that
the node need not read the whole file to find what changed. protocols/key-value.md has the steps.
"""

import os
import struct
import sys

from .state_files import _is_there
from .unused_bytes import _UnusedBytes

TYPE_CHECKING = False
if TYPE_CHECKING:
    import sqlite3


_DATABASE_NAME = "db.sqlite"
_DATABASE_FILE = f"state/{_DATABASE_NAME}"
# Each part of a frame `write` begins with its offset in the file and its length.
_PART_HEAD = struct.Struct(">QI")


def _connect_to_read() -> sqlite3.Connection:
    import sqlite3

    # An immutable database opens in a read-only folder even in WAL mode.
    name = f"file:{_DATABASE_FILE}?immutable=1" if _is_there(_DATABASE_FILE.encode()) else ":memory:"
    return sqlite3.connect(name, uri=True, isolation_level=None)


def _read_header() -> bytes:
    """The first 100 bytes of the database, with zeros for those that it lacks."""
    if not _is_there(_DATABASE_FILE.encode()):
        return bytes(100)
    with open(_DATABASE_FILE, "rb", buffering=0) as file:
        return file.read(100).ljust(100, b"\0")


class _WriteAheadLog:
    """Collects a ledger's changes of a large database. The node then writes those pages, and has to read nothing else."""

    # A smaller file is read whole in less time than a log takes.
    FILE_BYTES_MIN = 1 << 20
    # A larger log would exceed the limits of the frame `write`.
    BYTES_MAX, PAGES_MAX = 60 << 20, 65000
    HEAD_BYTES, FRAME_HEAD_BYTES = 32, 24
    INDEX_VERSION, INDEX_HEADS_BYTES, INDEX_BLOCK_BYTES = 3007000, 96, 32768
    UNPROVEN = "the write-ahead log of ledger.db does not hold what SQLite has committed: leave its files alone"

    def __init__(self, database: str) -> None:
        self._database = database
        # SQLite uses a log that it finds, whatever the header says, so the file at rest needs no WAL mode.
        with open(f"{database}-wal", "wb") as file:
            file.write(bytes(self.HEAD_BYTES))

    @classmethod
    def begin(cls, database: str, header: bytes) -> _WriteAheadLog | None:
        if not any(header) or os.path.getsize(database) < cls.FILE_BYTES_MIN:
            return None
        is_in_wal_mode = header[18] == 2
        has_journal = os.path.exists(f"{database}-wal") or os.path.exists(f"{database}-journal")
        return None if is_in_wal_mode or has_journal else cls(database)

    def read(self, size: int, old_header: bytes) -> list[memoryview] | None:
        """The last committed version of each page as a part of a frame `write`, or None if there are too many.

        `size` is what SQLite reports for the database.
        """
        log_bytes = os.path.getsize(f"{self._database}-wal")
        if log_bytes > self.BYTES_MAX:
            return None
        with open(f"{self._database}-wal", "rb") as file, open(f"{self._database}-shm", "rb", buffering=0) as index:
            log = bytearray(log_bytes)
            if file.readinto(log) != len(log):
                sys.exit(self.UNPROVEN)
            numbers = self._numbers_of_frames(index.read(), bytes(log[16:24]))
        page_bytes = int.from_bytes(log[8:12], "big")
        step = self.FRAME_HEAD_BYTES + page_bytes
        end = self.HEAD_BYTES + len(numbers) * step
        # The last frame is a commit, which names the size of the database.
        if numbers and (end > len(log) or int.from_bytes(log[end - step + 4 : end - step + 8], "big") * page_bytes != size):
            sys.exit(self.UNPROVEN)
        view = memoryview(log)
        if 0 in numbers or numbers != [number for (number,) in struct.iter_unpack(f">I{step - 4}x", view[self.HEAD_BYTES : end])]:
            sys.exit(self.UNPROVEN)
        starts = range(self.HEAD_BYTES + self.FRAME_HEAD_BYTES, end, step)
        offsets = {number: at for number, at in zip(numbers, starts) if number * page_bytes <= size}
        if len(offsets) > self.PAGES_MAX:
            return None
        _UnusedBytes.clear_in_log(log, offsets, old_header)
        parts, put_head, head_bytes = [], _PART_HEAD.pack_into, _PART_HEAD.size
        for number, at in offsets.items():
            # In this copy of the log, the part's head overwrites that of the page's frame.
            put_head(log, at - head_bytes, (number - 1) * page_bytes, page_bytes)
            parts.append(view[at - head_bytes : at + page_bytes])
        return parts

    def list_pages(self) -> set[int]:
        """The numbers of the committed pages. It reads no frame, because the log may be huge."""
        with open(f"{self._database}-wal", "rb", buffering=0) as file, open(f"{self._database}-shm", "rb", buffering=0) as index:
            return set(self._numbers_of_frames(index.read(), file.read(24)[16:]))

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
        block = cls.INDEX_BLOCK_BYTES // 4
        numbers: list[int] = []
        for start in range(0, len(words), block):
            numbers += words[start or 34 : start + block // 2][: words[4] - len(numbers)].tolist()
        if len(numbers) < words[4]:
            sys.exit(cls.UNPROVEN)
        return numbers

    def discard(self) -> None:
        """Without the headers of the log and its index, SQLite finds no frames, and so writes none into the file."""
        for suffix, size in (("-wal", self.HEAD_BYTES), ("-shm", self.INDEX_HEADS_BYTES)):
            with open(self._database + suffix, "r+b", buffering=0) as file:
                file.write(bytes(size))

    def remove(self) -> None:
        for path in (f"{self._database}-wal", f"{self._database}-shm"):
            if os.path.exists(path):
                os.remove(path)


class _DatabaseFile:
    """The file of `ledger.db` during one execution. protocols/key-value.md of hp-p2p says what keeps its bytes equal on all nodes."""

    SETTINGS = (
        # The node makes the state durable and undoes failed executions, so SQLite needs no journal file and no sync.
        "temp_store = MEMORY",
        "synchronous = OFF",
        # Builds of SQLite differ in these defaults, and the file's bytes depend on them.
        "page_size = 4096",
        "auto_vacuum = NONE",
        "secure_delete = ON",
        "locking_mode = NORMAL",
        "recursive_triggers = OFF",
        "trusted_schema = ON",
        # These decide the order in which a statement meets its rows.
        "automatic_index = ON",
        "reverse_unordered_selects = OFF",
        "threads = 0",
        # These decide which pages leave the cache. A rollback restores a free page only if it has left.
        "cache_size = 512",
        "cache_spill = 1",
        "mmap_size = 0",
    )
    # SQLite writes its own version into the header here.
    VERSION_OFFSET, FIXED_VERSION = 96, (3000000).to_bytes(4, "big")
    # Without a write-ahead log, SQLite raises the change counter with each commit, and another connection may see any of
    # those values. It would keep stale pages if it met one again, so a ledger steps past them all. The step is fixed, because
    # the number of commits can differ between nodes, and odd, so that the counter takes every value before it repeats.
    COUNTER_STEP = 65537
    STILL_OPEN = "another connection to ledger.db is still open: close it before the ledger ends"

    def __init__(self) -> None:
        self._header = _read_header()
        self._log = _WriteAheadLog.begin(_DATABASE_FILE, self._header)
        # These identify the file and its version: as this execution found it, and as it left it if the connection stays
        # open.
        self.found = self._identify(self._header[24:28]) if any(self._header) else None
        self.left: object = None

    def _identify(self, counter: bytes) -> object:
        """The header also has the schema's version."""
        return os.stat(_DATABASE_FILE).st_ino, counter, self._header[40:44], self._log is None

    def connect(self) -> sqlite3.Connection:
        """An earlier connection must have committed its changes."""
        import sqlite3

        db = sqlite3.connect(f"file:{_DATABASE_FILE}", uri=True, isolation_level=None)
        for setting in (*self.SETTINGS, "wal_autocheckpoint = 0" if self._log else "journal_mode = MEMORY"):
            db.execute(f"PRAGMA {setting}")
        return db

    def abandon(self) -> None:
        """Ends an execution in which no connection could be set up."""
        if self._log:
            self._log.remove()

    def end(self, db: sqlite3.Connection, node_writes: bool, is_reusable: bool) -> list[bytes | memoryview]:
        """Sets `left`, or closes the connection. Its transaction must have been committed.

        Returns the pieces of a frame `write`, if the node accepts one and there is something to leave to it.
        """
        log, db.text_factory = self._log, str
        size, pages = 0, None
        if log and node_writes:
            size = self._measure(db)
            pages = log.read(size, self._header)
        has_changed = bool(self._empty_log(db) if pages is None else pages) if log else _read_header() != self._header
        if log and pages is not None:
            log.discard()
        elif has_changed:
            # A checkpoint must give the same file as a frame `write`. Without a log, the file is small or new.
            _UnusedBytes.clear_in_file(_DATABASE_FILE, log.list_pages() if log else None)
        if is_reusable and (log is None or self._leave_log(db)):
            self.left = self._identify(self._stamps()[0][1] if has_changed else self._header[24:28])
        else:
            db.close()
        if log:
            log.remove()
        if log and self.left is None:
            self._check_unused()
        if pages:
            stamps = [_PART_HEAD.pack(offset, len(data)) + data for offset, data in self._stamps()]
            return [f"{size} {_DATABASE_NAME}\n".encode(), *pages, *stamps]
        if has_changed:
            self._stamp()
        return []

    @staticmethod
    def _leave_log(db: sqlite3.Connection) -> bool:
        """Returns False if another connection holds the log."""
        # The cache has pages which the node has yet to write.
        db.execute("PRAGMA shrink_memory")
        try:
            return db.execute("PRAGMA main.journal_mode = MEMORY").fetchall() == [("memory",)]
        except db.OperationalError:
            return False

    @staticmethod
    def _measure(db: sqlite3.Connection) -> int:
        [(count,)], [(size,)] = db.execute("PRAGMA main.page_count"), db.execute("PRAGMA main.page_size")
        return count * size

    @staticmethod
    def _empty_log(db: sqlite3.Connection) -> bool:
        """Lets SQLite write the log into the file. Returns False if the log held no change."""
        [(is_busy, frames, _)] = db.execute("PRAGMA wal_checkpoint(FULL)")
        if is_busy:
            sys.exit(_DatabaseFile.STILL_OPEN)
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

        probe = sqlite3.connect(_DATABASE_FILE, timeout=0, isolation_level=None)
        try:
            probe.execute("BEGIN EXCLUSIVE")
            return False
        except sqlite3.OperationalError as error:
            if "locked" not in str(error):
                raise
            return True
        finally:
            probe.close()

    def _stamps(self) -> list[tuple[int, bytes]]:
        """Readers rely on the count of changes to drop their caches. SQLite would count each commit, or with a log none."""
        step = 1 if self._log else self.COUNTER_STEP
        counter = ((int.from_bytes(self._header[24:28], "big") + step) % 2**32).to_bytes(4, "big")
        return [(24, counter), (92, counter), (self.VERSION_OFFSET, self.FIXED_VERSION)]

    def _stamp(self) -> None:
        with open(_DATABASE_FILE, "r+b", buffering=0) as file:
            for offset, data in self._stamps():
                os.pwrite(file.fileno(), data, offset)
