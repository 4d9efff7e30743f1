"""The protocol behind `ledger.party.median`, as a state machine without I/O.

It is a port of ../node/median.ts, whose opening comment explains the kinds of votes.
"""

from __future__ import annotations

import sys
from collections import Counter, defaultdict
from collections.abc import Callable


def _finite_of(value: object) -> float | None:
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        return None
    # Adding 0 turns -0.0 into 0.0.
    return value + 0.0 if abs(value) <= sys.float_info.max else None


class _Median:
    """Byzantine agreement on a number that lies between the honest validators' numbers.

    The caller supplies the messages and the time. protocols/messages.md of hp-p2p has the rules and the proof.
    """

    KINDS = ("value", "low", "high", "propose", "echo", "ready", "commit", "leave", "done")
    PAUSES = 4  # A round lasts this many of its pauses.
    NEVER = float("inf")

    def __init__(self, value: float | None, unl: list[str], own: str, absent: set[str], unit: float, say: Callable) -> None:
        self.is_over = False
        self.result: float | None = None
        self._unl, self._own, self._absent, self._unit, self._send = unl, own, absent, unit, say
        self._faulty = (len(unl) - 1) // 3
        self._quorum = len(unl) - self._faulty
        # Each validator's value, by kind and round.
        self._votes: dict[tuple, dict[str, float | None]] = defaultdict(dict)
        self._said: dict[tuple, float | None] = {}
        # Round 0 begins with a quorum of numbers. The lock is the last round in which this node has committed.
        self._round, self._start, self._lock = 0, self.NEVER, -1
        self._say("value", 0, value)

    def silent(self) -> set[str]:
        return set(self._unl) - self._votes["value", 0].keys()

    def take(self, node: str, message: object) -> None:
        """Records a validator's vote. The message is untrusted, and is ignored if it is malformed."""
        if not isinstance(message, list) or len(message) != 3:
            return
        kind, round_, value = message[0], _finite_of(message[1]), _finite_of(message[2])
        if kind not in self.KINDS or round_ is None or (value is None and (message[2] is not None or kind != "value")):
            return
        if node not in self._votes[kind, round_] or kind in ("low", "high"):
            self._votes[kind, round_][node] = value

    def step(self, now: float) -> float:
        """Applies all rules. Returns the time of the next call, unless a vote comes before."""
        few, quorum, given = self._faulty + 1, self._quorum, self._votes["value", 0].values()
        values = sorted(value for value in given if value is not None)
        if len(values) >= quorum:
            self._start = min(self._start, now)
        while True:
            self._offer("leave", self._round, self._find("leave", self._round, few))
            if self._find("leave", self._round, quorum) is None:
                break
            self._round, self._start = self._round + 1, now
        round_, accepted = self._round, []
        for each in range(round_ + 1):
            self._offer("ready", each, self._find("echo", each, quorum))
            self._offer("ready", each, self._find("ready", each, few))
            accepted.append(self._find("ready", each, quorum))
            self._offer("done", 0, self._find("commit", each, quorum))
        if self._offer("commit", round_, accepted[round_]):
            self._lock = round_
        self._offer("done", 0, self._find("done", 0, few))
        self.result = self._find("done", 0, quorum)
        self.is_over = self.result is not None or len(given) - len(values) >= quorum

        pause = (round_ + 1) * self._unit
        paused, end = self._start + pause, self._start + self.PAUSES * pause
        if round_ > 0:
            self._follow_leader(values, accepted, now >= paused)
        elif len(values) >= quorum and (now >= paused or self.silent() <= self._absent):
            self._offer("echo", 0, self._middle_of(values))
        if now >= end:
            self._offer("leave", round_, 0)
        return paused if paused > now else end if end > now else self.NEVER

    def _follow_leader(self, values: list[float], accepted: list[float | None], is_pause_over: bool) -> None:
        if len(values) >= self._quorum:
            self._say("low", 0, values[self._faulty])
            self._say("high", 0, values[-1 - self._faulty])
        leader = self._unl[(self._round - 1) % len(self._unl)]
        if leader == self._own and is_pause_over:
            newest = [value for value in accepted if value is not None][-1:]
            covered = [value for value in values if self._count_covering(value) >= self._quorum]
            self._offer("propose", self._round, self._middle_of(newest or covered))
        proposal = self._votes["propose", self._round].get(leader)
        if proposal is None:
            return
        if proposal in accepted[max(self._lock, 0) :] or (self._lock < 0 and self._count_covering(proposal) > self._faulty):
            self._offer("echo", self._round, proposal)

    @staticmethod
    def _middle_of(values: list[float]) -> float | None:
        return values[(len(values) - 1) // 2] if values else None

    def _count_covering(self, value: float) -> int:
        """How many validators' ranges hold the value."""
        highs = self._votes["high", 0]
        ranges = [(low, highs.get(node)) for node, low in self._votes["low", 0].items()]
        return sum(low is not None and high is not None and low <= value <= high for low, high in ranges)

    def _find(self, kind: str, round_: int, least: int) -> float | None:
        """The number that at least `least` validators have said."""
        return next((value for value, count in Counter(self._votes[kind, round_].values()).items() if count >= least), None)

    def _offer(self, kind: str, round_: int, value: float | None) -> bool:
        """Sends a vote, unless there is no value or this node has already voted in this kind and round."""
        if value is None or (kind, round_) in self._said:
            return False
        self._say(kind, round_, value)
        return True

    def _say(self, kind: str, round_: int, value: float | None) -> None:
        if self._said.get((kind, round_), self.NEVER) != value:
            self._said[kind, round_] = value
            self._send([kind, round_, value])
