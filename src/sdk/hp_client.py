"""A user of a Hot Pocket network, over a node's HTTP routes. It needs Python 3.8, and no package.

    client = Client("http://127.0.0.1:8080", key=Key.load_or_create("user.key"))
    client.request("add 5")                  # signed, agreed, and run exactly once
    client.read("get")                       # answered by one node
    for event in client.subscribe("orders/*"):
        print(event.topic, event.value)

This file verifies no receipts, so you trust the node for an answer until `hp-p2p verify` has checked its receipt.
"""

import base64
import collections
import contextlib
import functools
import hashlib
import http.client
import itertools
import json
import os
import socket
import struct
import tempfile
import threading
import time
import urllib.parse

__all__ = ["Client", "ClientError", "Event", "Key", "Subscription"]

_BODY_BYTES_MAX = 256 * 1024 * 1024
_BATCH_MESSAGES_MAX = 1024
_LIFE_USUAL, _LIFE_MOST = 45, 240
_CLOCK_LAG_MOST = 7200
# A node speaks at least every 15 s in a stream of events.
_STREAM_SILENCE = 45
# A node closes an idle connection after some seconds, and a request on it would leave a needless doubt.
_IDLE_MOST = 2
# A proxy gives these statuses in place of passing a call on. After any other, the node may have got the call.
_PROXY_REFUSALS = (301, 302, 307, 308, 400, 401, 403, 404, 405, 407, 411, 413, 414, 415, 421, 426, 429, 431)
_TICKET_PREFIX = "hpticket1_"
# The index in the ticket of `request_many`.
_ALL = 0xFFFF
# A read waits this long for the outcome of each of the newest requests that were left in doubt.
_DOUBT_WAIT, _DOUBTS_KEPT = 10, 64
_KINDS = {"application/json": "json", "text/plain": "text"}
_NETWORK_ERRORS = (OSError, http.client.HTTPException)
# What parsing a node's malformed reply can raise.
_MALFORMED = (ValueError, TypeError, LookupError, AttributeError, RecursionError, OverflowError, struct.error)

_Info = collections.namedtuple("_Info", "network lead_ms takes_requests batch_bytes until")
_Batch = collections.namedtuple("_Batch", "user signature body")
_Reply = collections.namedtuple("_Reply", "status headers body")


class Event(collections.namedtuple("Event", "topic value seq index time_ms cursor")):
    """An event that the contract has emitted, as a named tuple.

    - `topic` and `value` are what the contract gave to `emit`.
    - `seq` is the ledger's number, and `time_ms` is the ledger's time in ms since the epoch.
    - `index` counts all events of that ledger from 0.
    - `cursor` is the position after this event. Pass it to `subscribe` to resume there.
    """

    __slots__ = ()


class ClientError(Exception):
    """A call has failed.

    - `code` says why. The codes are the same as in the JavaScript library.
    - `receipt` proves that the contract refused the request or gave no answer, if you asked for a receipt.
    - `status` is the HTTP status if something other than a node has answered, such as a proxy. Otherwise it is None.
    - `ticket` is set if the request may have run, or may still run. Give it to `outcome` to learn what became of it.
    """

    ticket = None

    def __init__(self, code, message, receipt=None, status=None):
        super().__init__(message)
        self.code, self.receipt, self.status = code, receipt, status

    def __reduce__(self):
        # A pool of processes hangs or breaks on an error that it cannot unpickle.
        return type(self), (self.code, str(self)), self.__dict__


class Key:
    """A user's ed25519 key. `Key()` makes a new one, and `Key(seed)` restores one from its `seed` of 32 bytes.

    `public_key` is the user as the contract sees it, in 64 hex digits.
    """

    def __init__(self, seed=None):
        self.seed = os.urandom(32) if seed is None else bytes(seed)
        if len(self.seed) != 32:
            raise ClientError("bad_key", "a seed must have 32 bytes")
        public, self.sign = _make_signer(self.seed)
        self.public_key = public.hex()

    def __reduce__(self):
        return type(self), (self.seed,)

    @classmethod
    def load_or_create(cls, path):
        """Loads a key file, such as `hp-p2p client --key` makes. Creates a missing file, which only you can read."""
        try:
            if not os.path.exists(path):
                cls()._save(path)
            with open(path, encoding="utf-8") as file:
                if os.name == "posix" and os.fstat(file.fileno()).st_mode & 0o077:
                    raise ValueError(f"others can read it: run chmod 600 {path}")
                fields = json.loads(file.read(4096))
            key = cls(bytes.fromhex(fields["seckey"])[:32])
            if fields["keytype"] != "ed25519" or fields["pubkey"].lower() != key.public_key:
                raise ValueError("its keys do not belong together")
            return key
        except (OSError, *_MALFORMED) as error:
            raise ClientError("bad_key", f"key file {path} is not usable: {error}") from error

    def _save(self, path):
        fields = {"keytype": "ed25519", "pubkey": self.public_key, "seckey": self.seed.hex() + self.public_key}
        with tempfile.NamedTemporaryFile("w", dir=os.path.dirname(os.path.abspath(path))) as file:
            file.write(json.dumps(fields, indent=2) + "\n")
            file.flush()
            os.fsync(file.fileno())
            try:
                os.link(file.name, path)
            except FileExistsError:
                pass  # Another process has just made the file, and its key counts.


class Client:
    """Sends one user's requests and reads to a network.

    Threads may share a client, a forked process may go on with it, and a pool of processes may get it as an argument.

    - `urls` is the address of a node, or a list of addresses.
    - `key` is the user's `Key`. By default, the client makes a new one.
    - `network` is the network's id. If you give it, the client signs for no other network.
    - `timeout` is how long a call may take, in seconds.
    - `patience` is how long the client waits for one node before it tries the next, in seconds.
    - `ssl_context` is an `ssl.SSLContext` for https:// addresses.
    - `clock_lag` is how far this machine's clock may be behind, in seconds. Within that, the client takes the node's
      time, so a lying node can keep a request for that much longer. It still runs at most once.
    """

    def __init__(self, urls, key=None, network=None, timeout=60, patience=10, ssl_context=None, clock_lag=0):
        if not 0 <= clock_lag <= _CLOCK_LAG_MOST:
            raise ValueError(f"clock_lag must be from 0 to {_CLOCK_LAG_MOST} seconds")
        if isinstance(key, (str, bytes, os.PathLike)):
            raise TypeError("key must be a Key: for a file, use Key.load_or_create(path)")
        if network is not None and not str(network).strip():
            raise ClientError("wrong_network", "a network id has 64 hex digits: `hp-p2p status` shows it")
        self.key = key or Key()
        self.network = network and network.strip().lower()
        self.timeout, self.patience, self.clock_lag = timeout, patience, clock_lag
        self._nodes = [_Node(url, ssl_context) for url in ([urls] if isinstance(urls, str) else urls)]
        if not self._nodes:
            raise ClientError("connect_failed", "no URL to connect to")
        self._first, self._count = 0, 0
        # Pairs of a network and a ledger. Threads can add to a set without a lock, which no fork or pickle would survive.
        self._seen = set()
        self._doubts = []

    @property
    def seen_seq(self):
        """The newest ledger that this client has seen in an answer, a read or an event. Its reads include that ledger."""
        return max((seq for _, seq in self._seen.copy()), default=0)

    def request(self, message, receipt=False, life=None, on_ticket=None):
        """Signs a request and returns the agreed answer. With `receipt=True`, it returns `(answer, receipt)`.

        Messages and answers are text, bytes or JSON values. A ledger takes the request within `life` seconds, or none does.
        `life` is at most 240. Its default is 45, or 15 less than `timeout` if that is longer.
        `on_ticket(ticket)` is called before the request leaves. Store the ticket, to ask `outcome` after a crash.
        """
        return _or_raise(self._run([_encode(message)], False, receipt, life, on_ticket, 0)[0])

    def request_many(self, messages, receipt=False, life=None, on_ticket=None):
        """Runs up to 1,024 messages in order under one signature, or up to 32 with receipts.

        Returns a list of the answers. A message that the contract refused has a `ClientError` in its place.
        """
        if isinstance(messages, (str, bytes, bytearray, dict)):
            raise TypeError("request_many takes a list of messages: for one message, use request")
        return self._run([_encode(message) for message in messages], False, receipt, life, on_ticket, _ALL)

    def request_raw(self, message, receipt=False, life=None, on_ticket=None):
        """Sends a request to a contract without a library. Returns all bytes it wrote to this user in that ledger."""
        return _or_raise(self._run([_encode(message)], True, receipt, life, on_ticket, 0)[0])

    def outcome(self, ticket, receipt=False):
        """Learns what became of the request of a ticket, and returns or raises what that call would have.

        It sends the same signed bytes again, so the request runs now if it still can, and never twice.
        Any client of the network can ask, with any key.
        """
        batch, index = _parse_ticket(ticket)
        results = self._carry(batch, None, index, receipt, self.timeout)
        return results if index == _ALL else _or_raise(results[index])

    def read(self, message, raw=False, after=0):
        """Asks one node, as this user, and changes nothing. With `raw=True`, message and answer pass unchanged.

        The state includes all that this client has seen, and the ledger `after`, such as another client's `seen_seq`.
        """
        if not isinstance(after, int) or after < 0:
            raise ValueError("after must be the number of a ledger, such as seen_seq gives")
        body = _encode(message)
        self._settle_doubts()

        def attempt(node, wait):
            info = node.info(self.network, wait)
            expiry = _expiry_of(node, info, _LIFE_USUAL, self.clock_lag)
            headers = self._sign(b"hp-p2p/read/1\xff" + info.network + struct.pack(">Q", expiry) + body)
            headers.update({"HP-Expiry": expiry, "HP-After": max(after, self._seen_in(info.network))})
            try:
                reply = node.call("/v1/read" + "?raw" * raw, body, headers, wait)
            except socket.timeout:  # noqa: UP041 (It is no TimeoutError before Python 3.10.)
                # A node holds a read back while it catches up, so its silence is no reason to give up.
                raise _Retry(ClientError("busy", f"{node.url} has not answered the read")) from None
            self._see(info.network, reply.headers.get("HP-Ledger"))
            if reply.status in (200, 204):
                kind = _KINDS.get(reply.headers.get_content_type(), "bytes") if reply.body else "text"
                return node.parse(reply, lambda answer: _decode("bytes" if raw else kind, answer))
            code, _, reason = node.error_of(reply, "read_failed")
            if reply.status in (429, 503):
                raise _Retry(ClientError("busy", reason))
            raise ClientError({"contract_error": code, "read_off": "unsupported"}.get(code, "read_failed"), reason)

        return self._try_nodes(attempt, lambda: False)

    def subscribe(self, topics="*", cursor=None, on_gap=None, read=None, on_state=None):
        """Follows the contract's events, and returns a `Subscription`.

        - `topics` is a topic or a list of topics. A topic that ends with `*` is a prefix.
        - `cursor` resumes after an earlier event. By default, only new events come.
        - `on_gap(reason)` is called if events are lost. Without it and without `read`, the loop raises the error `gap`.
        - `read` is a message whose answer goes to `on_state(answer)`: first, unless there is a `cursor`, and after each
          gap. The events that follow are exactly those that happened after this read.
        """
        return Subscription(self, [topics] if isinstance(topics, str) else topics, cursor, on_gap, read, on_state)

    def close(self):
        """Closes the idle connections. Calls of other threads go on, and a later call connects again."""
        for node in self._nodes:
            node.hang_up()

    def _seen_in(self, network):
        """Another network at the same address, as after a restart of `dev`, numbers its ledgers anew."""
        return max((seq for seen_network, seq in self._seen.copy() if seen_network == network), default=0)

    def _see(self, network, number, outdated=()):
        """Takes a ledger's number, or a cursor, which begins with one. Ignores anything else.

        `outdated` is what the client had seen before it made the request that this ledger has run. A higher number
        among that was false, or a recovery has abandoned its ledger. Reads would wait for it in vain.
        """
        digits = str(number).partition("-")[0]
        if digits.isascii() and digits.isdigit() and len(digits) <= 15:
            seq = int(digits)
            self._seen.add((network, seq))
            self._seen.difference_update([old for old in self._seen.copy() if old[0] != network or old[1] < seq])
            self._seen.difference_update([old for old in outdated if old[1] > seq])

    def _sign(self, data):
        return {"HP-User": self.key.public_key, "HP-Signature": self.key.sign(data).hex()}

    def _settle_doubts(self):
        """A read that did not wait for a request in doubt would look like proof that the request had no effect."""
        for batch in self._doubts.copy():
            try:
                self._carry(batch, None, 0, False, min(_DOUBT_WAIT, self.timeout))
            except ClientError as error:
                if error.code == "timeout":
                    reason = "an earlier request of this client may still run, so a read could mislead"
                    raise ClientError("busy", f"{reason}: give the ticket of its error to outcome") from error
            with contextlib.suppress(ValueError):
                self._doubts.remove(batch)

    def _run(self, messages, is_raw, wants_receipts, life, on_ticket, index):
        life = min(max(self.timeout - 15, _LIFE_USUAL), _LIFE_MOST) if life is None else life
        if not 0 < life <= _LIFE_MOST or not 0 < len(messages) <= _BATCH_MESSAGES_MAX:
            raise ValueError(f"send 1 to {_BATCH_MESSAGES_MAX} messages, with a life of at most {_LIFE_MOST} s")
        # The count keeps the order within a ledger. Only fresh random bytes tell a client from its forks and copies.
        self._count += 1
        rest = struct.pack(">Q8sB", self._count, os.urandom(8), is_raw)
        rest += b"".join(struct.pack(">I", len(message)) + message for message in messages)

        def sign(node, info):
            expiry = _expiry_of(node, info, life, self.clock_lag)
            body = b"hp-p2p/request/1\xff" + info.network + struct.pack(">Q", expiry) + rest
            batch = _Batch(bytes.fromhex(self.key.public_key), self.key.sign(body), body)
            try:
                if on_ticket is not None:
                    on_ticket(_ticket_of(batch, index))
            except Exception as error:
                raise _Unsent from error
            return batch

        try:
            return self._carry(None, sign, index, wants_receipts, self.timeout)
        except _Unsent as unsent:
            raise unsent.__cause__ from None

    def _carry(self, batch, sign, index, wants_receipts, timeout):
        """Sends the batch of a ticket, or the one that `sign` makes, until it has an outcome."""
        # The batch is signed once. With another expiry it would be another request, which could run as well.
        is_resumed = may_run = batch is not None
        # The nodes that will never know more of a ticket.
        dead_ends = set()
        seen_before = () if is_resumed else self._seen.copy()

        def attempt(node, wait):
            nonlocal batch, may_run
            info = node.info(self.network, wait)
            if not info.takes_requests:
                raise _Retry(ClientError("unsupported", f"the validators of {node.url} are not all updated"), False)
            batch = batch or sign(node, info)
            if len(batch.body) > info.batch_bytes:
                raise _Retry(ClientError("input_refused", f"{node.url} takes at most {info.batch_bytes} bytes"), False)
            connection = node.connect(wait)
            could_run, may_run = may_run, True
            headers = {"HP-User": batch.user.hex(), "HP-Signature": batch.signature.hex()}
            reply = node.call("/v1/request" + "?receipt" * wants_receipts, batch.body, headers, wait, connection)
            self._see(info.network, reply.headers.get("HP-Ledger"), seen_before)
            if reply.status == 200:
                count, is_raw = _scan_batch(batch.body)
                return node.parse(reply, lambda body: _parse_answers(body, count, is_raw, wants_receipts))
            try:
                code, effect, reason = node.error_of(reply, "input_refused")
            except _Retry:
                may_run = could_run or reply.status not in _PROXY_REFUSALS
                raise
            if effect == "none" or code == "answers_dropped":
                raise ClientError("no_effect" if effect == "none" else "answer_dropped", reason)
            may_run = could_run or effect != "refused"
            if is_resumed and (code in ("forgotten", "answers_missing") or not _is_passing(reply.status)):
                dead_ends.add(node)
                raise _Retry(ClientError("unknown_outcome", f"{node.url} cannot tell the outcome: {reason}"), False)
            raise _Retry(ClientError("input_refused", reason), _is_passing(reply.status))

        try:
            return self._try_nodes(attempt, lambda: may_run and len(dead_ends) < len(self._nodes), timeout)
        except ClientError as error:
            if may_run and error.code not in ("no_effect", "answer_dropped"):
                error.ticket = _ticket_of(batch, index)
                if error.code != "timeout":
                    error.code = "unknown_outcome"
                if not is_resumed:
                    self._doubts.append(batch)
                    del self._doubts[:-_DOUBTS_KEPT]
            raise

    def _try_nodes(self, attempt, may_run, timeout=None):
        """Goes round the nodes until one gives a result. After a round, it goes on only if there is hope or doubt."""
        timeout = self.timeout if timeout is None else timeout
        end, error = time.monotonic() + timeout, None
        for turn in itertools.count():
            is_passing = False
            first = self._first
            for index in (*range(first, len(self._nodes)), *range(first)):
                node = self._nodes[index]
                wait = min(self.patience * 2 ** min(turn, 8), end - time.monotonic())
                if wait <= 0:
                    doubt = "; the request may or may not be executed" * may_run()
                    message = f"no answer came within {timeout} s: {error}{doubt}"
                    raise ClientError("timeout", message, status=error and error.status)
                try:
                    return attempt(node, wait)
                except _Retry as retry:
                    error, is_passing = retry.error, is_passing or retry.is_passing
                except _NETWORK_ERRORS as cause:
                    error = ClientError("connect_failed", f"cannot reach {node.url}: {cause}")
                except _MALFORMED as cause:
                    error = ClientError("bad_answer", f"{node.url} sent a malformed reply: {cause!r:.200}")
                node.forget()
                if self._first == index:
                    self._first = (index + 1) % len(self._nodes)
            if not is_passing and not may_run():
                raise error
            time.sleep(max(0, min(0.1 * 2 ** min(turn, 4), end - time.monotonic())))


class Subscription:
    """Yields each `Event` once, in the agreed order, when you loop over it with `for`. It reconnects by itself.

    `cursor` is the position after the last event. Store it to resume later.

    Threads that share a subscription get each event once between them. A forked process goes on at the cursor alone.
    """

    def __init__(self, client, topics, cursor, on_gap, read, on_state):
        if (read is None) != (on_state is None):
            raise ValueError("give both read and on_state, or neither")
        self.cursor = None if cursor is None else str(cursor)
        self._client, self._on_gap, self._on_state = client, on_gap, on_state
        self._query = {"topics": ",".join(topics), **({} if read is None else {"read": _encode(read)})}
        self._stream, self._socket, self._network, self._is_closed = None, None, None, False
        self._pid, self._reading = os.getpid(), threading.Lock()
        # From the node's first word on, nothing is missed, even if the loop begins later.
        self._unread = self._open()
        if self._unread["type"] == "progress":
            self.cursor = self._unread["cursor"]

    def __iter__(self):
        return self

    def __next__(self):
        self._leave_parent()
        try:
            with self._reading:
                return self._next_event()
        finally:
            self._free_if_closed()

    def close(self):
        """Ends the subscription and its loop. Any thread or signal handler may call it, and it does not wait."""
        self._leave_parent()
        self._is_closed, stream_socket = True, self._socket
        if stream_socket is not None:
            # This wakes the thread that reads. The method of a TLS socket would also drop the state that it is using.
            with contextlib.suppress(OSError):
                socket.socket.shutdown(stream_socket, socket.SHUT_RDWR)
        self._free_if_closed()

    def _leave_parent(self):
        """After a fork, the stream is the parent's: reading it would steal events, and a shutdown would end it."""
        if self._pid != os.getpid():
            self._stream, self._socket, self._reading, self._pid = None, None, threading.Lock(), os.getpid()

    def _free_if_closed(self):
        """Closing a stream waits for its reader, so a thread that is reading does it afterwards."""
        if self._is_closed and self._reading.acquire(blocking=False):
            self._drop_stream()
            self._reading.release()

    def _drop_stream(self):
        parts, self._stream, self._socket = (self._stream, self._socket), None, None
        for part in parts:
            if part is not None:
                part.close()

    def _next_event(self):
        while not self._is_closed:
            message, self._unread = self._unread or self._receive(), None
            kind = message["type"]
            if kind in ("state", "event"):
                self._client._see(self._network, message["cursor"])
            if kind == "state":
                self._on_state(message["value"])
            elif kind == "gap" and self._on_gap is not None:
                self._on_gap(message["reason"])
            elif kind == "gap" and self._on_state is None:
                self.close()
                raise ClientError("gap", f"events are lost: {message['reason']}")
            self.cursor = message["cursor"] or self.cursor
            if kind == "event":
                return message["event"]
        raise StopIteration

    def _receive(self):
        while True:
            try:
                if self._stream is not None:
                    return self._read_message()
            except (_Retry, *_NETWORK_ERRORS, *_MALFORMED):
                self._drop_stream()
                self._stop_if_closed()
                time.sleep(0.1 + os.urandom(1)[0] / 256)
            try:
                return self._open()
            except ClientError as error:
                self._drop_stream()
                self._stop_if_closed()
                is_refused = error.code != "timeout" and error.status in _PROXY_REFUSALS
                if is_refused or error.code not in ("connect_failed", "timeout", "bad_answer"):
                    raise

    def _stop_if_closed(self):
        if self._is_closed:
            raise StopIteration

    def _open(self):
        def attempt(node, wait):
            self._drop_stream()
            self._stop_if_closed()
            self._network = node.info(self._client.network, wait).network
            query = {**self._query, **({} if self.cursor is None else {"cursor": self.cursor})}
            path = "/v1/events?" + urllib.parse.urlencode(query, quote_via=urllib.parse.quote)
            connection = node.ask_for_stream(path, self._client._seen_in(self._network), wait)
            self._socket = connection.sock
            self._stop_if_closed()
            self._stream = stream = connection.getresponse()
            self._socket.settimeout(_STREAM_SILENCE)
            if stream.status == 200:
                return node.parse(_Reply(200, stream.headers, b""), lambda _: self._read_message())
            reply = _Reply(stream.status, stream.headers, stream.read(65536))
            error = ClientError("refused", node.error_of(reply, "refused")[2])
            raise _Retry(error) if stream.status in (429, 503) else error

        return self._client._try_nodes(attempt, lambda: False)

    def _read_message(self):
        while True:
            line = self._stream.readline(_BODY_BYTES_MAX)
            if not line.endswith(b"\n"):
                raise ConnectionError("the stream of events has ended")
            message = _parse_message(line[5:]) if line.startswith(b"data:") else None
            if message is not None:
                return message


class _Unsent(Exception):
    """Carries the error of `on_ticket` past the handlers for a node's errors."""


class _Retry(Exception):
    """This node gave no result. `is_passing` says whether it may do better a moment later."""

    def __init__(self, error, is_passing=True):
        super().__init__(error)
        self.error, self.is_passing = error, is_passing


class _Node:
    def __init__(self, url, ssl_context):
        parts = urllib.parse.urlsplit(url)
        if parts.scheme not in ("http", "https", "ws", "wss") or not parts.hostname:
            raise ClientError("connect_failed", f'"{url}" is not an http:// or https:// URL')
        secure = functools.partial(http.client.HTTPSConnection, context=ssl_context)
        kind = secure if parts.scheme in ("https", "wss") else http.client.HTTPConnection
        self._dial = functools.partial(kind, parts.netloc)
        self.url, self._prefix, self._info = url, parts.path.rstrip("/"), None
        # A call takes its connection out of this list, so no two threads have the same one.
        self._idle = []

    def __getstate__(self):
        return {**self.__dict__, "_idle": [], "_info": None}

    def _take_idle(self):
        while True:
            try:
                connection, pid, since = self._idle.pop()
            except IndexError:
                return None
            # On a connection that a fork has inherited, each process could get the other's answer.
            if pid == os.getpid() and time.monotonic() - since <= _IDLE_MOST:
                return connection
            connection.close()

    def connect(self, wait):
        connection = self._take_idle()
        if connection is None:
            connection = self._dial(timeout=wait)
            connection.connect()
        connection.sock.settimeout(wait)
        return connection

    def hang_up(self):
        for connection in iter(self._take_idle, None):
            connection.close()

    def forget(self):
        self._info = None
        self.hang_up()

    def call(self, path, body, headers, wait, connection=None):
        end, connection, is_reusable = time.monotonic() + wait, connection or self.connect(wait), False
        try:
            is_sent = False
            # A proxy may refuse a large body and hang up before it has all of it. Its reply can still be read.
            try:
                connection.request("GET" if body is None else "POST", self._prefix + path, body, headers)
                is_sent = True
            except OSError as error:
                if isinstance(error, socket.timeout):
                    raise
            with connection.getresponse() as response:
                reply = _Reply(response.status, response.headers, _read_body(response, end))
            is_reusable = is_sent and connection.sock is not None
            return reply
        finally:
            if is_reusable:
                self._idle.append((connection, os.getpid(), time.monotonic()))
            else:
                connection.close()

    def ask_for_stream(self, path, after, wait):
        connection = self._dial(timeout=wait)
        connection.request("GET", self._prefix + path, headers={"Connection": "close", "HP-After": after})
        return connection

    def parse(self, reply, parse_body):
        """A page with status 200 may be a proxy's, such as its form for logging in."""
        if reply.headers.get_content_type() == "text/html":
            raise self._foreign(reply, "bad_answer")
        return parse_body(reply.body)

    def error_of(self, reply, code_of_refusal):
        """Returns the code, effect and reason of a node's error. For anybody else's, it raises `_Retry`."""
        try:
            return _parse_error(reply.body)
        except _MALFORMED:
            raise self._foreign(reply, code_of_refusal) from None

    def _foreign(self, reply, code, advice="check the URL, and any proxy before the node"):
        status, location = reply.status, reply.headers.get("Location")
        words = f"{status} {http.client.responses.get(status, '')}".strip()
        if location is not None:
            words += f" to {location!a:.200}"
        message = f"{self.url} answered with HTTP status {words}: {advice}"
        return _Retry(ClientError(code, message, status=status), _is_passing(status))

    def info(self, network, wait):
        info = self._info
        if info is None or time.monotonic() > info.until:
            reply = self.call("/v1/info", None, {}, wait)
            if reply.status in (404, 426):
                advice = "it has no HTTP routes, so use a pubport of release 0.3 or later"
                raise self._foreign(reply, "unsupported", advice)
            if reply.status != 200:
                reason, is_busy = self.error_of(reply, "connect_failed")[2], _is_passing(reply.status)
                raise _Retry(ClientError("busy" if is_busy else "refused", f"{self.url} says: {reason}"), is_busy)
            info = self._info = self.parse(reply, _parse_info)
        # What a full id says of validators concerns only receipts.
        if network is not None and network.partition("-")[0] != info.network.hex():
            message = f"{self.url} is a node of the network {info.network.hex()}, not of {network}"
            raise _Retry(ClientError("wrong_network", message), False)
        return info


def _is_passing(status):
    return status in (408, 429) or status >= 500


def _read_body(response, end):
    body = bytearray()
    for chunk in iter(lambda: response.read1(65536), b""):
        body += chunk
        if len(body) > _BODY_BYTES_MAX or (time.monotonic() > end and len(chunk) < 1024):
            raise ConnectionError("its reply is too large, or comes too slowly")
    if response.length:
        raise ConnectionError("its reply was cut off")
    return bytes(body)


def _expiry_of(node, info, life, clock_lag):
    """The earlier clock counts: a node cannot lengthen the life, and a machine whose clock is ahead still works."""
    if info.lead_ms > (life + clock_lag) * 1000:
        message = f"this machine's clock is {info.lead_ms // 1000} s behind that of {node.url}"
        raise _Retry(ClientError("wrong_clock", f"{message}: set the clock, or give the client a clock_lag"), False)
    return int((time.time() + life) * 1000) + min(int(clock_lag * 1000), info.lead_ms)


def _ticket_of(batch, index):
    data = batch.user + batch.signature + struct.pack(">H", index) + batch.body
    return _TICKET_PREFIX + base64.urlsafe_b64encode(data).decode().rstrip("=")


def _parse_ticket(ticket):
    word = ticket.strip() if isinstance(ticket, str) else ""
    if not word.startswith(_TICKET_PREFIX):
        raise ValueError(f"this is no ticket: a ticket begins with {_TICKET_PREFIX}")
    with contextlib.suppress(*_MALFORMED):
        text = word[len(_TICKET_PREFIX) :]
        data = base64.b64decode(text + "=" * (-len(text) % 4), b"-_", validate=True)
        (index,) = struct.unpack_from(">H", data, 96)
        if index < _scan_batch(data[98:])[0] or index == _ALL:
            return _Batch(data[:32], data[32:96], data[98:]), index
    raise ValueError("the ticket is damaged or cut short: give the whole word")


def _scan_batch(body):
    """Returns the number of a batch's messages, and whether it is raw."""
    at, count = 74, 0
    while at < len(body):
        at, count = at + 4 + struct.unpack_from(">I", body, at)[0], count + 1
    if at > len(body) or count == 0:
        raise ValueError("the batch is cut short")
    return count, body[73] == 1


def _encode(message):
    if isinstance(message, (bytes, bytearray, memoryview)):
        return bytes(message)
    text = message if isinstance(message, str) else json.dumps(message, separators=(",", ":"), allow_nan=False)
    return text.encode()


def _decode(kind, payload):
    """Text that is not UTF-8 stays bytes, so that none of it is lost."""
    if kind == "json":
        return json.loads(payload)
    with contextlib.suppress(UnicodeDecodeError):
        if kind != "bytes":
            return payload.decode()
    return payload


def _or_raise(result):
    if isinstance(result, ClientError):
        raise result
    return result


def _parse_info(reply):
    fields = json.loads(reply)
    (network,) = struct.unpack("32s", bytes.fromhex(fields["network"]))
    lead_ms, batch_bytes = int(fields["timeMs"] - time.time() * 1000), int(fields["limits"]["batchBytes"])
    return _Info(network, lead_ms, fields["takesRequests"] is True, batch_bytes, time.monotonic() + 10)


def _parse_error(reply):
    fields = json.loads(reply)
    return str(fields["error"]), str(fields["effect"]), str(fields["reason"])


def _parse_answers(reply, count, is_raw, wants_receipts):
    fields = json.loads(reply)
    if wants_receipts and "receipts" not in fields:
        raise _Retry(ClientError("unknown_outcome", f"the node has no receipt: {fields['noReceipts']}"))
    receipts, results = fields["receipts"] if wants_receipts else [None] * count, []
    if len(fields["answers"]) != count or len(receipts) != count:
        raise ValueError("the answers do not match the requests")
    for answer, receipt in zip(fields["answers"], receipts):
        spelled = answer or {"kind": None, "text": ""}
        payload = spelled["text"].encode() if "text" in spelled else base64.b64decode(spelled["base64"], validate=True)
        if not is_raw and answer is None:
            reason = "the contract gave no answer: if it has no contract library, use request_raw"
            results.append(ClientError("no_answer", reason, receipt))
        elif not is_raw and spelled["kind"] == "error":
            results.append(ClientError("contract_error", payload.decode(errors="replace"), receipt))
        else:
            value = _decode("bytes" if is_raw else spelled["kind"], payload)
            results.append((value, receipt) if wants_receipts else value)
    return results


def _parse_message(data):
    """Returns None for a kind that this client does not know."""
    fields = json.loads(data)
    kind, cursor = fields["type"], fields.get("cursor")
    message = {"type": kind, "cursor": cursor and str(cursor), "reason": str(fields.get("reason"))}
    if kind == "refused" and fields["isFinal"]:
        raise ClientError("refused", message["reason"])
    if kind in ("refused", "behind"):
        raise _Retry(ClientError("busy", message["reason"]))
    if kind == "event":
        message["event"] = Event(*(fields[name] for name in ("topic", "value", "seq", "index", "timeMs", "cursor")))
    elif kind == "state":
        message["value"] = base64.b64decode(fields["bytes"]) if "bytes" in fields else fields["value"]
    return message if kind in ("event", "state", "gap", "progress") else None


def _make_signer(seed):
    """Returns the public key and a function that signs. An installed library is quicker, and takes constant time."""
    try:
        from cryptography.hazmat.primitives import serialization
        from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

        key = Ed25519PrivateKey.from_private_bytes(seed)
        return key.public_key().public_bytes(serialization.Encoding.Raw, serialization.PublicFormat.Raw), key.sign
    except ImportError:
        pass
    try:
        from nacl.signing import SigningKey

        key = SigningKey(seed)
        return bytes(key.verify_key), lambda data: key.sign(data).signature
    except ImportError:
        return _make_plain_signer(seed)


# Ed25519 as RFC 8032 defines it. Points have the coordinates (X, Y, Z, T), with x = X/Z, y = Y/Z and xy = T/Z.
_PRIME, _ORDER = 2**255 - 19, 2**252 + 27742317777372353535851937790883648493
_TWICE_D = 2 * -121665 * pow(121666, -1, _PRIME) % _PRIME
_BASE = 15112221349535400772501151409588531511454012693041857206046113283949847762202, 4 * pow(5, -1, _PRIME) % _PRIME


def _add_points(one, other):
    minus, plus = (one[1] - one[0]) * (other[1] - other[0]), (one[1] + one[0]) * (other[1] + other[0])
    ts, zs = _TWICE_D * one[3] * other[3], 2 * one[2] * other[2]
    e, f, g, h = ((term % _PRIME) for term in (plus - minus, zs - ts, zs + ts, plus + minus))
    return e * f % _PRIME, g * h % _PRIME, f * g % _PRIME, e * h % _PRIME


def _times_base(scalar):
    """Does the same additions for every scalar, and returns the encoded point."""
    total, power = (0, 1, 1, 0), (*_BASE, 1, _BASE[0] * _BASE[1] % _PRIME)
    for bit in range(255):
        total, power = (total, _add_points(total, power))[scalar >> bit & 1], _add_points(power, power)
    inverse = pow(total[2], _PRIME - 2, _PRIME)
    return (total[1] * inverse % _PRIME | (total[0] * inverse % _PRIME & 1) << 255).to_bytes(32, "little")


def _make_plain_signer(seed):
    def hash_to_scalar(data):
        return int.from_bytes(hashlib.sha512(data).digest(), "little") % _ORDER

    digest = hashlib.sha512(seed).digest()
    secret = int.from_bytes(digest[:32], "little") & (2**254 - 8) | 2**254
    public = _times_base(secret)

    def sign(data):
        nonce = hash_to_scalar(digest[32:] + data)
        commitment = _times_base(nonce)
        proof = (nonce + hash_to_scalar(commitment + public + data) * secret) % _ORDER
        return commitment + proof.to_bytes(32, "little")

    return public, sign
