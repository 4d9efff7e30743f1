"""Files as the answers of reads.

A download opens with all of a computed file, or with the id of an uploaded one, which the node then sends by itself.
Otherwise the read is repeated with a prefix that asks for one byte range (a "part question").
protocols/files.md has the format.
"""

import re
from collections.abc import Callable

from .framing import _encode
from .values import _sha256, _to_json

# The start of the question that opens a download.
_OPENING = 999_999_999_999_999
# The most that any other question gets of a file.
_PART_BYTES_MAX = 4 << 20


class FileAnswer:
    """Return this from a read, and HTTP serves it as a file. All other callers get its name, type and size as JSON.

    It is made of text or bytes. `ledger.files.get` returns an uploaded one.
    """

    def __init__(self, content: str | bytes, *, name: str = "file", type: str = "application/octet-stream") -> None:
        data = content.encode() if isinstance(content, str) else bytes(memoryview(content))
        self.name: str = name  # The name under which a browser saves the file.
        self.type: str = type  # The media type, such as `image/png`.
        self.size: int = len(data)  # The number of bytes.
        self._stored: str | None = None
        self._hash: Callable[[], str] = lambda: _sha256(data)
        self._read: Callable[[int, int], bytes] = lambda start, end: data[start:end]

    def read(self, start: int = 0, end: int | None = None) -> bytes:
        """Returns the bytes from `start` to before `end`, or all of them."""
        end = self.size if end is None else min(end, self.size)
        if start < 0 or end < 0:
            raise ValueError("start and end must not be below 0")
        return self._read(start, end) if start < end else b""

    def _about(self) -> dict[str, object]:
        return {"name": str(self.name), "type": str(self.type), "size": self.size}


def _open_part_question(data: bytes) -> tuple[tuple[bytes, int, int] | None, bytes]:
    """Separates a node's question for a part of a file (id, start, length) from the user's message that follows it."""
    head = data.startswith(b"\x1e") and re.match(rb"\x1e([0-9a-f]{32}) part (\d{1,15}) (\d{1,15}) ", data)
    if not head:
        return None, data
    return (head[1], int(head[2]), min(int(head[3]), _PART_BYTES_MAX)), data[head.end() :]


def _encode_file_of_read(file: FileAnswer, question: tuple[bytes, int, int] | None, download: str | None, room: float) -> bytes:
    """With the id `download`, the node itself opens a download, in a read without a question. An answer may fill `room`."""
    if question is None and download is not None:
        question = (download.encode(), _OPENING, 0)
    if question is None:
        return _encode(b"file", file._about(), False)
    request_id, start, length = question
    stored = {} if file._stored is None else {"stored": file._stored}
    head = _to_json({**file._about(), "hash": file._hash(), **stored}) + b"\n"
    if start == _OPENING and not stored and file.size <= room:
        whole = _encode(request_id, head + file.read(), False)
        if len(whole) <= room:
            return whole
    return _encode(request_id, head + file.read(start, start + length), False)
