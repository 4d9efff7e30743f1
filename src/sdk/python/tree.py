"""The storage engine of `ledger.state`: a B-epsilon tree with one small text file for each tree node.

The files are part of the hashed state, so this module must write the same bytes as ../node/tree.ts, which explains the
design.
"""

import os
import re
from bisect import bisect_left

from .state_files import _is_there, _list_if_there, _read_file


# The store consists of sorted lists of lines `<key>\t<value>`. A stored key ends with its tab, which sorts before every
# byte of a key. protocols/key-value.md of hp-p2p has the format.
_CONTROL = re.compile(rb"[\x00-\x1f]")


def _stored_key_of(data: bytes) -> bytes:
    """Control characters are escaped in a way that keeps the order of keys."""
    if _CONTROL.search(data):
        data = _CONTROL.sub(lambda match: bytes([0x1F, match[0][0] + 64]), data)
    return data + b"\t"


def _text_of_key(key: bytes) -> str:
    if b"\x1f" in key:
        key = re.sub(rb"\x1f(.)", lambda match: bytes([match[1][0] - 64]), key)
    return key[:-1].decode()


def _key_of_line(line: bytes) -> bytes:
    return line[: line.index(9) + 1]


def _bytes_of(lines: list[bytes]) -> int:
    return len(lines) + sum(map(len, lines))


def _merge(lines: list[bytes], changes: list[bytes]) -> list[bytes]:
    """Each change replaces the line with its key, or is put in its place."""
    merged: list[bytes] = []
    start, count = 0, len(lines)
    for change in changes:
        key = change[: change.index(9) + 1]
        end = bisect_left(lines, key, start)
        merged += lines[start:end]
        merged.append(change)
        start = end + 1 if end < count and lines[end].startswith(key) else end
    return merged + lines[start:]


def _group(lines: list[bytes], children: list[bytes]) -> list[list[bytes]]:
    """The lines that belong to each of the children."""
    cuts = [0, *(bisect_left(lines, _key_of_line(child)) for child in children[1:]), len(lines)]
    return [lines[start:end] for start, end in zip(cuts, cuts[1:])]


def _divide_up(dividend: int, divisor: int) -> int:
    return -(-dividend // divisor)


class _Tree:
    """A B-epsilon tree of small files: changes wait in inner nodes, and move down in batches.

    A node is a pair of lists. The first has a line for each child, with its lowest key and the name of its file. The
    second has the values, where a line that ends with a tab marks a deleted key.
    """

    # The library for Node.js begins the second format. A store keeps the one that it has.
    FORMATS = (b"kv1 ", b"kv2 ")
    BUFFER_BYTES, LEAF_BYTES, FANOUT = 65536, 131072, 16
    # A tombstone ("mark") is padded with one tab for this many bytes of the deleted value, so that large deletions
    # reach the leaves soon.
    BYTES_PER_MARK = 4
    # A purge moves all buffered lines into their leaves, so that no former value stays there. These are the least time
    # between the starts of two, and the steps in one execution.
    PURGE_SECONDS, PURGE_STEPS = 1800, 4
    # A step ends with the leaf that brings it to this size.
    PURGE_STEP_BYTES = 4 << 20
    CACHE_BYTES, LINE_OVERHEAD, LOADS_PER_SWEEP = 96 << 20, 48, 32

    def __init__(self, folder: bytes = b"state/kv.tree/") -> None:
        self._folder, self._root_path = folder, folder + b"root"
        # Only the root's file ever changes, and no name is used twice. So the cache stays true from ledger to ledger.
        self._cache: dict[bytes, tuple[tuple, int]] = {}
        self._cached_bytes = self._loads = self._next_name = 0
        self._root: tuple | None = None
        self._store_format = self.FORMATS[0]

    def refresh(self) -> None:
        """Another process may have changed the tree."""
        self._root = None

    def get(self, key: bytes) -> bytes:
        """Returns no bytes for a key that is missing."""
        children, lines = self._root or self._read_root()
        while True:
            index = bisect_left(lines, key)
            if index < len(lines) and lines[index].startswith(key):
                return b"" if lines[index][-1] == 9 else lines[index][len(key) :]
            if not children:
                return b""
            children, lines = self._load(children[bisect_left(children, key + b"~", 1) - 1])

    def lists_at(self, key: bytes) -> tuple[list[list[bytes]], bytes | None]:
        """The lists that may hold keys from `key` on, and where the leaf ends, if it does."""
        children, lines = self._root or self._read_root()
        lists, end = [lines], None
        while children:
            index = bisect_left(children, key + b"~", 1)
            if index < len(children):
                end = _key_of_line(children[index])
            children, lines = self._load(children[index - 1])
            lists.append(lines)
        return lists, end

    def apply(self, changes: list[bytes], now: int) -> None:
        """Writes sorted changes to the files, and goes on with a purge. `now` is the ledger's time in seconds."""
        changes = [change for line in changes if (change := self._mark_of(line) if line[-1] == 9 else line)]
        if changes:
            self._write(changes, [])
        self._purge(now, bool(changes) and bool((self._root or self._read_root())[0]))

    def _purge(self, now: int, has_changed: bool) -> None:
        path = self._folder[:-1] + b".purge"
        stored = _read_file(path) if _is_there(path) else None
        if stored is None and not has_changed:
            return
        # When the next purge may start, whether one is wanted, and the key at which the current one goes on, if any.
        note = re.fullmatch(rb"(\d{1,15}) ([01]) ((?:[^\t\n]*\t)?)\n", b"0 0 \n" if stored is None else stored)
        if note is None:
            raise self._damaged(path)
        earliest, is_wanted, start = int(note[1]), has_changed or note[2] == b"1", note[3]
        if is_wanted and not start and now >= earliest:
            earliest, is_wanted, start = now + self.PURGE_SECONDS, False, b"\t"
        for _ in range(self.PURGE_STEPS):
            start = start and self._purge_from(start)
        if (data := b"%d %d %s\n" % (earliest, is_wanted, start)) != stored:
            with open(path, "wb") as file:
                file.write(data)

    def _purge_from(self, start: bytes) -> bytes:
        """Takes one step of a purge. Returns the key at which it has ended, which is empty after the last."""
        children, lines = self._root or self._read_root()
        lists: list[list[bytes]] = []
        leaves: list[bytes] = []
        end, size = b"", 0
        while children:
            if len(leaves) > 1:
                end = _key_of_line(leaves[1])
            lists.append(lines)
            leaves = children[bisect_left(children, start + b"~", 1) - 1 :]
            children, lines = self._load(leaves[0])
        for leaf in leaves:
            if size >= self.PURGE_STEP_BYTES:
                end = _key_of_line(leaf)
                break
            size += os.stat(self._folder + leaf.partition(b"\t")[2]).st_size
        due = [line for each in lists for line in each[bisect_left(each, start) : bisect_left(each, end) if end else None]]
        if due:
            self._write([], sorted(due))
        return end

    def _write(self, changes: list[bytes], due: list[bytes]) -> None:
        os.makedirs(self._folder, exist_ok=True)
        nodes = self._update(self._root or self._read_root(), changes, due)
        while len(nodes) > 1:
            nodes = self._split_inner(self._store(nodes, b"\t"), [])
        self._root = nodes[0] if nodes else ([], [])
        # ext4 writes a file to the disk immediately if it was truncated to zero, so the old text is overwritten instead.
        with open(os.open(self._root_path, os.O_WRONLY | os.O_CREAT, 0o644), "wb") as file:
            file.write(b"%s%d\n%s" % (self._store_format, self._next_name, self._format(self._root)))
            file.truncate()

    def _mark_of(self, key: bytes) -> bytes:
        """A key that is missing needs no mark."""
        size = len(self.get(key))
        return key + b"\t" * min(size // self.BYTES_PER_MARK, self.BUFFER_BYTES) if size else b""

    def _update(self, node: tuple, changes: list[bytes], due: list[bytes]) -> list[tuple]:
        """Returns the nodes that take the place of `node`. The keys of the sorted lines `due` must reach their leaves."""
        children, lines = node[0], _merge(node[1], changes)
        if children and ((excess := _bytes_of(lines) - self.BUFFER_BYTES) > 0 or due):
            groups, due_of, places = _group(lines, children), _group(due, children), [[child] for child in children]
            for size, index in sorted((-_bytes_of(group), index) for index, group in enumerate(groups)):
                if excess <= 0 and not due_of[index]:
                    continue
                start, _, name = children[index].partition(b"\t")
                nodes = self._update(self._load(children[index]), groups[index], due_of[index])
                self._forget(name)
                os.remove(self._folder + name)
                places[index], groups[index] = self._store(nodes, start + b"\t"), []
                excess += size
            children, lines = sum(places, []), sum(groups, [])
        return self._split_inner(children, lines) if children else self._split_leaf([line for line in lines if line[-1] != 9])

    def _split_inner(self, children: list[bytes], lines: list[bytes]) -> list[tuple]:
        size = _divide_up(len(children), _divide_up(len(children), self.FANOUT))
        groups = _group(lines, children[::size])
        return [(children[index * size : (index + 1) * size], group) for index, group in enumerate(groups)]

    def _split_leaf(self, lines: list[bytes]) -> list[tuple]:
        total = _bytes_of(lines)
        if total <= self.LEAF_BYTES:
            return [([], lines)] if lines else []
        leaves: list[tuple] = []
        size = target = _divide_up(total, _divide_up(total, self.LEAF_BYTES))
        for line in lines:
            # A large value gets a file of its own, so that its neighbours change without it.
            if size >= target or len(line) >= self.LEAF_BYTES:
                leaves.append(([], []))
                size = 0
            leaves[-1][1].append(line)
            size += len(line) + 1
        return leaves

    def _store(self, nodes: list[tuple], start: bytes) -> list[bytes]:
        """Writes new files, and returns their lines for the parent. The first one begins at `start`."""
        children: list[bytes] = []
        for node in nodes:
            name, data = b"%d" % self._next_name, self._format(node)
            self._next_name += 1
            with open(self._folder + name, "wb") as file:
                file.write(data)
            self._remember(name, node, len(data))
            children.append((_key_of_line((node[0] or node[1])[0]) if children else start) + name)
        return children

    @staticmethod
    def _format(node: tuple) -> bytes:
        return b"\n".join([b"%d" % len(node[0]), *node[0], *node[1], b""])

    @staticmethod
    def _damaged(path: bytes) -> RuntimeError:
        return RuntimeError(f"{path.decode()} is damaged: it is cut short, or is no file of the store")

    def _parse(self, path: bytes, data: bytes) -> tuple:
        lines = data.split(b"\n")
        if not lines[0].isdigit() or lines[-1] or (end := 1 + int(lines[0])) >= len(lines):
            raise self._damaged(path)
        return lines[1:end], lines[end:-1]

    def _read_root(self) -> tuple:
        is_there = _is_there(self._root_path)
        if not is_there and any(name.isdigit() for name in _list_if_there(self._folder)):
            raise RuntimeError(f"{self._root_path.decode()} is missing, although the store has other files")
        head, _, data = (_read_file(self._root_path) if is_there else self.FORMATS[0] + b"1\n0\n").partition(b"\n")
        if not head.startswith(self.FORMATS) and re.match(rb"kv\d+ ", head):
            raise RuntimeError(f"{self._root_path.decode()} has a later format: use a newer library")
        self._store_format, next_name = head[:4], head[4:]
        if self._store_format not in self.FORMATS or not next_name.isdigit():
            raise self._damaged(self._root_path)
        self._next_name, self._root = int(next_name), self._parse(self._root_path, data)
        return self._root

    def _load(self, child: bytes) -> tuple:
        name = child[child.index(9) + 1 :]
        if cached := self._cache.get(name):
            return cached[0]
        # A process that only reads is not told which files the ledgers have replaced.
        self._loads += 1
        if self._loads % self.LOADS_PER_SWEEP == 0:
            for old in [old for old in self._cache if not os.path.exists(self._folder + old)]:
                self._forget(old)
        data = _read_file(self._folder + name)
        node = self._parse(self._folder + name, data)
        self._remember(name, node, len(data))
        return node

    def _remember(self, name: bytes, node: tuple, size: int) -> None:
        size += self.LINE_OVERHEAD * len(node[1])
        while self._cache and self._cached_bytes + size > self.CACHE_BYTES:
            self._forget(next(iter(self._cache)))
        self._cache[name] = node, size
        self._cached_bytes += size

    def _forget(self, name: bytes) -> None:
        self._cached_bytes -= self._cache.pop(name, (None, 0))[1]
