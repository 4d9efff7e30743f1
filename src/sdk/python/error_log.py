"""Heads each error in the contract's log with what an operator needs to match it with a user's report."""

import sys

# This much of a message is quoted.
_QUOTED_BYTES = 80


def _describe_request(user: str, request_id: bytes | None, payload: bytes | None, is_read: bool) -> str:
    """Names a request or a read. The quote is printable ASCII, so that a user cannot forge a line of the log."""
    data = payload or b""
    quote = "".join(chr(byte) if 32 <= byte < 127 else f"\\x{byte:02x}" for byte in data[:_QUOTED_BYTES])
    kind = "read" if is_read else "request" if request_id is None or request_id == b"-" else f"request {request_id.decode()}"
    return f"{kind} '{quote}{'...' if len(data) > _QUOTED_BYTES else ''}' of user {user}"


def _log_error(what: str, ledger_hash: str) -> None:
    """Logs the exception that is being handled."""
    import datetime
    import traceback

    now = datetime.datetime.now(datetime.timezone.utc).isoformat(timespec="milliseconds").replace("+00:00", "Z")
    # The empty line keeps a user's text from being the log's last line, which a node of release 0.12 takes for a report.
    print(f"{now} {what} failed in ledger {ledger_hash}:\n{traceback.format_exc()}", file=sys.stderr, flush=True)
