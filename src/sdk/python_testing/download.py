"""Fetches a file from a contract as a node does, with one read for each part (protocols/files.md)."""

import os
from collections.abc import Callable
from typing import Any, NamedTuple

from .messages import _parse_answers, _value_or_refusal

_PART_BYTES = 1 << 20


class File(NamedTuple("File", [("name", str), ("type", str), ("bytes", bytes)])):
    """What `download` returns, as a named tuple: the file's `name`, its `type`, and its content in `bytes`."""

    __slots__ = ()


def _download(message: bytes, read: Callable[[bytes], bytes]) -> File:
    """`read` runs a read with this input, and returns its output."""

    def ask(question: bytes) -> tuple[bytes, Any]:
        answer_id, answer = next(_parse_answers(read(question + message + b"\n"), False), (b"", None))
        return answer_id, _value_or_refusal(answer)

    offer_id, about = ask(b"")
    if offer_id != b"file":
        raise ValueError("the contract's answer is no file: use read")
    starts = range(0, about["size"], _PART_BYTES)
    parts = [ask(b"\x1e%s part %d %d " % (os.urandom(16).hex().encode(), start, _PART_BYTES))[1].partition(b"\n") for start in starts]
    if len({head for head, _, _ in parts}) > 1:
        raise ValueError("the file has changed during its download: each read must give the same bytes")
    return File(about["name"], about["type"], b"".join(content for _, _, content in parts))
