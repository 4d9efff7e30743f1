"""`ledger.files`: the files that users have uploaded.

Each is stored in the state as blocks of 1 MiB, and a JSON record that exists once the upload is complete. uploads.py
fills them, and protocols/files.md has the format.
"""

import json
import os
import re
from collections.abc import Callable

from .file_answer import FileAnswer
from .limits import Refusal
from .state_files import _is_there, _read_file
from .values import _to_json

# Blocks let a range be read, or a piece be appended, without reading or hashing the whole file.
_BLOCK_BYTES = 1 << 20


class _FileDisk:
    """The folder of the uploaded files. Changes wait in memory until the execution ends, so that a request's can be undone."""

    DIR = b"state/hp-files/"

    def __init__(self, read_only: bool) -> None:
        self._read_only = read_only
        # None marks a deleted file.
        self._changes: dict[bytes, bytes | None] = {}
        self._of_request: dict[bytes, bytes | None] = {}

    def read(self, name: str) -> bytes | None:
        path = self.DIR + name.encode()
        for changes in (self._of_request, self._changes):
            if path in changes:
                return changes[path]
        return _read_file(path) if _is_there(path) else None

    def write(self, name: str, content: bytes | None) -> None:
        if self._read_only:
            raise Refusal("a read cannot change the state")
        self._of_request[self.DIR + name.encode()] = content

    def end_request(self, is_kept: bool) -> None:
        if not self._of_request:
            return
        if is_kept:
            self._changes.update(self._of_request)
        self._of_request.clear()

    def save(self) -> None:
        for path, content in self._changes.items():
            if content is not None:
                os.makedirs(os.path.dirname(path), exist_ok=True)
                # ext4 writes a file to the disk at once if it was emptied first, which the node's journal makes needless.
                with open(path, "r+b" if _is_there(path) else "wb") as file:
                    file.write(content)
                    file.truncate()
            elif _is_there(path):
                os.remove(path)


def _path_of_file(file_id: str, part: int | str) -> str:
    return f"{file_id[:2]}/{file_id}.{part}"


class Files:
    """The files that users have uploaded. A request that fails changes nothing, and a read cannot delete."""

    def __init__(self, disk: _FileDisk, check_in_time: Callable[[str], None]) -> None:
        self._disk, self._check_in_time = disk, check_in_time

    def get(self, file_id: str) -> FileAnswer:
        """Returns a file without reading its bytes. Raises a `Refusal` if there is no such file."""
        self._check_in_time("files.get")
        stored = self._find(file_id)
        if stored is None:
            raise Refusal("there is no such file")
        size, content_hash = stored["size"], stored["hash"]
        file = FileAnswer(b"", name=stored["name"], type=stored["type"])
        file.size, file._hash, file._read = size, lambda: content_hash, lambda start, end: self._read(file_id, size, start, end)
        file._stored = file_id
        return file

    def delete(self, file_id: str) -> None:
        """Removes a file, if it exists."""
        self._check_in_time("files.delete")
        if stored := self._find(file_id):
            self._disk.write(_path_of_file(file_id, "json"), None)
            self._drop_blocks(file_id, stored["size"])

    def _find(self, file_id: object) -> dict | None:
        """Returns None unless the file is complete. The id may be anything that a user has sent."""
        if not isinstance(file_id, str) or not re.fullmatch("[0-9a-f]{32}", file_id):
            return None
        stored = self._disk.read(_path_of_file(file_id, "json"))
        return None if stored is None else json.loads(stored)

    def _append(self, file_id: str, size: int, data: bytes) -> None:
        """`size` is that of the blocks that the file has so far."""
        at = 0
        while at < len(data):
            index, used = divmod(size + at, _BLOCK_BYTES)
            piece = data[at : at + _BLOCK_BYTES - used]
            self._disk.write(_path_of_file(file_id, index), self._block(file_id, index, size) + piece if used else piece)
            at += len(piece)

    def _complete(self, upload: dict) -> None:
        stored = {key: upload[key] for key in ("hash", "id", "name", "size", "type")}
        self._disk.write(_path_of_file(upload["id"], "json"), _to_json(stored))

    def _drop_blocks(self, file_id: str, size: int) -> None:
        for at in range(0, size, _BLOCK_BYTES):
            self._disk.write(_path_of_file(file_id, at // _BLOCK_BYTES), None)

    def _read(self, file_id: str, size: int, start: int, end: int) -> bytes:
        self._check_in_time("file.read")
        places = range(start - start % _BLOCK_BYTES, end, _BLOCK_BYTES)
        return b"".join(self._block(file_id, at // _BLOCK_BYTES, size)[max(0, start - at) : end - at] for at in places)

    def _block(self, file_id: str, index: int, size: int) -> bytes:
        block = self._disk.read(_path_of_file(file_id, index))
        if block is None or len(block) != min(_BLOCK_BYTES, size - index * _BLOCK_BYTES):
            raise RuntimeError(f"block {index} of the file {file_id} is missing, or has the wrong size")
        return block
