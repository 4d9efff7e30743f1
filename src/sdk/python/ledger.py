"""The `Ledger` that a handler gets, which also runs the requests of one ledger or read for serving.py.

Each request is atomic. If its handler raises an error, its changes to the key-value state, the database, the files, the
outputs and the events are undone, the user gets an error, and the other requests go on. Files that the handler has written
itself are undone by the node (marks.py).
"""

import sys
import types
from collections.abc import Callable, Iterable, Sequence

from .error_log import _describe_request, _log_error
from .file_answer import FileAnswer, _encode_file_of_read, _open_part_question
from .files import Files, _FileDisk
from .framing import _encode, _encode_event, _encode_private_event, _split_messages
from .gate import _open_gate_question
from .jobs import Job, _Jobs, _Scheduled
from .limits import Limits, Refusal
from .lines import _Channel, _DescriptorLine
from .marks import _Marks
from .migration_sums import _find_moved_migration
from .open_files import _open_files
from .party import PartyLine
from .party_record import _encode_record
from .cache import _Cache
from .request import _request_of
from .state import State
from .state_files import _count_migrations
from .transaction import _Transaction
from .tree import _Tree
from .uploads import _UPLOAD_MARK, _Uploads
from .values import _refuse_coroutine, _sha256

TYPE_CHECKING = False
if TYPE_CHECKING:
    import sqlite3


# Unasked messages leave room for answers, and answers leave room for errors.
_SEND_SHARE, _ANSWER_SHARE, _ERROR_SHARE = 3 / 4, 7 / 8, 1
# The nodes send an input as this user when a job is due. Anybody can sign for it, so contracts never see it.
_CLOCK = "580b76c9a9f5a21d3216cdef18e2015a6b4751994f0c18d5e9ffbefb04d5be71"


class Ledger:
    """The ledger (block) that is being executed, and all that a contract can do in it. Use it only until your handler ends."""

    def __init__(
        self, facts: dict, users: list[str], tree: _Tree, line: _DescriptorLine | _Channel | None, raw: bool, cache: _Cache | None = None
    ) -> None:
        self._cache = cache or _Cache()
        self._read_only = facts.get("readonly") is True
        self.state: State = State(tree, self._read_only, self._check_in_time, self._cache)  # JSON values by key.
        self._marks = _Marks(facts)
        party = PartyLine(line, facts["unl"], facts["pubkey"], self._marks, facts.get("partyRecord"), self._has_room_for_record)
        self.party: PartyLine = party  # Talks to the other nodes, but not in a read.
        self.time: int = int(facts["time"])  # The ledger's time in seconds since 1970. Use it in place of the clock.
        self.hash: str = facts["lcl"]  # The ledger's hash, in hex.
        self.unl: list[str] = facts["unl"]  # The validators' public keys: the validator list (UNL).
        self.node: str = facts["pubkey"]  # This node's public key. Keep it out of answers and the state.
        users, self._all_users = [user for user in users if user != _CLOCK], users
        self.users: list[str] = users  # Whom `send` can reach: all with a message in this ledger, and some connected users.
        self._file_disk = _FileDisk(self._read_only)
        self.files: Files = Files(self._file_disk, self._check_in_time)  # The files that users have uploaded.
        self._uploads = _Uploads(self._file_disk, self.files, self.time)
        self._jobs = _Jobs(self.time, self._read_only)
        self._raw = raw
        self._order: list[int] | range = facts.get("order", range(len(self._all_users)))
        self._transaction = _Transaction(self._read_only, self.time, self._check_in_time, cache)
        # What the node is to write into the database, if it offers that.
        self._node_writes = facts.get("writes") is True
        self._file_writes: list[bytes | memoryview] = []
        self._is_in_request = False
        self._on_ledger_failure: str | None = None  # For the test harness.
        self._draws = self._output_bytes = self._request_count = 0
        self._undoes_own_files = "refusals" in facts
        # Is called when a request or job begins, and returns what hears if it fails. The test harness has its own.
        self._on_handler: Callable[[], Callable] | None = None
        self._on_refusal: Callable[[int, int, str], None] | None = None
        # Outputs are held back, so that the writes of a failed request can be withdrawn.
        self._outputs = {user: bytearray() for user in self.users}
        self._writes: list[tuple[str, int]] = []
        self._download: str | None = facts.get("download")
        self._may_emit = "events" in facts
        self._may_emit_to = facts.get("privateEvents") == 1
        self._events, self._event_count = bytearray(), 0

    @property
    def db(self) -> sqlite3.Connection:
        """The SQLite database `state/db.sqlite`. A request that fails changes nothing in it, and a read cannot change it.

        Each request gets a fresh `db`, whose transactions nest inside the ledger's. `rollback()` undoes the request's
        changes since its last `commit()`. Changes outside of a BEGIN need no commit.
        """
        return self._transaction.open()

    def random(self) -> float:
        """Returns a number from 0 to below 1, which is the same on all nodes. Validators can foresee and bias it."""
        digest = _sha256(f"{self.hash}:{self._draws}".encode())
        self._draws += 1
        return (int(digest[:16], 16) >> 11) / 2**53

    def send(self, user: str, value: object) -> bool:
        """Sends text, bytes or a JSON value to a user. A request that fails sends nothing.

        Returns False and sends nothing if the user is not in `users`, if the output is full, or in a read.
        """
        self._check_in_time("ledger.send")
        if self._read_only or user not in self._outputs:
            return False
        return self._write(user, _encode(b"-", value, self._raw), _SEND_SHARE)

    def emit(self, topic: str, value: object = None) -> None:
        """Emits a JSON value as an event, for all integrations. A request that fails emits nothing, and a read cannot emit.

        Anybody else gets it only if the network is open, or if `publicevents` of contract.json lists its topic.
        A topic has 1 to 200 of the characters `A-Z a-z 0-9 _ . / : -`.
        """
        self._check_in_time("ledger.emit")
        if self._read_only:
            raise Refusal("a read cannot emit events")
        if not self._may_emit:
            raise Refusal("events need wire version 6: update all validators")
        self._add_events([_encode_event(topic, value)])

    def emit_to(self, users: str | Iterable[str], topic: str, value: object = None) -> None:
        """Like `emit`, but only the users with these public keys get the event. Every node's operator can still read it.

        The keys count towards `Limits.all_event_bytes`, with 65 bytes each.
        """
        self._check_in_time("ledger.emit_to")
        if self._read_only:
            raise Refusal("a read cannot emit events")
        if not self._may_emit_to:
            raise Refusal("private events need wire version 8: update all validators")
        if lines := _encode_private_event(users, topic, value):
            self._add_events(lines)

    def schedule(self, name: str, *, at: int | None = None, every: int | None = None, skip_missed: bool = False) -> None:
        """Makes a job run at a time, or at an interval. A request that fails schedules nothing.

        The name, up to its first slash, chooses the function in the option `jobs`. It has the characters of a topic, and
        replaces a job of the same name.

        `at` is a time in whole seconds since 1970, like `time`. With an interval `every` of at least 60 seconds, the job runs
        at each of `at`, `at + every` and so on that lies after `time`. `at` is then 0 by default, so 86400 means midnight UTC.
        If several runs are due, as after a halt, all of them happen. With `skip_missed`, only the last one does.
        """
        self._check_in_time("ledger.schedule")
        self._jobs.schedule(name, at, every, skip_missed)

    def unschedule(self, name: str) -> None:
        """Removes a job, if it is scheduled."""
        self._check_in_time("ledger.unschedule")
        self._jobs.unschedule(name)

    def _run_jobs(self, sender: int, ticks: bytes, has_requests: bool, has_on_ledger: bool) -> bool:
        def call(begin: Callable, job: _Scheduled) -> None:
            self._watch()
            # A returned error fails, as it does from a handler.
            if isinstance(result := _refuse_coroutine(begin(job)(Job(job.name.partition("/")[2], job.time), self)), Exception):
                raise result

        def run(begin: Callable, job: _Scheduled) -> tuple[Refusal | None, str]:
            refusal = self._transact(f"job {job.name}", lambda: call(begin, job))
            return refusal, self.party._outcome_of_job(refusal is not None)

        def has_room() -> bool:
            """False once the outputs are so full that a healthy job might fail for lack of room."""
            size, count = self._record_room
            shares = (self._event_count + count) / Limits.events, (len(self._events) + size) / Limits.all_event_bytes, (self._output_bytes + size) / Limits.output_bytes
            return 2 * max(shares) <= 1

        return self._jobs.run_due(self._marks, sender, ticks, has_requests, has_on_ledger, run, has_room)

    @property
    def _record_room(self) -> tuple[int, int]:
        """The bytes and the events that are kept free for the party line's record."""
        return self.party._record_room if self._may_emit_to else (0, 0)

    def _fits_events(self, size: int, count: int) -> bool:
        kept_size, kept_count = self._record_room
        room = min(Limits.all_event_bytes - len(self._events), _SEND_SHARE * Limits.output_bytes - self._output_bytes)
        return size + kept_size <= room and self._event_count + count + kept_count <= Limits.events

    def _has_room_for_record(self, size: int, count: int) -> bool:
        return not self._may_emit_to or self._fits_events(size, count)

    def _add_party_record(self) -> None:
        if self._may_emit_to:
            self._events += b"".join(_encode_record(self.party._record))

    def _add_events(self, lines: list[bytes]) -> None:
        if not self._fits_events(sum(map(len, lines)), len(lines)):
            raise Refusal("too many events in one ledger")
        data = b"".join(lines)
        self._events += data
        self._event_count += len(lines)
        self._output_bytes += len(data)

    def _check_in_time(self, call: str) -> None:
        if not self._is_in_request:
            raise RuntimeError(f"{call} came after its request had ended: wait for everything that a handler starts")

    def _migrate(self, migrations: Sequence) -> bool:
        """Returns False in a read that comes before the migrations."""
        if self._cache.migrations is None:
            self._cache.migrations = _count_migrations() if migrations else 0
        done = self._cache.migrations
        if self._read_only or done >= len(migrations):
            return done >= len(migrations)
        if moved := _find_moved_migration(migrations, done):
            sys.exit(moved)

        def migrate(step: str | Callable[[Ledger], object]) -> None:
            """A step runs only once, so it fails wherever a part of it would be left out without an error."""
            if isinstance(step, str) and "\0" in step:
                raise Refusal("SQLite would stop at a zero byte in this SQL: save its file as UTF-8")
            result = self.db.executescript(step) if isinstance(step, str) else _refuse_coroutine(step(self))
            if isinstance(result, Exception):
                raise result
            if isinstance(result, (types.GeneratorType, types.AsyncGeneratorType)):
                raise Refusal("a generator would never run: define the step without `yield`")

        def run_steps() -> None:
            for number, step in enumerate(migrations[done:], done + 1):
                if refusal := self._transact(f"migration {number}", lambda: migrate(step)):
                    sys.exit(f"migration {number} failed, and the ledger with it: {refusal}")

        self._transaction.migrate(run_steps)
        with open("state/migrations.count", "w") as file:
            print(len(migrations), file=file)
        return True

    def _write(self, user: str, data: bytes, share: float) -> bool:
        output = self._outputs[user]
        size, start = len(data), len(output)
        if size > share * Limits.user_output_bytes - start or size > share * Limits.output_bytes - self._output_bytes - self._record_room[0]:
            return False
        self._writes.append((user, start))
        self._output_bytes += size
        output += data
        return True

    def _watch(self) -> None:
        """Precedes the program's code for a request or a job, and repeats a refusal that an earlier run has noted."""
        if note := self._marks.notes.get(self._request_count):
            self._draws, text = note
            raise Refusal(text)
        self._on_refusal = self._on_handler() if self._on_handler else self._marks.refusal

    def _transact(self, what: str | Callable[[], str], work: Callable[[], object]) -> Refusal | None:
        """Runs one request, and undoes its effects if it fails. `what` names it in the log."""
        output_bytes, self._writes, refusal = self._output_bytes, [], None
        event_bytes, event_count = len(self._events), self._event_count
        self.party._next_request()
        self._is_in_request = True
        self._request_count += 1
        try:
            work()
            self._transaction.confirm_request()
        # Parsers such as argparse raise SystemExit on a user's bad input.
        except (Exception, SystemExit) as error:
            self._output_bytes, self._event_count = output_bytes, event_count
            del self._events[event_bytes:]
            for user, length in reversed(self._writes):
                del self._outputs[user][length:]
            refusal = self._refusal_of(error, what)
        self._is_in_request = False
        self.state._end_request(refusal is None)
        self._jobs.end_request(refusal is None)
        self._file_disk.end_request(refusal is None)
        self._transaction.end_request(refusal is None)
        if self._undoes_own_files:
            _open_files.flush()
        if refusal is not None and self._on_refusal:
            self._on_refusal(self._request_count, self._draws, str(refusal))
        self._on_refusal = None
        return refusal

    def _refusal_of(self, error: BaseException, what: str | Callable[[], str]) -> Refusal:
        if isinstance(error, Refusal):
            # The error's traceback would keep the handler's cursors open, and SQLite undoes nothing beside a half-read change.
            return Refusal(str(error))
        if self._read_only and error.args == ("attempt to write a readonly database",):
            return Refusal("a read cannot change the state")
        _log_error(what if isinstance(what, str) else what(), self.hash)
        return Refusal("the contract failed on this request")

    def _serve_user(self, user: str, place: int, data: bytes, handle: Callable, may_upload: Callable | None, gate: Callable | None, obstacle: str | None) -> None:
        """`obstacle` says why none of the messages may run."""

        def call(function: Callable, message: bytes, file: dict | None = None) -> object:
            request = _request_of(user, message, self._read_only and not at_gate)
            request.file = file
            value = _refuse_coroutine(function(request, self))
            if isinstance(value, Exception):
                raise value
            request._check_use()
            return value

        def ask_gate(message: bytes, file: dict | None = None) -> None:
            if gate and not call(gate, message, file):
                raise Refusal("you may not send this request")

        def ask_upload(message: bytes, file: dict) -> object:
            if at_gate:
                ask_gate(message, file)
            return may_upload and call(may_upload, message, file)

        def serve_upload(step: bytes) -> object:
            if may_upload is None:
                raise Refusal("this contract takes no uploads: give `serve` the option `may_upload`")
            return self._uploads.serve(user, step, ask_upload, None if at_gate else lambda *both: call(handle, *both))

        def judge(message: bytes) -> bool | str:
            """Only a deliberate refusal becomes text. Any other error is no verdict, and leaves the request to the handler."""
            try:
                if message.startswith(_UPLOAD_MARK):
                    serve_upload(message)
                else:
                    ask_gate(message)
            except Refusal as refusal:
                return str(refusal)
            return True

        def answer() -> None:
            if reason := obstacle or self._marks.request(user, place, count - 1):
                raise Refusal(reason)
            if count > Limits.user_messages:
                raise Refusal("too many messages in one ledger")
            if payload is None:
                raise Refusal("malformed frame")
            self._watch()
            value: object
            if at_gate:
                value = judge(payload)
            elif self._read_only or self._raw or not payload.startswith(_UPLOAD_MARK):
                value = call(handle, payload)
            else:
                value = serve_upload(payload)
            if isinstance(value, FileAnswer) and gives_files:
                room = _ANSWER_SHARE * min(Limits.user_output_bytes, Limits.output_bytes)
                encoded = _encode_file_of_read(value, question, self._download, room)
            elif question:
                # Under the question's id, bytes that users control would pass for a file.
                raise Refusal("the answer is no file")
            else:
                encoded = _encode(request_id, value._about() if isinstance(value, FileAnswer) else value, self._raw)
            if not self._write(user, quote + encoded, _ANSWER_SHARE):
                raise Refusal("the answer is too large")

        def describe() -> str:
            return _describe_request(user, request_id, payload, self._read_only)

        gives_files = self._read_only and not self._raw
        question, data = _open_part_question(data) if gives_files else (None, data)
        at_gate = _open_gate_question(data) if gives_files and not question else None
        messages = _split_messages(data)
        if at_gate:
            messages = iter([at_gate])
        elif self._raw or self._read_only:
            messages = iter([(question[0] if question else b"-", data[:-1] if data.endswith(b"\n") and not self._raw else data, b"")])
        for count, (request_id, payload, quote) in zip(range(1, Limits.user_messages + 2), messages):
            if refusal := self._transact(describe, answer):
                self._write(user, quote + _encode(request_id, refusal, self._raw), _ERROR_SHARE)
