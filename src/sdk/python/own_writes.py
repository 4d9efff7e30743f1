"""Notices that a request writes into `state/` without the library, and has the node undo that if the request fails.

Python's audit events name each path that is opened, renamed or removed, and each child process. A call that might write
counts, except the usual ways to find out that a name is taken or missing, because an ordinary refusal follows them. It also
follows the reading of a file that was opened for an update, so that file is compared with what it was.

A restarted program opens a file that a running one still holds. Both must notice a write to it, or their states differ.

The library then abandons the execution with a note. The node rolls the state back and runs the ledger again, and the
library repeats the noted refusal. That run must give what the first would have given without the writes, so the note also
has the count of random numbers that were drawn. protocols/retries.md is the specification.
"""

import json
import os
import sys

# The library undoes these entries of the state itself.
_STORES = {"kv", "kv.tree", "hp-files", "hp-jobs", "db.sqlite", "db.sqlite-wal", "db.sqlite-shm", "db.sqlite-journal"}
_STORES |= {f"migrations.{end}" for end in ("count", "sums", "tokens", "fingerprints", "earlier")}
# A note may have 32 KiB, and JSON needs up to twelve bytes for a character.
_NOTED_TEXT_MAX = 2500
# A copy of a larger file would slow down the requests that succeed.
_COMPARED_BYTES_MAX = 2**20
_CHILD_EVENTS = {"subprocess.Popen", "os.system", "os.posix_spawn", "os.fork", "os.forkpty", "_posixsubprocess.fork_exec"}
_ALTERING_EVENTS = {"os.remove", "os.rmdir", "os.truncate", "os.chmod", "shutil.rmtree"}
_WATCHED_EVENTS = _CHILD_EVENTS | _ALTERING_EVENTS | {"open", "os.mkdir", "os.rename", "os.link", "os.symlink"}
# The test harness runs several validators in one process.
_watching: "set[_OwnWrites]" = set()
# The program's own files that it has opened for writing, in a request or not, and may still hold.
_held_paths: set[str] = set()


class _Abandoned(BaseException):
    """Ends an execution whose state must not be kept."""

    def __init__(self, what: str, request: int, text: str, draws: int) -> None:
        remedy = "check before you write, or keep the data in ledger.state or ledger.db"
        super().__init__(f"{what} has failed after writing into state/, so the ledger runs again without it: {remedy}")
        self.note = json.dumps({"request": request, "text": text[:_NOTED_TEXT_MAX], "draws": draws}).encode()


def _notes_of(facts: dict) -> dict[int, dict]:
    """Returns the notes of this execution's earlier runs, by request."""
    if not facts.get("undone"):
        return {}
    import binascii

    notes = (json.loads(binascii.a2b_base64(each["note"])) for each in facts["undone"])
    return {note["request"]: note for note in notes}


def _own_path_of(given: "str | bytes | int | os.PathLike", state: str) -> str | None:
    """Returns the absolute path, if it names an entry of the state that is the program's own."""
    if isinstance(given, int):
        return None
    path = os.path.abspath(os.fsdecode(given))
    is_own = f"{path}/".startswith(state) and path[len(state) :].partition("/")[0] not in _STORES
    return path if is_own else None


def _stat_or_none(file: str | int) -> os.stat_result | None:
    try:
        return os.stat(file)
    except (OSError, ValueError):
        return None


def _stamp_of(path: str) -> tuple[int, int] | None:
    """Changes with each append, and with any other write unless it comes in the same tick of a coarse clock as the last."""
    stats = _stat_or_none(path)
    return stats and (stats.st_size, stats.st_ctime_ns)


def _content_of(path: str) -> tuple[int, bytes] | None:
    try:
        with open(path, "rb") as file:
            stats = os.stat(file.fileno())
            return None if stats.st_size > _COMPARED_BYTES_MAX else (stats.st_mode, file.read())
    except (OSError, ValueError):
        return None


def _still_open(paths: set[str]) -> set[str]:
    if not paths:
        return set()
    inodes = {stats.st_ino for fd in os.listdir("/dev/fd") if (stats := _stat_or_none(int(fd)))}
    return {path for path in paths if (stats := _stat_or_none(path)) and stats.st_ino in inodes}


class _OwnWrites:
    """Watches the requests of one execution."""

    def __init__(self, is_resident: bool) -> None:
        self._state = os.getcwd() + "/state/"
        self._is_resident = is_resident
        self._has_written = self._has_started_child = False
        self._stamps: dict[str, object] = {}  # Of the files that were open when the request began.
        self._contents: dict[str, object] = {}  # Of the files that the request has opened for an update.

    def begin_request(self) -> None:
        self._has_written = self._has_started_child = False
        # Any other program has descriptors for each user, too many to look through for each request.
        _held_paths.intersection_update(_still_open(_held_paths) if self._is_resident else ())
        self._stamps = {path: _stamp_of(path) for path in _held_paths if path.startswith(self._state)}
        self._contents = {}
        _watching.add(self)

    def end_request(self, has_failed: bool) -> bool:
        """Returns True if the request has failed, and may have changed a file of the program's own."""
        is_watched = self in _watching
        _watching.discard(self)
        if not (is_watched and has_failed):
            return False
        if self._has_written or (self._has_started_child and self._has_own_files()):
            return True
        if any(_stamp_of(path) != stamp for path, stamp in self._stamps.items()):
            return True
        if any(_content_of(path) != content for path, content in self._contents.items()):
            return True
        # A file that is still open may have a write in its buffer.
        return bool(_still_open(set(self._contents)))

    def note(self, event: str, args: tuple) -> None:
        if event == "open":
            path, _, flags = args
            if flags & os.O_CREAT:
                self._note_change(path, False if flags & os.O_EXCL else None)
            elif flags & (os.O_WRONLY | os.O_TRUNC):
                self._note_change(path, True)
            elif flags & os.O_RDWR:
                self._note_update(path)
        elif event in _ALTERING_EVENTS:
            self._note_change(args[0], True)
        elif event == "os.mkdir":
            self._note_change(args[0], False)
        elif event == "os.rename":
            if os.path.lexists(args[0]):
                self._note_change(args[0], None)
                self._note_change(args[1], None)
        elif event in _CHILD_EVENTS:
            # Nobody sees what a child writes. It may also delete the last file, so the folder is listed before and after it.
            self._has_started_child = True
            self._has_written = self._has_written or self._has_own_files()
        else:
            self._note_change(args[1], False)

    def _note_change(self, given: "str | bytes | int | os.PathLike", must_exist: bool | None) -> None:
        """`must_exist` says whether the call works only on a path that exists, or only on a missing one."""
        if not self._has_written and (path := _own_path_of(given, self._state)):
            self._has_written = must_exist is None or os.path.lexists(path) == must_exist

    def _note_update(self, given: "str | bytes | int | os.PathLike") -> None:
        path = _own_path_of(given, self._state)
        if self._has_written or path is None or path in self._contents:
            return
        if content := _content_of(path):
            self._contents[path] = content
        else:
            self._note_change(path, True)

    def _has_own_files(self) -> bool:
        return os.path.isdir(self._state) and not _STORES.issuperset(os.listdir(self._state))


def _note_audit_event(event: str, args: tuple) -> None:
    if event in _WATCHED_EVENTS:
        is_for_writing = event == "open" and args[2] & (os.O_WRONLY | os.O_RDWR)
        if is_for_writing and (path := _own_path_of(args[0], os.getcwd() + "/state/")):
            _held_paths.add(path)
        for watcher in list(_watching):
            watcher.note(event, args)


sys.addaudithook(_note_audit_event)
