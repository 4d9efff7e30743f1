"""Notices that a request writes into `state/` without the library, and has the node undo that if the request fails.

Python's audit events name each path that is opened, renamed or removed, and each child process. A call that might write
counts, except the usual ways to find out that a name is taken or missing, because an ordinary refusal follows them.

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
_CHILD_EVENTS = {"subprocess.Popen", "os.system", "os.posix_spawn", "os.fork", "os.forkpty", "_posixsubprocess.fork_exec"}
_ALTERING_EVENTS = {"os.remove", "os.rmdir", "os.truncate", "os.chmod", "shutil.rmtree"}
_WATCHED_EVENTS = _CHILD_EVENTS | _ALTERING_EVENTS | {"open", "os.mkdir", "os.rename", "os.link", "os.symlink"}
# The test harness runs several validators in one process.
_watching: "set[_OwnWrites]" = set()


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


class _OwnWrites:
    """Watches the requests of one execution."""

    def __init__(self) -> None:
        self._state = os.getcwd() + "/state/"
        self._has_written = self._has_started_child = False

    def begin_request(self) -> None:
        self._has_written = self._has_started_child = False
        _watching.add(self)

    def end_request(self, has_failed: bool) -> bool:
        """Returns True if the request has failed, and may have changed a file of the program's own."""
        is_watched = self in _watching
        _watching.discard(self)
        return is_watched and has_failed and (self._has_written or (self._has_started_child and self._has_own_files()))

    def note(self, event: str, args: tuple) -> None:
        if event == "open":
            path, _, flags = args
            if flags & os.O_CREAT:
                self._note_change(path, False if flags & os.O_EXCL else None)
            elif flags & (os.O_WRONLY | os.O_RDWR | os.O_TRUNC):
                self._note_change(path, True)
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
        if self._has_written or isinstance(given, int):
            return
        path = os.path.abspath(os.fsdecode(given))
        if f"{path}/".startswith(self._state) and path[len(self._state) :].partition("/")[0] not in _STORES:
            self._has_written = must_exist is None or os.path.lexists(path) == must_exist

    def _has_own_files(self) -> bool:
        return os.path.isdir(self._state) and not _STORES.issuperset(os.listdir(self._state))


def _note_audit_event(event: str, args: tuple) -> None:
    if event in _WATCHED_EVENTS:
        for watcher in list(_watching):
            watcher.note(event, args)


sys.addaudithook(_note_audit_event)
