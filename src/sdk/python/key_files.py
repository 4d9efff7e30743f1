"""Reads the keys in `state/kv/`, which have a file each, and moves them into the tree."""

import os
import re

from .state_files import _list_if_there, _read_file
from .tree import _stored_key_of
from .values import _BYTE_ORDER_MARK, _is_json


class _KeyFiles:
    """The store of one file for each key, which release 0.2 wrote and which is handy as an initial state.

    Such a file takes precedence over the tree, until a ledger has moved its value there.
    """

    DIR = b"state/kv/"
    # One ledger moves no more than this, so that it stays well within its time.
    MOVED_FILES, MOVED_BYTES = 10000, 32 << 20
    # Stands for a file that is not JSON in UTF-8. It is no JSON either, so `get` names the key. Such a file is not moved.
    UNREADABLE = b"?"

    def __init__(self, names: list[bytes] | None = None) -> None:
        self.names: dict[bytes, bytes] = {}
        for name in sorted(_list_if_there(self.DIR) if names is None else names):
            if name.endswith(b".json"):
                key = re.sub(rb"%([0-7][0-9A-F])", lambda match: bytes([int(match[1], 16)]), name[: -len(".json")])
                self.names[_stored_key_of(key)] = name
        self.keys = sorted(self.names)

    def read(self, key: bytes) -> bytes:
        # People save such files with a byte order mark, indentation and line ends.
        data = _read_file(self.DIR + self.names[key])
        if data.startswith(_BYTE_ORDER_MARK):
            data = data[len(_BYTE_ORDER_MARK) :]
        return data.translate(None, b"\t\r\n") if _is_json(data) else self.UNREADABLE

    def move_into(self, changes: dict[bytes, bytes]) -> None:
        """Adds some files' values to the changes, and deletes the files of all changed keys."""
        size = 0
        for key in self.keys[: self.MOVED_FILES]:
            if size >= self.MOVED_BYTES:
                break
            data = changes[key] if key in changes else self.read(key)
            if data != self.UNREADABLE:
                changes[key] = data
            size += len(data)
        for key in self.names.keys() & changes.keys():
            os.remove(self.DIR + self.names[key])
        if self.keys and not os.listdir(self.DIR):
            os.rmdir(self.DIR)
