"""The rules of `ledger.party.collect`. It is a port of ../node/collect.ts, whose opening comment explains them."""

import re
from collections import Counter
from collections.abc import Callable

from .agreement import _Agreement
from .limits import Limits, Refusal
from .values import _from_json, _is_too_deep, _is_well_formed, _sha256

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


def _find_value_flaw(data: bytes) -> str | None:
    """Says why some node could not forward or parse this value, or returns None."""
    if len(data) > Limits.party_value_bytes:
        return f"has more than {Limits.party_value_bytes} bytes of JSON: collect its hash, or split it"
    if _is_too_deep(data):
        return "is nested too deeply"
    try:
        _from_json(data)
    except ValueError:
        return "is not JSON"
    except OverflowError:
        return "has a number that is too large"
    return None


def _is_value(text: object) -> bool:
    return isinstance(text, str) and _is_well_formed(text) and not _find_value_flaw(text.encode())


def _check_recorded_set(texts: object, unl: list[str], find_objection: Callable[[str, str], str | None]) -> list:
    """Checks a recorded set as the validators had to. `find_objection` says why the contract rejects a value."""
    if not (
        isinstance(texts, list)
        and len(texts) == len(unl) > 3 * texts.count(None)
        and all(text is None or _is_value(text) for text in texts)
    ):
        raise Refusal("party.collect: the record lacks the values of a quorum")
    for node, text in zip(unl, texts):
        if text is not None and (objection := find_objection(text, node)):
            raise Refusal(f"party.collect: accept {objection} for the recorded value of {node}")
    return texts


class _Collect(_Agreement):
    """Agreement on a set that has the values of at least a quorum of validators. The result has their JSON texts.

    Votes write a set as one hash for each validator, joined by commas. That of a missing value is empty.
    """

    FIRST_PAUSE = 2.5  # Longer than a median's, because a value that misses this pause is missing from the result.

    def __init__(self, text: str, *options: Any, accept: Callable[[str, str], bool]) -> None:
        if flaw := _find_value_flaw(text.encode()):
            raise Refusal(f"the value to collect {flaw}")
        super().__init__(text, *options)
        self._accept = accept
        self._reports: dict[str, list[str]] = {}  # The hashes of each validator's latest report.
        self._texts: dict[str, str] = {}  # The values that were heard or forwarded, by hash.
        self._copy_counts: Counter[str] = Counter()
        self._has_forwarded = False

    def _parse_value(self, content: Any, node: str) -> str | None:
        return self._keep(content) if _is_value(content) and self._accept(content, node) else None

    def _parse_choice(self, content: object) -> str | None:
        if not isinstance(content, str) or content.count(",") != len(self._unl) - 1:
            return None
        hashes = [hash_ for hash_ in content.split(",") if hash_]
        return content if len(hashes) >= self._quorum and all(re.fullmatch("[0-9a-f]{64}", hash_) for hash_ in hashes) else None

    def _take_other(self, node: str, kind: object, content: object) -> None:
        if kind == "has" and (choice := self._parse_choice(content)):
            self._reports[node] = choice.split(",")
        elif kind == "copy" and isinstance(content, list):
            self._copy_counts[node] += len(content)
            # Hashing a flood of copies would use up the request's budget.
            if self._copy_counts[node] > len(self._unl):
                return
            for text in content:
                if isinstance(text, str) and _is_well_formed(text):
                    self._keep(text)

    def _own_choice(self) -> str:
        return ",".join(self._own_hashes())

    def _report(self) -> None:
        self._say("has", 0, self._own_choice())

    def _common_choice(self) -> str | None:
        common = [hash_ if self._count_reports(hash_, at) >= self._quorum else "" for at, hash_ in enumerate(self._own_hashes())]
        return self._parse_choice(",".join(common))

    def _is_backed(self, choice: str, least: int) -> bool:
        return all(self._count_reports(hash_, at) >= least for at, hash_ in enumerate(choice.split(",")) if hash_)

    def _conclude(self, choice: str) -> dict[str, str] | None:
        hashes = {node: hash_ for node, hash_ in zip(self._unl, choice.split(",")) if hash_}
        known = {node: self._texts[hash_] for node, hash_ in hashes.items() if hash_ in self._texts}
        # Nobody hears an observer, and its copies would only count against its limit.
        if self._own in self._unl:
            self._forward_once([text for node, text in known.items() if node != self._own])
        return known if len(known) == len(hashes) else None

    def _forward_once(self, texts: list[str]) -> None:
        if self._has_forwarded:
            return
        self._has_forwarded = True
        # Quoting at most doubles JSON text, so this much fits in a message.
        fits = len("".join(texts).encode()) <= Limits.party_value_bytes
        for batch in [texts] if fits else [[text] for text in texts]:
            self._send(["copy", 0, batch])

    def _keep(self, text: str) -> str:
        """Stores a value, and returns its hash."""
        hash_ = _sha256(text.encode())
        self._texts[hash_] = text
        return hash_

    def _own_hashes(self) -> list[str]:
        return [self._values.get(node, "") for node in self._unl]

    def _count_reports(self, hash_: str, at: int) -> int:
        """How many validators have reported this hash for the validator with the index `at`."""
        return sum(hashes[at] == hash_ for hashes in self._reports.values())
