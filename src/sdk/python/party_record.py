"""The record of how each call of `collect` and `median` has ended. ../node/party-record.ts explains the design."""

from .values import _parse_json, _to_json

_RECORD_HEAD = b"~%s,%s party " % (b"0" * 64, b"0" * 64)
_RECORD_PART = 60000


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
