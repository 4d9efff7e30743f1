"""Overwrites the unused bytes of a database's changed pages with zeros, so that a deleted row leaves no copy behind.

`secure_delete` clears the row itself, but misses two places:

- When SQLite rebalances a b-tree, the old images of moved rows stay in the unallocated region of their pages.
- When it rolls back a savepoint, it does not restore the free pages that were used in the meantime.

`VACUUM` would remove both, but rewrites the whole file. By sqlite.org/fileformat2.html these bytes have no meaning, and
what is cleared depends only on the pages' own content, so all nodes still write the same file.
"""

import os
import struct
from collections.abc import Callable

# Gives a b-tree page's type, its number of cells, and where their content starts.
_read_b_tree_head = struct.Struct(">B2xHH").unpack_from


class _UnusedBytes:
    # The size of a b-tree page's header, by the page's first byte.
    B_TREE_HEAD_BYTES = {2: 12, 5: 12, 10: 8, 13: 8}
    # An overflow page begins with a page number. From this one on, its first byte could pass for that of a b-tree page.
    AMBIGUOUS_PAGE = 1 << 25
    LOCK_BYTE_OFFSET = 1 << 30
    READ_BYTES = 1 << 18
    ZEROS = memoryview(bytes(65536))

    def __init__(self, header: bytes, changed_page: Callable[[int], bytes | memoryview | None]) -> None:
        """`changed_page` returns a page by its number from 1, or None if it has not changed."""
        self._page_bytes = self._page_bytes_of(header)
        self._page_count, number = struct.unpack_from(">II", header, 28)
        self._usable_bytes = self._page_bytes - header[20]
        self._head_bytes = self.B_TREE_HEAD_BYTES if self._page_count < self.AMBIGUOUS_PAGE else {}
        self._has_pointer_maps = any(header[52:56])
        # How many bytes of each free page are in use: none of a leaf, and the list of leaves in a trunk.
        self._free_pages: dict[int, int] = {}
        # SQLite takes and returns free pages at the front of the list, so the walk ends at the first unchanged trunk.
        while number and number not in self._free_pages and (trunk := changed_page(number)):
            following, leaves = struct.unpack_from(">II", trunk)
            self._free_pages[number] = 8 + 4 * leaves
            self._free_pages.update(dict.fromkeys(struct.unpack_from(f">{leaves}I", trunk, 8), 0))
            number = following

    @staticmethod
    def _page_bytes_of(header: bytes) -> int:
        stated = header[16] << 8 | header[17]
        return 65536 if stated == 1 else stated

    def _find_stale(self, number: int, data: bytes | bytearray, at: int) -> tuple[int, int] | None:
        """The unused range of the page at offset `at` of `data`, unless it holds only zeros."""
        if number in self._free_pages:
            start, end = self._free_pages[number], self._usable_bytes
        else:
            head = 100 if number == 1 else 0
            kind, cells, content = _read_b_tree_head(data, at + head)
            head_bytes = self._head_bytes.get(kind)
            if head_bytes is None or (self._has_pointer_maps and self._is_pointer_map(number)):
                return None
            start, end = head + head_bytes + 2 * cells, content or 65536
        if not start < end <= self._page_bytes or data.startswith(self.ZEROS[: end - start], at + start):
            return None
        return start, end

    def _is_pointer_map(self, number: int) -> bool:
        place = number - (number - 2) % (self._usable_bytes // 5 + 1)
        lock_byte_page = self.LOCK_BYTE_OFFSET // self._page_bytes + 1
        return number > 1 and number == (place + 1 if place == lock_byte_page else place)

    @classmethod
    def clear_in_log(cls, log: bytearray, offsets: dict[int, int], old_header: bytes) -> None:
        """Clears the pages at these offsets, by their numbers. `old_header` counts unless the first page is among them."""
        view = memoryview(log)
        header = bytes(view[offsets[1] : offsets[1] + 100]) if 1 in offsets else old_header
        unused = cls(header, lambda number: view[offsets[number] :] if number in offsets else None)
        for number, at in offsets.items():
            if stale := unused._find_stale(number, log, at):
                start, end = stale
                view[at + start : at + end] = cls.ZEROS[: end - start]

    @classmethod
    def clear_in_file(cls, path: str, changed: set[int] | None) -> None:
        """Clears the pages with these numbers, or all pages."""
        with open(path, "r+b", buffering=0) as file:
            fd, header = file.fileno(), file.read(100)
            # In WAL mode, the contract's own connection has a log that may hold newer pages. The library's log has just
            # been emptied, whatever the header says.
            if len(header) < 100 or (changed is None and header[18] == 2):
                return
            page_bytes = cls._page_bytes_of(header)

            def changed_page(number: int) -> bytes | None:
                return os.pread(fd, page_bytes, (number - 1) * page_bytes) if changed is None or number in changed else None

            unused = cls(header, changed_page)
            step = cls.READ_BYTES // page_bytes if changed is None else 1
            for first in range(1, unused._page_count + 1, step) if changed is None else changed:
                offset = (first - 1) * page_bytes
                run = os.pread(fd, step * page_bytes, offset)
                for index in range(len(run) // page_bytes):
                    if stale := unused._find_stale(first + index, run, index * page_bytes):
                        start, end = stale
                        os.pwrite(fd, cls.ZEROS[: end - start], offset + index * page_bytes + start)
