"""Reads the files with which a contract answers a read."""

import decimal
import json
import re
import urllib.parse
import warnings
from typing import Any, NamedTuple

from .replies import _KINDS, _Reply, _decode

# A node gives this name to an answer that is only bytes.
_NO_FILE = 'attachment; filename="answer.bin"'


class File(NamedTuple("File", [("name", str), ("type", str), ("bytes", bytes)])):
    """What `download` returns, as a named tuple.

    - `bytes` is the content, exactly as the contract has it.
    - `name` and `type` are as a browser gets them. The name has no slash, and a script has the type `text/plain`.
    """

    __slots__ = ()


def _is_file(reply: _Reply) -> bool:
    disposition = reply.headers.get("Content-Disposition")
    return disposition is not None and (disposition != _NO_FILE or "ETag" in reply.headers)


def _file_of(reply: _Reply) -> File:
    disposition = reply.headers.get("Content-Disposition", "")
    escaped, plain = re.search(r"filename\*=UTF-8''([^;]*)$", disposition), re.search(r'filename="([^"]*)"', disposition)
    name = urllib.parse.unquote(escaped[1]) if escaped else plain[1] if plain else "file"
    return File(name, reply.headers.get_content_type(), reply.body)


def _value_of(reply: _Reply) -> Any:
    """What `read` returns. A file becomes a value by its type, as an answer does, but nobody has checked its content."""
    kind = _KINDS.get(reply.headers.get_content_type(), "bytes") if reply.body else "text"
    if kind != "json" or not _is_file(reply):
        return _decode(kind, reply.body)
    try:
        return json.loads(reply.body, parse_float=_parse_float)
    except (ValueError, RecursionError, decimal.InvalidOperation):
        return reply.body


def _parse_float(text: str) -> float:
    number = float(text)
    if decimal.Decimal(repr(number)) != decimal.Decimal(text):
        warnings.warn("read has rounded a number of a JSON file: download gives the file unchanged", stacklevel=1)
    return number
