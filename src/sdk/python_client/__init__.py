"""A user of a Hot Pocket network, over a node's HTTP routes. It needs Python 3.15, and no package.

    client = Client("http://127.0.0.1:8080", key=Key.load_or_create("user.key"))
    client.request("add 5")                  # signed, agreed, and run exactly once
    client.read("get")                       # answered by one node
    for event in client.subscribe("orders/*"):
        print(event.topic, event.value)

This file verifies no receipts, so you trust the node for an answer until `hp-p2p verify` has checked its receipt.
"""

from .client import Client
from .errors import ClientError
from .files import File
from .key import Key
from .replies import CutOff, Event
from .subscription import Subscription

__all__ = ["Client", "ClientError", "CutOff", "Event", "File", "Key", "Subscription"]
