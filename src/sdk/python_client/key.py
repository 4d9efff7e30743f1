"""A user's key pair."""

import json
import os
import tempfile

from .ed25519 import _make_signer
from .errors import ClientError, _MALFORMED


class Key:
    """A user's ed25519 key. `Key()` makes a new one, and `Key(seed)` restores one from its `seed` of 32 bytes.

    `public_key` is the user as the contract sees it, in 64 hex digits.
    """

    def __init__(self, seed: bytes | None = None) -> None:
        self.seed = os.urandom(32) if seed is None else bytes(seed)
        if len(self.seed) != 32:
            raise ClientError("bad_key", "a seed must have 32 bytes")
        public, self.sign = _make_signer(self.seed)
        self.public_key = public.hex()

    def __reduce__(self) -> tuple[type[Key], tuple[bytes]]:
        return type(self), (self.seed,)

    @classmethod
    def load_or_create(cls, path: str | os.PathLike) -> Key:
        """Loads a key file, such as `hp-p2p client --key` makes. Creates a missing file, which only you can read."""
        try:
            if not os.path.exists(path):
                cls()._save(path)
            with open(path, "rb") as file:
                if os.name == "posix" and os.fstat(file.fileno()).st_mode & 0o077:
                    raise ValueError(f"others can read it: run chmod 600 {path}")
                # Given bytes, `json` also reads UTF-16 and a byte order mark, as editors on Windows save them.
                fields = json.loads(file.read(4096))
            key = cls(bytes.fromhex(fields["seckey"])[:32])
            if fields["keytype"] != "ed25519" or fields["pubkey"].lower() != key.public_key:
                raise ValueError("its keys do not belong together")
            return key
        except (OSError, *_MALFORMED) as error:
            raise ClientError("bad_key", f"key file {path} is not usable: {error}") from error

    def _save(self, path: str | os.PathLike) -> None:
        fields = {"keytype": "ed25519", "pubkey": self.public_key, "seckey": self.seed.hex() + self.public_key}
        with tempfile.NamedTemporaryFile("w", dir=os.path.dirname(os.path.abspath(path))) as file:
            file.write(json.dumps(fields, indent=2) + "\n")
            file.flush()
            os.fsync(file.fileno())
            try:
                os.link(file.name, path)
            except FileExistsError:
                pass  # Another process has just made the file, and its key counts.
