"""Reads the library's own files. Only a file that does not exist counts as nothing; any other fault is an error."""

import os
import re
import stat


def _is_there(path: bytes) -> bool:
    try:
        os.lstat(path)
    except FileNotFoundError:
        return False
    return True


def _read_file(path: bytes) -> bytes:
    with open(path, "rb") as file:
        return file.read()


def _list_if_there(folder: bytes) -> list[bytes]:
    """A program may have a file of its own by the folder's name."""
    folder = folder.rstrip(b"/")
    return os.listdir(folder) if _is_there(folder) and stat.S_ISDIR(os.stat(folder).st_mode) else []


def _count_migrations() -> int:
    path = b"state/migrations.count"
    match = re.fullmatch(rb"(?:\xef\xbb\xbf)?[ \t\r\n]*(\d{1,9})[ \t\r\n]*", _read_file(path) if _is_there(path) else b"0")
    if match is None:
        raise RuntimeError("state/migrations.count is damaged: it must hold the number of migrations that have run")
    return int(match[1])
