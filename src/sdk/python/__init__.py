"""The hp-p2p contract library for Python 3.15 or later. This file has no dependencies and may be copied (MIT licence).

    serve(lambda request, ledger: f"{request.text} at {ledger.time}")

docs/contracts.md of hp-p2p is the manual, and protocols/messages.md has the formats.
"""

from .edition import _EDITION  # noqa: F401 (the joined file must state it)
from .file_answer import FileAnswer
from .jobs import Job
from .ledger import Ledger
from .limits import Limits, Refusal
from .request import Request
from .serving import serve

__all__ = ["FileAnswer", "Job", "Ledger", "Limits", "Refusal", "Request", "serve"]
