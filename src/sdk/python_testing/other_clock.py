"""Lets a second run of a ledger see another time, since two runs in a row mostly see the same date.

Each function of `time` and `datetime` reads the system's clock itself, and the classes of `datetime` cannot be changed.
So stand-ins replace them, in their modules and wherever the contract has imported them by name.
"""

import contextlib
import datetime
import time as _time
from collections.abc import Callable, Iterator
from typing import Any

# More than a year, and no whole number of any unit, so that each field of a date changes.
_CLOCK_SHIFT_SECONDS = ((400 * 24 + 5) * 60 + 7) * 60 + 11


def _make_stand_in(real: Any, **clocks: Callable) -> type:
    """Returns a class with other clocks, which makes and recognises instances of the real class."""

    class Delegating(type):
        def __call__(cls, *values: Any, **named: Any) -> Any:
            return real(*values, **named)

        def __instancecheck__(cls, value: object) -> bool:
            return isinstance(value, real)

    return Delegating(real.__name__, (real,), {name: staticmethod(clock) for name, clock in clocks.items()})


def _make_shifted_clocks() -> dict[int, object]:
    """Returns the stand-ins by the ids of what they replace."""
    real_time, real_ns, localtime, strftime, asctime = _time.time, _time.time_ns, _time.localtime, _time.strftime, _time.asctime
    day, moment = datetime.date, datetime.datetime

    def now() -> float:
        return real_time() + _CLOCK_SHIFT_SECONDS

    def now_by_default(convert: Callable) -> Callable:
        return lambda seconds=None: convert(now() if seconds is None else seconds)

    return {
        id(real_time): now,
        id(real_ns): lambda: real_ns() + _CLOCK_SHIFT_SECONDS * 10**9,
        **{id(convert): now_by_default(convert) for convert in (_time.gmtime, localtime, _time.ctime)},
        id(strftime): lambda pattern, fields=None: strftime(pattern, fields or localtime(now())),
        id(asctime): lambda fields=None: asctime(fields or localtime(now())),
        id(day): _make_stand_in(day, today=lambda: day.fromtimestamp(now())),
        id(moment): _make_stand_in(
            moment,
            now=lambda tz=None: moment.fromtimestamp(now(), tz),
            today=lambda: moment.fromtimestamp(now()),
            utcnow=lambda: moment.fromtimestamp(now(), datetime.UTC).replace(tzinfo=None),
        ),
    }


def _replace_globals(namespaces: list[dict], replacements: dict[int, object]) -> dict[int, object]:
    """Returns the replacements that undo these."""
    originals = {}
    for namespace in namespaces:
        for name, value in list(namespace.items()):
            if id(value) in replacements:
                namespace[name] = replacements[id(value)]
                originals[id(replacements[id(value)])] = value
    return originals


@contextlib.contextmanager
def _other_clock(contract_namespaces: list[dict]) -> Iterator[None]:
    namespaces, clocks = [vars(_time), vars(datetime), *contract_namespaces], _make_shifted_clocks()
    originals = _replace_globals(namespaces, clocks)
    try:
        yield
    finally:
        _replace_globals(namespaces, originals)
