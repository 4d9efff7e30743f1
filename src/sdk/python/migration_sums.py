"""Notices a migration that was edited or removed after it ran. The state keeps a checksum of each step that has run.

The checksums are agreed state, so they depend on nothing but the program's text. Bytecode, `ast` and `inspect` differ
between versions of Python, and are not used. A difference never fails a ledger, because an edit may be harmless. A step
that ran under an older library gets the checksum that it has now.
"""

from __future__ import annotations

import os
import re
from collections.abc import Sequence

from .state_files import _is_there, _read_file

_SUMS_FILE = b"state/migrations.sums"
_UNKNOWN_SUM = b"-"
# A comment, a string, a line end with the indentation of the next line of code, a word, or any other sign.
_SOURCE_TOKEN = rb"""(?s)#[^\n]*|("{3}|'{3}|"|')(?:\\.|[^\\])*?\1|\n[ \t]*(?=[^\s#])|\w+|\S"""
# A resident program computes each checksum once. A step need not be hashable, so it is kept here under its id.
_known_sums: dict[int, tuple[object, bytes]] = {}


def _tokens_of_function(source: bytes, is_lambda: bool) -> list[bytes] | None:
    """Returns the function that begins in the first line, without layout and comments, or None if that is ambiguous."""
    first_line = source.partition(b"\n")[0]
    if is_lambda:
        starts = [found.start() for found in re.finditer(rb"\blambda\b", first_line)]
        if len(starts) != 1:
            return None
        source = source[starts[0] :]
    indent = len(first_line) - len(first_line.lstrip())
    tokens, depth, is_in_body = [], 0, False
    for found in re.finditer(_SOURCE_TOKEN, source):
        token = found[0]
        depth += (token in (b"(", b"[", b"{")) - (token in (b")", b"]", b"}"))
        is_line_end = token.startswith(b"\n")
        is_end = (is_line_end and len(token) - 1 <= indent) or (is_lambda and token == b",")
        if depth < 0 or (depth == 0 and is_in_body and is_end):
            break
        is_in_body = is_in_body or (depth == 0 and token == b":")
        if not is_line_end and not token.startswith(b"#"):
            tokens.append(token)
    return tokens


def _text_of_step(step: object) -> bytes | None:
    """Returns None for a step whose source is not among the program's files, since it may differ between nodes."""
    if isinstance(step, str):
        return step.encode(errors="replace")
    code = getattr(getattr(step, "__wrapped__", step), "__code__", None)
    if code is None:
        return None
    path = os.path.realpath(code.co_filename)
    if not os.path.isfile(path) or not any(path.startswith(os.path.realpath(root) + os.sep) for root in (".", "bin")):
        return None
    lines = _read_file(os.fsencode(path)).splitlines()[code.co_firstlineno - 1 :]
    tokens = _tokens_of_function(b"\n".join(lines), code.co_name == "<lambda>")
    return None if tokens is None else b"".join(tokens).translate(None, b",'\"")


def _sum_of_step(step: object) -> bytes:
    if id(step) not in _known_sums:
        import hashlib

        text = _text_of_step(step)
        digest = None if text is None else hashlib.sha256(text.translate(None, b" \t\r\n")).hexdigest()
        _known_sums[id(step)] = step, _UNKNOWN_SUM if digest is None else digest[:16].encode()
    return _known_sums[id(step)][1]


def _check_migrations(steps: Sequence, done: int | None) -> list[str]:
    """Records the steps that have no checksum yet, and returns the warnings for the log, where the node looks for them.

    It is called after the migrations, so that a step can delete the file to accept the edits before it. `done` says how
    many steps had run before this ledger, if that is known.
    """
    stored = _read_file(_SUMS_FILE) if _is_there(_SUMS_FILE) else b""
    recorded = stored.split(b"\n")[:-1][:done]
    sums = [_sum_of_step(step) for step in steps]
    text = b"".join(each + b"\n" for each in recorded + sums[len(recorded) :])
    if text != stored:
        with open(_SUMS_FILE, "wb") as file:
            file.write(text)
    edited = [number for number, pair in enumerate(zip(recorded, sums), 1) if pair[0] != pair[1] and _UNKNOWN_SUM not in pair]
    warnings = [f"migration {number} has changed since it ran, and does not run again" for number in edited[:1]]
    if len(recorded) > len(steps):
        warnings.append(f"migration {len(steps) + 1} has run, but this program does not list it")
    return warnings
