"""The test harness's scheduler for one ledger.

Each validator has a thread and a `_Seat` with its inbox of party line messages. The `_Stage` lets one thread run at a
time, until it finishes or waits. When all wait, a virtual clock jumps to the next timeout.
"""

import hashlib
import json
import threading
from collections.abc import Callable


def _hash_of(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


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
        self.result: tuple[dict, dict] | BaseException  # `play` sets it.

    def now(self) -> float:
        return self.stage.now

    def send(self, message: bytes) -> None:
        self.stage.has_messages = True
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

    def play(self, run: Callable[[_Seat], tuple[dict, dict]]) -> None:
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
        self.now, self.rested, self.has_messages = 0.0, threading.Semaphore(0), False
        self.seats = [_Seat(self, index, each) for index, each in enumerate(validators) if not each.is_down]

    def perform(self, enter: Callable[[int], None], run: Callable[[_Seat], tuple[dict, dict]]) -> None:
        for seat in self.seats:
            threading.Thread(target=seat.play, args=(run,), daemon=True).start()
        while waiting := [seat for seat in self.seats if not seat.is_over]:
            seat = min(waiting, key=lambda seat: self.now if seat.mail else seat.wake)
            if not seat.mail:
                self.now = max(self.now, seat.wake)
            enter(seat.index)
            seat.turn.release()
            self.rested.acquire()
