"""Reports to the node which request is running, by writing a 12-byte "mark" before each one.

If the program hangs or crashes, the last mark names the suspect. Once the validators have agreed on it, the ledger's
inputs run again, and that request is listed in `stopped` and refused. protocols/retries.md has the format.
"""

from __future__ import annotations

import os


class _Marks:
    REQUEST, WAIT, END = 1, 2, 3
    # Scheduled jobs are marked with the indexes from this one on, which no real message has.
    JOBS_INDEX = 2**30

    def __init__(self, facts: dict) -> None:
        self._fd, self._stopped = facts.get("marks"), facts.get("stopped", ())
        self.budget_seconds: float = facts.get("budget", 0) / 1000
        # True if this ledger and the last one have no inputs, and the last one's execution was discarded.
        self.has_idle_failed: bool = facts.get("idleFailed") == 1
        self._jobs_ms: int = facts.get("budget", 0) // 4
        self._request: bytes | None = None

    def request(self, user: str, place: int, index: int) -> str | None:
        """Marks a message, and returns the reason if the nodes have agreed that it must not run."""
        if self._fd is None:
            return None
        self._request = ((place << 32 | index) << 32).to_bytes(10, "big")
        self.write(self.REQUEST)
        for each in self._stopped:
            if each["user"] == user and each["first"] <= index <= each["last"]:
                return each["reason"]
        return None

    def stopped_jobs(self) -> int | None:
        """Returns the number with which the jobs were marked, if the nodes have agreed that they failed an execution."""
        stops = (each["first"] for each in self._stopped if self.JOBS_INDEX <= each["first"] == each["last"])
        return next((index - self.JOBS_INDEX for index in stops), None)

    def jobs(self, place: int, number: int) -> None:
        """Marks the scheduled jobs as a message of a user who has input, because only then do the nodes retry the inputs."""
        self._request = ((place << 32 | self.JOBS_INDEX + number) << 32 | self._jobs_ms).to_bytes(10, "big")
        self.write(self.REQUEST)

    def write(self, kind: int) -> None:
        """Writes nothing outside of the requests."""
        if self._fd is not None and self._request is not None:
            os.write(self._fd, bytes((0, kind)) + self._request)
        if kind == self.END:
            self._request = None
