"""A user's message."""

from __future__ import annotations

from .limits import Refusal
from .values import _is_too_deep, _parse_json


class Request:
    """One message of a user."""

    def __init__(self, user: str, data: bytes, read_only: bool) -> None:
        self.user: str = user  # The user's public key, as 64 hex digits.
        self.bytes: bytes = data  # The message as the user sent it.
        self.text: str = data.decode(errors="replace")  # The message, decoded as UTF-8.
        self.read_only: bool = read_only  # True in a read, which runs on one node and cannot change the state.

    def json(self) -> object:
        """Parses the message. Raises a `Refusal` if it is not JSON, or is nested more than 128 deep."""
        if _is_too_deep(self.bytes):
            raise Refusal("the message is nested too deeply")
        return _parse_json(self.bytes)
