"""The record of how each call of `collect` and `median` has ended. ../node/party-record.ts explains the design."""

from .values import _parse_json, _to_json

_RECORD_HEAD = b"~%s,%s party " % (b"0" * 64, b"0" * 64)
_RECORD_PART = 60000


def _bytes_of_entry(topic: str, entry: object) -> int:
    """Returns what an entry adds to the record's JSON."""
    return len(_to_json({topic: entry}))


def _room_of_record(json_bytes: int) -> tuple[int, int]:
    """Returns the bytes and the number of the events for a record with this much JSON."""
    characters = (json_bytes + 2) // 3 * 4
    events = (characters + _RECORD_PART - 1) // _RECORD_PART
    return characters + events * len(_RECORD_HEAD + b'""\n'), events


def _encode_record(entries: dict[str, object]) -> list[bytes]:
    """Returns the lines of the events."""
    if not entries:
        return []
    import binascii

    text = binascii.b2a_base64(_to_json(entries), newline=False)
    return [b'%s"%s"\n' % (_RECORD_HEAD, text[at : at + _RECORD_PART]) for at in range(0, len(text), _RECORD_PART)]


def _decode_record(text: str | None) -> dict[str, object]:
    """Returns the entries by their topics. Validators have agreed on them, but an audit does not trust those."""
    if not text:
        return {}
    import binascii

    entries = _parse_json(binascii.a2b_base64(text))
    return entries if isinstance(entries, dict) else {}
