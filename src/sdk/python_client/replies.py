"""Reads a node's replies and events."""

import base64
import contextlib
import http.client
import json
import math
import re
import struct
import time
from typing import Any, NamedTuple

from .errors import _MALFORMED, ClientError, _Expired, _Retry

_KINDS = {"application/json": "json", "text/plain": "text"}


class _Info(NamedTuple):
    network: bytes
    lead_ms: int
    batch_bytes: int
    until: float


class _Reply(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: bytes


class Event(NamedTuple("Event", [("topic", str), ("value", Any), ("seq", int), ("index", int), ("time_ms", int), ("cursor", str)])):
    """An event that the contract has emitted, as a named tuple.

    - `topic` and `value` are what the contract gave to `emit`.
    - `seq` is the ledger's number, and `time_ms` is the ledger's time in ms since the epoch.
    - `index` counts all events of that ledger from 0.
    - `cursor` is the position after this event. Pass it to `subscribe` to resume there.
    """

    __slots__ = ()


class CutOff(NamedTuple("CutOff", [("seq", int), ("age_ms", int)])):
    """Says that a read's answer comes from a node that gets no new ledgers, as a named tuple.

    - `seq` is the ledger after which the state was read.
    - `age_ms` is how old the answer may be, in ms.
    """

    __slots__ = ()


def _cut_off_of(reply: _Reply) -> CutOff | None:
    age = reply.headers.get("HP-Cut-Off")
    return None if age is None else CutOff(int(reply.headers.get("HP-Ledger", 0)), int(age) * 1000)


def _decode(kind: str, payload: bytes) -> Any:
    """Text that is not UTF-8 stays bytes, so that none of it is lost."""
    if kind == "json":
        return json.loads(payload)
    with contextlib.suppress(UnicodeDecodeError):
        if kind != "bytes":
            return payload.decode()
    return payload


def _or_raise(result: Any) -> Any:
    if isinstance(result, ClientError):
        raise result
    return result


def _parse_info(reply: bytes) -> _Info:
    fields = json.loads(reply)
    (network,) = struct.unpack("32s", bytes.fromhex(fields["network"]))
    lead_ms, batch_bytes = int(fields["timeMs"] - time.time() * 1000), int(fields["limits"]["batchBytes"])
    return _Info(network, lead_ms, batch_bytes, time.monotonic() + 10)


def _parse_error(reply: bytes) -> tuple[str, str, str]:
    fields = json.loads(reply)
    return str(fields["error"]), str(fields["effect"]), str(fields["reason"])


def _parse_condition(reply: bytes, *path: str) -> str | None:
    """Returns the condition at this path of the JSON as "code: summary", if there is a sound one."""
    with contextlib.suppress(*_MALFORMED):
        fields = json.loads(reply)
        for name in path:
            fields = fields[name]
        words = fields["code"] + ": " + fields["summary"]
        return words if re.fullmatch(r"[a-z0-9-]{1,64}: [ -~]{1,200}", words) else None
    return None


def _parse_answers(reply: bytes, count: int, is_raw: bool, wants_receipts: bool) -> list[Any]:
    fields = json.loads(reply)
    if wants_receipts and "receipts" not in fields:
        raise _Retry(ClientError("unknown_outcome", f"the node has no receipt: {fields['noReceipts']}"))
    receipts = fields["receipts"] if wants_receipts else [None] * count
    results: list[object] = []
    if len(fields["answers"]) != count or len(receipts) != count:
        raise ValueError("the answers do not match the requests")
    for index, (answer, receipt) in enumerate(zip(fields["answers"], receipts)):
        spelled = answer or {"kind": None, "text": ""}
        payload = spelled["text"].encode() if "text" in spelled else base64.b64decode(spelled["base64"], validate=True)
        if not is_raw and answer is None:
            reason = "the contract gave no answer: if it has no contract library, use request_raw"
            results.append(ClientError("no_answer", reason, receipt))
        elif not is_raw and spelled["kind"] == "error":
            code = "no_effect" if index >= fields.get("notRunFrom", count) else "contract_error"
            results.append(ClientError(code, payload.decode(errors="replace"), receipt))
        else:
            value = _decode("bytes" if is_raw else spelled["kind"], payload)
            results.append((value, receipt) if wants_receipts else value)
    return results


def _parse_message(data: bytes) -> dict | None:
    """Returns None for a kind that this client does not know."""
    fields = json.loads(data)
    kind, cursor = fields["type"], fields.get("cursor")
    message = {"type": kind, "cursor": cursor and str(cursor), "reason": str(fields.get("reason"))}
    if kind == "refused":
        raise _error_of_refusal(str(fields.get("code")), message["reason"], bool(fields["isFinal"]))
    if kind == "event":
        message["event"] = Event(*(fields[name] for name in ("topic", "value", "seq", "index", "timeMs", "cursor")))
    elif kind == "gap":
        message["code"] = fields.get("code")
    elif kind == "state":
        message["value"] = base64.b64decode(fields["bytes"]) if "bytes" in fields else fields["value"]
        message["is_stale"] = "cutOff" in fields
    elif kind == "progress":
        message["is_live"] = fields.get("isLive") is True
    return message if kind in ("event", "state", "gap", "progress", "behind") else None


def _error_of_refusal(code: str, reason: str, is_final: bool, pause: float = 0) -> Exception:
    """The error for a node's refusal of a subscription."""
    if is_final:
        return ClientError({"contract_error": code, "failed": "read_failed"}.get(code, "refused"), reason)
    if code == "expired":
        return _Expired(ClientError("busy", reason), True, pause)
    # A node that serves no reads or events will not change its mind.
    return _Retry(ClientError("unsupported" if code == "off" else "busy", reason), code != "off", pause)


def _is_after(cursor: str | None, other: str | None) -> bool:
    """False if the event of `cursor` has been given out when a subscription stands at `other`."""

    def place(text: str | None) -> tuple[int, float]:
        seq, *rest = str(text).split("-")
        return int(seq), int(rest[1]) if len(rest) > 1 else math.inf

    try:
        return place(cursor) > place(other)
    except ValueError:
        return True
