"""Fetches a file from a contract with questions, as a client does at an untrusted node (protocols/files.md)."""

import json
import os
from collections.abc import Callable
from typing import Any, NamedTuple

from .messages import _parse_answers, _value_or_refusal

_OPENING = 999_999_999_999_999
_PART_BYTES = 1 << 20


class File(NamedTuple("File", [("name", str), ("type", str), ("bytes", bytes)])):
    """What `download` returns, as a named tuple: the file's `name`, its `type`, and its content in `bytes`."""

    __slots__ = ()


def _download(message: bytes, read: Callable[[bytes], bytes]) -> File:
    """`read` runs a read with this input, and returns its output."""

    def ask(question: bytes) -> tuple[bytes, Any]:
        answer_id, answer = next(_parse_answers(read(question + message + b"\n"), False), (b"", None))
        return answer_id, _value_or_refusal(answer)

    def ask_part(start: int, length: int) -> tuple[dict, bytes]:
        _, part = ask(b"\x1e%s part %d %d " % (os.urandom(16).hex().encode(), start, length))
        head, _, content = part.partition(b"\n")
        return json.loads(head), content

    offer_id, _ = ask(b"")
    if offer_id != b"file":
        raise ValueError("the contract's answer is no file: use read")
    about, first = ask_part(_OPENING, 0)
    parts = [ask_part(start, _PART_BYTES) for start in range(len(first), about["size"], _PART_BYTES)]
    if any(head["hash"] != about["hash"] for head, _ in parts):
        raise ValueError("the file has changed during its download: above 7 MiB, each read must give the same bytes")
    return File(about["name"], about["type"], first + b"".join(content for _, content in parts))
