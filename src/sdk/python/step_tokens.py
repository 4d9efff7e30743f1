"""Notices the edits of a migration that its checksum and its fingerprint miss. ../node/step-tokens.ts explains the design."""

import keyword
import re

from .state_files import _is_there, _read_file
from .values import _sha256

_TOKENS_FILE = b"state/migrations.tokens"
# These read SQL as SQLite does, and as the library for Node.js does.
_STEP_SQL_COMMENT = r"--[^\n]*|/\*[\s\S]*?(?:\*/|\Z)"
_STEP_SQL_WORD = r"""(?:'[^']*'?)+|(?:"[^"]*"?)+|(?:`[^`]*`?)+|\[[^\]]*\]?|[$@:#]?(?:[\w$]|[^\x00-\x7f])+|[\s\S]"""
_STEP_SQL_TOKEN = rf"[ \t\n\v\f\r\ufeff]+|({_STEP_SQL_COMMENT})|({_STEP_SQL_WORD})"
_BLOCK_WORDS = b"if elif else for while try except finally with def class async match case".split()


def _list_tokens_of_sql(sql: str) -> list[bytes]:
    return [word.encode(errors="replace") for _, word in re.findall(_STEP_SQL_TOKEN, sql) if word]


def _find_runaway_comment(sql: str) -> str | None:
    """Describes a comment that goes on beyond where its author will have meant it to end."""
    for comment, _ in re.findall(_STEP_SQL_TOKEN, sql):
        if comment.startswith("/*") and not comment.endswith("*/"):
            return "a /* that is never closed"
        if comment.startswith("--") and re.search(r"\r\s*\S", comment):
            return "a -- in a line that ends with CR alone: use LF or CRLF"
    return None


def _unquote_string(token: bytes, before: bytes, is_docstring: bool) -> bytes:
    width = 3 if token[:3] in (b'"' * 3, b"'" * 3) else 1
    text = token[width:-width]
    if is_docstring:
        return b" ".join(text.split())
    # A formatter that changes the outer quotes of an f-string also changes those in its fields.
    if re.fullmatch(rb"(?i)r?[ft]r?", before):
        return re.sub(rb"\{[^{}]*\}", lambda field: field[0].replace(b"'", b'"'), text)
    return text


def _drop_layout(tokens: list[bytes]) -> list[bytes]:
    """Leaves out what a formatter changes of Python's tokens. Indentation counts only where it ends a block."""
    kept: list[bytes] = [b"\n"]
    blocks: list[int] = []  # The indentation of each open block's first line.
    brackets: list[bool] = []  # For each open bracket, whether only a comma at its end would make a tuple of it.
    indent = 0
    for token, following in zip(tokens, [*tokens[1:], b""]):
        before, is_line_start = kept[-1], kept[-1] in (b"\n", b":", b"<end>") and not brackets
        if token.startswith(b"\n"):
            if before == b"\\":
                kept.pop()
            else:
                indent = len(token) - 1
                kept += [] if before == b":" else [b"\n"]
                while blocks and blocks[-1] >= indent:
                    blocks.pop()
                    kept.append(b"<end>")
        elif token[:1] in b"'\"" and len(token) > 1:
            text = _unquote_string(token, before, is_line_start and bool(blocks) and following[:1] in b"\n")
            if before.startswith(b'"'):
                kept[-1] += text
            else:
                kept.append(b'"' + text)
        else:
            if token in (b"(", b"[", b"{"):
                is_call = before in (b")", b"]") or (before.isascii() and before.decode().isidentifier() and not keyword.iskeyword(before.decode()))
                brackets.append(token == b"(" and not is_call)
            elif token in (b")", b"]", b"}") and brackets:
                brackets.pop()
            elif token == b"," and brackets:
                makes_tuple, brackets[-1] = brackets[-1], False
                if following in (b")", b"]", b"}") and not makes_tuple:
                    continue
            elif token in _BLOCK_WORDS and is_line_start:
                blocks.append(indent)
            kept.append(token)
    return kept[1:]


def _list_tokens_of_code(tokens: list[bytes]) -> list[bytes]:
    """Takes the tokens of step_text.py."""
    depth, unbroken = 0, []
    for token in tokens:
        depth += (token in (b"(", b"[", b"{")) - (token in (b")", b"]", b"}"))
        if depth == 0 or not token.startswith(b"\n"):
            unbroken.append(token)
    return _drop_layout(unbroken)


def _sum_of_tokens(tokens: list[bytes]) -> bytes:
    return _sha256(b"\0".join(tokens).replace(b"\r\n", b"\n"))[:16].encode()


def _check_tokens(sums: list[bytes | None], known: int) -> list[int]:
    """Returns the places of the edited steps, and records all others.

    `known` says how many steps have a checksum. A later one is new, or a step has just accepted its edit.
    """
    stored = _read_file(_TOKENS_FILE) if _is_there(_TOKENS_FILE) else b""
    lines = set(stored.split(b"\n"))
    numbers = {line.partition(b" ")[0] for line in lines}
    edited, added = [], b""
    for at, each in enumerate(sums):
        if each is None or (line := b"%d %s" % (at + 1, each)) in lines:
            continue
        if at < known and b"%d" % (at + 1) in numbers:
            edited.append(at)
        else:
            added += line + b"\n"
    if added:
        with open(_TOKENS_FILE, "wb") as file:
            file.write(stored + added)
    return edited
