"""`serve`, the library's entry point, which reads the JSON on standard input and chooses the interface.

The process either serves one ledger or read and exits, or is resident and serves one after another. A ledger runs the
pending migrations, the due jobs, each user's messages in the agreed order and `on_ledger`, and finally saves the state.
"""

import json
import sys
from collections.abc import Callable, Mapping, Sequence

from .jobs import Job
from .ledger import _CLOCK, Ledger
from .limits import Refusal
from .lines import _Channel, _DescriptorLine
from .migration_sums import _check_migrations, _prepare_migrations
from .cache import _Cache
from .request import Request
from .tree import _Tree
from .values import _refuse_coroutine


# Nodes and clients know this text, and report that the request had no effect.
_BEHIND_JOBS = "not run, because scheduled jobs must run first: send it again"


def _refuse_unmigrated(*_: object) -> Refusal:
    return Refusal("the state is not migrated yet: read again after the next ledger")


def _execute(
    ledger: Ledger,
    input_of: Callable[[str], bytes],
    handle: Callable,
    on_ledger: Callable | None,
    migrations: Sequence,
    may_upload: Callable | None = None,
    jobs: Mapping[str, Callable] | None = None,
    gate: Callable | None = None,
) -> None:
    """Serves all requests and saves the state."""
    ledger._jobs.functions = dict(jobs or {})
    if not ledger._read_only:
        _prepare_migrations(migrations)
    if not ledger._migrate(migrations):
        handle, gate = _refuse_unmigrated, None
    # A program without migrations does not read their count.
    warnings = [] if ledger._read_only else _check_migrations(migrations, ledger._cache.migrations if migrations else None)
    users = ledger._all_users
    inputs = {place: data for place in ledger._order if (data := input_of(users[place])) or ledger._read_only}
    ticks = next((data for place, data in inputs.items() if users[place] == _CLOCK), b"")
    may_serve = ledger._read_only or ledger._run_jobs(next(iter(inputs), 0), ticks, len(inputs) > bool(ticks), bool(on_ledger))
    for place, data in inputs.items():
        if users[place] != _CLOCK:
            ledger._serve_user(users[place], place, data, handle, may_upload, gate, None if may_serve else _BEHIND_JOBS)
    ledger._marks.end_requests(not ledger._read_only and bool(inputs))
    if not ledger._read_only:
        if on_ledger and (refusal := ledger._transact("on_ledger", lambda: _refuse_coroutine(on_ledger(ledger)))):
            ledger._on_ledger_failure = str(refusal)
            warnings.append(f"on_ledger is undone: {refusal}")
        # The node reads only the end of what was printed. The hash tells these lines from any that a user has written.
        for warning in warnings + ledger._jobs.warnings():
            print(f"ledger {ledger.hash[:16]}: {warning}", file=sys.stderr, flush=True)
        if may_upload:
            ledger._uploads.drop_abandoned()
            ledger._file_disk.end_request(True)
        ledger._file_disk.save()
        ledger.state._save(ledger.time)
        ledger._jobs.save(ledger._marks)
        ledger.party._report()
        ledger._add_party_record()
    ledger._file_writes = ledger._transaction.commit(ledger._node_writes)


def _serve_once(fdlist: dict, raw: bool, execute: Callable) -> None:
    fds = fdlist["user"]

    def input_of(user: str) -> bytes:
        with open(fds[user][0], "rb", closefd=False) as file:
            return file.read()

    line = None if fdlist.get("readonly") else _DescriptorLine(*fdlist["npl"])
    ledger = Ledger(fdlist, sorted(fds), _Tree(), line, raw)
    execute(ledger, input_of)
    outputs = [(fds[user][1], output) for user, output in ledger._outputs.items()]
    if ledger._events:
        outputs.append((fdlist["events"], ledger._events))
    for fd, output in outputs:
        if output:
            with open(fd, "wb", closefd=False) as file:
                file.write(output)


def _serve_resident(channel: _Channel, raw: bool, execute: Callable) -> None:
    tree, cache = _Tree(), _Cache()
    seen: tuple[object, ...] = (None,)
    while job := channel.next_job():
        facts, inputs = job
        # A state may return to an earlier root in other files, so the ledger counts too.
        about = facts.get("state"), facts["lcl"], facts["time"]
        if about[0] != seen[0]:
            tree.refresh()
        is_read = bool(facts.get("readonly"))
        if not is_read or about != seen:
            link, seen, cache = cache.link, about, _Cache()
            if link is not None and (is_read or link.use == "read"):
                link.db.close()
            else:
                cache.link = link
        ledger = Ledger(facts, facts["users"], tree, None if is_read else channel, raw, cache)
        # Queued reads go without the watchdog: it costs a new thread each time, and the node's limit for them comes
        # first.
        execute(ledger, lambda user: inputs.get(user, b""), not (is_read and channel.has_more))
        sys.stdout.flush()
        frames: list[tuple[str, str, bytes | bytearray]] = [("output", user, output) for user, output in ledger._outputs.items()]
        frames += [("events", "-", ledger._events), ("sqlite", "-", ledger._transaction.version)]
        if ledger._file_writes:
            channel.write_pieces("write", ledger._file_writes)
            ledger._file_writes = []
        channel.answer([frame for frame in frames if frame[2]] + [("done", "-", b"")])


def serve(
    handle: Callable[[Request, Ledger], object],
    *,
    raw: bool = False,
    on_ledger: Callable[[Ledger], object] | None = None,
    migrations: Sequence[str | Callable[[Ledger], object]] = (),
    gate: Callable[[Request, Ledger], bool] | None = None,
    may_upload: Callable[[Request, Ledger], bool | str] | None = None,
    jobs: Mapping[str, Callable[[Job, Ledger], object]] | None = None,
) -> None:
    """Runs the contract: calls `handle(request, ledger)` for each message in the agreed order.

    The handler returns the answer: text, bytes or a JSON value. It must not be `async`. If it raises an error, the request's
    changes of `state` and `db` are undone, and the ledger's other requests go on.

    `on_ledger(ledger)` runs after the requests of each execution, even if there were none. In a resident program `serve`
    does not return, so use `on_ledger` for work that follows a ledger's requests.

    `migrations` are SQL scripts or functions that set up or change your data. Each runs once, before the requests of the
    first ledger whose program lists it. Add new ones at the end, and never remove one. If one fails, the whole ledger fails.

    `gate(request, ledger)` returns True to let a stranger's request enter a ledger. It needs `"gate": true` in contract.json, and
    runs like a read, on the user's node alone. So the handler must check again. For an upload, `may_upload` is asked next.

    `may_upload(request, ledger)` returns True to allow an upload. It is asked before the first byte is stored, and again
    before the handler gets the message with the whole file. Without it, the contract takes no uploads.
    It returns "sealed" to allow only an encrypted file.

    `jobs` has the functions `(job, ledger)` of the jobs that `ledger.schedule` names. Due jobs run before a ledger's requests.
    If one raises an error, its changes are undone, and it is tried again every minute, or within seconds if the party line has refused it.

    `raw` is for clients of the Hot Pocket prototype. It takes all of a user's input in a ledger as one message, and writes
    the answer without a frame or line end.
    """
    try:
        given = {} if sys.stdin.isatty() else json.load(sys.stdin)
    except ValueError:
        given = {}

    def execute(ledger: Ledger, input_of: Callable[[str], bytes], is_watched: bool = True) -> None:
        ledger._marks.watch(is_watched)
        _execute(ledger, input_of, handle, on_ledger, migrations, may_upload, jobs, gate)
        ledger._marks.watch(False)

    if "resident" in given:
        _serve_resident(_Channel(*given["resident"]), raw, execute)
    elif "user" in given:
        _serve_once(given, raw, execute)
    else:
        sys.exit("a node with the fdlist interface must start this contract: try `hp-p2p dev`")
