"""The Python client's `Client`, which sends requests and reads over HTTP and fails over between nodes.

A request is signed once, and the same bytes are resent until its outcome is known, so it never runs twice. If the
outcome stays unknown, the request is "in doubt", and its error carries a ticket. A read names the newest ledger that
the client has seen, and first waits for requests in doubt, so that it reflects the client's own writes.
"""

import contextlib
import os
import struct
import time
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any, BinaryIO

from .batches import _ALL, _BATCH_MESSAGES_MAX, _Batch, _CLOCK_LAG_MOST, _LIFE_MOST, _LIFE_USUAL, _encode, _expiry_of, _parse_ticket, _scan_batch, _ticket_of
from .errors import ClientError, _MALFORMED, _NETWORK_ERRORS, _Retry, _Unsent
from .files import File, _file_of, _is_file, _value_of
from .key import Key
from .node import _Node, _PROXY_REFUSALS, _Result, _is_transient, _pause_of
from .pace import _CutShort
from .replies import CutOff, _Info, _Reply, _cut_off_of, _or_raise, _parse_answers, _parse_condition
from .search import _Search
from .subscription import Subscription
from .uploads import _Upload, _about, _open_source, _terminal_progress

if TYPE_CHECKING:
    import ssl

# A read waits this long for the outcome of each of the newest requests that were left in doubt.
_IN_DOUBT_WAIT, _IN_DOUBT_KEPT = 10, 64
# On a slow link, a larger request could use up the usual life on its way to the node.
_LARGE_BYTES = 128 * 1024


class Client:
    """Sends one user's requests and reads to a network.

    Threads may share a client, a forked process may go on with it, and a pool of processes may get it as an argument.

    - `urls` is the address of a node, or a list of addresses. Its query, if it has one, is not sent.
    - `key` is the user's `Key`. By default, the client makes a new one.
    - `network` is the network's id. If you give it, the client signs for no other network.
    - `timeout` is how long a call may take, in seconds.
    - `patience` is how long the client waits for one node before it tries the next, in seconds.
      Neither ends a large request or answer that is still moving.
    - `ssl_context` is an `ssl.SSLContext` for https:// addresses.
    - `clock_lag` is how far this machine's clock may be behind, in seconds. Within that, the client takes the node's
      time, so a lying node can keep a request for that much longer. It still runs at most once.
    """

    def __init__(
        self,
        urls: str | Iterable[str],
        key: Key | None = None,
        network: str | None = None,
        timeout: float = 60,
        patience: float = 10,
        ssl_context: ssl.SSLContext | None = None,
        clock_lag: float = 0,
    ) -> None:
        if not 0 <= clock_lag <= _CLOCK_LAG_MOST:
            raise ValueError(f"clock_lag must be from 0 to {_CLOCK_LAG_MOST} seconds")
        if isinstance(key, (str, bytes, os.PathLike)):
            raise TypeError("key must be a Key: for a file, use Key.load_or_create(path)")
        if network is not None and not str(network).strip():
            raise ClientError("wrong_network", "a network id has 64 hex digits: `hp-p2p status` shows it")
        self.key, self._has_given_key = key or Key(), key is not None
        self.network = network and network.strip().lower()
        self.timeout, self.patience, self.clock_lag = timeout, patience, clock_lag
        self._nodes = [_Node(url, ssl_context) for url in ([urls] if isinstance(urls, str) else urls)]
        if not self._nodes:
            raise ClientError("connect_failed", "no URL to connect to")
        self._first, self._count = 0, 0
        self._search = _Search(len(self._nodes) - 1)
        # Pairs of a network and a ledger. Threads can add to a set without a lock, which no fork or pickle would survive.
        self._seen: set[tuple[bytes, int]] = set()
        self._in_doubt: list[_Batch] = []

    @property
    def seen_seq(self) -> int:
        """The newest ledger that this client has seen in an answer, a read or an event. Its reads include that ledger."""
        return max((seq for _, seq in self._seen.copy()), default=0)

    def request(
        self, message: object, receipt: bool = False, life: float | None = None, on_ticket: Callable[[str], object] | None = None
    ) -> Any:
        """Signs a request and returns the agreed answer. With `receipt=True`, it returns `(answer, receipt)`.

        Messages and answers are text, bytes or JSON values. A ledger takes the request within `life` seconds, or none does.
        `life` is at most 240. Its default is 45, or 15 less than `timeout` if that is longer.
        Above 128 KiB it is 240, unless you have shortened `timeout`.
        `on_ticket(ticket)` is called before the request leaves. Store the ticket, to ask `outcome` after a crash.
        """
        return _or_raise(self._run([_encode(message)], False, receipt, life, on_ticket, 0)[0])

    def request_many(
        self,
        messages: Iterable[object],
        receipt: bool = False,
        life: float | None = None,
        on_ticket: Callable[[str], object] | None = None,
    ) -> list[Any]:
        """Runs up to 1,024 messages in order under one signature, or up to 32 with receipts.

        Returns a list of the answers. A message that the contract refused has a `ClientError` in its place.
        """
        if isinstance(messages, (str, bytes, bytearray, dict, frozendict)):
            raise TypeError("request_many takes a list of messages: for one message, use request")
        return self._run([_encode(message) for message in messages], False, receipt, life, on_ticket, _ALL)

    def request_raw(
        self, message: object, receipt: bool = False, life: float | None = None, on_ticket: Callable[[str], object] | None = None
    ) -> bytes | tuple[bytes, dict]:
        """Sends a request to a contract without a library. Returns all bytes it wrote to this user in that ledger."""
        return _or_raise(self._run([_encode(message)], True, receipt, life, on_ticket, 0)[0])

    def outcome(self, ticket: str, receipt: bool = False) -> Any:
        """Learns what became of the request of a ticket, and returns or raises what that call would have.

        It sends the same signed bytes again, so the request runs now if it still can, and never twice.
        Any client of the network can ask, with any key.
        """
        batch, index = _parse_ticket(ticket)
        results = self._deliver(batch, None, index, receipt, self.timeout)
        return results if index == _ALL else _or_raise(results[index])

    def read(self, message: object, raw: bool = False, after: int = 0, on_cut_off: Callable[[CutOff], object] | None = None) -> Any:
        """Asks one node, as this user, and changes nothing. With `raw=True`, message and answer pass unchanged.

        The state includes all that this client has seen, and the ledger `after`, such as another client's `seen_seq`.
        `on_cut_off(cut_off)` accepts stale data. It is called first if the answer comes from a node that is cut off from its
        network, and no other node does better. Without it, such a read raises `busy`.

        The answer of a contract without a library keeps its last line end. A file comes as text, bytes or a JSON value,
        by its type. That can round a number, so use `download` for files.
        """
        return self._read(message, raw, after, on_cut_off, (lambda reply: reply.body) if raw else _value_of)

    def upload(
        self,
        file: bytes | str | os.PathLike | BinaryIO,
        message: object = "",
        name: str | None = None,
        type: str | None = None,
        on_progress: Callable[[int, int], object] | None = None,
        timeout: float = 600,
        on_ticket: Callable[[str], object] | None = None,
    ) -> Any:
        """Stores a file in the contract, whose handler then gets the message with `request.file`, once. Returns its answer.

        - `file` is a path, bytes, or an open binary file. `name` and `type` follow from its path by default.
        - `on_progress(stored, size)` replaces the progress line, which appears if standard error is a terminal.
        - `timeout` is how long the upload may make no progress. Within that it resumes, also at another node.
        - `on_ticket(ticket)` gets the ticket of the last step, which runs the handler.
        """
        with _open_source(file) as source, contextlib.ExitStack() as stack:
            on_progress = on_progress or stack.enter_context(_terminal_progress())
            return _Upload(self, source, timeout).run(_about(file, name, type), _encode(message), on_progress, on_ticket)

    def download(self, message: object, after: int = 0, on_cut_off: Callable[[CutOff], object] | None = None) -> File:
        """Like `read`, for a contract that answers with a file of up to 256 MiB. Any other answer raises `bad_answer`."""
        no_file = ClientError("bad_answer", "the contract's answer is no file: use read")
        return self._read(message, False, after, on_cut_off, lambda reply: _file_of(reply) if _is_file(reply) else no_file)

    def subscribe(
        self,
        topics: str | Iterable[str] = "*",
        cursor: str | None = None,
        on_gap: Callable[[str], object] | None = None,
        read: object = None,
        on_state: Callable[[Any], object] | None = None,
        private: bool | None = None,
        on_behind: Callable[[str], object] | None = None,
    ) -> Subscription:
        """Follows the contract's events, and returns a `Subscription`.

        - `topics` is a topic or a list of topics. A topic that ends with `*` is a prefix.
        - `cursor` resumes after an earlier event. By default, only new events come.
        - `on_gap(reason)` is called if events are lost. Without it and without `read`, the loop raises the error `gap`.
        - `read` is a message whose answer goes to `on_state(answer)`: first, unless there is a `cursor`, and after each
          gap. The events that follow are exactly those that happened after this read.
        - `private` signs the subscription. It then also gets this user's private events, and `read` runs as this user.
          By default it is true if the client was given a `key`.
        - `on_behind(reason)` is called if the node lacks recent ledgers, and no other node is left to try. The events
          come late, but none is lost. With it, `read` accepts the stale data of a node that is cut off.
        """
        private = self._has_given_key if private is None else private
        return Subscription(self, [topics] if isinstance(topics, str) else topics, cursor, on_gap, read, on_state, private, on_behind)

    def close(self) -> None:
        """Closes the idle connections. Calls of other threads go on, and a later call connects again."""
        for node in self._nodes:
            node.hang_up()

    def _seen_in(self, network: bytes) -> int:
        """Another network at the same address, as after a restart of `dev`, numbers its ledgers from the start."""
        return max((seq for seen_network, seq in self._seen.copy() if seen_network == network), default=0)

    def _see(self, network: bytes, number: object, outdated: Iterable[tuple[bytes, int]] = ()) -> None:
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

    def _batch_bytes(self) -> int | None:
        """The largest batch that the current node takes, if it has said that."""
        info = self._nodes[self._first]._info
        return None if info is None else info.batch_bytes

    def _sign(self, data: bytes) -> dict[str, str | int]:
        return {"HP-User": self.key.public_key, "HP-Signature": self.key.sign(data).hex()}

    def _leave(self, node: _Node) -> None:
        """The next call begins with the node after this one."""
        node.forget()
        index = self._nodes.index(node)
        if self._first == index:
            self._first = (index + 1) % len(self._nodes)

    def _read(
        self, message: object, raw: bool, after: int, on_cut_off: Callable[[CutOff], object] | None, parse: Callable[[_Reply], Any]
    ) -> Any:
        if not isinstance(after, int) or after < 0:
            raise ValueError("after must be the number of a ledger, such as seen_seq gives")
        body = _encode(message)
        self._resolve_in_doubt()
        end = time.monotonic() + self.timeout
        # The words of a node that lacks the state for this read.
        lack: str | None = None
        is_cut_off = was_cut_short = False

        def attempt(node: _Node, wait: float) -> tuple[_Node, Any, CutOff | None]:
            nonlocal lack, is_cut_off
            info = node.info(self.network, wait)
            expiry = _expiry_of(node, info, _LIFE_USUAL, self.clock_lag)
            headers = self._sign(b"hp-p2p/read/1\xff" + info.network + struct.pack(">Q", expiry) + body)
            headers.update({"HP-Expiry": expiry, "HP-After": max(after, self._seen_in(info.network))})
            if on_cut_off is not None:
                headers["HP-Accept-Stale"] = "true"
            try:
                reply = node.call("/v1/read" + "?raw" * raw, body, headers, wait)
            except TimeoutError:
                # A node holds a read back while it catches up, so its silence is no reason to give up.
                raise _Retry(ClientError("busy", f"{node.url} has not answered the read")) from None
            self._see(info.network, reply.headers.get("HP-Ledger"))
            mark = _cut_off_of(reply)
            if mark is not None and on_cut_off is None and reply.status in (200, 204, 422, 503):
                # The node has already waited for its network, so another round would not help.
                node.conditions["reads"] = _parse_condition(reply.body, "condition") if reply.status == 503 else None
                age = f"its data may be {mark.age_ms // 1000} s old"
                lack = f"{node.url} is cut off from its network, and {age}: try again, or accept stale data with on_cut_off"
                is_cut_off = True
                raise _Retry(ClientError("busy", lack), False)
            if reply.status in (200, 204):
                return node, node.parse(reply, lambda _: parse(reply)), _cut_off_of(reply)
            node.conditions["reads"] = _parse_condition(reply.body, "condition")
            code, _, reason = node.error_of(reply, "read_failed")
            if code == "contract_error":
                return node, ClientError(code, reason), _cut_off_of(reply)
            if reply.status in (429, 503):
                lack = reason if code == "read_unavailable" else lack
                raise _Retry(ClientError("busy", reason), True, _pause_of(reply))
            raise ClientError("unsupported" if code == "read_off" else "read_failed", reason)

        def insist(node: _Node, wait: float) -> tuple[_Node, Any, CutOff | None]:
            """After a broken download, another try gets the file or the reason, also from a node that is restarting."""
            nonlocal was_cut_short
            try:
                return attempt(node, wait)
            except _NETWORK_ERRORS as cause:
                was_cut_short = was_cut_short or isinstance(cause, _CutShort)
                if not was_cut_short:
                    raise
                raise _Retry(ClientError("connect_failed", f"cannot reach {node.url}: {cause}")) from None

        try:
            node, result, cut_off = self._try_nodes(insist, lambda: False)
        except ClientError as error:
            if lack is not None and (error.code == "timeout" or (is_cut_off and error.code == "connect_failed")):
                raise self._explain(ClientError("busy", lack), "reads") from None
            self._explain(error, "reads")
            raise
        if cut_off is not None:
            self._search.resume_if_due()
        at = self._nodes.index(node)
        for other in (*self._nodes[at + 1 :], *self._nodes[:at]):
            wait = min(self.patience, end - time.monotonic())
            if cut_off is None or wait <= 0 or not self._search.move():
                break
            # If this node gives no answer, that of the node that is cut off is the best there is.
            with contextlib.suppress(ClientError, _Retry, *_NETWORK_ERRORS, *_MALFORMED):
                _, result, cut_off = attempt(other, wait)
                self._first = self._nodes.index(other)
        if cut_off is None:
            self._search.end()
        elif on_cut_off is not None:
            on_cut_off(cut_off)
        return _or_raise(result)

    def _resolve_in_doubt(self) -> None:
        """A read that did not wait for a request in doubt would look like proof that the request had no effect."""
        for batch in self._in_doubt.copy():
            try:
                self._deliver(batch, None, 0, False, min(_IN_DOUBT_WAIT, self.timeout))
            except ClientError as error:
                if error.code == "timeout":
                    reason = "an earlier request of this client may still run, so a read could mislead"
                    raise ClientError("busy", f"{reason}: give the ticket of its error to outcome") from error
            with contextlib.suppress(ValueError):
                self._in_doubt.remove(batch)

    def _run(
        self,
        messages: list[bytes],
        is_raw: bool,
        wants_receipts: bool,
        life: float | None,
        on_ticket: Callable[[str], object] | None,
        index: int,
    ) -> list[Any]:
        if life is None and self.timeout - 15 >= _LIFE_USUAL and sum(map(len, messages)) > _LARGE_BYTES:
            life = _LIFE_MOST
        life = min(max(self.timeout - 15, _LIFE_USUAL), _LIFE_MOST) if life is None else life
        if not 0 < life <= _LIFE_MOST or not 0 < len(messages) <= _BATCH_MESSAGES_MAX:
            raise ValueError(f"send 1 to {_BATCH_MESSAGES_MAX} messages, with a life of at most {_LIFE_MOST} s")
        # The count keeps the order within a ledger. Only fresh random bytes tell a client from its forks and copies.
        self._count += 1
        rest = struct.pack(">Q8sB", self._count, os.urandom(8), is_raw)
        rest += b"".join(struct.pack(">I", len(message)) + message for message in messages)

        def sign(node: _Node, info: _Info) -> _Batch:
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
            return self._deliver(None, sign, index, wants_receipts, self.timeout)
        except _Unsent as unsent:
            raise unsent.__cause__ from None

    def _deliver(
        self,
        batch: _Batch | None,
        sign: Callable[[_Node, _Info], _Batch] | None,
        index: int,
        wants_receipts: bool,
        timeout: float,
    ) -> list[Any]:
        """Sends the batch of a ticket, or the one that `sign` makes, until it has an outcome."""
        # The batch is signed once. With another expiry it would be another request, which could run as well.
        is_resumed = may_run = batch is not None
        # The nodes that will never know more of a ticket.
        dead_ends: set[_Node] = set()
        seen_before = () if is_resumed else self._seen.copy()

        def attempt(node: _Node, wait: float) -> list[Any]:
            nonlocal batch, may_run
            info = node.info(self.network, wait)
            if batch is None:
                assert sign is not None
                batch = sign(node, info)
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
            node.conditions["requests"] = _parse_condition(reply.body, "condition")
            try:
                code, effect, reason = node.error_of(reply, "input_refused")
            except _Retry:
                may_run = could_run or reply.status not in _PROXY_REFUSALS
                raise
            if effect == "none" or code == "answers_dropped":
                raise ClientError("no_effect" if effect == "none" else "answer_dropped", reason)
            may_run = could_run or effect != "refused"
            if code == "contract_error" and not may_run:
                raise ClientError(code, reason)
            if is_resumed and (code in ("forgotten", "answers_missing") or not _is_transient(reply.status)):
                dead_ends.add(node)
                raise _Retry(ClientError("unknown_outcome", f"{node.url} cannot tell the outcome: {reason}"), False)
            raise _Retry(ClientError("input_refused", reason), _is_transient(reply.status), _pause_of(reply))

        try:
            return self._try_nodes(attempt, lambda: may_run and len(dead_ends) < len(self._nodes), timeout)
        except ClientError as error:
            if batch is not None and may_run and error.code not in ("no_effect", "answer_dropped"):
                error.ticket = _ticket_of(batch, index)
                if error.code != "timeout":
                    error.code = "unknown_outcome"
                if not is_resumed:
                    self._in_doubt.append(batch)
                    del self._in_doubt[:-_IN_DOUBT_KEPT]
            self._explain(error, "requests")
            raise

    def _explain(self, error: ClientError, duty: str) -> ClientError:
        """Adds what the nodes have said is wrong with them, unless the error is the caller's or the contract's."""
        # A timeout has been through all nodes. Any other error comes from the current one.
        nodes = self._nodes if error.code == "timeout" else [self._nodes[self._first]]
        words = next(filter(None, (node.conditions.get(duty) for node in nodes)), None)
        if words is not None and error.code in ("timeout", "no_effect", "unknown_outcome", "busy", "unsupported", "read_failed"):
            error.condition, error.args = words.partition(":")[0], (f"{error} [{words}]",)
        return error

    def _try_nodes(
        self, attempt: Callable[[_Node, float], _Result], may_run: Callable[[], bool], timeout: float | None = None
    ) -> _Result:
        """Tries the nodes in turn until one gives a result.

        It begins another round only if a failure was transient, or if the request may have run.
        A node that has asked for a pause is left out until that is over.
        """
        timeout = self.timeout if timeout is None else timeout
        end, turn = time.monotonic() + timeout, 0
        error: ClientError | None = None
        not_before = dict.fromkeys(self._nodes, 0.0)
        while True:
            is_transient = False
            first = self._first
            for index in (*range(first, len(self._nodes)), *range(first)):
                node = self._nodes[index]
                wait = min(self.patience * 2 ** min(turn, 8), end - time.monotonic())
                if wait <= 0:
                    doubt = "; the request may or may not be executed" * may_run()
                    message = f"no answer came within {timeout} s: {error}{doubt}"
                    raise ClientError("timeout", message, status=None if error is None else error.status)
                if time.monotonic() < not_before[node]:
                    is_transient = True
                    continue
                try:
                    return attempt(node, wait)
                except _Retry as retry:
                    not_before[node] = time.monotonic() + retry.pause
                    error, is_transient = retry.error, is_transient or retry.is_transient
                except _NETWORK_ERRORS as cause:
                    error = ClientError("connect_failed", f"cannot reach {node.url}: {cause}")
                except _MALFORMED as cause:
                    error = ClientError("bad_answer", f"{node.url} sent a malformed reply: {cause!r:.200}")
                self._leave(node)
            # In a later round, the end of the time may have cut an attempt short. That says nothing of its node.
            if not is_transient and not may_run() and (turn == 0 or time.monotonic() < end):
                assert error is not None
                raise error
            pause = max(0.1 * 2 ** min(turn, 4), min(not_before.values()) - time.monotonic())
            time.sleep(max(0, min(pause, end - time.monotonic())))
            turn += 1
