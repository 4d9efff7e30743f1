"""The errors of a call."""

import http.client
import struct

_NETWORK_ERRORS = (OSError, http.client.HTTPException)
# What parsing a node's malformed reply can raise.
_MALFORMED = (ValueError, TypeError, LookupError, AttributeError, RecursionError, OverflowError, struct.error)


class ClientError(Exception):
    """A call has failed.

    - `code` says why. The codes are the same as in the JavaScript library.
    - `condition` is what the node says is wrong with it, such as `no-quorum`, or None. docs/troubleshooting.md lists the codes.
    - `receipt` proves that the contract refused the request or gave no answer, if you asked for a receipt.
    - `status` is the HTTP status if something other than a node has answered, such as a proxy. Otherwise it is None.
    - `ticket` is set if the request may have run, or may still run. Give it to `outcome` to learn what became of it.
    """

    ticket: str | None = None
    condition: str | None = None

    def __init__(self, code: str, message: str, receipt: dict | None = None, status: int | None = None) -> None:
        super().__init__(message)
        self.code, self.receipt, self.status = code, receipt, status

    def __reduce__(self) -> tuple[type[ClientError], tuple[str, str], dict[str, object]]:
        # A pool of processes hangs or breaks on an error that it cannot unpickle.
        return type(self), (self.code, str(self)), self.__dict__


class _Unsent(Exception):
    """Carries the error of `on_ticket` past the handlers for a node's errors."""

    __cause__: Exception


class _Retry(Exception):
    """This node gave no result. `is_transient` says whether it may do better later, and `pause` after how many seconds."""

    def __init__(self, error: ClientError, is_transient: bool = True, pause: float = 0) -> None:
        super().__init__(error)
        self.error, self.is_transient, self.pause = error, is_transient, pause


class _Expired(_Retry):
    """The signature of a subscription is too old, which is no fault of the node."""
