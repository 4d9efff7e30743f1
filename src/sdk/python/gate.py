"""A node's question whether a request may enter a ledger. It comes as a read. protocols/messages.md has the format."""

import re

from .framing import _split_messages


def _open_gate_question(data: bytes) -> tuple[bytes, bytes | None, bytes] | None:
    """Returns the message to be judged as `_split_messages` does, under the question's id. None for any other read."""
    head = data.startswith(b"\x1e") and re.match(rb"\x1e([0-9a-f]{32}) gate (message|input) ", data)
    if not head:
        return None
    body = data[head.end() :]
    payload = body if head[2] == b"message" else next((each for _, each, _ in _split_messages(body)), b"")
    return head[1], payload, b""
