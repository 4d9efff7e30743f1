"""Gives the contract a real folder to run in. The harness keeps the state in memory, writes it into a temporary folder
for each validator and execution, and reads it back.
"""

import contextlib
import json
import os
import stat
import tempfile
from collections.abc import Collection, Iterator
from pathlib import Path

from .messages import LedgerFailed


def _stays_inside(path: Path, target: str) -> bool:
    """A link's target is relative, has `..` only at its start, and does not lead above the state."""
    parts = Path(target).parts
    ups = parts.count("..")
    return not target.startswith("/") and ".." not in parts[ups:] and ups < len(path.parts)


# The libraries undo these entries of the state themselves.
_STORES = {"kv", "kv.tree", "hp-files", "hp-jobs", "db.sqlite", "db.sqlite-wal", "db.sqlite-shm", "db.sqlite-journal"}
_STORES |= {f"migrations.{end}" for end in ("count", "sums", "tokens", "fingerprints", "earlier")}


def _read_files(folder: Path, parent: Path = Path(), without: Collection[str] = ()) -> dict[str, tuple]:
    """What a node keeps of each path: its kind, and a link's target or a file's content and mode."""
    files: dict[str, tuple] = {}
    for name in sorted(set(os.listdir(folder / parent)).difference(without)):
        path, place = parent / name, folder / parent / name
        mode = place.lstat().st_mode
        if stat.S_ISDIR(mode):
            files.update({str(path): ("folder",), **_read_files(folder, path)})
        elif stat.S_ISREG(mode):
            files[str(path)] = ("file", place.read_bytes(), 0o755 if mode & 0o100 else 0o644)
        elif stat.S_ISLNK(mode) and _stays_inside(path, os.readlink(place)):
            files[str(path)] = ("link", os.readlink(place))
        else:
            raise LedgerFailed(f"state/{path} cannot be part of the state, which holds only files, folders and relative links within it")
    return files


def _write_entry(place: Path, entry: tuple) -> None:
    if entry[0] == "folder":
        place.mkdir(*entry[1:])
    elif entry[0] == "link":
        place.symlink_to(entry[1])
    else:
        place.write_bytes(entry[1])
        place.chmod(entry[2])


def _read_variables(program: Path) -> dict[str, str]:
    """Reads `env` of the project's contract.json. A contract may have no such file, and the commands report a broken one."""
    try:
        return {name: str(value) for name, value in json.loads((program.parent / "contract.json").read_bytes())["env"].items()}
    except (OSError, ValueError, LookupError, TypeError, AttributeError):
        return {}


def _read_public_topics(program: Path) -> list[str]:
    """The same for `publicevents`."""
    try:
        return json.loads((program.parent / "contract.json").read_bytes())["publicevents"]
    except (OSError, ValueError, LookupError, TypeError):
        return []


def _read_movable_link(folder: Path, path: str) -> str:
    """A node's folder stays in its place, but here each execution has a new one, so an absolute link into it would dangle."""
    root, target = folder.resolve(), os.readlink(folder / path)
    return os.path.relpath(target, (root / path).parent) if f"{target}/".startswith(f"{root}/") else target


def _read_private_files(folder: Path) -> dict[str, tuple]:
    """The files and folders that a contract has put beside `state/`, such as its node's signing key."""
    files: dict[str, tuple] = {}
    places = [place for place in folder.iterdir() if place.name not in ("state", "bin")]
    while places:
        place = places.pop()
        path, mode = str(place.relative_to(folder)), place.lstat().st_mode
        if stat.S_ISREG(mode):
            files[path] = ("file", place.read_bytes(), mode & 0o777)
        elif stat.S_ISLNK(mode):
            files[path] = ("link", _read_movable_link(folder, path))
        elif stat.S_ISDIR(mode):
            files[path] = ("folder", mode & 0o777 | 0o700)
            places.extend(place.iterdir())
    return files


@contextlib.contextmanager
def _with_private_files(folders: list[Path], kept: list[dict[str, tuple]]) -> Iterator[None]:
    """Puts each validator's private files into its folder, and updates `kept` afterwards. A single validator keeps none,
    so that a contract's first test notices data that it stores outside the state by mistake.
    """
    for index, files in enumerate(kept):
        for path, entry in files.items():
            _write_entry(folders[index] / path, entry)
    yield
    if len(folders) > 1:
        kept[:] = map(_read_private_files, folders)


@contextlib.contextmanager
def _in_folders(program: Path, state: dict[str, tuple], count: int) -> Iterator[list[Path]]:
    """Goes to the first of `count` folders that look like a node's. The state lies there only while the contract runs."""
    before = os.getcwd()
    with tempfile.TemporaryDirectory(prefix="hp-test-") as root:
        folders = [Path(root, str(index)) for index in range(count)]
        for folder in folders:
            (folder / "state").mkdir(parents=True)
            (folder / "bin").symlink_to(program)
            for path, entry in state.items():
                _write_entry(folder / "state" / path, entry)
        # A test may set a variable itself, to try another value.
        added = {name: value for name, value in _read_variables(program).items() if name not in os.environ}
        try:
            os.environ.update(added)
            os.chdir(folders[0])
            yield folders
        finally:
            for name in added:
                os.environ.pop(name, None)
            os.chdir(before)
