"""Follows a contract's events over server-sent events, and resumes at its cursor after a lost connection."""

import contextlib
import http.client
import os
import socket
import struct
import threading
import time
import urllib.parse
from collections.abc import Callable, Iterable
from typing import Any, Protocol

from .batches import _LIFE_USUAL, _encode, _expiry_of
from .errors import ClientError, _Expired, _MALFORMED, _NETWORK_ERRORS, _Retry
from .node import _Node, _PROXY_REFUSALS, _Result, _pause_of
from .pace import _BODY_BYTES_MAX, _Transfer
from .replies import Event, _Reply, _error_of_refusal, _is_after, _parse_message
from .search import _Search

# A node sends something at least every 15 s in a stream of events.
_STREAM_SILENCE = 45


class _Subscriber(Protocol):
    """What a subscription uses of `Client`, whose module imports this one."""

    network: str | None
    clock_lag: float
    _seen: set[tuple[bytes, int]]
    _nodes: list[_Node]

    def _leave(self, node: _Node) -> None: ...

    def _sign(self, data: bytes) -> dict[str, str | int]: ...

    def _seen_in(self, network: bytes) -> int: ...

    def _see(self, network: bytes, number: object) -> None: ...

    def _try_nodes(self, attempt: Callable[[_Node, float], _Result], may_run: Callable[[], bool]) -> _Result: ...


class Subscription:
    """Yields each `Event` once, in the agreed order, when you loop over it with `for`. It reconnects by itself.

    `cursor` is the position after the last event. Store it to resume later.

    Threads that share a subscription get each event once between them. A forked process goes on at the cursor alone.
    """

    def __init__(
        self,
        client: _Subscriber,
        topics: Iterable[str],
        cursor: str | None,
        on_gap: Callable[[str], object] | None,
        read: object,
        on_state: Callable[[Any], object] | None,
        private: bool,
        on_behind: Callable[[str], object] | None,
    ) -> None:
        if (read is None) != (on_state is None):
            raise ValueError("give both read and on_state, or neither")
        self.cursor = None if cursor is None else str(cursor)
        self._client, self._on_gap, self._on_state = client, on_gap, on_state
        self._on_behind, self._search = on_behind, _Search(len(client._nodes) - 1)
        self._node: _Node | None = None
        self._query = {"topics": ",".join(topics), **({} if read is None else {"read": _encode(read)})}
        self._is_private = private
        self._stream: http.client.HTTPResponse | None = None
        self._socket: socket.socket | None = None
        self._network, self._is_closed = b"", False
        self._pid, self._reading = os.getpid(), threading.Lock()
        # From the node's first word on, nothing is missed, even if the loop begins later.
        first = self._open()
        self._unread: dict | None = first
        if first["type"] == "progress":
            self.cursor = first["cursor"]

    def __iter__(self) -> Subscription:
        return self

    def __next__(self) -> Event:
        self._leave_parent()
        try:
            with self._reading:
                return self._next_event()
        finally:
            self._free_if_closed()

    def close(self) -> None:
        """Ends the subscription and its loop. Any thread or signal handler may call it, and it does not wait."""
        self._leave_parent()
        self._is_closed, stream_socket = True, self._socket
        if stream_socket is not None:
            # This wakes the thread that reads. The method of a TLS socket would also drop the state that it is using.
            with contextlib.suppress(OSError):
                socket.socket.shutdown(stream_socket, socket.SHUT_RDWR)
        self._free_if_closed()

    def _leave_parent(self) -> None:
        """After a fork, the stream is the parent's: reading it would steal events, and a shutdown would end it."""
        if self._pid != os.getpid():
            self._stream, self._socket, self._reading, self._pid = None, None, threading.Lock(), os.getpid()

    def _free_if_closed(self) -> None:
        """Closing a stream waits for its reader, so a thread that is reading does it afterwards."""
        if self._is_closed and self._reading.acquire(blocking=False):
            self._drop_stream()
            self._reading.release()

    def _drop_stream(self) -> None:
        parts, self._stream, self._socket = (self._stream, self._socket), None, None
        for part in parts:
            if part is not None:
                part.close()

    def _next_event(self) -> Event:
        while not self._is_closed:
            message, self._unread = self._unread or self._receive(), None
            kind = message["type"]
            if kind == "event" and not _is_after(message["cursor"], self.cursor):
                continue
            if kind in ("state", "event"):
                self._client._see(self._network, message["cursor"])
            elif kind == "gap" and message["code"] == "forked":
                # Reads would wait in vain for the ledgers of a chain that the network has left.
                self._client._seen.clear()
            if kind == "state" and self._on_state is not None:
                self._on_state(message["value"])
            elif kind == "behind" and self._on_behind is not None:
                self._on_behind(message["reason"])
            elif kind == "gap" and self._on_gap is not None:
                self._on_gap(message["reason"])
            elif kind == "gap" and self._on_state is None:
                self.close()
                raise ClientError("gap", f"events are lost: {message['reason']}")
            self.cursor = message["cursor"] or self.cursor
            if kind == "event":
                return message["event"]
        raise StopIteration

    def _receive(self) -> dict:
        while True:
            try:
                if self._stream is not None:
                    return self._read_message(self._stream)
            except (_Retry, *_NETWORK_ERRORS, *_MALFORMED) as error:
                self._drop_stream()
                self._stop_if_closed()
                if self._node is not None and not isinstance(error, _Expired):
                    self._client._leave(self._node)
                time.sleep(0.1 + os.urandom(1)[0] / 256)
            try:
                return self._open()
            except ClientError as error:
                self._drop_stream()
                self._stop_if_closed()
                is_refused = error.code != "timeout" and error.status in _PROXY_REFUSALS
                # A node that serves no events may only stand in for one that is restarting.
                if is_refused or error.code not in ("connect_failed", "timeout", "bad_answer", "unsupported"):
                    raise
                time.sleep(0.1 + os.urandom(1)[0] / 256)

    def _stop_if_closed(self) -> None:
        if self._is_closed:
            raise StopIteration

    def _open(self) -> dict:
        def attempt(node: _Node, wait: float) -> dict:
            self._drop_stream()
            self._stop_if_closed()
            info = node.info(self._client.network, wait)
            self._node, self._network = node, info.network
            query = {**self._query, **({} if self.cursor is None else {"cursor": self.cursor})}
            path = "/v1/events?" + urllib.parse.urlencode(query, quote_via=urllib.parse.quote)
            headers: dict[str, str | int] = {"HP-After": self._client._seen_in(info.network)}
            if self._on_behind is not None:
                headers["HP-Accept-Stale"] = "true"
            if self._is_private:
                expiry = _expiry_of(node, info, _LIFE_USUAL, self._client.clock_lag)
                parts = [query["topics"], query.get("cursor", ""), *([query["read"]] if "read" in query else [])]
                signed = b"\n".join(_encode(part) for part in parts)
                headers.update(self._client._sign(b"hp-p2p/subscribe/1\xff" + info.network + struct.pack(">Q", expiry) + signed))
                headers["HP-Expiry"] = expiry
            connection = node.ask_for_stream(path, headers, wait)
            self._socket = connection.sock
            self._stop_if_closed()
            transfer = _Transfer(connection.sock, wait)
            self._stream = stream = transfer.response_of(connection)
            transfer.leave_open(_STREAM_SILENCE)
            if stream.status == 200:
                return node.parse(_Reply(200, stream.headers, b""), lambda _: self._read_message(stream))
            reply = _Reply(stream.status, stream.headers, stream.read(65536))
            code, _, reason = node.error_of(reply, "refused")
            raise _error_of_refusal(code, reason, stream.status not in (429, 503), _pause_of(reply))

        return self._client._try_nodes(attempt, lambda: False)

    def _read_message(self, stream: http.client.HTTPResponse) -> dict:
        while True:
            line = stream.readline(_BODY_BYTES_MAX)
            if not line.endswith(b"\n"):
                raise ConnectionError("the stream of events has ended")
            message = _parse_message(line[5:]) if line.startswith(b"data:") else None
            if message is not None:
                self._move_if_lacking(message)
                return message

    def _move_if_lacking(self, message: dict) -> None:
        """Another node may have the events that this one lacks."""
        if message.get("is_stale") and self._on_behind is None:
            raise _Retry(ClientError("busy", "the node is cut off from its network"))
        if message["type"] == "behind":
            self._search.resume_if_due()
        elif message.get("is_live"):
            self._search.end()
        if message["type"] in ("gap", "behind") and self._search.move():
            raise _Retry(ClientError("busy", message["reason"]))
