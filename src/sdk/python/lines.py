"""The two transports between a contract and its node.

A program that is started for one ledger uses `_DescriptorLine` for the party line. A resident program, which stays
alive for many ledgers, exchanges everything as frames over a `_Channel`.
"""

import errno
import json
import os
import re
import time

from .running_clock import _running_clock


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
        end = _running_clock.now() + seconds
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
    """Returns no bytes if none come before the time `end` of the running clock."""
    import select

    while not select.select([fd], [], [], max(0, min(end - _running_clock.now(), _running_clock.TICK_SECONDS)))[0]:
        if _running_clock.now() >= end:
            return b""
    return os.read(fd, 1 << 16)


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
        end = _running_clock.now() + seconds
        while frame := self._read(end):
            if frame[0] == "party":
                return frame[1:]
        return None

    def send(self, message: bytes) -> None:
        self.answer([("party", "-", message)])
        self._target.flush()

    @property
    def has_more(self) -> bool:
        return bool(self._unparsed)

    def answer(self, frames: list[tuple[str, str, bytes | bytearray]]) -> None:
        """Reads that have arrived together are answered in one write, since each write wakes the node."""
        self._target.write(b"".join(f"{kind} {key} {len(body)}\n".encode() + body for kind, key, body in frames))
        if not self._unparsed:
            self._target.flush()

    def write_pieces(self, kind: str, pieces: list[bytes | memoryview]) -> None:
        """Begins a large frame without joining all of it first. The next `answer` flushes its end."""
        self._target.write(f"{kind} - {sum(map(len, pieces))}\n".encode())
        # The stream's buffer holds hardly more than one page of a database, and each write wakes the node.
        for start in range(0, len(pieces), 32):
            self._target.write(b"".join(pieces[start : start + 32]))

    def _read(self, end: float | None) -> tuple[str, str, bytes] | None:
        while True:
            if start := self._unparsed.find(10) + 1:
                kind, key, length = self._unparsed[:start].decode().split()
                if len(self._unparsed) >= (size := start + int(length)):
                    body = bytes(self._unparsed[start:size])
                    del self._unparsed[:size]
                    return kind, key, body
            self._target.flush()
            if not (chunk := os.read(self._source, 1 << 16) if end is None else _read_until(self._source, end)):
                return None
            self._unparsed += chunk
