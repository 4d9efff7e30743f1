"""The test harness's simulated network and its users.

It has no consensus: for each ledger, it runs the contract once for each validator, and compares the honest validators'
outputs and states. A difference fails the test as nondeterminism.
"""

import base64
import fnmatch
import functools
import json
import os
import re
from collections.abc import Callable
from pathlib import Path

from python_client.ed25519 import _make_signer

from .download import File, _download
from .folders import _STORES, _in_folders, _read_files, _read_public_topics, _with_private_files
from .messages import LedgerFailed, Refused, _bytes_of, _parse_answers, _value_or_refusal
from .other_clock import _other_clock
from .program import _Program
from .validators import Validator, _Seat, _Stage, _hash_of

_START_OF_2030 = 1893456000
# The harness gives up on due jobs after this many ledgers.
_JOB_LEDGERS_MAX = 1000


@functools.cache
def _public_key_of(seed: bytes) -> str:
    return _make_signer(seed)[0].hex()


class User:
    """A user who sends messages: text, bytes or JSON values. `Network.user` makes one."""

    def __init__(self, network: Network, key: str) -> None:
        self._network = network
        self.key: str = key  # The user's public key, which the contract sees as `request.user`.
        self.seed: bytes | None = None  # The secret for the client's `Key(seed)`. None if the user was named by a public key.
        self.messages: list[object] = []  # What `ledger.send` has sent to this user.

    def request(self, message: object) -> object:
        """Runs a ledger with the message, and returns the answer or raises `Refused`.

        With the option `raw` of `serve`, the answer is the user's whole output.
        """
        return _value_or_refusal(self._network.together((self, message))[0])

    def read(self, message: object) -> object:
        """Runs the message as a read, and returns the answer or raises `Refused`."""
        raw = self._network._program.parts["raw"]
        output = self._network._read(self.key, _bytes_of(message) + (b"" if raw else b"\n"), {})
        return _value_or_refusal(next((answer for _, answer in _parse_answers(output, raw)), None))

    def events_on(self, topic: str) -> list[tuple]:
        """Returns the events so far that this user would get in a closed network, on a topic or a prefix with `*`.

        Raises `AssertionError` if the contract has emitted them only for integrations, because `publicevents` of
        contract.json lacks their topic.
        """
        listed = _read_public_topics(self._network._program.bin)

        def is_addressed(event: tuple) -> bool:
            return len(event) > 2

        def is_public(event: tuple) -> bool:
            return any(fnmatch.fnmatchcase(event[0], each) for each in listed)

        wanted = [event for event in self._network.events if fnmatch.fnmatchcase(event[0], topic)]
        withheld = [event[0] for event in wanted if not is_public(event)]
        if withheld and topic != "*" and not any(map(is_addressed, wanted)):
            remedy = 'To reach some users, use emit_to. To let anybody read them, add the topic to "publicevents" in contract.json'
            raise AssertionError(f"only integrations get the events on {withheld[0]}. {remedy}")
        return [event for event in wanted if (self.key in event[2] if is_addressed(event) else is_public(event))]

    def download(self, message: object) -> File:
        """Runs the message as a read that answers with a file, and returns that with its content.

        Raises `Refused` as `read` does, and `ValueError` for any other answer.
        """
        if self._network._program.parts["raw"]:
            raise ValueError("a contract with the option raw gives no files: use read")
        return _download(_bytes_of(message), lambda data: self._network._read(self.key, data, {}))

    def upload(self, content: bytes, message: object = "", *, name: str = "file", type: str = "") -> object:
        """Uploads a file with the message, as the client library does. Returns the handler's answer, or raises `Refused`."""
        head = b"\xffhp-upload/1 %s " % _hash_of(f"upload {self._network._seq}")[:32].encode()
        self.request(head + b"begin %d\n%s\n%s\n%s" % (len(content), name.encode(), type.encode(), _bytes_of(message)))
        try:
            self.request(head + b"piece 0\n" + content)
            return self.request(head + b"end 0\n" + _bytes_of(message))
        except Refused:
            self.request(head + b"cancel 0\n")
            raise


class Network:
    """A simulated network. It loads the file that calls `serve` into this process, and runs a first ledger.

    `time` is the time of the first ledger in seconds since 1970, by default the start of 2030.

    `validators` is their number. Each has its own state, and a ledger fails if their results differ.

    `folder` holds the first state. By default it is the `state` beside the contract's `bin`, if there is one.

    `state` has values of `ledger.state` that are there before the migrations.

    `seed(ledger)` fills the state or the database after `seed_after` migrations, all by default. The remaining migrations
    run after it, so you can test them.

    While a ledger runs, the harness changes the process's current folder to a simulated node's.
    """

    def __init__(
        self,
        contract: str | os.PathLike,
        *,
        time: int = _START_OF_2030,
        validators: int = 1,
        folder: str | os.PathLike | None = None,
        state: dict[str, object] | None = None,
        seed: Callable[..., object] | None = None,
        seed_after: int | None = None,
    ) -> None:
        keys = sorted(_hash_of(f"validator {index}") for index in range(validators))
        self.time: int = time  # The time of the next ledger. It moves only when the test moves it.
        self.events: list[tuple] = []  # The topic and value of each event so far, and for `emit_to` its users' sorted keys.
        self.validators: list[Validator] = [Validator(key) for key in keys]  # Sorted by key, as in `ledger.unl`.
        self._private_files: list[dict[str, tuple]] = []
        self.running: int = 0  # The index of the running validator, so that a mock can answer each one differently.
        self._users: dict[str, User] = {}
        self._seq, self._last_time, self._program = 0, 0, _Program(contract)
        if folder is not None and not Path(folder).is_dir():
            raise FileNotFoundError(f"there is no folder {folder}")
        first = Path(folder or self._program.bin.parent / "state")
        self._state = _read_files(first) if first.is_dir() else {}
        self._program.load(self._state)
        if state:
            self._seed(lambda ledger: [ledger.state.set(key, value) for key, value in state.items()], 0)
        if seed:
            self._seed(seed, seed_after)
        self.advance()

    def user(self, name: str) -> User:
        """Returns the user with this name, whom `ledger.send` can reach from now on. A name always gives the same key.

        A public key stands for itself, so a test can act as a user whom the program or its first state names.
        """
        key, seed = name, None
        if not re.fullmatch("[0-9a-f]{64}", str(name)):
            seed = bytes.fromhex(_hash_of(f"user {name}"))
            key = _public_key_of(seed)
        user = self._users.setdefault(key, User(self, key))
        user.seed = seed or user.seed
        return user

    def advance(self, seconds: int = 0) -> None:
        """Moves the clock forward, and runs a ledger without requests, or as many as the due jobs need.

        Raises `LedgerFailed` if a job fails or is not deterministic, or if `on_ledger` raises anything but a `Refusal`. A real
        network would go on without their changes.
        """
        self.time += seconds
        self._program.has_on_ledger_failed = self._program.has_job_failed = False
        self._run_jobs()
        if self._program.has_on_ledger_failed:
            raise LedgerFailed("on_ledger has raised an error, which standard error shows")
        if self._program.has_job_failed:
            raise LedgerFailed("a job has failed, which standard error shows")

    def _run_jobs(self) -> None:
        for _ in range(_JOB_LEDGERS_MAX):
            self.together()
            if not self._program.is_behind:
                return
        raise LedgerFailed(f"jobs are still due after {_JOB_LEDGERS_MAX} ledgers: move the clock in smaller steps")

    def _is_job_due(self) -> bool:
        if not any(str(path).startswith("hp-jobs") for path in self._state):
            return False
        with _in_folders(self._program.bin, self._state, 1):
            first = self._program.library._Jobs(self.time, True).first()
        return first is not None and first.due <= self.time

    def advance_to_job(self, name: str) -> None:
        """Advances to the next run of the job with this name. Earlier jobs run first, and a pause of its function passes.

        Raises `KeyError` if it is not scheduled.
        """

        def find_due() -> int | None:
            with _in_folders(self._program.bin, self._state, 1):
                entry = self._program.library._Jobs(self.time, True).entry_of(name)
            return entry[2] if entry else None

        def find_end_of_pause() -> int:
            with _in_folders(self._program.bin, self._state, 1):
                return self._program.library._Jobs(self.time, True)._store().get(f"paused/{name.partition('/')[0]}") or 0

        due = find_due()
        if due is None:
            raise KeyError(f"no job {name} is scheduled")
        # One ledger runs only so many jobs, and more may be due before this one.
        for _ in range(_JOB_LEDGERS_MAX):
            self.advance(max(due, find_end_of_pause(), self.time) - self.time)
            if find_due() != due:
                return
        raise LedgerFailed(f"the job {name} is still due after {_JOB_LEDGERS_MAX} ledgers: does each one schedule it again?")

    def together(self, *requests: tuple[User, object]) -> list[object]:
        """Runs several (user, message) pairs in one ledger. Returns the answers, with a `Refused` for each refusal."""
        # As on a network, due jobs get ledgers of their own before the requests.
        if requests and self._is_job_due():
            self._run_jobs()
        raw = self._program.parts["raw"]
        inputs: dict[str, bytes] = {}
        answers: dict[tuple[str, bytes], object] = {}
        for index, (user, message) in enumerate(requests):
            data = _bytes_of(message)
            if user.key not in inputs and (refusal := self._ask_gate(user.key, data)):
                answers[user.key, b"%d" % index] = refusal
                continue
            escaped = data.replace(b"\\", b"\\\\").replace(b"\n", b"\\n").replace(b"\x1e", b"\\s")
            inputs[user.key] = inputs.get(user.key, b"") + (data if raw else b"\x1e%d request %s\n" % (index, escaped))
        outputs = self._run_ledger(inputs, {})
        for key, user in self._users.items():
            for request_id, value in _parse_answers(outputs[key], raw):
                answers[key, request_id] = value
                if request_id == b"-" and not (raw and key in inputs):
                    user.messages.append(value)
        missing = None if raw else Refused("the contract gave no answer: the ledger was over its limits")
        return [answers.get((user.key, b"-" if raw else b"%d" % index), missing) for index, (user, _) in enumerate(requests)]

    def _ask_gate(self, key: str, data: bytes) -> Refused | None:
        """Asks the gate as a node does to which every user is new."""
        if self._program.parts["raw"] or not self._program.parts["gate"]:
            return None
        output = self._read(key, b"\x1e%s gate message %s" % (b"0" * 32, data), {})
        return next((Refused(verdict) for _, verdict in _parse_answers(output, False) if isinstance(verdict, str)), None)

    def inspect(self, look: Callable[..., object]) -> object:
        """Calls `look(ledger)` with a ledger that cannot write, and returns its result. Use it to check the state."""

        def instead(handler: Callable) -> dict:
            return {"handle": lambda _, ledger: handler(ledger), "migrations": ()}

        return self._borrow_ledger(look, lambda handler: self._read(_hash_of("inspector"), b"", instead(handler)))

    def deploy(self, contract: str | os.PathLike) -> None:
        """Replaces the contract, keeps the state, and runs a ledger with the new migrations."""
        program = _Program(contract)
        program.load(self._state)
        self._program = program
        self.advance()

    def _seed(self, use: Callable, count: int | None) -> None:
        migrations = self._program.parts["migrations"][:count]
        self._borrow_ledger(use, lambda handler: self._run_ledger({}, {"migrations": migrations, "on_ledger": handler}))

    @staticmethod
    def _borrow_ledger(use: Callable, run: Callable[[Callable], object]) -> object:
        """Runs a function of the test in a handler's place. The library would only log what it raises."""
        results, errors = [], []

        def handler(ledger: object) -> None:
            try:
                results.append(use(ledger))
            except Exception as error:
                errors.append(error)

        run(handler)
        if errors:
            raise errors[0]
        return results[0]

    def _facts_of(self, index: int) -> dict:
        unl = [validator.key for validator in self.validators]
        return {"lcl": _hash_of(f"ledger {self._seq}"), "time": self.time, "unl": unl, "pubkey": unl[index]}

    def _read(self, key: str, data: bytes, instead: dict) -> bytes:
        self.running = 0
        with _in_folders(self._program.bin, self._state, 1):
            return self._program.execute({**self._facts_of(0), "readonly": True}, [key], {key: data}, None, instead)[key]

    def _run_ledger(self, inputs: dict[str, bytes], instead: dict) -> dict[str, bytes]:
        if self.time < self._last_time:
            raise ValueError(f"a network's time never goes back, and it was {self._last_time}")
        self._seq, self._last_time = self._seq + 1, self.time
        private_before = list(self._private_files)
        result, has_used_party_line = self._execute_all(inputs, instead, self._private_files)
        # What validators tell each other may rightly differ from run to run.
        if not (inputs or instead or has_used_party_line or self._program.has_job_failed):
            self._repeat_jobs(result, private_before)
        outputs, self._state = result
        self._note_events(outputs["events"])
        return outputs

    def _repeat_jobs(self, first: tuple[dict, dict], private_files: list[dict]) -> None:
        """No answer shows what a job has done, so its ledger is compared with a second run, even with only one validator."""
        if not (names := list(dict.fromkeys(self._program.jobs_ran))):
            return
        with _other_clock(self._program.list_namespaces()):
            second, _ = self._execute_all({}, {}, private_files)
        if difference := _describe_difference(first, second):
            which = f"the job {names[0]}" if len(names) == 1 else f"one of the jobs {', '.join(names[:5])}{' and others' * (len(names) > 5)}"
            hook = ", or on_ledger," if self._program.parts["on_ledger"] else ""
            raise LedgerFailed(f"{which}{hook} is not deterministic: two runs differ in {difference}")

    def _execute_all(self, inputs: dict[str, bytes], instead: dict, private_files: list[dict]) -> tuple[tuple[dict, dict], bool]:
        """Returns the outputs and the state on which the honest validators agree, and whether they have used the party line."""
        refusals: list[str] = []
        while isinstance(result := self._execute_once(inputs, instead, private_files, refusals), str):
            refusals.append(result)
        return result

    def _execute_once(self, inputs: dict[str, bytes], instead: dict, private_files: list[dict], refusals: list[str]) -> tuple[tuple[dict, dict], bool] | str:
        """Returns a note if a request or job has failed after writing files of its own, which only a second run can undo."""
        notes: list[str] = []
        stage, users = _Stage(self.validators), sorted(self._users)
        # Named users are served in the order of their seeds. Projects' tests may rely on it.
        order = sorted(range(len(users)), key=lambda place: self._users[users[place]].seed or bytes.fromhex(users[place]))
        with _in_folders(self._program.bin, self._state, len(self.validators)) as folders:

            def enter(index: int) -> None:
                self.running = index
                os.chdir(folders[index])

            def watch_own_files(state: Path) -> Callable:
                before = _read_files(state, without=_STORES)

                def on_refusal(*note: object) -> None:
                    if before != _read_files(state, without=_STORES):
                        notes.append(base64.b64encode(json.dumps(note).encode()).decode())

                return on_refusal

            def run(seat: _Seat) -> tuple[dict, dict]:
                facts = {**self._facts_of(seat.index), "events": True, "privateEvents": 1, "order": order, "refusals": refusals}
                outputs = self._program.execute(facts, users, inputs, seat, instead, lambda: watch_own_files(folders[seat.index] / "state"))
                return outputs, _read_files(folders[seat.index] / "state")

            with _with_private_files(folders, private_files):
                stage.perform(enter, run)
        if notes and stage.has_messages:
            raise LedgerFailed("a request or job has failed after writing into state/, in a ledger that used the party line: check before you write")
        if notes:
            return notes[0]
        results = [seat.result for seat in stage.seats if seat.validator.lie is None]
        if not results:
            raise LedgerFailed("no honest validator is up")
        finished = []
        for result in results:
            if isinstance(result, BaseException):
                raise LedgerFailed(str(result)) from result
            finished.append(result)
            if difference := _describe_difference(finished[0], result):
                raise LedgerFailed(f"the contract is not deterministic: validators differ in {difference}")
        return finished[0], stage.has_messages

    def _note_events(self, lines: bytes) -> None:
        for line in lines.splitlines():
            head, _, data = line.partition(b" ")
            if line.startswith(b"~%s,%s " % (b"0" * 64, b"0" * 64)):  # The record of the party line, which no user gets.
                continue
            if head.startswith(b"~"):
                topic, _, data = data.partition(b" ")
                self.events.append((topic.decode(), json.loads(data), head[1:].decode().split(",")))
            else:
                self.events.append((head.decode(), json.loads(data)))


def _describe_difference(one: tuple[dict, dict], other: tuple[dict, dict]) -> str | None:
    for key, output in one[0].items():
        if output != other[0][key]:
            return f"{'the events' if key == 'events' else 'an output'}: {output[:200]!r} and {other[0][key][:200]!r}"
    return next((f"state/{path}" for path, _ in sorted(one[1].items() ^ other[1].items(), key=lambda item: item[0])), None)
