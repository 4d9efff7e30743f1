"""The hp-p2p test harness for Python. It runs a contract in this process, through the contract's own hp_contract.py.

    network = Network("bin/contract.py")
    assert network.user("alice").request("add 2") == 2

This file has no dependencies and may be copied (MIT licence). docs/testing.md of hp-p2p is the manual.
"""

from __future__ import annotations

import contextlib
import hashlib
import importlib
import json
import os
import re
import runpy
import stat
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

__all__ = ["LedgerFailed", "Network", "Refused"]

_START_OF_2030 = 1893456000
_UNESCAPED = {b"n": b"\n", b"s": b"\x1e", b"\\": b"\\"}


class Refused(Exception):
    """The contract has refused a request. The error's text is what the user would see."""


class LedgerFailed(Exception):
    """The whole ledger has failed, or the validators' results differ. The state stays as it was."""


def _hash_of(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def _bytes_of(message: object) -> bytes:
    if isinstance(message, (bytes, bytearray)):
        return bytes(message)
    return (message if isinstance(message, str) else json.dumps(message)).encode()


def _parse_answers(output: bytes, raw: bool) -> Iterator[tuple[bytes, object]]:
    """Yields each answer's id and value."""
    if raw:
        yield from [(b"-", output)] if output else []
        return
    decoders = {b"bytes": bytes, b"json": json.loads, b"text": bytes.decode, b"error": lambda data: Refused(data.decode())}
    for request_id, kind, escaped in re.findall(rb"\x1e(\S+) (\w+) ([^\n]*)\n", output):
        yield request_id, decoders[kind](re.sub(rb"\\(.)", lambda pair: _UNESCAPED[pair[1]], escaped))


def _value_or_refusal(answer: object) -> object:
    if isinstance(answer, Refused):
        raise answer
    return answer


def _stays_inside(path: Path, target: str) -> bool:
    """A link's target is relative, has `..` only at its start, and does not lead above the state."""
    parts = Path(target).parts
    ups = parts.count("..")
    return not target.startswith("/") and ".." not in parts[ups:] and ups < len(path.parts)


def _read_files(folder: Path, parent: Path = Path()) -> dict[str, tuple]:
    """What a node keeps of each path: its kind, and a link's target or a file's content and mode."""
    files: dict[str, tuple] = {}
    for name in sorted(os.listdir(folder / parent)):
        path, place = parent / name, folder / parent / name
        mode = place.lstat().st_mode
        if stat.S_ISDIR(mode):
            files.update({str(path): ("folder",), **_read_files(folder, path)})
        elif stat.S_ISREG(mode):
            files[str(path)] = ("file", place.read_bytes(), 0o755 if mode & 0o100 else 0o644)
        elif stat.S_ISLNK(mode) and _stays_inside(path, os.readlink(place)):
            files[str(path)] = ("link", os.readlink(place))
        else:
            raise LedgerFailed(f"state/{path} cannot be part of the state, which holds only files, folders and relative links within it")
    return files


def _write_entry(place: Path, entry: tuple) -> None:
    if entry[0] == "folder":
        place.mkdir()
    elif entry[0] == "link":
        place.symlink_to(entry[1])
    else:
        place.write_bytes(entry[1])
        place.chmod(entry[2])


@contextlib.contextmanager
def _in_folders(program: Path, state: dict[str, tuple], count: int) -> Iterator[list[Path]]:
    """Goes to the first of `count` folders that look like a node's. The state lies there only while the contract runs."""
    before = os.getcwd()
    with tempfile.TemporaryDirectory(prefix="hp-test-") as root:
        folders = [Path(root, str(index)) for index in range(count)]
        for folder in folders:
            (folder / "state").mkdir(parents=True)
            (folder / "bin").symlink_to(program)
            for path, entry in state.items():
                _write_entry(folder / "state" / path, entry)
        try:
            os.chdir(folders[0])
            yield folders
        finally:
            os.chdir(before)


# What each contract has given to `serve`. One whose call stands in a module that it imports makes it once in a process.
_served: dict[Path, dict] = {}
_loading: list[Path] = []


def _serve(handle: Callable, *, raw: bool = False, on_ledger: Callable | None = None, migrations: list = (), may_upload: Callable | None = None) -> None:
    _served[_loading[-1]] = {"handle": handle, "raw": raw, "on_ledger": on_ledger, "migrations": migrations, "may_upload": may_upload}


class _Program:
    def __init__(self, contract: str | os.PathLike) -> None:
        self.path = Path(contract).resolve()
        if not self.path.is_file():
            raise FileNotFoundError(f"there is no contract at {self.path}")
        self.bin = next((folder for folder in self.path.parents if folder.name == "bin"), self.path.parent)

    def load(self, state: dict) -> None:
        """Runs the contract's file anew, and takes what it gives to `serve`."""
        if str(self.path.parent) not in sys.path:
            sys.path.insert(0, str(self.path.parent))
        self.library = importlib.import_module("hp_contract")
        if not hasattr(self.library.PartyLine, "median"):
            raise RuntimeError(f"{self.library.__file__} is older than this harness: copy the library of its release")
        self.library.serve, argv = _serve, sys.argv
        _loading.append(self.path)
        try:
            sys.argv = [str(self.path)]
            with _in_folders(self.bin, state, 1):
                runpy.run_path(str(self.path), run_name="__main__")
        finally:
            sys.argv = argv
            _loading.pop()
        if self.path not in _served:
            raise RuntimeError(f"{self.path} does not call serve")
        self.parts = _served[self.path]

    def execute(self, facts: dict, users: list[str], inputs: dict, line: _Seat | None, instead: dict) -> dict[str, bytes]:
        """Runs one ledger or read in the current folder. Returns each user's output, and the events."""
        parts = {**self.parts, **instead}
        ledger = self.library.Ledger(facts, users, self.library._Tree(), line, parts["raw"])
        # A library of release 0.3 knows no uploads.
        more = [parts["may_upload"]] if parts["may_upload"] else []
        self.library._execute(ledger, lambda user: inputs.get(user, b""), parts["handle"], parts["on_ledger"], parts["migrations"], *more)
        return {**{user: bytes(output) for user, output in ledger._outputs.items()}, "events": bytes(ledger._events)}


class Validator:
    """A validator that a test can stop, or make lie.

    The function `lie(value, to)` gets each value that the validator sends on the party line. It returns what the validator
    with the index `to` gets instead, or None for nothing. A liar's own result does not count.
    """

    def __init__(self, key: str) -> None:
        self.key: str = key  # The validator's public key.
        self.is_down: bool = False  # While this is true, the validator runs nothing and sends nothing.
        self.lie: Callable[[object, int], object] | None = None  # Set this to make the validator lie.


class _Seat:
    """One validator's party line. Its thread runs only while it has the turn."""

    def __init__(self, stage: _Stage, index: int, validator: Validator) -> None:
        self.stage, self.index, self.validator = stage, index, validator
        self.mail: list[tuple[str, bytes]] = []
        self.turn, self.wake, self.is_over = threading.Semaphore(0), 0.0, False
        self.result: object = None

    def now(self) -> float:
        return self.stage.now

    def send(self, message: bytes) -> None:
        topic, _, data = message.partition(b" ")
        for seat in self.stage.seats:
            if self.validator.lie is None or seat is self:
                seat.mail.append((self.validator.key, message))
            elif (told := self.validator.lie(json.loads(data), seat.index)) is not None:
                seat.mail.append((self.validator.key, topic + b" " + json.dumps(told, separators=(",", ":")).encode()))

    def receive(self, seconds: float) -> tuple[str, bytes] | None:
        self.wake = self.stage.now + seconds
        if not self.mail:
            self.stage.rested.release()
            self.turn.acquire()
        if not self.mail:
            return None
        # As on a network, each validator hears the senders in an order of its own, and itself first.
        first = min(self.mail, key=lambda message: (message[0] < self.validator.key, message[0]))
        self.mail.remove(first)
        return first

    def play(self, run: Callable[[_Seat], object]) -> None:
        self.turn.acquire()
        try:
            self.result = run(self)
        except BaseException as error:
            self.result = error
        self.is_over = True
        self.stage.rested.release()


class _Stage:
    """Runs the validators of one ledger in turns, each until it waits on the party line. Its clock skips the waits."""

    def __init__(self, validators: list[Validator]) -> None:
        self.now, self.rested = 0.0, threading.Semaphore(0)
        self.seats = [_Seat(self, index, each) for index, each in enumerate(validators) if not each.is_down]

    def perform(self, enter: Callable[[int], None], run: Callable[[_Seat], object]) -> None:
        for seat in self.seats:
            threading.Thread(target=seat.play, args=(run,), daemon=True).start()
        while waiting := [seat for seat in self.seats if not seat.is_over]:
            seat = min(waiting, key=lambda seat: self.now if seat.mail else seat.wake)
            if not seat.mail:
                self.now = max(self.now, seat.wake)
            enter(seat.index)
            seat.turn.release()
            self.rested.acquire()


class User:
    """A user who sends messages: text, bytes or JSON values. `Network.user` makes one."""

    def __init__(self, network: Network, key: str) -> None:
        self._network = network
        self.key: str = key  # The user's public key, which the contract sees as `request.user`.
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

    def upload(self, content: bytes, message: object = "", *, name: str = "file", type: str = "") -> object:
        """Uploads a file with the message, as the client library does. Returns the handler's answer, or raises `Refused`."""
        head = b"\xffhp-upload/1 %s " % _hash_of(f"upload {self._network._seq}")[:32].encode()
        self.request(head + b"begin %d\n%s\n%s\n%s" % (len(content), name.encode(), type.encode(), _bytes_of(message)))
        self.request(head + b"piece 0\n" + content)
        try:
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
        self.events: list[tuple[str, object]] = []  # The topic and value of each event so far.
        self.validators: list[Validator] = [Validator(key) for key in keys]  # Sorted by key, as in `ledger.unl`.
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
        """Returns the user with this name, whom `ledger.send` can reach from now on. A name always gives the same key."""
        key = _hash_of(f"user {name}")
        return self._users.setdefault(key, User(self, key))

    def advance(self, seconds: int = 0) -> None:
        """Moves the clock forward, and runs a ledger without requests."""
        self.time += seconds
        self.together()

    def together(self, *requests: tuple[User, object]) -> list[object]:
        """Runs several (user, message) pairs in one ledger. Returns the answers, with a `Refused` for each refusal."""
        raw, inputs = self._program.parts["raw"], {}
        for index, (user, message) in enumerate(requests):
            data = _bytes_of(message)
            escaped = data.replace(b"\\", b"\\\\").replace(b"\n", b"\\n").replace(b"\x1e", b"\\s")
            inputs[user.key] = inputs.get(user.key, b"") + (data if raw else b"\x1e%d request %s\n" % (index, escaped))
        outputs, answers = self._run_ledger(inputs, {}), {}
        for key, user in self._users.items():
            for request_id, value in _parse_answers(outputs[key], raw):
                answers[key, request_id] = value
                if request_id == b"-" and not (raw and key in inputs):
                    user.messages.append(value)
        missing = None if raw else Refused("the contract gave no answer: the ledger was over its limits")
        return [answers.get((user.key, b"-" if raw else b"%d" % index), missing) for index, (user, _) in enumerate(requests)]

    def inspect(self, look: Callable[..., object]) -> object:
        """Calls `look(ledger)` with a ledger that cannot write, and returns its result. Use it to check the state."""
        instead = lambda handler: {"handle": lambda _, ledger: handler(ledger), "migrations": ()}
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
        stage = _Stage(self.validators)
        with _in_folders(self._program.bin, self._state, len(self.validators)) as folders:

            def enter(index: int) -> None:
                self.running = index
                os.chdir(folders[index])

            def run(seat: _Seat) -> tuple[dict, dict]:
                facts = {**self._facts_of(seat.index), "events": True}
                outputs = self._program.execute(facts, sorted(self._users), inputs, seat, instead)
                return outputs, _read_files(folders[seat.index] / "state")

            stage.perform(enter, run)
        results = [seat.result for seat in stage.seats if seat.validator.lie is None]
        if not results:
            raise LedgerFailed("no honest validator is up")
        for result in results:
            if isinstance(result, BaseException):
                raise LedgerFailed(str(result)) from result
            if difference := _describe_difference(results[0], result):
                raise LedgerFailed(f"the contract is not deterministic: validators differ in {difference}")
        outputs, self._state = results[0]
        for line in outputs["events"].splitlines():
            topic, _, data = line.partition(b" ")
            self.events.append((topic.decode(), json.loads(data)))
        return outputs


def _describe_difference(one: tuple[dict, dict], other: tuple[dict, dict]) -> str | None:
    for key, output in one[0].items():
        if output != other[0][key]:
            return f"{'the events' if key == 'events' else 'an output'}: {output[:200]!r} and {other[0][key][:200]!r}"
    return next((f"state/{path}" for path, _ in sorted(one[1].items() ^ other[1].items(), key=lambda item: item[0])), None)
