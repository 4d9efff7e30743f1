"""Finds the text of a migration, and of its entry in the list, for migration_sums.py.

What is found here becomes agreed state, so every result is text from the program's files. A value that a step was made
with is never part of one, because it may be a node's name, path or secret. Nor is bytecode, which differs between
versions of Python.
"""

import os
import re
import sys
import types
from collections.abc import Sequence

from .state_files import _read_file

# A comment, a string, a line end with the indentation of the next line of code, a word, or any other sign.
_SOURCE_TOKEN = rb"""(?s)#[^\n]*|("{3}|'{3}|"|')(?:\\.|[^\\])*?\1|\n[ \t]*(?=[^\s#])|\w+|\S"""


def _tokens_of_function(source: bytes, is_lambda: bool) -> list[bytes]:
    """Returns the function with which the source begins, without comments. A line end has the next line's indentation."""
    first_line = source.partition(b"\n")[0]
    indent = len(first_line) - len(first_line.lstrip())
    if is_lambda:
        source = source[next(re.finditer(rb"\blambda\b|$", first_line)).start() :]
    # A method's first line is indented too.
    tokens, depth, is_in_body = [] if is_lambda else [b"\n" + first_line[:indent]], 0, False
    for found in re.finditer(_SOURCE_TOKEN, source):
        token = found[0]
        depth += (token in (b"(", b"[", b"{")) - (token in (b")", b"]", b"}"))
        is_line_end = token.startswith(b"\n")
        is_end = (is_line_end and len(token) - 1 <= indent) or (is_lambda and token == b",")
        if depth < 0 or (depth == 0 and is_in_body and is_end):
            break
        is_in_body = is_in_body or (depth == 0 and token == b":")
        if not token.startswith(b"#"):
            tokens.append(token)
    return tokens


def _text_of_tokens(tokens: list[bytes]) -> bytes:
    """Returns what a checksum covers: the text without line ends, commas and quotes."""
    return b"".join(token for token in tokens if not token.startswith(b"\n")).translate(None, b",'\"")


def _read_own_file(name: str) -> bytes | None:
    """Returns None for a file that is not the program's, since it may differ between nodes."""
    path = os.path.realpath(name)
    is_own = os.path.isfile(path) and any(path.startswith(os.path.realpath(root) + os.sep) for root in (".", "bin"))
    return _read_file(os.fsencode(path)) if is_own else None


def _tokens_of_step(step: object) -> list[bytes] | None:
    """Returns None for a step that is no function of the program, and for a lambda that shares its line with another."""
    code = getattr(getattr(step, "__wrapped__", step), "__code__", None)
    if code is None or (source := _read_own_file(code.co_filename)) is None:
        return None
    lines = source.splitlines()[code.co_firstlineno - 1 :] or [b""]
    is_lambda = code.co_name == "<lambda>"
    if is_lambda and len(re.findall(rb"\blambda\b", lines[0])) != 1:
        return None
    return _tokens_of_function(b"\n".join(lines), is_lambda)


def _find_entries_of_list(steps: Sequence) -> list[list[bytes]] | None:
    """Returns the tokens of each entry, such as `scale(100)`, if the program writes the list out in exactly one place."""
    import ast
    from importlib.util import decode_source

    scopes = [vars(module) for module in list(sys.modules.values()) if type(module) is types.ModuleType]
    scopes = [scope for scope in scopes if any(value is steps for value in list(scope.values()))]
    frame: types.FrameType | None = sys._getframe()
    while frame is not None:
        if frame.f_globals is not globals():
            scopes.append(frame.f_globals)
        frame = frame.f_back
    found = []
    for path, scope in {scope.get("__file__"): scope for scope in scopes}.items():
        if not isinstance(path, str) or (source := _read_own_file(path)) is None:
            continue
        try:
            text = decode_source(source)
            tree = ast.parse(text)
        except (SyntaxError, ValueError):
            continue
        lines = text.encode().split(b"\n")
        for node in ast.walk(tree):
            if not isinstance(node, (ast.keyword, ast.Assign, ast.AnnAssign)) or not isinstance(node.value, (ast.List, ast.Tuple)):
                continue
            target = node.targets[0] if isinstance(node, ast.Assign) else getattr(node, "target", None)
            name = node.arg if isinstance(node, ast.keyword) else getattr(target, "id", None)
            entries = node.value.elts
            is_whole = len(entries) == len(steps) and not any(isinstance(entry, ast.Starred) for entry in entries)
            if is_whole and (name == "migrations" or scope.get(name or "") is steps):
                spans = [(lines[each.lineno - 1 : each.end_lineno], each.col_offset, each.end_col_offset) for each in entries]
                found.append([b"\n".join([*rows[:-1], rows[-1][:end]])[start:] for rows, start, end in spans])
    if len(found) != 1:
        return None
    # In brackets, a line end does not end the entry.
    return [_tokens_of_function(b"(" + entry + b")", False)[2:-1] for entry in found[0]]


def _read_sql_files() -> dict[str, tuple[bytes, ...]]:
    """Returns the contents of the program's SQL files under each value that may stand for one: path, name or text."""
    files: dict[str, tuple[bytes, ...]] = {}
    for path in sorted(os.path.join(folder, name) for folder, _, names in os.walk("bin") for name in names if name.endswith(".sql")):
        if content := _read_own_file(path):
            parts = path.split(os.sep)
            texts = [content.decode(codec, errors="replace") for codec in ("utf-8", "utf-8-sig")]
            ends = (os.sep.join(parts[at:]) for at in range(len(parts)))
            for value in {*ends, os.path.realpath(path), *texts, *(text.replace("\r\n", "\n") for text in texts)}:
                files[value] = (*files.get(value, ()), content)
    return files


def _list_captured_strings(step: object) -> list[str]:
    """Lists what a step was made with, as in `[run_file(path) for path in paths]`. A path to SQL is made absolute."""
    import functools
    import pathlib

    values: list[object]
    if isinstance(step, functools.partial):
        values = [*step.args, *step.keywords.values()]
    elif isinstance(step, types.FunctionType):
        values = [*(step.__defaults__ or ()), *(step.__kwdefaults__ or {}).values()]
        values += [cell.cell_contents for cell in step.__closure__ or () if cell != types.CellType()]
    else:
        values = list(getattr(getattr(step, "__self__", step), "__dict__", {}).values())
    strings = [str(value) for value in values if issubclass(type(value), (str, pathlib.PurePath))]
    return [os.path.realpath(each) if each.endswith(".sql") and os.path.isfile(each) else each for each in strings]
