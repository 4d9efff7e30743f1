"""The `Request` that a handler gets. It refuses messages that would be misread as text or JSON."""

from .limits import Refusal
from .values import _BYTE_ORDER_MARK, _is_too_deep, _parse_json

_NOT_UTF8 = "the message is not UTF-8"


def _is_utf8(data: bytes) -> bool:
    return data.isascii() or data.decode(errors="replace").encode() == data


class Request:
    """One message of a user.

    If the message is not UTF-8, a handler that uses `text` and never `bytes` fails the request.
    """

    def __init__(self, user: str, data: bytes, read_only: bool) -> None:
        self.user: str = user  # The user's public key, as 64 hex digits.
        self.bytes: bytes = data  # The message as the user sent it.
        self.text: str = data.decode(errors="replace")  # The message, decoded as UTF-8.
        self.read_only: bool = read_only  # True in a read, which runs on one node and cannot change the state.
        self.file: dict | None = None  # For an upload, the file's `id`, `name`, `type` and `size`. The user has chosen name and type.

    def json(self) -> object:
        """Parses the message. Raises a `Refusal` if it is not JSON in UTF-8, or is nested more than 128 deep."""
        data = vars(self)["bytes"]
        # JSON in UTF-16 has zeros between its letters, and is often valid as UTF-8.
        if not _is_utf8(data) or 0 in data[:2]:
            raise Refusal(_NOT_UTF8)
        if _is_too_deep(data):
            raise Refusal("the message is nested too deeply")
        return _parse_json(data[len(_BYTE_ORDER_MARK) :] if data.startswith(_BYTE_ORDER_MARK) else data)

    def _check_use(self) -> None:
        """Runs at the end of the handler."""


class _WatchedRequest(Request):
    """A message that is not UTF-8, so that its `text` has U+FFFD for some bytes.

    A handler that has looked at `text` and never at `bytes` has acted on other letters than the user sent.
    """

    def __init__(self, user: str, data: bytes, read_only: bool) -> None:
        super().__init__(user, data, read_only)
        self._used: set[str] = set()

    def __getattribute__(self, name: str) -> object:
        if name in ("text", "bytes"):
            self._used.add(name)
        return super().__getattribute__(name)

    def _check_use(self) -> None:
        if self._used == {"text"}:
            raise Refusal(_NOT_UTF8)


def _request_of(user: str, data: bytes, read_only: bool) -> Request:
    return (Request if _is_utf8(data) else _WatchedRequest)(user, data, read_only)
