"""Splits a user's input into messages, and encodes answers and events.

A message is either a plain line, or a frame: the byte 0x1E, an id, a kind, an escaped payload and a line end. The
answer to a frame carries the same id. protocols/messages.md has the format.
"""

import re
from collections.abc import Iterable, Iterator

from .limits import Limits, Refusal
from .values import _is_too_deep, _is_well_formed, _to_json


_HEAD = re.compile(rb"\x1e([\w-]{1,64}) (request|confirm) ")
# The first case is the usual one: a short request without escapes.
_MESSAGE = re.compile(rb"\x1e([\w-]{1,64}) request ([^\x1e\n\\]{0,1000})\n|\x1e[^\x1e\n]*\n?|[^\x1e\n]+")
_SWAP = bytes.maketrans(b"\\\x1e", b"\x1e\\")


def _unescape(payload: bytes) -> bytes | None:
    """Returns None for an unknown escape.

    It avoids a call for each escape, because its time counts against the previous request's budget.
    """
    if b"\\" not in payload:
        return payload
    # A frame has no byte 1E inside, so that byte and the backslash can stand for each other until the last step.
    swapped = payload.replace(b"\\\\", b"\x1e").replace(b"\\n", b"\n")
    if swapped.count(b"\\") != swapped.count(b"\\s"):
        return None
    return swapped.replace(b"\\s", b"\\").translate(_SWAP)


def _split_messages(data: bytes) -> Iterator[tuple[bytes | None, bytes | None, bytes]]:
    """Yields the id (None for a plain line), the payload (None if malformed), and what to repeat before the answer."""
    for match in _MESSAGE.finditer(data):
        if match[1]:
            yield match[1], match[2], b""
            continue
        line = match[0]
        head = _HEAD.match(line)
        if not line.startswith(b"\x1e"):
            yield None, line[:-1] if line.endswith(b"\r") else line, b""
        elif not head or not line.endswith(b"\n"):
            yield head[1] if head else b"-", None, b""
        else:
            payload = _unescape(line[head.end() : -1])
            yield head[1], payload, line if head[2] == b"confirm" and payload is not None else b""


def _encode(request_id: bytes | None, value: object, raw: bool) -> bytes:
    if type(value) is int and request_id and not raw:
        return b"\x1e%s json %d\n" % (request_id, value)
    # Only JSON can spell half of a surrogate pair.
    if isinstance(value, Refusal) or (isinstance(value, str) and _is_well_formed(value)):
        kind, payload = b"text" if isinstance(value, str) else b"error", str(value).encode(errors="replace")
    elif isinstance(value, (bytes, bytearray, memoryview)):
        kind, payload = b"bytes", bytes(value)
    elif value is None and (raw or request_id is None):
        return b""
    else:
        kind, payload = b"json", _to_json(value)
    plain = b"error: " + payload if kind == b"error" else payload
    if raw:
        return plain
    # A plain answer must not pass for several messages, a frame or a node's notice.
    if request_id is None and b"\n" not in plain and b"\x1e" not in plain and not plain.startswith(b'{"hotpocket":'):
        return plain + b"\n"
    escaped = payload.replace(b"\\", b"\\\\").replace(b"\n", b"\\n").replace(b"\x1e", b"\\s")
    return b"\x1e%s %s %s\n" % (request_id or b"-", kind, escaped)


_TOPIC = re.compile(r"[A-Za-z0-9_./:-]{1,200}")


def _encode_private_event(users: str | Iterable[str], topic: str, value: object) -> list[bytes]:
    """Returns as many lines as the keys need. Each user is named in one of them, and so gets the event once."""
    keys = list(users) if isinstance(users, Iterable) and not isinstance(users, str) else [users]
    if not all(isinstance(key, str) and re.fullmatch("[0-9a-fA-F]{64}", key) for key in keys):
        raise Refusal("an event's users must be public keys of 64 hex digits")
    keys = sorted({key.lower() for key in keys})
    if not keys:
        return []
    event = _encode_event(topic, value)
    # A key takes 65 bytes, with the comma or tilde before it.
    per_line = (Limits.event_bytes - len(event) - 1) // 65
    if per_line < 1:
        raise Refusal("the event is too large")
    starts = range(0, len(keys), per_line)
    if len(starts) * len(event) > Limits.all_event_bytes:
        raise Refusal("too many events in one ledger")
    return [b"~%s %s" % (",".join(keys[at : at + per_line]).encode(), event) for at in starts]


def _encode_event(topic: str, value: object) -> bytes:
    """protocols/events.md of hp-p2p has the format."""
    if not isinstance(topic, str) or not _TOPIC.fullmatch(topic):
        raise Refusal("a topic must be 1 to 200 of the characters A-Z a-z 0-9 _ . / : -")
    data = _to_json(value)
    if _is_too_deep(data):
        raise Refusal("the event is nested too deeply")
    line = b"%s %s\n" % (topic.encode(), data)
    if len(line) > Limits.event_bytes:
        raise Refusal("the event is too large")
    return line
