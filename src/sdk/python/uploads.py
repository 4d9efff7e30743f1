"""Receives files that users upload in the steps `begin`, `piece` (repeatedly) and `end`, or `cancel`.

The contract's `may_upload` is asked at `begin` and at `end`, and its handler runs only at `end`. Unfinished uploads are
listed in the state, where their number and size are bounded. protocols/files.md has the format.
"""

import json
import re
from collections.abc import Callable

from .files import Files, _FileDisk
from .limits import Limits, Refusal
from .request import _is_utf8
from .values import _sha256, _to_json

# No text begins like this, because UTF-8 lacks the byte FF.
_UPLOAD_MARK = b"\xffhp-upload/1 "
# The first line of an age file, binary or armored.
_SEALED = rb"(age-encryption\.org/v1|-----BEGIN AGE ENCRYPTED FILE-----\r?)\n"
_NOT_SEALED = "the contract takes only sealed files: encrypt the file with `seal` or age first"


def _about_upload(upload: dict) -> dict:
    return {key: upload[key] for key in ("id", "name", "type", "size")}


def _answer_to_begin(upload: dict) -> dict:
    """A sender that knows nothing of sealing misses `received` in the first form, and stops before it sends any byte."""
    return {"sealed": True} if "sealed" in upload else {"received": upload["received"]}


class _Uploads:
    UNFINISHED = "unfinished.json"
    # An upload that has been idle for this long may be evicted by a new one.
    RESTING_SECONDS = 60

    def __init__(self, disk: _FileDisk, files: Files, time: int) -> None:
        self._disk, self._files, self._time = disk, files, time

    def serve(self, user: str, payload: bytes, may_upload: Callable[[bytes, dict], object], handle: Callable[[bytes, dict], object] | None) -> object:
        """Returns the step's answer. Every step but `end` may be repeated. Without `handle`, it is only judged, for the gate."""
        head = re.match(_UPLOAD_MARK + rb"([0-9a-f]{32}) (begin|piece|end|cancel) (\d{1,15})\n", payload)
        if not head:
            raise Refusal("malformed upload")
        step, number, body = head[2], int(head[3]), payload[head.end() :]
        file_id = _sha256(b"%s %s" % (user.encode(), head[1]))[:32]
        everything = self._load()
        known = next((each for each in everything if each["id"] == file_id), None)
        others = [each for each in everything if each is not known]

        def admit(message: bytes, upload: dict) -> dict:
            consent = may_upload(message, _about_upload(upload))
            if not consent:
                raise Refusal("you may not upload this file")
            if consent != "sealed":
                return {}
            if upload["size"] == 0:
                raise Refusal(_NOT_SEALED)
            return {"sealed": True}

        if step == b"begin":
            if known:
                return _answer_to_begin(known)
            if self._files._find(file_id):
                raise Refusal("this upload is complete already")
            about = re.match(rb"([^\n]{0,1024})\n([ -~]{0,255})\n", body)
            if not about or not _is_utf8(about[1]):
                raise Refusal("a file's name must be text of at most 1,024 bytes, and its type ASCII of at most 255")
            if number > Limits.file_bytes:
                raise Refusal(f"a file may have at most {Limits.file_bytes} bytes")
            upload = {"id": file_id, "name": about[1].decode(), "type": about[2].decode(), "size": number}
            upload.update(hash=_sha256(b""), received=0, time=self._time, user=user)
            upload.update(admit(body[about.end() :], upload))
            if handle is None:
                return None
            self._save([*self._make_room(others, user, number), upload])
            return _answer_to_begin(upload)
        if step == b"cancel" and handle is not None:
            if known:
                self._save(self._drop(everything, [known]))
            return None
        if not known:
            raise Refusal("this upload has ended, or has rested for too long: upload the file again")
        if handle is None:
            return None
        if step == b"piece":
            return {"received": self._append(known, others, number, body)}
        if known["received"] < known["size"]:
            raise Refusal("the file is not complete")
        if "sealed" in admit(body, known) and "sealed" not in known:
            raise Refusal("the contract takes only sealed files now: upload the file again")
        self._save(others)
        self._files._complete(known)
        return handle(body, _about_upload(known))

    def drop_abandoned(self) -> None:
        everything = self._load()
        if abandoned := [each for each in everything if self._time - each["time"] >= Limits.upload_seconds]:
            self._save(self._drop(everything, abandoned))

    def _append(self, upload: dict, others: list[dict], offset: int, data: bytes) -> int:
        if offset != upload["received"] or not data:
            return upload["received"]
        if offset + len(data) > upload["size"]:
            raise Refusal("the file is larger than it was announced")
        if "sealed" in upload and offset == 0 and not re.match(_SEALED, data):
            raise Refusal(_NOT_SEALED)
        self._files._append(upload["id"], offset, data)
        upload.update(received=offset + len(data), hash=_sha256(upload["hash"].encode() + data), time=self._time)
        self._save([*others, upload])
        return upload["received"]

    def _make_room(self, kept: list[dict], user: str, size: int) -> list[dict]:
        """Returns the uploads that stay. The list begins with those that have been idle longest."""
        while True:
            own = [each for each in kept if each["user"] == user]
            is_own_full = len(own) >= Limits.user_uploads
            if not is_own_full and len(kept) < Limits.uploads and size + sum(each["size"] for each in kept) <= Limits.upload_bytes:
                return kept
            oldest = (own if is_own_full else kept)[:1]
            if not oldest or self._time - oldest[0]["time"] < self.RESTING_SECONDS:
                raise Refusal("too many uploads are under way: try again in a minute")
            kept = self._drop(kept, oldest)

    def _drop(self, everything: list[dict], dropped: list[dict]) -> list[dict]:
        for each in dropped:
            self._files._drop_blocks(each["id"], each["received"])
        return [each for each in everything if each not in dropped]

    def _load(self) -> list[dict]:
        stored = self._disk.read(self.UNFINISHED)
        return [] if stored is None else json.loads(stored)

    def _save(self, everything: list[dict]) -> None:
        self._disk.write(self.UNFINISHED, _to_json(everything) if everything else None)
