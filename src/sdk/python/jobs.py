"""The schedule of a contract's jobs. It is part of the state, so a job takes effect exactly once.

This module must write the same bytes as ../node/jobs.ts, which explains the design.
"""

import math
import re
import sys
from collections.abc import Callable

from .cache import _Cache
from .job_pace import _JobPace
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


class _Scheduled:
    """A job in the schedule. `time` is what the job is told, and `due` when it runs next. `every` is 0 for none."""

    def __init__(self, name: str, time: int, every: int, due: int, status: int, skip_missed: bool) -> None:
        self.name, self.time, self.every, self.due, self.status = name, time, every, due, status
        self.skip_missed = skip_missed
        self.kind = name.partition("/")[0]


class _Jobs:
    """The schedule as one execution sees it."""

    DIR = b"state/hp-jobs/"
    # A time in milliseconds, given by mistake, lies beyond SECONDS_MAX.
    MINUTE, SECONDS_MAX = 60, 10**11
    # The pause of a job that the nodes have stopped, and the most such jobs in one execution.
    STOPPED_PAUSE, STOPS_MAX = 600, 2
    # The first and the longest pause after a failure on the party line, which is usually over soon.
    PARTY_PAUSE, PARTY_PAUSE_MAX = 2, 16
    NOT_AGREED = "it got no agreement on the party line"
    # The most steps with which one execution passes over paused jobs.
    SKIPS_MAX = 5000
    # A time within the first ten years of the epoch was meant as a delay, unless a test has set the clock that far back.
    DELAY_MAX = 3650 * 86400
    # The values of a `due/` key. A follow-up is a job that another job has scheduled for its own time.
    WAITING, FOLLOW_UP, ERROR = 0, 1, 2
    STOPPED = {"time": 3, "crash": 4, "differed": 5}
    FAILURES = {
        2: "it ended with an error",
        3: "it took longer than its budget",
        4: "it crashed the program or broke a limit",
        5: "it is not deterministic",
    }

    def __init__(self, now: int, read_only: bool) -> None:
        self.functions: dict[str, Callable] = {}
        # The test harness reads these: the names of the jobs that have run, and whether due ones were left for later.
        self.ran: list[str] = []
        self.has_failed = self.is_behind = False
        self._now, self._read_only = now, read_only
        self._running: _Scheduled | None = None
        self._opened: State | None = None
        # No `due/` key lies before this one, so a scan need not pass the deleted ones again.
        self._start = ""
        # Empty, or [until, due]: all jobs that are due before `due` are paused, at least until that time.
        self._skipped: list[int] = []

    def schedule(self, name: str, at: int | None, every: int | None, skip_missed: bool) -> None:
        if not self._is_name(name):
            raise Refusal("a job's name must be 1 to 200 of the characters A-Z a-z 0-9 _ . / : -")
        self._function_of(name)
        if every is None if at is None else not self._is_seconds(at, 0):
            raise Refusal("a job needs an interval, or a time in whole seconds since 1970")
        if every is not None and not self._is_seconds(every, self.MINUTE):
            raise Refusal("a job's interval must be whole seconds, and at least 60")
        if not isinstance(skip_missed, bool):
            raise Refusal("the option to skip missed runs must be true or false")
        if skip_missed and every is None:
            raise Refusal("only a job with an interval can skip missed runs")
        time, every = int(at or 0), int(every or 0)
        if not every and 0 < time < self.DELAY_MAX and self._now >= 2 * self.DELAY_MAX:
            raise Refusal("a job's time counts from 1970, and is no delay: add the ledger's time to it")
        if every and time <= self._now:
            time += ((self._now - time) // every + 1) * every
        self._put(_Scheduled(name, time, every, *self._place_of(name, time), skip_missed))

    def _place_of(self, name: str, time: int) -> tuple[int, int]:
        """Returns when the job is due, and its status. Jobs must not keep each other due for ever."""
        running = self._running
        if running is None:
            return max(time, self._now), self.WAITING
        is_own = name == running.name
        if time > running.due or (is_own and time >= running.time + self.MINUTE):
            return max(time, running.due), self.WAITING
        if not is_own and running.status != self.FOLLOW_UP:
            return running.due, self.FOLLOW_UP
        return self._now + 1, self.WAITING

    def unschedule(self, name: str) -> None:
        if entry := self.entry_of(name):
            for key in (f"job/{name}", self._due_key(entry[2], name), f"failed/{name}", f"skip-missed/{name}"):
                self._store().delete(key)

    def entry_of(self, name: str) -> list[int]:
        """Returns an empty list for a job that is not scheduled."""
        return self._list_at(f"job/{name}") if self._is_name(name) else []

    def first(self) -> _Scheduled | None:
        """Returns the job that runs next."""
        if self._opened is None and not _is_there(self.DIR[:-1]):
            return None
        entries, _ = self._store().range("due/", start=self._start, limit=1)
        for key, status in entries:
            name = key.split("/", 2)[2]
            time, every, due = self.entry_of(name)
            skip_missed = every > 0 and self._store().get(f"skip-missed/{name}") is True
            return _Scheduled(name, time, every, due, status if isinstance(status, int) else self.WAITING, skip_missed)
        return None

    def run_due(self, marks: _Marks, sender: int, ticks: bytes, has_requests: bool, has_on_ledger: bool, run: Callable, has_room: Callable[[], bool]) -> bool:
        """Runs the jobs that are due, and returns whether the ledger's requests may run after them.

        `sender` is the place of the user under whom the jobs are marked, and `ticks` the input of the clock.
        `run(prepare, job)` runs one as a request of its own, and returns its refusal and the outcome of its party line calls.
        """
        is_empty = not self.first()
        had_backlog = self._opened is not None and self._opened.get("backlog") is True
        if is_empty and not had_backlog:
            return True
        stored = self._list_at("skipped")
        if stored and stored[0] > self._now:
            self._skipped, self._start = stored, self._due_key(stored[1], "")
        pace, most = _JobPace(marks, ticks), marks.job_limit() or Limits.jobs
        # Jobs that fall due together share a ledger if they are sure to fit. `on_ledger` would run between the parts, so a
        # program that has it risks one execution that takes too long. What a ledger has left over goes by the estimates.
        together = most if has_on_ledger else min(most, pace.safe_runs)
        # A limit from the nodes says that the jobs have been tried together, and have spoilt that execution.
        is_first_try = not had_backlog and marks.job_limit() is None
        if is_first_try and together > 0 and not self._has_more_due_than(together):
            pace.granted = together
        self.is_behind = not self._run_in_order(marks, sender, pace, most, has_requests, run, has_room)
        if (self.is_behind or bool(self._skipped)) != had_backlog:
            if had_backlog:
                self._store().delete("backlog")
            else:
                self._store().set("backlog", True)
            self.end_request(True)
        if self._skipped != stored:
            if self._skipped:
                self._store().set("skipped", self._skipped)
            else:
                self._store().delete("skipped")
            self.end_request(True)
        # The nodes set a limit to learn whether jobs have spoilt an execution, which a request beside them would obscure.
        return not self.is_behind and (marks.job_limit() is None or not self.ran)

    def _run_in_order(self, marks: _Marks, sender: int, pace: _JobPace, most: int, has_requests: bool, run: Callable, has_room: Callable) -> bool:
        """Returns False if due jobs are left for a later ledger."""
        count, stops, skips = 0, 0, 0
        while (job := self.first()) and job.due <= self._now:
            marks.job_function(job.kind)
            if (until := self._number_at(f"paused/{job.kind}")) > self._now:
                skips += 1
                if skips > self.SKIPS_MAX and job.due != self._skipped[1]:
                    return False
                self._skip(job, until)
                continue
            if count >= most or stops >= self.STOPS_MAX or not has_room():
                return False
            if pace.is_full():
                # A mere estimate is no reason to refuse requests.
                if not has_requests or self._has_more_due_than(most - count):
                    return False
                pace.is_on = False
            count, self._start = count + 1, self._due_key(job.due, job.name)
            if stop := marks.stop_of_job(job.name, job.time):
                stops += 1
                # The next job may be bad too, and would get the work before this one discarded once more.
                pace.fill()
                cause = self._record_stop(job, stop, marks.job_budget_ms, pace.estimate_of(job.kind)[1])
                print(f"job {job.name} is undone: {cause}", file=sys.stderr, flush=True)
            elif job.status > self.ERROR and self._now < self._number_at("stopped") + self.MINUTE:
                # Many such jobs would otherwise leave no time for anything else.
                self._fail(job, job.status, self.MINUTE)
            else:
                marks.job(sender, job.name, job.time)
                self._run(job, marks, pace, run)
        return True

    def _record_stop(self, job: _Scheduled, stop: str, budget_ms: int, error_ms: int) -> str:
        """Returns the cause, in words."""
        pause = 2 * self._number_at(f"failed/{job.name}") or self.PARTY_PAUSE
        # The results of a sound job differ too, if a call times out on only some validators. That rarely repeats.
        if stop == "differed" and pause < self.MINUTE and self._store().get(f"party/{job.kind}"):
            # Many such jobs would keep users out, since each try costs discarded executions.
            if self._store().range(f"job/{job.kind}/", limit=1)[1] is not None:
                self._count_fault(job, True, budget_ms, error_ms)
            self._fail(job, self.ERROR, pause)
            return self.NOT_AGREED
        self._store().set("stopped", self._now)
        self._count_fault(job, True, budget_ms, error_ms)
        self._fail(job, self.STOPPED[stop], self.STOPPED_PAUSE)
        return self.FAILURES[self.STOPPED[stop]]

    def _skip(self, job: _Scheduled, until: int) -> None:
        """Passes over all jobs of a paused function that are due in the same second as this one."""
        # "0" follows the slash, and "-" is the first character that a name may have.
        self._start = self._due_key(job.due, job.kind + ("0" if "/" in job.name else "-"))
        self._skipped = [min([until, *self._skipped[:1]]), job.due]

    def _has_more_due_than(self, count: float) -> bool:
        limit = max(1, int(min(count, sys.maxsize)))  # A program may have set `Limits.jobs` to a float, which `range` refuses.
        return self._store().range("due/", start=self._start, end=self._due_key(self._now + 1, ""), limit=limit)[1] is not None

    def _run(self, job: _Scheduled, marks: _Marks, pace: _JobPace, run: Callable) -> None:
        share, error_ms = pace.estimate_of(job.kind)
        pace.used += share
        pace.granted -= 1
        if job.status > self.ERROR:
            # Stopped jobs come back together each minute, and a fault that shows only at the end would cost all their work.
            pace.granted = 0
        self.ran.append(job.name)
        self._running = job
        # Marks and stops keep the stored time, so that a stop still fits when the ledger is repeated later.
        time = self._now - (self._now - job.time) % job.every if job.skip_missed else job.time
        refusal, outcome = run(self._begin, _Scheduled(job.name, time, job.every, job.due, job.status, job.skip_missed))
        self._running = None
        if outcome != "none" and not self._store().get(f"party/{job.kind}"):
            self._store().set(f"party/{job.kind}", True)
            self.end_request(True)
        if not refusal:
            return
        last = self._number_at(f"failed/{job.name}")
        party_pause = min(2 * last, self.PARTY_PAUSE_MAX) if 0 < last < self.MINUTE else self.PARTY_PAUSE
        # The pause begins after the wait. Its true length differs between nodes, so the longest one counts.
        wait = math.ceil(min(Limits.party_wait_seconds, self.MINUTE)) if outcome == "timeout" else 0
        if outcome == "timeout":
            # Waiting for other validators is no fault of the function. But its other jobs would wait too, and keep users out.
            self._store().set(f"paused/{job.kind}", self._now + wait + party_pause)
        else:
            marks.job_error()
            if not error_ms:
                pace.fill()  # The next tick will say what this error has cost.
            self._count_fault(job, False, marks.job_budget_ms, error_ms)
        self._fail(job, self.ERROR, party_pause if outcome in ("timeout", "refused") else self.MINUTE, wait)
        print(f"job {job.name} is undone: {refusal}", file=sys.stderr, flush=True)

    def _count_fault(self, job: _Scheduled, is_stop: bool, budget_ms: int, error_ms: int) -> None:
        """Pauses a function whose failures have cost two budgets. ../node/job-breaker.ts explains the rules."""
        since, stops, errors = self._list_at(f"faults/{job.kind}") or [0, 0, 0]
        if self._now >= since + max(self.MINUTE, 2 * budget_ms // 1000):
            since, stops, errors = self._now, 0, 0
        stops, errors = stops + is_stop, errors + (not is_stop)
        is_repeated = is_stop and job.status > self.ERROR
        if stops * budget_ms + 2 * errors * error_ms >= 2 * budget_ms and not is_repeated:
            since, stops, errors = self._now + self.MINUTE, min(stops, 1), 0
            self._store().set(f"paused/{job.kind}", since)
        self._store().set(f"faults/{job.kind}", [since, stops, errors])

    def _begin(self, job: _Scheduled) -> Callable:
        """Returns the job's function. The schedule moves on first, so that the job can replace or remove itself."""
        if job.every:
            time = job.time + job.every
            self._put(_Scheduled(job.name, time, job.every, max(time, job.due), self.WAITING, job.skip_missed))
        else:
            self.unschedule(job.name)
        return self._function_of(job.name)

    def _fail(self, job: _Scheduled, status: int, pause: int, wait: int = 0) -> None:
        self._put(_Scheduled(job.name, job.time, job.every, self._now + wait + pause, status, job.skip_missed))
        self._store().set(f"failed/{job.name}", pause if status == self.ERROR else self.STOPPED_PAUSE)
        self.end_request(True)
        self.has_failed = True

    def _number_at(self, key: str) -> int:
        value = self._store().get(key)
        return value if isinstance(value, int) else 0

    def _list_at(self, key: str) -> list[int]:
        value = self._store().get(key)
        return value if isinstance(value, list) else []

    def warnings(self) -> list[str]:
        """`status` shows only what the last execution has printed, so each one repeats this until the job has succeeded."""
        entries, more = self._opened.range("failed/", limit=1) if self._opened else ([], None)
        if not entries:
            return []
        key, pause = entries[0]
        others, interval = ", as have others" if more else "", "ten minutes" if pause == self.STOPPED_PAUSE else "minute"
        name = key.partition("/")[2]
        cause = self.FAILURES.get(self._number_at(self._due_key(self.entry_of(name)[2], name)))
        if self._number_at(key) < self.MINUTE:
            interval, cause = "few seconds", self.NOT_AGREED
        warning = f"job {name} has failed{others}, and is tried again every {interval}"
        return [warning, f"the cause: {cause}"] if cause else [warning]

    def end_request(self, is_kept: bool) -> None:
        if self._opened:
            self._opened._end_request(is_kept)

    def save(self, marks: _Marks) -> None:
        """Saves the schedule, and tells the node when it needs the next ledger."""
        job = self.first()
        if times := self._skipped[:1] + ([job.due] if job else []):
            # An `on_ledger` that always schedules a job for now must not ask for ledgers without a pause.
            marks.next_job(max(1 if self.ran and not self.is_behind else 0, min(times) - self._now))
        if self._opened:
            self._opened._save(self._now)

    def _store(self) -> State:
        if self._opened is None:
            cache = _Cache()
            cache.key_files = _KeyFiles([])
            self._opened = State(_Tree(self.DIR), self._read_only, lambda _: None, cache)
        return self._opened

    def _put(self, job: _Scheduled) -> None:
        key = self._due_key(job.due, job.name)
        self.unschedule(job.name)
        self._store().set(f"job/{job.name}", [job.time, job.every, job.due])
        self._store().set(key, job.status)
        if job.skip_missed:
            self._store().set(f"skip-missed/{job.name}", True)
        self._start = min(self._start, key)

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
