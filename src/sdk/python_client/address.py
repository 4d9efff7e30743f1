"""Reads the address of a node. Its port for users speaks HTTP and WebSocket, so either scheme names it."""

import base64
import re
import urllib.parse
from typing import NamedTuple

from .errors import ClientError


class _Address(NamedTuple):
    # For messages, and thus without the password.
    url: str
    is_secure: bool
    host: str
    port: int
    # The path that a proxy puts before the node's routes.
    prefix: str
    # The login for a proxy before the node.
    headers: dict[str, str]


def _parse_address(given: str) -> _Address:
    text = str(given).strip()
    url = re.sub(r"//[^/?#]*@", "//", text, count=1)
    try:
        parts = urllib.parse.urlsplit(text)
        if parts.scheme not in ("http", "https", "ws", "wss") or not parts.hostname or re.search(r"[\x00- ]", parts.hostname):
            raise ValueError(url)
        is_secure = parts.scheme in ("https", "wss")
        port = (443 if is_secure else 80) if parts.port is None else parts.port
    except ValueError:
        advice = "write it like http://localhost:8080 or https://node.example"
        raise ClientError("connect_failed", f'"{url}" is not the address of a node: {advice}') from None
    prefix = urllib.parse.quote(parts.path.rstrip("/"), safe="/%:@!$&'()*+,;=")
    login = urllib.parse.unquote_to_bytes(f"{parts.username or ''}:{parts.password or ''}")
    headers = {} if login == b":" else {"Authorization": f"Basic {base64.b64encode(login).decode()}"}
    return _Address(url, is_secure, parts.hostname, port, prefix, headers)
