"""Says when a ledger has run enough jobs, by the validators' estimates. ../node/job-pace.ts explains the design."""

import re

from .marks import _Marks


class _JobPace:
    WHOLE = 10_000  # A run's share of a ledger counts in these parts.
    SHORT_BUDGET_MS = 7500  # Four runs with this budget fit into the default limit of an execution.
    SAFE_MS = 25_000  # So do runs whose budgets add up to this, with time left for the program's start.

    def __init__(self, marks: _Marks, ticks: bytes) -> None:
        self._ticks = [line for line in bytes(ticks).split(b"\n") if line.startswith(b"pace")]
        self._unmeasured = self.WHOLE if marks.job_budget_ms > self.SHORT_BUDGET_MS else self.WHOLE // 4, 0
        self._estimates: dict[str, tuple[int, int]] = {}
        # Stored ledgers may have ticks without measurements, which would never allow more than the first few runs.
        self.is_on = bool(self._ticks) if ticks else marks.expects_ticks
        self.used = 0
        self.granted = 0  # So many more runs happen whatever their shares are.
        self.safe_runs = self.SAFE_MS // marks.job_budget_ms  # So many fit even if each takes its whole budget.

    def is_full(self) -> bool:
        return self.is_on and self.used >= self.WHOLE and self.granted <= 0

    def estimate_of(self, kind: str) -> tuple[int, int]:
        """Returns a run's share, and the time in ms of one that ends with an error, which is 0 if none was measured."""
        if kind not in self._estimates:
            pattern = re.compile(b" %d:([0-9]{1,5}):([0-9]{1,6})" % _Marks.number_of(kind))
            given = [(int(found[1]), int(found[2])) if found else self._unmeasured for found in map(pattern.search, self._ticks)]
            shares, times = zip(*given or [self._unmeasured])
            # One tick alone must not make the time 0.
            self._estimates[kind] = min(shares), min(times) or min(1, max(times))
        return self._estimates[kind]

    def fill(self) -> None:
        """Leaves all further jobs to the next ledger."""
        self.used, self.granted = self.WHOLE, 0
