"""The limits of a ledger, and the error that refuses a request."""


class Limits:
    """The library keeps a ledger within these limits, so that only the request that would exceed one fails.

    They are a network's defaults. If your network has other limits, set the attributes before you call `serve`.
    """

    user_messages = 4096  # The most messages of one user in a ledger. The rest are dropped, with one error.
    user_output_bytes = 8 << 20  # The most bytes that one user gets in a ledger. Answers may fill 7/8, and `send` 3/4.
    output_bytes = 32 << 20  # The same for all users together, events included.
    events = 65536  # The most events in a ledger.
    event_bytes = 65536  # The most bytes of one event, with its topic.
    all_event_bytes = 4 << 20  # The most bytes of all events in a ledger.
    value_bytes = 16 << 20  # The most bytes of JSON in one value of `state`. Far larger ones would exhaust the memory.
    jobs = 1000  # The most scheduled jobs that one ledger runs. The rest wait for the next ledgers, and so do requests.
    party_messages = 4096  # The most messages that one node sends on the party line in a ledger.
    party_message_bytes = 131072  # The most bytes of one message on the party line.
    party_value_bytes = 64000  # The most bytes of JSON in one value of `party.collect`.
    party_bytes = 4 << 20  # The most bytes that one node sends on the party line in a ledger.
    party_wait_seconds = 15.0  # How long a ledger may wait on the party line in all: half of an execution's time.
    file_bytes = 100 << 20  # The most bytes of one uploaded file.
    user_uploads = 8  # The most unfinished uploads of one user.
    uploads = 256  # The most unfinished uploads of all users.
    upload_bytes = 2 << 30  # The most bytes that all unfinished uploads have announced.
    upload_seconds = 3600  # An unfinished upload is deleted when it has rested for this long.


class Refusal(Exception):
    """Raise a `Refusal` to fail a request and tell the user why.

    Any other error fails the request too, but its text goes only to the contract's log, because it may differ between nodes.
    """
