"""Helpers for signed requests.

A batch is one or more messages under one signature and one expiry, and the network runs it at most once. A ticket is a
signed batch in one word, with which any client can resend it to learn its outcome.
"""

import base64
import contextlib
import json
import struct
import time
from typing import NamedTuple

from .errors import ClientError, _MALFORMED, _Retry
from .node import _Node
from .replies import _Info

_BATCH_MESSAGES_MAX = 1024
_LIFE_USUAL, _LIFE_MOST = 45, 240
_CLOCK_LAG_MOST = 7200
_TICKET_PREFIX = "hpticket1_"
# The index in the ticket of `request_many`.
_ALL = 0xFFFF


class _Batch(NamedTuple):
    user: bytes
    signature: bytes
    body: bytes


def _expiry_of(node: _Node, info: _Info, life: float, clock_lag: float) -> int:
    """The earlier clock counts: a node cannot lengthen the life, and a machine whose clock is ahead still works."""
    if info.lead_ms > (life + clock_lag) * 1000:
        message = f"this machine's clock is {info.lead_ms // 1000} s behind that of {node.url}"
        raise _Retry(ClientError("wrong_clock", f"{message}: set the clock, or give the client a clock_lag"), False)
    return int((time.time() + life) * 1000) + min(int(clock_lag * 1000), info.lead_ms)


def _ticket_of(batch: _Batch, index: int) -> str:
    data = batch.user + batch.signature + struct.pack(">H", index) + batch.body
    return _TICKET_PREFIX + base64.urlsafe_b64encode(data).decode().rstrip("=")


def _parse_ticket(ticket: object) -> tuple[_Batch, int]:
    word = ticket.strip() if isinstance(ticket, str) else ""
    if not word.startswith(_TICKET_PREFIX):
        raise ValueError(f"this is no ticket: a ticket begins with {_TICKET_PREFIX}")
    with contextlib.suppress(*_MALFORMED):
        text = word[len(_TICKET_PREFIX) :]
        data = base64.b64decode(text + "=" * (-len(text) % 4), b"-_", validate=True)
        (index,) = struct.unpack_from(">H", data, 96)
        if index < _scan_batch(data[98:])[0] or index == _ALL:
            return _Batch(data[:32], data[32:96], data[98:]), index
    raise ValueError("the ticket is damaged or cut short: give the whole word")


def _scan_batch(body: bytes) -> tuple[int, bool]:
    """Returns the number of a batch's messages, and whether it is raw."""
    at, count = 74, 0
    while at < len(body):
        at, count = at + 4 + struct.unpack_from(">I", body, at)[0], count + 1
    if at > len(body) or count == 0:
        raise ValueError("the batch is cut short")
    return count, body[73] == 1


def _encode(message: object) -> bytes:
    if isinstance(message, (bytes, bytearray, memoryview)):
        return bytes(message)
    text = message if isinstance(message, str) else json.dumps(message, separators=(",", ":"), allow_nan=False)
    return text.encode()
