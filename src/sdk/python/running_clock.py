"""A clock for timeouts that does not count a pause of the machine, such as the suspension of a virtual machine."""

import time


class _RunningClock:
    """It advances by at most one step from one reading to the next, so whoever waits must read it at every tick."""

    TICK_SECONDS = 0.1
    _STEP_SECONDS_MAX = 0.25

    def __init__(self) -> None:
        self._read_at = time.monotonic()
        self._seconds = 0.0

    def now(self) -> float:
        read_at = time.monotonic()
        self._seconds += min(read_at - self._read_at, self._STEP_SECONDS_MAX)
        self._read_at = read_at
        return self._seconds


_running_clock = _RunningClock()
