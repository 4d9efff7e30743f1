"""The schedule of a contract's jobs. It is part of the state, so a job takes effect exactly once.

This module must write the same bytes as ../node/jobs.ts, which explains the design.
"""

from __future__ import annotations

import re
from collections.abc import Callable

from .cache import _Cache
from .key_files import _KeyFiles
from .limits import Limits, Refusal
from .marks import _Marks
from .state import State
from .state_files import _is_there
from .tree import _Tree


class Job:
    """One run of a scheduled job."""

    def __init__(self, id: str, time: int) -> None:
        self.id: str = id  # What follows the first slash in the job's name: "7" for "remind/7". It may be empty.
        self.time: int = time  # The time for which this run was scheduled. `ledger.time` may be later.


class _Jobs:
    """The schedule as one execution sees it. An entry is a job's time, its interval or 0, and when it runs next."""

    DIR = b"state/hp-jobs/"
    # A time in milliseconds, given by mistake, lies beyond SECONDS_MAX.
    MINUTE, SECONDS_MAX = 60, 10**11
    # The pause of a job that has hung or crashed, and how many numbers the jobs' marks have.
    STOPPED_PAUSE, NUMBERS = 600, 10**6

    def __init__(self, now: int, read_only: bool) -> None:
        self.functions: dict[str, Callable] = {}
        self.has_failed = False  # For the test harness.
        self._now, self._read_only, self._is_running = now, read_only, False
        self._opened: State | None = None

    def schedule(self, name: str, at: int | None, every: int | None) -> None:
        if not self._is_name(name):
            raise Refusal("a job's name must be 1 to 200 of the characters A-Z a-z 0-9 _ . / : -")
        self._function_of(name)
        if every is None if at is None else not self._is_seconds(at, 0):
            raise Refusal("a job needs an interval, or a time in whole seconds since 1970")
        if every is not None and not self._is_seconds(every, self.MINUTE):
            raise Refusal("a job's interval must be whole seconds, and at least 60")
        time, every = int(at or 0), int(every or 0)
        if every and time <= self._now:
            time += ((self._now - time) // every + 1) * every
        # What a job schedules waits for a later ledger, or a job that schedules itself would fill this one.
        earliest = self._now + 1 if self._is_running else self._now
        self._put(name, time, every, max(time, earliest))

    def unschedule(self, name: str) -> None:
        if entry := self.entry_of(name):
            for key in (f"job/{name}", self._due_key(entry[2], name), f"failed/{name}"):
                self._store().delete(key)

    def entry_of(self, name: str) -> list[int]:
        """Returns an empty list for a job that is not scheduled."""
        entry = self._store().get(f"job/{name}") if self._is_name(name) else None
        return entry if isinstance(entry, list) else []

    def run_due(self, marks: _Marks, sender: int | None, transact: Callable, call: Callable, log: Callable[[str], None]) -> None:
        """Runs the jobs that are due, in the order of their times and then of their names.

        `sender` is the place of the first user with input, if there is one.
        """
        if self._opened is None and not _is_there(self.DIR[:-1]):
            return
        if not (keys := self._due_keys("", 1)):
            return
        pace = self._store().get("pace")
        most, number = pace if isinstance(pace, list) else (Limits.jobs, 0)
        if (stopped := marks.stopped_jobs()) is not None:
            # Another number stems from before an execution that has dealt with the jobs since.
            if stopped == number:
                self._slow_down(most, number, log)
            return
        if marks.has_idle_failed:
            # No mark says that the jobs were the cause, so none is blamed before it has been tried alone.
            if most == 1:
                self._slow_down(most, number, log)
            else:
                self._set_pace(1, number)
            return
        if sender is not None:
            marks.jobs(sender, number)

        def run() -> None:
            # The schedule moves on first, so that the job can replace or remove itself.
            if every:
                self._put(name, time + every, every, max(time + every, due))
            else:
                self.unschedule(name)
            call(self._function_of(name), Job(name.partition("/")[2], time))

        self._is_running = True
        for _ in range(most):
            name = keys[0].split("/", 2)[2]
            time, every, due = self.entry_of(name)
            if refusal := transact(run):
                self._postpone(name, self.MINUTE)
                log(f"job {name} is undone: {refusal}")
            # No job is ever put before the last key, so the next scan need not pass the deleted ones again.
            if not (keys := self._due_keys(keys[0], 1)):
                break
        self._is_running = False
        self._set_pace(min(2 * most, Limits.jobs) if keys else Limits.jobs, number)

    def _slow_down(self, most: int, number: int, log: Callable[[str], None]) -> None:
        """Follows an execution that the jobs have failed. If it has run only one, that job is the cause."""
        name, *others = (key.split("/", 2)[2] for key in self._due_keys("", 2))
        time, every, _ = self.entry_of(name)
        is_behind = every and time + every <= self._now
        if most == 1 or not (others or is_behind):
            self._postpone(name, self.STOPPED_PAUSE)
            log(f"job {name} is undone: it took longer than its budget, or crashed the program")
        self._set_pace(1, number)

    def _due_keys(self, start: str, limit: int) -> list[str]:
        entries, _ = self._store().range("due/", start=start, end=self._due_key(self._now + 1, ""), limit=limit)
        return [key for key, _ in entries]

    def _postpone(self, name: str, pause: int) -> None:
        time, every, _ = self.entry_of(name)
        self._put(name, time, every, self._now + pause)
        self._store().set(f"failed/{name}", pause)
        self.end_request(True)
        self.has_failed = True

    def _set_pace(self, most: int, last_number: int) -> None:
        self._store().set("pace", [most, (last_number + 1) % self.NUMBERS])
        self.end_request(True)

    def warnings(self) -> list[str]:
        """`status` shows only what the last execution has printed, so each one repeats this until the job has succeeded."""
        entries, more = self._opened.range("failed/", limit=1) if self._opened else ([], None)
        if not entries:
            return []
        key, pause = entries[0]
        others, interval = ", as have others" if more else "", "ten minutes" if pause == self.STOPPED_PAUSE else "minute"
        return [f"job {key.partition('/')[2]} has failed{others}, and is tried again every {interval}"]

    def end_request(self, is_kept: bool) -> None:
        if self._opened:
            self._opened._end_request(is_kept)

    def save(self) -> None:
        if self._opened:
            self._opened._save(self._now)

    def _store(self) -> State:
        if self._opened is None:
            cache = _Cache()
            cache.key_files = _KeyFiles([])
            self._opened = State(_Tree(self.DIR), self._read_only, lambda _: None, cache)
        return self._opened

    def _put(self, name: str, time: int, every: int, due: int) -> None:
        self.unschedule(name)
        self._store().set(f"job/{name}", [time, every, due])
        self._store().set(self._due_key(due, name), 0)

    def _function_of(self, name: str) -> Callable:
        function = self.functions.get(name.partition("/")[0])
        if function is None:
            raise Refusal(f"the contract has no function for the job {name}")
        return function

    def _is_seconds(self, value: object, least: int) -> bool:
        # `datetime.timestamp()` and `timedelta.total_seconds()` give floats.
        return isinstance(value, (int, float)) and least <= value < self.SECONDS_MAX and value == int(value)

    @staticmethod
    def _is_name(name: object) -> bool:
        return isinstance(name, str) and re.fullmatch(r"[A-Za-z0-9_./:-]{1,200}", name) is not None

    @staticmethod
    def _due_key(due: int, name: str) -> str:
        return f"due/{due:012}/{name}"
