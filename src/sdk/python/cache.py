"""What one execution of a resident program leaves to the next."""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from .key_files import _KeyFiles
    from .link import _Link


class _Cache:
    """Reads share all of it while they are about the same state and ledger. A ledger gets only the connection."""

    key_files: _KeyFiles | None = None
    # The number of migrations that have run.
    migrations: int | None = None
    # An open connection in which no request has left a trace.
    link: _Link | None = None
