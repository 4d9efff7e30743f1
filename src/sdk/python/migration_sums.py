"""Keeps a migration from being skipped or repeated.

A count decides which steps are new. So a new step in the place of an old one would be skipped, and an old one that is
pushed to the end would run again. The state therefore describes each step that has run: by a checksum of its text, and a
function also by a fingerprint, which covers its entry in the list, or its SQL file (step_text.py).
step_tokens.py finds the finer edits, and protocols/key-value.md has the formats.

- A step has moved if a new step is more like it than the one in its place. So a step may be listed twice.
- A moved or edited step fails the ledger. A new step accepts all edits by deleting the checksums.
- What an accepted step was before stays valid in its place, so that an earlier program can be deployed again.
- The files are agreed state, so they depend on nothing but the program's files.
- Older libraries keep only the checksums. A fingerprint counts only beside the checksum with which it was written.
- A step that ran under a library without checksums gets the one that it has now.
"""

import sys
import types
from collections.abc import Callable, Sequence
from functools import cached_property

from .state_files import _count_migrations, _is_there, _read_file
from .step_text import _find_entries_of_list, _list_captured_strings, _read_sql_files, _text_of_tokens, _tokens_of_step
from .step_tokens import _check_tokens, _list_tokens_of_code, _list_tokens_of_sql, _sum_of_tokens
from .values import _BYTE_ORDER_MARK, _sha256

_SUMS_FILE = b"state/migrations.sums"
_FINGERPRINTS_FILE = b"state/migrations.fingerprints"
_EARLIER_FILE = b"state/migrations.earlier"
_ACCEPTING_STEP = 'lambda _: __import__("pathlib").Path("state/migrations.sums").unlink(missing_ok=True)'
_UNKNOWN_SUM = b"-"
# The fingerprint of a step that has neither entry nor file. It matches nothing, and spares later ledgers the search.
_NO_ORIGIN = b"?"
_SAME_STEP, _SAME_TEXT, _OTHER_STEP = range(3)


def _sum_of_text(text: bytes | None) -> bytes:
    return _UNKNOWN_SUM if text is None else _sha256(text.translate(None, b" \t\r\n"))[:16].encode()


def _is_plain(step: object) -> bool:
    """Such a step is all in its text, which spares most ledgers the search for fingerprints."""
    return isinstance(step, str) or (isinstance(step, types.FunctionType) and not (step.__closure__ or step.__defaults__ or step.__kwdefaults__))


class _StepList:
    """Describes the steps of one list. What takes time is found once, and only if a fingerprint is needed."""

    def __init__(self, steps: Sequence) -> None:
        self.steps = tuple(steps)
        self._tokens = [_tokens_of_step(step) for step in steps]
        #: The present checksums and fingerprints, by what they would be with or without a byte order mark in the SQL.
        self._twins: dict[bytes, bytes] = {}
        self.sums = [
            self._sum_of_sql(b"", [[step.encode(errors="replace")]]) if isinstance(step, str) else _sum_of_text(None if tokens is None else _text_of_tokens(tokens))
            for step, tokens in zip(steps, self._tokens)
        ]
        #: The tokens of what each step was made from, or of a lambda that shares its line. `describe` finds them.
        self._origins: dict[int, list[bytes]] = {}
        self._list = steps
        #: The places of the steps that a function has made, as in `scale(100)`. Others may have the same text.
        self._made: set[int] = set()
        self._described: list[tuple[bytes, bytes]] | None = None

    def _sum_of_sql(self, head: bytes, groups: Sequence[Sequence[bytes]]) -> bytes:
        def sum_with(change: Callable[[bytes], bytes]) -> bytes:
            return _sum_of_text(head + b"".join(sorted({b"".join(map(change, group)) for group in groups})))

        present = sum_with(bytes)
        for mark in (b"", _BYTE_ORDER_MARK):
            self._twins[sum_with(lambda sql: mark + sql.removeprefix(_BYTE_ORDER_MARK))] = present
        return present

    def _respell(self, ran: tuple[bytes, bytes], at: int) -> tuple[bytes, bytes]:
        """Describes a step that has run like the one at this place, as far as only a byte order mark sets them apart."""
        own = self.sums[at], self.fingerprint_at(at)
        old_sum, fingerprint = (now if self._twins.get(then) == now else then for then, now in zip(ran, own))
        return old_sum, fingerprint

    @cached_property
    def token_sums(self) -> list[bytes | None]:
        """None stands for a step without any known text."""
        sums: list[bytes | None] = []
        for at, (step, own) in enumerate(zip(self.steps, self._tokens)):
            tokens = _list_tokens_of_sql(step) if isinstance(step, str) else _list_tokens_of_code(own or [])
            if not isinstance(step, str) and (own is None or not _is_plain(step)):
                self.describe()
                tokens += self._origins.get(at, [])
            sums.append(_sum_of_tokens(tokens) if tokens or isinstance(step, str) else None)
        return sums

    def describe(self) -> list[tuple[bytes, bytes]]:
        """Returns each step's checksum, here also of a lambda that shares its line, and its fingerprint."""
        if self._described is not None:
            return self._described
        entries = _find_entries_of_list(self._list) or [[]] * len(self.steps)
        captured = [_list_captured_strings(step) for step in self.steps]
        files = _read_sql_files() if any(captured) else {}
        self._described = []
        for at, (step, own_sum, entry_tokens, strings) in enumerate(zip(self.steps, self.sums, entries, captured)):
            entry, origin_tokens = _text_of_tokens(entry_tokens), []
            if strings or (entry.endswith(b")") and not entry.startswith(b"lambda")):
                self._made.add(at)
            if own_sum == _UNKNOWN_SUM and entry.startswith(b"lambda") and getattr(step, "__name__", "") == "<lambda>":
                own_sum, origin_tokens = _sum_of_text(entry), _list_tokens_of_code(entry_tokens)
            elif at in self._made and not entry.startswith(b"lambda") and not any(each in files for each in strings):
                origin_tokens = _list_tokens_of_code([b"[", *entry_tokens, b"]"])
            groups = [files[each] for each in strings if each in files]
            scripts = {sql.decode("utf-8-sig", errors="replace") for group in groups for sql in group}
            self._origins[at] = origin_tokens + sorted({_sum_of_tokens(_list_tokens_of_sql(sql)) for sql in scripts})
            # A merge may rename a file, so its content says more than the entry.
            if groups:
                self._described.append((own_sum, self._sum_of_sql(own_sum, groups)))
                continue
            origin = entry.translate(None, b"()")
            # A program without source files, as in a zip file, still has the names of its functions.
            if not origin and own_sum == _UNKNOWN_SUM and isinstance(step, types.FunctionType) and "<" not in step.__qualname__:
                origin = f"{step.__module__}.{step.__qualname__}".encode()
            self._described.append((own_sum, _sum_of_text(own_sum + origin) if origin else _NO_ORIGIN))
        return self._described

    def fingerprint_at(self, at: int) -> bytes:
        return _UNKNOWN_SUM if isinstance(self.steps[at], str) else self.describe()[at][1]

    def distance(self, at: int, ran: tuple[bytes, bytes]) -> int:
        described = (self.sums[at], _UNKNOWN_SUM) if isinstance(self.steps[at], str) else self.describe()[at]
        ran = self._respell(ran, at)
        is_same_text, is_same_step = (then == now and now not in (_UNKNOWN_SUM, _NO_ORIGIN) for then, now in zip(ran, described))
        if at in self._made and ran[1] not in (_UNKNOWN_SUM, _NO_ORIGIN):
            is_same_text = False
        return _SAME_STEP if is_same_step else _SAME_TEXT if is_same_text else _OTHER_STEP

    def is_edit(self, at: int, ran: tuple[bytes, bytes]) -> bool:
        if ran[0] == self.sums[at] and (ran[1] in (_UNKNOWN_SUM, _NO_ORIGIN) or (_is_plain(self.steps[at]) and ran[0] != _UNKNOWN_SUM)):
            return False
        return self.distance(at, ran) == _OTHER_STEP

    def find_look_alike(self, at: int) -> int | None:
        """Returns the place of another step that is described like this one, although it may do something else."""
        step = self.steps[at]
        if self.fingerprint_at(at) != _NO_ORIGIN:
            return None
        for place, other in enumerate(self.steps):
            codes = [getattr(getattr(each, "__wrapped__", each), "__code__", None) for each in (step, other)]
            if other != step and self.describe()[place] == self.describe()[at] and not isinstance(other, str):
                if self.sums[at] == _UNKNOWN_SUM or codes[0] is codes[1]:
                    return place
        return None

    def first(self, count: int) -> _StepList:
        part = _StepList(self.steps[:count])
        part._described, part._made = self.describe()[:count], self._made
        part._origins, part._twins = self._origins, self._twins
        return part


# A resident program describes its steps once. A step need not be hashable, so they are kept here under their ids.
_known_lists: dict[tuple[int, ...], _StepList] = {}


def _list_steps(steps: Sequence) -> _StepList:
    key = tuple(map(id, steps))
    if key not in _known_lists:
        # The test harness runs the first steps alone, and that list is written nowhere.
        whole = next((listed for known, listed in _known_lists.items() if key and known[: len(key)] == key), None)
        _known_lists[key] = _StepList(steps) if whole is None else whole.first(len(key))
    return _known_lists[key]


def _read_ran_steps(done: int | None) -> tuple[list[tuple[bytes, bytes]], list[bytes]]:
    """Returns the checksum and the fingerprint of each step that has run, and the two files that hold them."""
    stored = [_read_file(path) if _is_there(path) else b"" for path in (_SUMS_FILE, _FINGERPRINTS_FILE)]
    lines = {(at, line.partition(b" ")[0]): line.partition(b" ")[2] for at, line in enumerate(stored[1].split(b"\n"))}
    return [(each, lines.get((at, each), _UNKNOWN_SUM)) for at, each in enumerate(stored[0].split(b"\n")[:-1][:done])], stored


def _find_order_of_steps(ran: list[tuple[bytes, bytes]], listed: _StepList) -> str | None:
    """Returns the numbers of the listed steps in their right order, such as "1-4, 6, 5", or None if an old one is missing."""
    left, order = list(range(len(listed.steps))), []
    for old in ran:
        distance, at = min((listed.distance(at, old), at) for at in left)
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
    for place, old in enumerate(ran):
        for at in range(done, len(steps)):
            if listed.distance(at, old) < listed.distance(place, old):
                remedy = "list the steps that have run first, as they were, and new ones after them"
                if len(ran) == done and (order := _find_order_of_steps(ran, listed)):
                    remedy = f"new steps belong at the end, so list the present steps in the order {order}"
                return f"migration {at + 1} has already run as migration {place + 1}, so no step is run: {remedy}"
    return None


def _read_earlier_lines() -> list[bytes]:
    return _read_file(_EARLIER_FILE).split(b"\n")[:-1] if _is_there(_EARLIER_FILE) else []


def _read_earlier_steps(place: int) -> list[tuple[bytes, bytes]]:
    lines = (line.split(b" ") for line in _read_earlier_lines())
    return [(words[1], words[2]) for words in lines if len(words) == 3 and words[0] == b"%d" % (place + 1)]


def _prepare_migrations(steps: Sequence) -> None:
    """Call this before a ledger's new steps run. Exits if one of them could be mistaken for another."""
    if not steps or (done := _count_migrations()) >= len(steps):
        return
    ran, listed = _read_ran_steps(done)[0], _list_steps(steps)
    # A step may change the values that it was made with, so each is described before any runs.
    for at in range(len(steps)):
        listed.fingerprint_at(at)
    for at in range(done, len(steps)):
        if (other := listed.find_look_alike(at)) is not None:
            remedy = "write the whole list out in one place, as in migrations=[add_column('note'), add_column('tag')], or give the step a def of its own"
            sys.exit(f"migration {at + 1} cannot be told from migration {other + 1}, so no step is run: {remedy}")
    # Unless a step accepts these edits, the ledger fails, and the lines go with it.
    if edited := [b"%d %s %s" % (at + 1, *old) for at, old in enumerate(ran) if listed.is_edit(at, old)]:
        lines = dict.fromkeys(_read_earlier_lines() + edited)
        with open(_EARLIER_FILE, "wb") as file:
            file.write(b"".join(line + b"\n" for line in lines))


def _check_migrations(steps: Sequence, done: int | None) -> list[str]:
    """Records the steps that are not yet described, and returns the warnings for the log, where the node looks for them.

    It exits for an edit. It is called after the migrations, so that a step can accept the edits before it. `done` says
    how many steps had run before this ledger, if that is known.
    """
    (ran, stored), listed = _read_ran_steps(done), _list_steps(steps)
    differing = [at for at, old in enumerate(ran[: len(steps)]) if listed.is_edit(at, old)]
    places = {at for at in differing if all(listed.is_edit(at, each) for each in _read_earlier_steps(at))}
    places.update(_check_tokens(listed.token_sums, len(ran)))
    if edited := [str(at + 1) for at in sorted(places)]:
        which = f"migration {edited[0]} is" if len(edited) == 1 else f"migrations {', '.join(edited)} are"
        remedy = "list the steps that have run first, as they were, and new ones after them"
        sys.exit(f"{which} not what ran in that place, and would be skipped: {remedy}. If an edit is harmless, accept it with this step at the end: {_ACCEPTING_STEP}")
    # A shorter list skips nothing. It is that of an earlier program.
    warnings = [f"migration {len(steps) + 1} has run, but this program does not list it"] if len(ran) > len(steps) else []
    ran += [(now, _UNKNOWN_SUM) for now in listed.sums[len(ran) :]]
    for at, (now, (old_sum, fingerprint)) in enumerate(zip(listed.sums, ran)):
        if fingerprint == _UNKNOWN_SUM and old_sum in (_UNKNOWN_SUM, now):
            ran[at] = old_sum, listed.fingerprint_at(at)
    is_needed = any(fingerprint != _UNKNOWN_SUM for _, fingerprint in ran)
    texts = b"".join(each + b"\n" for each, _ in ran), b"".join(b"%s %s\n" % each for each in ran if is_needed)
    for path, text, old_text in zip((_SUMS_FILE, _FINGERPRINTS_FILE), texts, stored):
        if text != old_text:
            with open(path, "wb") as file:
                file.write(text)
    return warnings
