"""The hp-p2p test harness for Python. It runs a contract in this process, through the contract's own hp_contract.py.

    network = Network("bin/contract.py")
    assert network.user("alice").request("add 2") == 2

This file has no dependencies and may be copied (MIT licence). docs/testing.md of hp-p2p is the manual.
"""

from .download import File
from .messages import LedgerFailed, Refused
from .network import Network

__all__ = ["File", "LedgerFailed", "Network", "Refused"]
