"""Turns values into JSON and back, so that a value is either preserved exactly or refused.

The limits on depth and digits are the same in all contract libraries, and in all versions of Python.
"""

import json
import re

from .limits import Limits, Refusal


_ENCODER = json.JSONEncoder(sort_keys=True, separators=(",", ":"), ensure_ascii=False, allow_nan=False)


def _to_json(value: object) -> bytes:
    return b"%d" % value if type(value) is int else _ENCODER.encode(value).encode(errors="backslashreplace")


# Python refuses longer integers, and the time to parse one grows faster than its length.
_DIGITS_MAX = 4300
# The exact checks are slow, so they run only on text that matches these patterns.
_TRACE_OF_HUGE = re.compile(rb"\d[eE]\+?\d{3}|(?<!\d)\d{200}")
# People save files with this mark, and send such files.
_BYTE_ORDER_MARK = b"\xef\xbb\xbf"


def _read_int(text: str) -> int:
    if len(text.lstrip("-")) > _DIGITS_MAX:
        raise OverflowError(f"JSON cannot hold an integer of more than {_DIGITS_MAX} digits")
    return int(text)


def _read_float(text: str) -> float:
    if abs(number := float(text)) == float("inf"):
        raise OverflowError(f"a float cannot hold {text}")
    return number


# NaN and Infinity are not JSON, and `int` rejects them.
_DECODER = json.JSONDecoder(parse_constant=int)
_CAREFUL_DECODER = json.JSONDecoder(parse_constant=int, parse_int=_read_int, parse_float=_read_float)


def _from_json(data: bytes) -> object:
    """Raises a ValueError for what is not JSON in UTF-8, and an OverflowError for a number that is too large."""
    return (_CAREFUL_DECODER if _TRACE_OF_HUGE.search(data) else _DECODER).decode(data.decode())


def _is_json(data: bytes) -> bool:
    try:
        json.loads(data.decode(), parse_constant=int, parse_int=str)
    except (ValueError, RecursionError):
        return False
    return True


_PLAIN_TYPES = frozenset({type(None), bool, int, float, str})


def _refuse_other_types(whole: object) -> None:
    """JSON takes an enum, a named tuple or an OrderedDict for its base type, and a number as a key for text."""
    parts: list = [whole]
    for part in parts:
        if (kind := type(part)) in _PLAIN_TYPES:
            continue
        if kind is list or kind is tuple:
            parts += part
        elif kind is dict or kind is frozendict:
            for key in part:
                if type(key) is not str:
                    raise TypeError(f"JSON cannot hold the dictionary key {key!r}, which would come back as text: use str(key)")
            parts += part.values()
        else:
            plain = next(base for base in kind.__mro__ if base.__module__ == "builtins").__name__
            raise TypeError(f"the state cannot hold a {kind.__name__}, which would lose its class: use {plain}(value)")


def _to_stored(value: object) -> bytes:
    """Raises an error for a value that would not come back from the state."""
    data = _to_json(value)
    if len(data) > Limits.value_bytes:
        raise Refusal(f"the value is too large to store: its JSON may have at most {Limits.value_bytes} bytes")
    _refuse_other_types(value)
    if b"\\ud" in data and re.search("[\ud800-\udbff][\udc00-\udfff]", _ENCODER.encode(value)):
        raise ValueError("JSON cannot hold the two halves of a surrogate pair, which would come back as one character")
    if _TRACE_OF_HUGE.search(data):
        _from_json(data)
    return data


def _is_well_formed(text: str) -> bool:
    """False for text with half of a surrogate pair, which UTF-8 cannot hold."""
    return text.isascii() or text.encode(errors="replace").decode() == text


def _sha256(data: bytes) -> str:
    import hashlib

    return hashlib.sha256(data).hexdigest()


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
        return _from_json(data)
    except OverflowError:
        raise Refusal("the message has a number that is too large") from None
    except (ValueError, RecursionError):
        raise Refusal("the message is not JSON") from None
