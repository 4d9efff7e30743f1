"""Keeps a migration that has run from running again, and notices one that was edited or removed.

A count decides which steps are new, so a merge that puts a new step before an old one makes the old one look new. The
state therefore describes each step that has run: by a checksum of its text, and a function also by a fingerprint, which
covers the values that it was made with (step_text.py). protocols/key-value.md has the formats.

- A step has moved if a new step is more like it than the one in its place. So a step may be listed twice.
- Only a moved step fails the ledger. An edit may be harmless, and gets a warning.
- Older libraries keep only the checksums. A fingerprint counts only beside the checksum with which it was written.
- A step that ran under a library without checksums gets the one that it has now.
"""

from __future__ import annotations

from collections.abc import Sequence

from .state_files import _is_there, _read_file
from .step_text import _describe_step, _text_of_step

_SUMS_FILE = b"state/migrations.sums"
_FINGERPRINTS_FILE = b"state/migrations.fingerprints"
_UNKNOWN_SUM = b"-"
_SAME_STEP, _SAME_TEXT, _OTHER_STEP = range(3)


def _sum_of_text(text: bytes | None) -> bytes:
    import hashlib

    return _UNKNOWN_SUM if text is None else hashlib.sha256(text.translate(None, b" \t\r\n")).hexdigest()[:16].encode()


class _ListedStep:
    def __init__(self, step: object) -> None:
        self._step = step
        self.sum = _sum_of_text(_text_of_step(step, False))
        self._described: tuple[bytes, bytes] | None = None

    def describe(self) -> tuple[bytes, bytes]:
        """Returns the checksum, here also of a lambda that shares its line, and the fingerprint."""
        if self._described is None:
            fingerprint = None if isinstance(self._step, str) else _describe_step(self._step).encode()
            self._described = _sum_of_text(_text_of_step(self._step, True)), _sum_of_text(fingerprint)
        return self._described

    def distance_to(self, ran: tuple[bytes, bytes]) -> int:
        is_same_text, is_same_step = (then == now != _UNKNOWN_SUM for then, now in zip(ran, self.describe()))
        return _SAME_STEP if is_same_step else _SAME_TEXT if is_same_text else _OTHER_STEP


# A resident program describes each step once. A step need not be hashable, so it is kept here under its id.
_known_steps: dict[int, _ListedStep] = {}


def _list_steps(steps: Sequence) -> list[_ListedStep]:
    for step in steps:
        if id(step) not in _known_steps:
            _known_steps[id(step)] = _ListedStep(step)
    return [_known_steps[id(step)] for step in steps]


def _read_ran_steps(done: int | None) -> tuple[list[tuple[bytes, bytes]], list[bytes]]:
    """Returns the checksum and the fingerprint of each step that has run, and the two files that hold them."""
    stored = [_read_file(path) if _is_there(path) else b"" for path in (_SUMS_FILE, _FINGERPRINTS_FILE)]
    lines = {(at, line.partition(b" ")[0]): line.partition(b" ")[2] for at, line in enumerate(stored[1].split(b"\n"))}
    return [(each, lines.get((at, each), _UNKNOWN_SUM)) for at, each in enumerate(stored[0].split(b"\n")[:-1][:done])], stored


def _find_order_of_steps(ran: list[tuple[bytes, bytes]], listed: list[_ListedStep]) -> str | None:
    """Returns the numbers of the listed steps in their right order, such as "1-4, 6, 5", or None if an old one is missing."""
    left, order = list(range(len(listed))), []
    for old in ran:
        distance, at = min((listed[at].distance_to(old), at) for at in left)
        if distance == _OTHER_STEP:
            return None
        left.remove(at)
        order.append(at)
    runs: list[list[int]] = []
    for at in order + left:
        if runs and runs[-1][1] == at:
            runs[-1][1] += 1
        else:
            runs.append([at + 1, at + 1])
    return ", ".join(str(first) if first == last else f"{first}-{last}" for first, last in runs)


def _find_moved_migration(steps: Sequence, done: int) -> str | None:
    """Says why the steps after the first `done` must not run, or returns None."""
    ran, listed = _read_ran_steps(done)[0], _list_steps(steps)
    # A step may change the values that it was made with, so each is described before any runs.
    for step in listed:
        step.describe()
    for place, old in enumerate(ran):
        for at in range(done, len(listed)):
            if listed[at].distance_to(old) < listed[place].distance_to(old):
                remedy = "list the steps that have run first, as they were, and new ones after them"
                if len(ran) == done and (order := _find_order_of_steps(ran, listed)):
                    remedy = f"new steps belong at the end, so list the present steps in the order {order}"
                return f"migration {at + 1} has already run as migration {place + 1}, so no step is run: {remedy}"
    return None


def _check_migrations(steps: Sequence, done: int | None) -> list[str]:
    """Records the steps that are not yet described, and returns the warnings for the log, where the node looks for them.

    It is called after the migrations, so that a step can delete the checksums to accept the edits before it. `done` says
    how many steps had run before this ledger, if that is known.
    """
    (ran, stored), listed = _read_ran_steps(done), _list_steps(steps)
    pairs = [(old[0], step.sum) for old, step in zip(ran, listed)]
    edited = [number for number, pair in enumerate(pairs, 1) if pair[0] != pair[1] and _UNKNOWN_SUM not in pair]
    warnings = [f"migration {number} has changed since it ran, and is skipped" for number in edited[:1]]
    if len(ran) > len(steps):
        warnings.append(f"migration {len(steps) + 1} has run, but this program does not list it")
    ran += [(step.sum, _UNKNOWN_SUM) for step in listed[len(ran) :]]
    for at, (step, (old_sum, fingerprint)) in enumerate(zip(listed, ran)):
        if fingerprint == _UNKNOWN_SUM and old_sum in (_UNKNOWN_SUM, step.sum):
            ran[at] = old_sum, step.describe()[1]
    is_needed = any(fingerprint != _UNKNOWN_SUM for _, fingerprint in ran)
    texts = b"".join(each + b"\n" for each, _ in ran), b"".join(b"%s %s\n" % each for each in ran if is_needed)
    for path, text, old_text in zip((_SUMS_FILE, _FINGERPRINTS_FILE), texts, stored):
        if text != old_text:
            with open(path, "wb") as file:
                file.write(text)
    return warnings
