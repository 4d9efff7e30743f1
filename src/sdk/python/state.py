"""`ledger.state`, the contract's key-value store, as one execution sees it.

A lookup tries this execution's changes in memory, then the single files of key_files.py, then the tree on disk
(tree.py). An undo log reverts a failed request. Nothing is written before the end of the ledger.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterator

from .cache import _Cache
from .key_files import _KeyFiles
from .limits import Refusal
from .tree import _Tree, _key_of_line, _merge, _stored_key_of, _text_of_key
from .values import _from_json, _is_well_formed, _to_stored


def _key_of(text: str) -> bytes:
    if not isinstance(text, str):
        raise TypeError(f"a key must be a str, not {type(text).__name__}")
    try:
        if len(data := text.encode()) <= 250:
            return _stored_key_of(data)
    except UnicodeEncodeError:
        pass
    raise Refusal("a key must be text of at most 250 bytes")


def _bound_of(text: str) -> bytes:
    """A bound of a range may be longer than a key."""
    if not _is_well_formed(text):
        raise Refusal("a key must be text of at most 250 bytes")
    return _stored_key_of(text.encode())


def _value_of(key: str, data: bytes) -> object:
    try:
        return _from_json(data)
    except (ValueError, OverflowError) as error:
        raise ValueError(f'the value of the key "{key}" cannot be read as JSON in UTF-8: set or delete the key') from error


class State:
    """JSON values by key. A key is text of at most 250 bytes. A request that fails changes nothing, and a read cannot write."""

    _SCAN_STEP = 32

    def __init__(self, tree: _Tree, read_only: bool, check_in_time: Callable[[str], None], cache: _Cache) -> None:
        self._tree, self._read_only, self._check_in_time = tree, read_only, check_in_time
        self._files = cache.key_files = cache.key_files or _KeyFiles()
        # The values that this execution has set, by stored key. An empty one marks a deleted key.
        self._changes: dict[bytes, bytes] = {}
        # What the current request has replaced in the changes.
        self._undo: dict[bytes, bytes | None] = {}
        # The keys of the changes are sorted only when a scan needs them.
        self._sorted_keys: list[bytes] = []
        self._unsorted_keys: set[bytes] = set()

    def get(self, key: str, fallback: object = None) -> object:
        """Returns a copy of the key's value, or `fallback` if the key is missing. To keep a change of the copy, call `set`."""
        self._check_in_time("state.get")
        data = self._find(_key_of(key))
        return _value_of(key, data) if data else fallback

    def set(self, key: str, value: object) -> None:
        """Stores a value. A tuple comes back as a list, and a dictionary in the order of its keys.

        Raises an error if JSON cannot hold the value, as with bytes, a set, NaN, a number as a dictionary's key,
        or a subclass such as an enum or a `Counter`.
        """
        self._check_in_time("state.set")
        self._change(key, _to_stored(value))

    def delete(self, key: str) -> None:
        """Removes a key, if it exists."""
        self._check_in_time("state.delete")
        self._change(key, b"")

    def keys(self, prefix: str = "") -> list[str]:
        """Returns all keys that begin with `prefix`, sorted by their bytes. If there can be many, use `range`."""
        self._check_in_time("state.keys")
        return [_text_of_key(key) for key, _ in self._scan(prefix, "", None)]

    def range(
        self, prefix: str = "", *, start: str | None = None, end: str | None = None, limit: int = 100
    ) -> tuple[list[tuple[str, object]], str | None]:
        """Returns one page of (key, value) pairs, sorted by the keys' bytes, and the first key of the next page.

        The page has up to `limit` keys that begin with `prefix`, from `start` to before `end`. To get the next page, give
        the second result as `start`. That result is None on the last page.
        """
        self._check_in_time("state.range")
        if not isinstance(limit, int) or limit < 1:
            raise Refusal("a limit must be a whole number above 0")
        entries: list[tuple[str, object]] = []
        for key, data in self._scan(prefix, start or "", end):
            text = _text_of_key(key)
            if len(entries) == limit:
                return entries, text
            entries.append((text, _value_of(text, data)))
        return entries, None

    def _find(self, key: bytes) -> bytes:
        data = self._changes.get(key)
        if data is not None:
            return data
        return self._files.read(key) if key in self._files.names else self._tree.get(key)

    def _change(self, text: str, data: bytes) -> None:
        if self._read_only:
            raise Refusal("a read cannot change the state")
        key = _key_of(text)
        before = self._changes.get(key)
        if before is None:
            self._unsorted_keys.add(key)
        self._undo.setdefault(key, before)
        self._changes[key] = data

    def _scan(self, prefix: str, start: str, end: str | None) -> Iterator[tuple[bytes, bytes]]:
        """Yields stored keys with their values. The lists only suggest keys: a lookup decides whether each one exists."""
        if self._unsorted_keys:
            self._sorted_keys, self._unsorted_keys = _merge(self._sorted_keys, sorted(self._unsorted_keys)), set()
        first, begin, last = (_bound_of(text) for text in (prefix, start, end or ""))
        stem = first[:-1]
        at: bytes | None = max(first, begin)
        while at is not None and at.startswith(stem):
            keys, at = self._keys_from(at)
            for key in keys:
                if not key.startswith(stem) or (end is not None and key >= last):
                    return
                if data := self._find(key):
                    yield key, data

    def _keys_from(self, at: bytes) -> tuple[list[bytes], bytes | None]:
        """All keys that any list has from `at` to before the second result."""
        (lists, end), keys = self._tree.lists_at(at), set()
        for lines in (*lists, self._sorted_keys, self._files.keys):
            index = bisect_left(lines, at)
            some = [_key_of_line(line) for line in lines[index : index + self._SCAN_STEP + 1]]
            if len(some) > self._SCAN_STEP and (end is None or some[-1] < end):
                end = some[-1]
            keys.update(some)
        return sorted(key for key in keys if end is None or key < end), end

    def _end_request(self, is_kept: bool) -> None:
        if not self._undo:
            return
        for key, data in () if is_kept else self._undo.items():
            if data is None:
                del self._changes[key]
            else:
                self._changes[key] = data
        self._undo.clear()

    def _save(self, now: int) -> None:
        self._files.move_into(self._changes)
        self._tree.apply(sorted(key + data for key, data in self._changes.items()), now)
