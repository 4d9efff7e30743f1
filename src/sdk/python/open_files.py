"""Flushes the files that a program holds open in `state/`, so that each write reaches the node within its own request.

A write that waited in a buffer would outlast its refusal, and be saved by a later request. Python has no list of its open
files, so `open` is wrapped.
"""

import builtins
import functools
import io
import itertools
import os
import weakref


class _OpenFiles:
    """Stands in for `open`. It is an object because a function would become a method in a class that keeps it."""

    def __init__(self) -> None:
        self._open = io.open
        # In the order of opening, since two may write to one file.
        self._files: weakref.WeakValueDictionary[int, io.IOBase] = weakref.WeakValueDictionary()
        self._numbers = itertools.count()
        functools.update_wrapper(self, self._open, updated=())

    def __call__(self, file: "str | bytes | int | os.PathLike", *args: object, **options: object) -> io.IOBase:
        opened = self._open(file, *args, **options)  # type: ignore[call-overload]
        if opened.writable() and not isinstance(file, int) and "/state/" in os.path.abspath(os.fsdecode(file)):
            self._files[next(self._numbers)] = opened
        return opened

    def flush(self) -> None:
        if not self._files:
            return
        for number, file in list(self._files.items()):
            try:
                file.flush()
            except ValueError:  # The file is closed.
                del self._files[number]


_open_files = builtins.open = io.open = _OpenFiles()  # type: ignore[assignment]
