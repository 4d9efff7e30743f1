"""Finds the text of a migration, and the values that it was made with, for migration_sums.py.

What is found here becomes agreed state, so it depends on nothing but the program. Bytecode, `ast` and `inspect` differ
between versions of Python, so nothing of theirs is part of a result.
"""

from __future__ import annotations

import os
import re
import types

from .state_files import _read_file

# A comment, a string, a line end with the indentation of the next line of code, a word, or any other sign.
_SOURCE_TOKEN = rb"""(?s)#[^\n]*|("{3}|'{3}|"|')(?:\\.|[^\\])*?\1|\n[ \t]*(?=[^\s#])|\w+|\S"""
# More lines than any program has.
_FAR_LINE = 10_000_000
# Functions may refer to each other in a circle.
_STEP_DEPTH_MAX = 3


def _tokens_of_function(source: bytes, is_lambda: bool) -> list[bytes]:
    """Returns the function with which the source begins, without layout and comments."""
    first_line = source.partition(b"\n")[0]
    indent = len(first_line) - len(first_line.lstrip())
    if is_lambda:
        source = source[next(re.finditer(rb"\blambda\b|$", first_line)).start() :]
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


def _meaning_of_code(code: object) -> object:
    """Equal for two compilations of one text by this interpreter, wherever the text stands."""
    if not isinstance(code, types.CodeType):
        return type(code), code
    return code.co_code, code.co_names, code.co_varnames, code.co_freevars, [_meaning_of_code(each) for each in code.co_consts]


def _find_far_code(code: types.CodeType) -> types.CodeType | None:
    # Up to Python 3.9, a module begins at the line of its first instruction.
    if code.co_name == "<lambda>" and code.co_firstlineno > _FAR_LINE:
        return code
    return next(filter(None, (_find_far_code(each) for each in code.co_consts if isinstance(each, types.CodeType))), None)


def _column_of_lambda(code: types.CodeType, source: bytes) -> int | None:
    """Tells which of a line's lambdas this is. Only Python 3.11 and later know columns, so each is compiled and compared."""
    import ast
    from importlib.util import decode_source

    try:
        # Given bytes, Python 3.9 and earlier count a byte order mark among the columns.
        tree = ast.parse(decode_source(source))
    except (SyntaxError, ValueError):
        return None
    lambdas = [node for node in ast.walk(tree) if isinstance(node, ast.Lambda) and node.lineno == code.co_firstlineno]
    for node in sorted(lambdas, key=lambda node: node.col_offset):
        ast.increment_lineno(node, _FAR_LINE)
        compiled = _find_far_code(compile(tree, code.co_filename, "exec", dont_inherit=True))
        ast.increment_lineno(node, -_FAR_LINE)
        if _meaning_of_code(compiled) == _meaning_of_code(code):
            return node.col_offset
    return None


def _text_of_step(step: object, may_compile: bool) -> bytes | None:
    """Returns None for a step whose source is not among the program's files, since it may differ between nodes.

    Without `may_compile`, which takes time, lambdas that share a line have no text either.
    """
    if isinstance(step, str):
        return step.encode(errors="replace")
    code = getattr(getattr(step, "__wrapped__", step), "__code__", None)
    if code is None:
        return None
    path = os.path.realpath(code.co_filename)
    if not os.path.isfile(path) or not any(path.startswith(os.path.realpath(root) + os.sep) for root in (".", "bin")):
        return None
    source = _read_file(os.fsencode(path))
    lines = source.splitlines()[code.co_firstlineno - 1 :] or [b""]
    is_lambda = code.co_name == "<lambda>"
    if is_lambda and len(re.findall(rb"\blambda\b", lines[0])) != 1:
        column = _column_of_lambda(code, source) if may_compile else None
        if column is None:
            return None
        line = lines[0].replace(b"\xef\xbb\xbf", b"", code.co_firstlineno == 1)
        lines[0] = line[: len(line) - len(line.lstrip())] + line[column:]
    return b"".join(_tokens_of_function(b"\n".join(lines), is_lambda)).translate(None, b",'\"")


def _describe_step(value: object, depth: int = 0) -> str:
    """Tells apart the steps that one function has made, as in `[run_file(name) for name in names]`.

    Only constants and functions count. Other objects may change, or differ between nodes, as a path outside of bin/ does.
    """
    import functools
    import pathlib

    kind = type(value)
    if issubclass(kind, pathlib.PurePath):
        value, kind = str(value), str
    if kind is str and isinstance(value, str) and re.fullmatch(r"/(?!\*)[^\n\0]*", value):
        path, root = os.path.realpath(value), os.path.realpath("bin") + os.sep
        value = path[len(root) :] if path.startswith(root) else ""
    if kind in (str, bytes, int, bool):
        return hex(value) if isinstance(value, int) else ascii(value)
    if depth > _STEP_DEPTH_MAX or (depth > 0 and not issubclass(kind, (tuple, type, functools.partial, types.FunctionType))):
        return ""
    name, parts = "", []
    if isinstance(value, tuple):
        parts = list(value)
    elif isinstance(value, functools.partial):
        parts = [value.func, *value.args, *sorted(value.keywords.items())]
    elif (text := _text_of_step(value, True)) is not None:
        function: types.FunctionType = getattr(value, "__wrapped__", value)  # type: ignore[arg-type]
        # Lambdas that differ only in their defaults compile to the same, so one may have been taken for another.
        name = (text.partition(b":")[2] if function.__code__.co_name == "<lambda>" else text).translate(None, b" \t\r\n").hex()
        parts = [function.__defaults__, *sorted((function.__kwdefaults__ or {}).items())]
        parts += [cell.cell_contents for cell in function.__closure__ or () if cell != types.CellType()]
    elif hasattr(value, "__name__"):
        name = ascii(value.__name__)
    else:
        name, parts = ascii(kind.__name__), sorted(getattr(value, "__dict__", {}).items())
    return f"{name}({','.join(_describe_step(part, depth + 1) for part in parts)})"
