"""Sends a file as a series of requests: `begin`, any number of `piece`, and `end`, which runs the contract's handler.

The first two are idempotent, so they are signed again whatever has become of them. `end` is signed again only if it
certainly had no effect. protocols/files.md has the format.
"""

import contextlib
import io
import mimetypes
import os
import re
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any, BinaryIO, Protocol

from .errors import ClientError

# A piece doubles while it travels for less than the short time, and halves above the long one.
_UPLOAD_PIECE_LEAST, _UPLOAD_PIECE_FIRST, _UPLOAD_PIECE_MOST = 16 * 1024, 128 * 1024, 1024 * 1024
_TRAVEL_SHORT, _TRAVEL_LONG = 2, 5
# Room for the heads of a step and its batch.
_STEP_HEAD_BYTES = 512
# A step that the network turns away is tried this often. One that reaches no node is tried until the timeout.
_STEP_ATTEMPTS = 5
_UNREACHED = ("connect_failed", "timeout", "busy", "bad_answer")
_NOT_EXECUTED = ("no_effect", "input_refused")
_SEALED = re.compile(rb"age-encryption\.org/v1\n|-----BEGIN AGE ENCRYPTED FILE-----\r?\n")
_NO_UPLOADS = "the contract takes no uploads: it needs the option `mayUpload` of the library for Node.js or Python"


class _Requester(Protocol):
    """What an upload uses of `Client`, whose module imports this one."""

    def request(self, message: object, *, on_ticket: Callable[[str], object] | None = None) -> Any: ...

    def outcome(self, ticket: str) -> Any: ...

    def _batch_bytes(self) -> int | None: ...


@contextlib.contextmanager
def _open_source(file: bytes | str | os.PathLike | BinaryIO) -> Iterator[BinaryIO]:
    with contextlib.ExitStack() as stack:
        if isinstance(file, (bytes, bytearray, memoryview)):
            file = io.BytesIO(file)
        elif isinstance(file, (str, os.PathLike)):
            file = stack.enter_context(open(file, "rb"))
        if not hasattr(file, "read") or not isinstance(file.read(0), bytes):
            raise TypeError('upload takes a path, bytes, or a file that was opened with "rb"')
        # The size comes first, and a pipe does not know it.
        yield file if file.seekable() else io.BytesIO(file.read())


def _about(file: object, name: str | None, media_type: str | None) -> bytes:
    path = file if isinstance(file, (str, os.PathLike)) else getattr(file, "name", None)
    if name is None:
        name = os.path.basename(path) if isinstance(path, (str, os.PathLike)) else "file"
    if media_type is None:
        guess, compression = mimetypes.guess_file_type(name)
        media_type = guess if guess is not None and compression is None else ""
    return b"".join(text.replace("\n", " ").encode(errors="replace") + b"\n" for text in (name, media_type))


@contextlib.contextmanager
def _terminal_progress() -> Iterator[Callable[[int, int], object]]:
    is_terminal = sys.stderr is not None and sys.stderr.isatty()

    def show(text: str) -> None:
        if is_terminal:
            print(f"\r{text}\x1b[K", end="", file=sys.stderr, flush=True)

    try:
        yield lambda stored, size: show(f"{stored / 1e6:.1f} of {size / 1e6:.1f} MB")
    finally:
        show("")


class _Upload:
    def __init__(self, client: _Requester, source: BinaryIO, timeout: float) -> None:
        self._client, self._source, self._timeout = client, source, timeout
        self._key = os.urandom(16).hex()
        self._start = source.tell()
        self._version = self._find_version()
        self._size = max(0, self._version[0] - self._start)
        self._may_have_begun = False
        # The end of the furthest piece that has left.
        self._sent = 0

    def run(
        self, about: bytes, message: bytes, on_progress: Callable[[int, int], object], on_ticket: Callable[[str], object] | None
    ) -> Any:
        try:
            self._send_bytes(about + message, on_progress)
            return self._send("end 0", lambda: message, on_ticket)
        except BaseException as error:
            # The contract drops an abandoned upload by itself, so a node that is away is not waited for again.
            is_open = isinstance(error, ClientError) and (error.ticket is not None or error.code in _UNREACHED)
            if self._may_have_begun and not is_open:
                with contextlib.suppress(ClientError):
                    self._client.request(self._encode_step("cancel 0", b""))
            raise

    def _find_version(self) -> tuple[int, int | None]:
        size = self._source.seek(0, os.SEEK_END)
        try:
            return size, os.fstat(self._source.fileno()).st_mtime_ns
        except (OSError, AttributeError):
            return size, None

    def _read(self, offset: int, length: int) -> bytes:
        self._source.seek(self._start + offset)
        content = self._source.read(length)
        if self._find_version() != self._version:
            raise OSError("the file has changed during its upload: upload it again")
        return content

    def _send_bytes(self, begin: bytes, on_progress: Callable[[int, int], object]) -> None:
        began = time.monotonic()
        self._begin(begin)
        # This much of a step's time is not spent on its bytes.
        base = time.monotonic() - began
        stored, length = 0, _UPLOAD_PIECE_FIRST
        on_progress(stored, self._size)
        while stored < self._size:
            began = time.monotonic()
            stored = self._send_piece(stored, length)
            took = time.monotonic() - began
            base = min(base, took)
            if took - base < _TRAVEL_SHORT:
                length = min(2 * length, _UPLOAD_PIECE_MOST)
            elif took - base > _TRAVEL_LONG:
                length = max(length // 2, _UPLOAD_PIECE_LEAST)
            on_progress(stored, self._size)

    def _begin(self, body: bytes) -> None:
        try:
            answer = self._send(f"begin {self._size}", lambda: body)
        except ClientError as error:
            # With these words, a library that knows no uploads fails on the first byte of a step.
            if error.code == "no_answer" or str(error) == "the message is not UTF-8":
                raise ClientError("unsupported", _NO_UPLOADS) from error
            raise
        if not isinstance(answer, dict) or (answer.get("received") != 0 and answer.get("sealed") is not True):
            raise ClientError("unsupported", _NO_UPLOADS)
        self._may_have_begun = True
        # The contract would refuse the first piece too, but that piece would stay in the ledgers.
        if answer.get("sealed") and not _SEALED.match(self._read(0, 64)):
            raise ClientError("contract_error", "the contract takes only sealed files: encrypt the file with age first")

    def _send_piece(self, offset: int, length: int) -> int:
        """Returns the number of bytes that the contract has now."""

        def cut() -> bytes:
            # Each attempt reads the file again, because the client may have moved to a node with a lower limit.
            room = (self._client._batch_bytes() or _UPLOAD_PIECE_LEAST) - _STEP_HEAD_BYTES
            piece = self._read(offset, max(1, min(length, room)))
            self._sent = max(self._sent, offset + len(piece))
            return piece

        answer = self._send(f"piece {offset}", cut)
        received = answer.get("received") if isinstance(answer, dict) else None
        # An earlier attempt of another length may be the one that was stored.
        if isinstance(received, int) and offset < received <= self._sent:
            return received
        raise ClientError("bad_answer", "the contract has not stored the piece that was sent")

    def _encode_step(self, step: str, body: bytes) -> bytes:
        return b"\xffhp-upload/1 " + f"{self._key} {step}\n".encode() + body

    def _send(self, step: str, body_of: Callable[[], bytes], on_ticket: Callable[[str], object] | None = None) -> Any:
        verb = step.partition(" ")[0]
        # A piece does not reach the contract's own code, so even its refusal may come from a ledger that was too full.
        retried = {"begin": ("unknown_outcome",), "piece": ("unknown_outcome", "answer_dropped", "contract_error"), "end": ()}[verb]
        end, failures = time.monotonic() + self._timeout, 0
        ticket: str | None = None
        while True:
            try:
                if ticket is not None:
                    return self._client.outcome(ticket)
                return self._client.request(self._encode_step(step, body_of()), on_ticket=on_ticket)
            except ClientError as error:
                # Until a node has been reached, the address may be wrong.
                is_away = error.code in _UNREACHED and (self._may_have_begun or error.ticket is not None)
                if not is_away:
                    failures += 1
                may_retry = is_away or (error.code in (*_NOT_EXECUTED, *retried) and failures < _STEP_ATTEMPTS)
                if may_retry and time.monotonic() < end:
                    ticket = error.ticket if verb == "end" else None
                elif verb == "end" or error.ticket is None:
                    raise
                else:
                    # The handler has not run. The ticket of an earlier step would suggest that it may have.
                    self._may_have_begun = False
                    raise ClientError("no_effect", f"the upload was not finished: {error}") from error
            time.sleep(0.25 * 2**failures)
