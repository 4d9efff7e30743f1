"""The client's HTTP transport to one node: a pool of connections that is safe across threads and forks, the node's
cached `/v1/info`, and the distinction between a node's errors and a proxy's.
"""

import email.utils
import functools
import http.client
import os
import time
from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, TypeVar

from .address import _parse_address
from .errors import ClientError, _MALFORMED, _Retry
from .files import _is_file
from .pace import _PIECE_BYTES, _Transfer
from .proxy import _dial_with_proxy
from .replies import _Info, _Reply, _parse_condition, _parse_error, _parse_info

if TYPE_CHECKING:
    import ssl

# A node closes an idle connection after some seconds, and a request on it would needlessly be in doubt.
_IDLE_MOST = 2
# A proxy gives these statuses in place of passing a call on. After any other, the node may have got the call.
_PROXY_REFUSALS = (301, 302, 307, 308, 400, 401, 403, 404, 405, 407, 411, 413, 414, 415, 421, 426, 429, 431)
_Result = TypeVar("_Result")


class _Node:
    def __init__(self, url: str, ssl_context: ssl.SSLContext | None) -> None:
        address = _parse_address(url)
        secure = functools.partial(http.client.HTTPSConnection, context=ssl_context)
        kind = secure if address.is_secure else http.client.HTTPConnection
        self._dial = functools.partial(_dial_with_proxy, functools.partial(kind, address.host, address.port))
        self.url, self._prefix, self._login = address.url, address.prefix, address.headers
        self._info: _Info | None = None
        # What the node has last said breaks its "requests" and its "reads".
        self.conditions: dict[str, str | None] = {}
        # A call takes its connection out of this list, so no two threads have the same one.
        self._idle: list[tuple[http.client.HTTPConnection, int, float]] = []

    def __getstate__(self) -> dict[str, object]:
        return {**self.__dict__, "_idle": [], "_info": None}

    def _take_idle(self) -> http.client.HTTPConnection | None:
        while True:
            try:
                connection, pid, since = self._idle.pop()
            except IndexError:
                return None
            # On a connection that a fork has inherited, each process could get the other's answer.
            if pid == os.getpid() and time.monotonic() - since <= _IDLE_MOST:
                return connection
            connection.close()

    def connect(self, wait: float) -> http.client.HTTPConnection:
        connection = self._take_idle()
        if connection is None:
            connection = self._dial(timeout=wait)
            connection.connect()
        connection.sock.settimeout(wait)
        return connection

    def hang_up(self) -> None:
        for connection in iter(self._take_idle, None):
            connection.close()

    def forget(self) -> None:
        self._info = None
        self.hang_up()

    def call(
        self,
        path: str,
        body: bytes | None,
        headers: Mapping[str, str | int],
        wait: float,
        connection: http.client.HTTPConnection | None = None,
        prefix: str | None = None,
    ) -> _Reply:
        target = (self._prefix if prefix is None else prefix) + path
        connection, is_reusable = connection or self.connect(wait), False
        transfer = _Transfer(connection.sock, wait)
        content: bytes | Iterator[bytes] | None = body
        if body is not None and len(body) > _PIECE_BYTES:
            content, headers = transfer.pieces_of(body), {**headers, "Content-Length": len(body)}
        try:
            is_sent = False
            # A proxy may refuse a large body and hang up before it has all of it. Its reply can still be read.
            try:
                connection.request("GET" if body is None else "POST", target, content, {**self._login, **headers})
                is_sent = True
            except OSError as error:
                if isinstance(error, TimeoutError):
                    raise
            with transfer.response_of(connection) as response:
                reply = _Reply(response.status, response.headers, transfer.read(response))
            is_reusable = is_sent and connection.sock is not None
            return reply
        finally:
            if is_reusable:
                self._idle.append((connection, os.getpid(), time.monotonic()))
            else:
                connection.close()

    def ask_for_stream(self, path: str, headers: Mapping[str, str | int], wait: float) -> http.client.HTTPConnection:
        connection = self._dial(timeout=wait)
        connection.request("GET", self._prefix + path, headers={"Connection": "close", **self._login, **headers})
        return connection

    def parse(self, reply: _Reply, parse_body: Callable[[bytes], _Result]) -> _Result:
        """A page with status 200 may be a proxy's, such as its form for logging in."""
        if reply.headers.get_content_type() == "text/html" and not _is_file(reply):
            raise self._foreign(reply, "bad_answer")
        return parse_body(reply.body)

    def error_of(self, reply: _Reply, code_of_refusal: str) -> tuple[str, str, str]:
        """Returns the code, effect and reason of a node's error. For anybody else's, it raises `_Retry`."""
        try:
            return _parse_error(reply.body)
        except _MALFORMED:
            raise self._foreign(reply, code_of_refusal) from None

    def _foreign(self, reply: _Reply, code: str, advice: str = "check the URL, and any proxy before the node") -> _Retry:
        status, location = reply.status, reply.headers.get("Location")
        words = f"{status} {http.client.responses.get(status, '')}".strip()
        if location is not None:
            words += f" to {location!a:.200}"
        message = f"{self.url} answered with HTTP status {words}: {advice}"
        return _Retry(ClientError(code, message, status=status), _is_transient(status), _pause_of(reply))

    def _ask_for_info(self, wait: float) -> _Reply:
        """A /v1 at the end of an address may belong to a proxy's path, or be the beginning of the node's own routes."""
        prefix = self._prefix
        reply = self.call("/v1/info", None, {}, wait)
        if reply.status == 404 and prefix.endswith("/v1"):
            shorter = prefix[: -len("/v1")]
            reply = self.call("/v1/info", None, {}, wait, prefix=shorter)
            if reply.status == 200:
                self._prefix = shorter
        return reply

    def info(self, network: str | None, wait: float) -> _Info:
        info = self._info
        if info is None or time.monotonic() > info.until:
            reply = self._ask_for_info(wait)
            self.conditions = {duty: _parse_condition(reply.body, "conditions", duty) for duty in ("requests", "reads")}
            if reply.status in (404, 426):
                advice = "it has no HTTP routes, so check that this is a node's pubport"
                raise self._foreign(reply, "unsupported", advice)
            if reply.status != 200:
                reason, is_busy = self.error_of(reply, "connect_failed")[2], _is_transient(reply.status)
                error = ClientError("busy" if is_busy else "refused", f"{self.url} says: {reason}")
                raise _Retry(error, is_busy, _pause_of(reply))
            info = self._info = self.parse(reply, _parse_info)
        # What a full id says of validators concerns only receipts.
        if network is not None and network.partition("-")[0] != info.network.hex():
            message = f"{self.url} is a node of the network {info.network.hex()}, not of {network}"
            raise _Retry(ClientError("wrong_network", message), False)
        return info


def _is_transient(status: int) -> bool:
    return status in (408, 429) or status >= 500


def _pause_of(reply: _Reply) -> float:
    """The seconds that `Retry-After` asks for. A node gives a number, and a proxy may give a date."""
    text = reply.headers.get("Retry-After", "").strip()
    try:
        return float(text) if text.isdigit() else email.utils.parsedate_to_datetime(text).timestamp() - time.time()
    except _MALFORMED:
        return 0
