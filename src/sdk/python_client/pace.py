"""Sends and receives HTTP bodies under a deadline that their bytes push back, so that a slow link is no timeout."""

import contextlib
import http.client
import io
import socket
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

_BODY_BYTES_MAX = 256 * 1024 * 1024
# A slower transfer counts as stalled.
_LEAST_BYTES_PER_SECOND = 1000
# TCP needs this many seconds to repair repeated losses on the slowest link.
_GAP_MOST = 30
_PIECE_BYTES = 16 * 1024
# A Python that was built for old kernels, as conda's is, lacks the name. Linux has known the number since 3.12.
_NOTSENT_LOWAT = 25 if sys.platform == "linux" else getattr(socket, "TCP_NOTSENT_LOWAT", None)


class _Timed(io.RawIOBase):
    """A socket's bytes, with a call before each read."""

    def __init__(self, raw: Any, before_read: Callable[[], None]) -> None:
        self._raw, self._before_read = raw, before_read

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> Any:
        self._before_read()
        return self._raw.readinto(buffer)

    def close(self) -> None:
        self._raw.close()
        super().close()


class _CutShort(ConnectionError):
    """A reply has begun, and has ended early. A node also ends a download that way if the file changes or is no longer allowed."""


class _Transfer:
    """One request and its response. It raises `TimeoutError` when they stall or trickle."""

    def __init__(self, sock: socket.socket, wait: float) -> None:
        self._socket, self._wait, self._start = sock, wait, time.monotonic()
        self._due = self._start + wait
        self._is_timed = True

    def response_of(self, connection: http.client.HTTPConnection) -> http.client.HTTPResponse:
        """A socket's timeout begins anew with each byte, so a node could hold a call for ever with "100 Continue"."""
        keep_time = self._keep_time

        class Response(http.client.HTTPResponse):
            def begin(self) -> None:
                self.fp = io.BufferedReader(_Timed(self.fp.detach(), keep_time))
                super().begin()

        connection.response_class = Response
        return connection.getresponse()

    def leave_open(self, silence: float) -> None:
        """The rest of the response is a stream, which may pause for this long."""
        self._is_timed = False
        self._socket.settimeout(silence)

    def pieces_of(self, body: bytes) -> Iterator[bytes]:
        # The kernel would otherwise take megabytes at once, and their journey would look like the node's silence.
        if _NOTSENT_LOWAT is not None:
            with contextlib.suppress(OSError):
                self._socket.setsockopt(socket.IPPROTO_TCP, _NOTSENT_LOWAT, _PIECE_BYTES)
        for at in range(0, len(body), _PIECE_BYTES):
            piece = body[at : at + _PIECE_BYTES]
            yield piece
            self._earn(len(piece))

    def read(self, response: http.client.HTTPResponse) -> bytes:
        body = bytearray()
        self._due = max(self._due, time.monotonic() + self._wait)
        for chunk in iter(lambda: response.read1(65536), b""):
            body += chunk
            if len(body) > _BODY_BYTES_MAX:
                raise ConnectionError("its reply is too large")
            if not response.isclosed():
                self._earn(len(chunk))
        if response.length:
            raise _CutShort("its reply was cut off")
        return bytes(body)

    def _earn(self, count: int) -> None:
        now = time.monotonic()
        # Only a link that has proven slow may have long gaps. On a quick one, a frozen node is left as soon as ever.
        gap = min(4 * (now - self._start), _GAP_MOST)
        self._due = min(self._due + count / _LEAST_BYTES_PER_SECOND, now + self._wait + gap)
        self._keep_time()

    def _keep_time(self) -> None:
        if not self._is_timed:
            return
        left = self._due - time.monotonic()
        if left <= 0:
            raise TimeoutError("the transfer is too slow")
        self._socket.settimeout(left)
