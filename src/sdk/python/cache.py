"""What a resident program, which serves many executions in one process, keeps from one execution to the next."""

TYPE_CHECKING = False
if TYPE_CHECKING:
    from .key_files import _KeyFiles
    from .link import _Link


class _Cache:
    """Consecutive reads of the same state and ledger share all of it. A new ledger inherits only the connection."""

    key_files: _KeyFiles | None = None
    # The number of migrations that have run.
    migrations: int | None = None
    # An open SQLite connection that no request has made dirty.
    link: _Link | None = None
