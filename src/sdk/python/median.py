"""The rules of `ledger.party.median`. It is a port of ../node/median.ts, whose opening comment explains them."""

from .agreement import _Agreement, _finite_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


def _middle_of(numbers: list[float]) -> float | None:
    return sorted(numbers)[(len(numbers) - 1) // 2] if numbers else None


class _Median(_Agreement):
    """Agreement on a number that lies between the honest validators' numbers."""

    FIRST_PAUSE = 1

    def __init__(self, value: float | None, *options: Any) -> None:
        super().__init__(value, *options)
        # The ends of each validator's latest range.
        self._ends: dict[object, dict[str, float]] = {"low": {}, "high": {}}

    def _parse_value(self, content: object, node: str) -> object:
        number = _finite_of(content)
        return NotImplemented if number is None and content is not None else number

    def _parse_choice(self, content: object) -> float | None:
        return _finite_of(content)

    def _take_other(self, node: str, kind: object, content: object) -> None:
        if kind in ("low", "high") and (end := _finite_of(content)) is not None:
            self._ends[kind][node] = end

    def _own_choice(self) -> float | None:
        return _middle_of(list(self._values.values()))

    def _report(self) -> None:
        numbers = sorted(self._values.values())
        self._say("low", 0, numbers[self._faulty])
        self._say("high", 0, numbers[-1 - self._faulty])

    def _common_choice(self) -> float | None:
        return _middle_of([number for number in self._values.values() if self._is_backed(number, self._quorum)])

    def _is_backed(self, choice: float, least: int) -> bool:
        lows, highs = self._ends["low"], self._ends["high"]
        return sum(lows[node] <= choice <= highs[node] for node in lows.keys() & highs.keys()) >= least

    def _conclude(self, choice: float) -> float:
        return choice
