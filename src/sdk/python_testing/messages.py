"""The harness's errors, and a user's side of the framing of messages and answers (protocols/messages.md)."""

import json
import re
from collections.abc import Callable, Iterator

_UNESCAPED = {b"n": b"\n", b"s": b"\x1e", b"\\": b"\\"}


class Refused(Exception):
    """The contract has refused a request. The error's text is what the user would see."""


class LedgerFailed(Exception):
    """The whole ledger has failed, or the validators' results differ. The state stays as it was."""


def _bytes_of(message: object) -> bytes:
    if isinstance(message, (bytes, bytearray)):
        return bytes(message)
    return (message if isinstance(message, str) else json.dumps(message)).encode()


def _parse_answers(output: bytes, raw: bool) -> Iterator[tuple[bytes, object]]:
    """Yields each answer's id and value."""
    if raw:
        yield from [(b"-", output)] if output else []
        return
    decoders: dict[bytes, Callable[[bytes], object]] = {
        b"bytes": bytes,
        b"json": json.loads,
        b"text": bytes.decode,
        b"error": lambda data: Refused(data.decode()),
    }
    for request_id, kind, escaped in re.findall(rb"\x1e(\S+) (\w+) ([^\n]*)\n", output):
        yield request_id, decoders[kind](re.sub(rb"\\(.)", lambda pair: _UNESCAPED[pair[1]], escaped))


def _value_or_refusal(answer: object) -> object:
    if isinstance(answer, Refused):
        raise answer
    return answer
