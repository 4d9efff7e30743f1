"""Turns values into JSON and back."""

from __future__ import annotations

import json

from .limits import Refusal


_ENCODER = json.JSONEncoder(sort_keys=True, separators=(",", ":"), ensure_ascii=False, allow_nan=False)


def _to_json(value: object) -> bytes:
    return b"%d" % value if type(value) is int else _ENCODER.encode(value).encode(errors="backslashreplace")


def _refuse_coroutine(result: object) -> object:
    if hasattr(result, "__await__"):
        raise TypeError("nothing awaits this function: define it without `async`, and use asyncio.run inside")
    return result


# Runtimes give up on deep JSON at different depths, so a user could otherwise make the nodes' results differ.
_JSON_DEPTH_MAX = 128


def _is_too_deep(data: bytes) -> bool:
    if data.count(b"[") + data.count(b"{") <= _JSON_DEPTH_MAX:
        return False
    depth, quoted, characters = 0, False, iter(data.decode("latin1"))
    for character in characters:
        if character == "\\":
            next(characters, None)
        elif character == '"':
            quoted = not quoted
        elif not quoted and character in "[]{}":
            depth += 1 if character in "[{" else -1
            if depth > _JSON_DEPTH_MAX:
                return True
    return False


def _parse_json(data: bytes) -> object:
    try:
        # NaN and Infinity are not JSON, and `int` rejects them.
        return json.loads(data.decode(errors="replace"), parse_constant=int)
    except (ValueError, RecursionError):
        raise Refusal("the message is not JSON") from None
