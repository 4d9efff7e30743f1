"""Loads a contract into the test's process. It replaces the library's `serve`, to capture the handler and its options.
"""

import importlib
import os
import inspect
import runpy
import sys
import types
from collections.abc import Callable, Sequence
from pathlib import Path

from .folders import _in_folders
from .validators import _Seat

# What each contract has given to `serve`. One whose call stands in a module that it imports makes it once in a process.
_served: dict[Path, dict] = {}
_loading: list[Path] = []


def _serve(handle: Callable, *, raw: bool = False, on_ledger: Callable | None = None, migrations: Sequence[str | Callable] = (), may_upload: Callable | None = None, jobs: dict | None = None, gate: Callable | None = None) -> None:
    _served[_loading[-1]] = {"handle": handle, "raw": raw, "on_ledger": on_ledger, "migrations": migrations, "may_upload": may_upload, "jobs": jobs, "gate": gate}
    # The library finds the source of the list by the call stack, and only this call has the contract in it.
    sys.modules["hp_contract"]._list_steps(migrations).describe()


class _Program:
    def __init__(self, contract: str | os.PathLike) -> None:
        self.path = Path(contract).resolve()
        if not self.path.is_file():
            raise FileNotFoundError(f"there is no contract at {self.path}")
        self.bin = next((folder for folder in self.path.parents if folder.name == "bin"), self.path.parent)
        self.has_on_ledger_failed = self.has_job_failed = self.is_behind = False
        self.jobs_ran: list[str] = []

    def load(self, state: dict) -> None:
        """Runs the contract's file again, and captures what it gives to `serve`."""
        if str(self.path.parent) not in sys.path:
            sys.path.insert(0, str(self.path.parent))
        self.library = importlib.import_module("hp_contract")
        if not hasattr(self.library, "_EDITION"):
            raise RuntimeError(f"{self.library.__file__} is older than this harness: copy the library of its release")
        self.library.serve, argv = _serve, sys.argv  # type: ignore[attr-defined]
        _loading.append(self.path)
        try:
            sys.argv = [str(self.path)]
            with _in_folders(self.bin, state, 1):
                runpy.run_path(str(self.path), run_name="__main__")
        finally:
            sys.argv = argv
            _loading.pop()
        if self.path not in _served:
            raise RuntimeError(f"{self.path} does not call serve")
        self.parts = _served[self.path]

    def list_namespaces(self) -> list[dict]:
        """Returns the globals of the contract's own modules. Its main file is no module, but its functions have them."""
        functions = [self.parts["handle"], self.parts["on_ledger"], *(self.parts["jobs"] or {}).values()]
        spaces = [getattr(inspect.unwrap(function), "__globals__", {}) for function in functions if function]
        spaces += [vars(module) for module in list(sys.modules.values()) if type(module) is types.ModuleType]
        return [space for space in spaces if Path(space.get("__file__") or "/").is_relative_to(self.bin)]

    def execute(self, facts: dict, users: list[str], inputs: dict, line: _Seat | None, instead: dict, on_handler: Callable | None = None) -> dict[str, bytes]:
        """Runs one ledger or read in the current folder. Returns each user's output, and the events."""
        parts = {**self.parts, **instead}
        ledger = self.library.Ledger(facts, users, self.library._Tree(), line, parts["raw"])
        ledger._on_handler = on_handler
        # A project may still have the library of release 0.13, which knows no gate.
        gate = [parts["gate"]] if parts["gate"] else []
        self.library._execute(ledger, lambda user: inputs.get(user, b""), parts["handle"], parts["on_ledger"], parts["migrations"], parts["may_upload"], parts["jobs"], *gate)
        # A refusal is the deliberate way to undo `on_ledger`, and has another text.
        if ledger._on_ledger_failure == "the contract failed on this request":
            self.has_on_ledger_failed = True
        if ledger._jobs.has_failed:
            self.has_job_failed = True
        self.jobs_ran, self.is_behind = ledger._jobs.ran, ledger._jobs.is_behind
        return {**{user: bytes(output) for user, output in ledger._outputs.items()}, "events": bytes(ledger._events)}
