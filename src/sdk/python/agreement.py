"""The Byzantine agreement behind `ledger.party.median` and `collect`, as a state machine without I/O.

It is a port of ../node/agreement.ts, whose opening comment explains the kinds of votes.
"""

import sys
from abc import ABC, abstractmethod
from collections import Counter, defaultdict
from collections.abc import Callable

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


def _finite_of(value: object) -> float | None:
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        return None
    # Adding 0 turns -0.0 into 0.0.
    return value + 0.0 if abs(value) <= sys.float_info.max else None


class _Agreement(ABC):
    """Lets all nodes make the same choice from the validators' values. A subclass says what a choice is.

    The caller supplies the messages and the time. protocols/messages.md of hp-p2p has the rules and the proof.
    """

    KINDS_WITH_CHOICE = ("propose", "echo", "ready", "commit", "done")
    FIRST_PAUSE: float  # How many units round 0 waits for the remaining values, once it has a quorum.
    PAUSES = 4  # A round lasts this many of its pauses.
    NEVER = float("inf")
    NONE = "none"  # The choice that the call has no result.

    def __init__(self, value: object, unl: list[str], own: str, absent: set[str], unit: float, say: Callable) -> None:
        self.is_over = False
        self.result: Any = None
        self._unl, self._own, self._absent, self._unit, self._send = unl, own, absent, unit, say
        self._faulty = (len(unl) - 1) // 3
        self._quorum = len(unl) - self._faulty
        self._heard: set[str] = set()  # The validators whose value has come, usable or not.
        self._values: dict[str, Any] = {}  # The usable values, by validator. An entry never changes.
        self._votes: dict[tuple, dict[str, object]] = defaultdict(dict)  # Each validator's choice, by kind and round.
        self._said: dict[tuple, object] = {}
        self._accepted: list[object] = []  # The choice that each round has accepted, or None.
        # Round 0 begins with a quorum of values. The lock is the last round in which this node has committed.
        self._round, self._start, self._lock = 0, self.NEVER, -1
        self._say("value", 0, value)

    @abstractmethod
    def _parse_value(self, content: object, node: str) -> object:
        """Returns None for an unusable value, and NotImplemented to ignore the vote."""

    @abstractmethod
    def _parse_choice(self, content: object) -> object:
        """Returns None to ignore the vote."""

    @abstractmethod
    def _take_other(self, node: str, kind: object, content: object) -> None:
        """Records a vote of a kind that only the subclass knows, such as a report."""

    @abstractmethod
    def _own_choice(self) -> object:
        """The choice that follows from this node's values, of which it has a quorum."""

    @abstractmethod
    def _report(self) -> None:
        """Tells the others about this node's values, of which it has a quorum."""

    @abstractmethod
    def _common_choice(self) -> object:
        """A choice that the reports of a quorum back, or None."""

    @abstractmethod
    def _is_backed(self, choice: Any, least: int) -> bool:
        """Whether the reports of at least `least` validators back the choice."""

    @abstractmethod
    def _conclude(self, choice: Any) -> object:
        """Turns the decided choice into the result. It is called at each step until it returns one."""

    def silent(self) -> set[str]:
        return set(self._unl) - self._heard

    def rejected(self) -> set[str]:
        return self._heard - set(self._values)

    def take(self, node: str, message: object) -> None:
        """Records a validator's vote. The message is untrusted, and is ignored if it is malformed."""
        if not isinstance(message, list) or len(message) != 3 or _finite_of(message[1]) is None:
            return
        kind, round_, content = message
        if kind in self.KINDS_WITH_CHOICE:
            if (choice := content if content == self.NONE else self._parse_choice(content)) is not None:
                self._votes[kind, round_].setdefault(node, choice)
        elif kind == "leave" and _finite_of(content) == 0:
            self._votes[kind, round_][node] = None
        elif kind == "value" and round_ == 0:
            self._take_value(node, content)
        elif round_ == 0:
            self._take_other(node, kind, content)

    def step(self, now: float) -> float:
        """Applies all rules. Returns the time of the next call, unless a vote comes before."""
        self._advance_round(now)
        self._count_votes()
        pause = (self._round + 1 if self._round else self.FIRST_PAUSE) * self._unit
        paused, end = self._start + pause, self._start + self.PAUSES * pause
        if len(self._heard) - len(self._values) > self._faulty:
            self._offer("echo", 0, self.NONE)
        if self._round > 0:
            self._follow_leader(now >= paused)
        elif len(self._values) >= self._quorum and (now >= paused or self.silent() <= self._absent):
            self._offer("echo", 0, self._own_choice())
        if now >= end:
            self._offer("leave", self._round, 0)
        return paused if paused > now else end if end > now else self.NEVER

    def _take_value(self, node: str, content: object) -> None:
        if node in self._heard or (value := self._parse_value(content, node)) is NotImplemented:
            return
        self._heard.add(node)
        if value is not None:
            self._values[node] = value

    def _advance_round(self, now: float) -> None:
        if len(self._values) >= self._quorum:
            self._start = min(self._start, now)
        while True:
            leaving = len(self._votes["leave", self._round])
            if leaving > self._faulty:
                self._offer("leave", self._round, 0)
            if leaving < self._quorum:
                return
            self._round, self._start = self._round + 1, now

    def _count_votes(self) -> None:
        """Leads from the echoes to the result."""
        few, quorum, self._accepted = self._faulty + 1, self._quorum, []
        for round_ in range(self._round + 1):
            self._offer("ready", round_, self._find("echo", round_, quorum))
            self._offer("ready", round_, self._find("ready", round_, few))
            self._accepted.append(self._find("ready", round_, quorum))
            self._offer("done", 0, self._find("commit", round_, quorum))
        if self._offer("commit", self._round, self._accepted[self._round]):
            self._lock = self._round
        self._offer("done", 0, self._find("done", 0, few))
        if (decided := self._find("done", 0, quorum)) is not None:
            self.result = None if decided == self.NONE else self._conclude(decided)
            self.is_over = decided == self.NONE or self.result is not None

    def _follow_leader(self, is_pause_over: bool) -> None:
        if len(self._values) >= self._quorum:
            self._report()
        leader = self._unl[(self._round - 1) % len(self._unl)]
        if leader == self._own and is_pause_over:
            accepted = [choice for choice in self._accepted if choice is not None]
            self._offer("propose", self._round, accepted[-1] if accepted else self._common_choice())
        proposal = self._votes["propose", self._round].get(leader)
        if proposal is None:
            return
        is_open = self._lock < 0 and proposal != self.NONE
        if proposal in self._accepted[max(self._lock, 0) :] or (is_open and self._is_backed(proposal, self._faulty + 1)):
            self._offer("echo", self._round, proposal)

    def _find(self, kind: str, round_: int, least: int) -> object:
        """The choice for which at least `least` validators have voted, or None."""
        return next((choice for choice, count in Counter(self._votes[kind, round_].values()).items() if count >= least), None)

    def _offer(self, kind: str, round_: int, content: object) -> bool:
        """Sends a vote, unless it has no content or this node has already voted in this kind and round."""
        if content is None or (kind, round_) in self._said:
            return False
        self._say(kind, round_, content)
        return True

    def _say(self, kind: str, round_: int, content: object) -> None:
        """Sends a vote, unless it repeats this node's last one of that kind and round."""
        if self._said.get((kind, round_), self.NEVER) != content:
            self._said[kind, round_] = content
            self._send([kind, round_, content])
