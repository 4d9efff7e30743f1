"""`ledger.party`, the "party line": a broadcast channel between the copies of a contract on different validators.

A contract uses it to agree on data that differs between nodes, such as a fetched price. Each message is `<topic>
<JSON>`. The topic numbers the request and the call within it, so that matching calls find each other.

A call that has no time left sends nothing. Its value may be a signature, which a refusal cannot take back.

`collect` and `median` are recorded. In a replay, a call that is in the record sends nothing, and ignores this node's value.
"""

import sys
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Iterable

from .agreement import _Agreement, _finite_of
from .collect import _check_recorded_set, _Collect
from .limits import Limits, Refusal
from .lines import _Channel, _DescriptorLine
from .marks import _Marks
from .median import _Median
from .party_record import _bytes_of_entry, _decode_record, _room_of_record
from .running_clock import _running_clock
from .values import _parse_json, _refuse_coroutine, _to_json

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


def _name_all(nodes: Iterable[str]) -> str:
    return ", ".join(node[:8] for node in sorted(nodes)) or "none"


class PartyLine:
    """Exchanges JSON values between the nodes while they execute the same request.

    Every node must make the same calls in the same order. A call waits at most `timeout` seconds.
    """

    # An agreement's unit of time is its timeout divided by this number.
    _AGREEMENT_UNITS = 50
    _NO_ROOM = "the ledger has no room left for the party line's record"
    # The room in the record that a call books before it sends anything: for any refusal, and for a job's outcome.
    _REFUSAL_BYTES, _OUTCOME_BYTES = 200, 32

    def __init__(
        self,
        line: _DescriptorLine | _Channel | None,
        unl: list[str],
        own: str,
        marks: _Marks | None = None,
        replayed: str | None = None,
        has_room: Callable[[int, int], bool] = lambda *_: True,
    ) -> None:
        # The record's bytes of JSON, and the bytes and events that the ledger keeps free for it.
        self._record_bytes, self._record_room, self._has_room = 0, (0, 0), has_room
        # How this execution's calls have ended, and in a replay how they ended on the network, by topic.
        self._record: dict[str, object] = {}
        self._replayed = _decode_record(replayed)
        self._line, self._unl, self._own, self._marks = line, set(unl), own, marks or _Marks({})
        # A test's line has a clock of its own, so that timeouts take no time.
        self._now: Callable[[], float] = getattr(line, "now", _running_clock.now)
        # The validators that said nothing in the last call of each kind. A median gives up on them too soon for a set.
        self._absent: dict[str, set[str]] = {"median": set(), "collect": set()}
        # Unread messages by topic. A topic is the number of a request and of a round within it.
        self._inbox: dict[bytes, deque[tuple[str, bytes]]] = defaultdict(deque)
        self._request = self._round = self._sent_messages = self._sent_bytes = 0
        self._waited = 0.0
        # The worst end of this request's calls, other than `send` and `receive`: none, agreed, refused or timeout.
        self._outcome = "none"
        # What has become of each validator's values in the calls of `collect` that check them.
        self._verdicts: dict[str, str] = {}
        self._has_timed_out = self._has_logged_no_time = False

    def send(self, value: object) -> None:
        """Sends a value to all nodes, this one included. They get it from `receive`."""
        self._say(b"%d.0" % self._request, value)

    def receive(self, timeout: float = 5) -> tuple[str, object] | None:
        """Returns a validator's key and the next value that it gave to `send`, or None after the timeout.

        The order differs between nodes.
        """
        message = self._next(b"%d.0" % self._request, self._now() + timeout)
        return None if message is None else (message[0], _parse_json(message[1]))

    def everybody(self, value: object, timeout: float = 5) -> dict[str, object]:
        """Sends a value, and returns every validator's value by its key. Raises a `Refusal` if any validator does not answer."""
        said = self._exchange("everybody", value, timeout, lambda values: len(values) == len(self._unl))
        if len(said) < len(self._unl):
            raise Refusal("not every validator answered in time")
        return {node: _parse_json(said[node]) for node in sorted(said)}

    def quorum(self, value: object, timeout: float = 5) -> object:
        """Sends a value, and returns the value that over two thirds of the validators sent. Raises a `Refusal` if there is none."""

        def find_winners(values: Iterable[bytes]) -> list[bytes]:
            return [data for data, count in Counter(values).items() if 3 * count > 2 * len(self._unl)]

        if winners := find_winners(self._exchange("quorum", value, timeout, find_winners).values()):
            return _parse_json(winners[0])
        raise Refusal("no quorum of validators said the same")

    def median(self, value: float | None, timeout: float = 5) -> float:
        """Sends a number that differs between nodes, such as a price, and returns the same number on all of them.

        The result lies between the honest validators' numbers, even if under a third of the validators are down or lie.
        A whole result is an int. A node that has no number passes None or NaN.
        Raises a `Refusal` if the validators agree on no number in time.
        """
        if value is not None and not hasattr(value, "__float__"):
            raise TypeError(f"a median needs a number or None, not a {type(value).__name__}")
        own = None if value is None else _finite_of(float(value))

        def check(entry: object) -> float:
            if (median := _finite_of(entry)) is None:
                raise Refusal("party.median: the record has no number")
            return int(median) if median.is_integer() else median

        return self._recorded(timeout, check, lambda call: check(self._agree("median", call, lambda *options: _Median(own, *options))))

    def collect(self, value: object, *, accept: Callable[[Any, str], bool] | None = None, timeout: float = 10) -> dict[str, Any]:
        """Sends a value that differs between nodes, such as a signature, and returns the same values on all of them, by validator.

        They come from over two thirds of the validators, and from all on a healthy network. None is forged, even if under a
        third of the validators lie. A value, which may be any JSON, is left out unless `accept(value, node)` returns True.
        That function may raise an error. It must change nothing, and give the same verdict on every node.
        Raises a `Refusal` if the value has more than 64,000 bytes of JSON, if too many values are rejected, or if the validators do not agree in time.
        """

        def find_objection(text: str, node: str) -> str | None:
            try:
                verdict = accept is None or accept(_parse_json(text.encode()), node)
                objection = None if verdict else f"returned {verdict}"
            except Exception as error:  # A faulty validator's value may well cause one.
                return f"raised {error!r}"
            _refuse_coroutine(verdict)
            return objection

        def is_accepted(text: str, node: str) -> bool:
            if (objection := find_objection(text, node)) and node == self._own:
                print(f"party.collect leaves out this node's own value: accept {objection}", file=sys.stderr)
            return objection is None

        def agree(call: tuple) -> list:
            texts = self._agree("collect", call, lambda *options: _Collect(_to_json(value).decode(), *options, accept=is_accepted), accept is not None)
            return [texts.get(node) for node in unl]

        unl = sorted(self._unl)
        texts = self._recorded(timeout, lambda entry: _check_recorded_set(entry, unl, find_objection), agree)
        return {node: _parse_json(text.encode()) for node, text in zip(unl, texts) if text is not None}

    def _recorded(self, timeout: float, check: Callable[[object], Any], agree: Callable[[tuple], Any]) -> Any:
        """Makes a call under the next topic, or takes it from the replayed record, and records its result or its refusal."""
        call = (*self._begin(timeout, self._REFUSAL_BYTES), timeout)
        topic = call[0].decode()

        def record(ending: object) -> bool:
            if fits := self._book(_bytes_of_entry(topic, ending) - self._REFUSAL_BYTES):
                self._record[topic] = ending
            return fits

        try:
            if isinstance(entry := self._replayed.get(topic), str):
                raise Refusal(entry)
            if not record(check(entry) if topic in self._replayed else agree(call)):
                raise Refusal(self._NO_ROOM)
        except Refusal as refusal:
            if not record(str(refusal)):
                record(self._NO_ROOM)
            raise
        return self._record[topic]

    def _book(self, json_bytes: int) -> bool:
        """Adds this much JSON to the room of the record, or frees it. A request that fails does not free its part."""
        size, count = _room_of_record(self._record_bytes + json_bytes)
        if json_bytes > 0 and not self._has_room(size - self._record_room[0], count - self._record_room[1]):
            return False
        self._record_bytes, self._record_room = self._record_bytes + json_bytes, (size, count)
        return True

    def _outcome_of_job(self, has_failed: bool) -> str:
        """A job's next try depends on how its calls have failed. Nothing else does, so only a failed job records that."""
        if has_failed and self._outcome != "none":
            topic = f"{self._request}.0"
            if (replayed := self._replayed.get(topic)) in ("agreed", "refused", "timeout"):
                self._outcome = str(replayed)
            self._record[topic] = self._outcome
        return self._outcome

    def _next_request(self) -> None:
        self._request, self._round, self._outcome = self._request + 1, 0, "none"

    def _report(self) -> None:
        """Tells the node what its status should show, at the end of an execution."""
        for node, verdict in self._verdicts.items():
            self._marks.party(verdict, sorted(self._unl).index(node))
        if self._has_timed_out:
            self._marks.party("timeout")

    def _agree(self, kind: str, call: tuple, start: Callable[..., _Agreement], is_checked: bool = False) -> Any:
        """Runs an agreement. Raises a refusal if it has no result, whose text is the same for every cause.

        With `is_checked`, the contract checks the values, so the verdicts say something about their senders.
        """
        topic, end, has_time, timeout = call
        no_result = f"the validators agreed on no {'number' if kind == 'median' else 'set of values'}"

        def say(vote: object) -> None:
            if has_time:
                self._say(topic, vote)

        # Even a call without time checks its value, so that all nodes refuse a bad one in the same words.
        agreement, wake = start(sorted(self._unl), self._own, self._absent[kind], timeout / self._AGREEMENT_UNITS, say), end
        if not has_time:
            self._refuse_unsent(kind)
            raise Refusal(no_result)
        while not agreement.is_over and self._now() < end and self._waited < Limits.party_wait_seconds:
            message = self._next(topic, min(wake, end))
            while message:
                agreement.take(message[0], _parse_json(message[1]))
                message = self._next(topic, 0)
            wake = agreement.step(self._now())
        # A refused `collect` may not have waited for anybody, and the next one would then lack a healthy validator.
        if kind == "median" or agreement.result:
            self._absent[kind] = agreement.silent()
        rejected, silent = agreement.rejected(), agreement.silent()
        # After a timeout, this node's state and topics may differ from the others', whose sound values it then rejects.
        if is_checked and not self._has_timed_out:
            self._judge(rejected, silent, agreement.result is not None)
        if agreement.result is None:
            unusable = f"{'without a number' if kind == 'median' else 'rejected'}: {_name_all(rejected)}"
            self._refuse(kind, "refused" if agreement.is_over else "timeout", f"{unusable}; silent: {_name_all(silent)}")
            raise Refusal(no_result)
        return agreement.result

    def _begin(self, timeout: float, entry_bytes: int = 0) -> tuple[bytes, float, bool]:
        """Returns the call's topic, its end, and whether it has any time."""
        self._open_line()
        if not self._book(entry_bytes + (self._OUTCOME_BYTES if self._round == 0 else 0)):
            raise Refusal(self._NO_ROOM)
        self._round += 1
        if self._outcome == "none":
            self._outcome = "agreed"
        return b"%d.%d" % (self._request, self._round), self._now() + timeout, timeout > 0 and self._waited < Limits.party_wait_seconds

    def _judge(self, rejected: set[str], silent: set[str], has_result: bool) -> None:
        # If no value passes, the request or the program is at fault, and no validator.
        if rejected | silent == self._unl:
            return
        for node in sorted(self._unl):
            known = self._verdicts.get(node)
            if node in rejected:
                self._verdicts[node] = "rejected"
            elif node not in silent and known != "rejected":
                self._verdicts[node] = "accepted"
            elif known is None and has_result:  # Without a result, this node may itself have been late.
                self._verdicts[node] = "silent"

    def _refuse(self, call: str, outcome: str, detail: str | None) -> None:
        """The names go only to the log, because they may differ between nodes."""
        if self._outcome != "timeout":
            self._outcome = outcome
        self._has_timed_out |= outcome == "timeout"
        if detail is not None:
            print(f"party.{call} {'timed out' if outcome == 'timeout' else 'failed'}; {detail}", file=sys.stderr, flush=True)

    def _refuse_unsent(self, call: str) -> None:
        self._refuse(call, "timeout", None if self._has_logged_no_time else "it had no time left, and has sent nothing")
        self._has_logged_no_time = True

    def _exchange(self, call: str, value: object, timeout: float, is_enough: Callable[[Any], object]) -> dict[str, bytes]:
        topic, end, has_time = self._begin(timeout)
        said: dict[str, bytes] = {}
        if not has_time:
            self._refuse_unsent(call)
            return said
        self._say(topic, value)
        while len(said) < len(self._unl) and not is_enough(said.values()) and (message := self._next(topic, end)):
            said.setdefault(*message)
        if not is_enough(said.values()):
            silent = self._unl - set(said)
            self._refuse(call, "timeout" if silent else "refused", f"silent: {_name_all(silent)}")
        return said

    def _open_line(self) -> _DescriptorLine | _Channel:
        if self._line is None:
            raise Refusal("a read has no party line")
        return self._line

    def _say(self, topic: bytes, value: object) -> None:
        message = topic + b" " + _to_json(value)
        room = min(Limits.party_message_bytes, Limits.party_bytes - self._sent_bytes)
        if len(message) > room or self._sent_messages >= Limits.party_messages:
            self._refuse("send", "refused", None)
            raise Refusal("too much for the party line")
        self._open_line().send(message)
        self._sent_bytes += len(message)
        self._sent_messages += 1

    def _next(self, topic: bytes, end: float) -> tuple[str, bytes] | None:
        line = self._open_line()
        while not self._inbox[topic]:
            start = self._now()
            left = min(end - start, Limits.party_wait_seconds - self._waited)
            # A request must not be blamed for a validator that is slow or silent.
            self._marks.write(_Marks.WAIT)
            message = self._receive(line, left) if left > 0 else None
            self._marks.write(_Marks.REQUEST)
            self._waited += self._now() - start
            if message is None:
                return None
            self._take(*message)
        return self._inbox[topic].popleft()

    def _receive(self, line: _DescriptorLine | _Channel, seconds: float) -> tuple[str, bytes] | None:
        """A contract that waits for other nodes is not stuck."""
        was_watched = self._marks.is_watched
        self._marks.watch(False)
        try:
            return line.receive(seconds)
        finally:
            self._marks.watch(was_watched)

    def _take(self, node: str, message: bytes) -> None:
        topic, _, data = message.partition(b" ")
        # An observer hears itself too, and a faulty validator may send anything.
        try:
            _parse_json(data)
        except Refusal:
            return
        if node in self._unl:
            self._inbox[topic].append((node, data))
