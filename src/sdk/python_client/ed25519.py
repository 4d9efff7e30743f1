"""Ed25519 signatures. It uses `cryptography` or PyNaCl if one is installed, and otherwise plain Python, so that the
client needs no package.
"""

import hashlib
import os
from collections.abc import Callable


def _make_signer(seed: bytes) -> tuple[bytes, Callable[[bytes], bytes]]:
    """Returns the public key and a function that signs. An installed library is quicker, and takes constant time."""
    try:
        from cryptography.hazmat.primitives import serialization  # type: ignore[import-not-found]
        from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey  # type: ignore[import-not-found]

        key = Ed25519PrivateKey.from_private_bytes(seed)
        return key.public_key().public_bytes(serialization.Encoding.Raw, serialization.PublicFormat.Raw), key.sign
    except ImportError:
        pass
    try:
        from nacl.signing import SigningKey  # type: ignore[import-not-found]

        nacl_key = SigningKey(seed)
        return bytes(nacl_key.verify_key), lambda data: nacl_key.sign(data).signature
    except ImportError:
        return _make_plain_signer(seed)


# Ed25519 as RFC 8032 defines it. Points have the coordinates (X, Y, Z, T), with x = X/Z, y = Y/Z and xy = T/Z.
_PRIME, _ORDER = 2**255 - 19, 2**252 + 27742317777372353535851937790883648493
_TWICE_D = 2 * -121665 * pow(121666, -1, _PRIME) % _PRIME
_BASE = 15112221349535400772501151409588531511454012693041857206046113283949847762202, 4 * pow(5, -1, _PRIME) % _PRIME


def _add_points(one: tuple[int, ...], other: tuple[int, ...]) -> tuple[int, int, int, int]:
    minus, plus = (one[1] - one[0]) * (other[1] - other[0]), (one[1] + one[0]) * (other[1] + other[0])
    ts, zs = _TWICE_D * one[3] * other[3], 2 * one[2] * other[2]
    e, f, g, h = ((term % _PRIME) for term in (plus - minus, zs - ts, zs + ts, plus + minus))
    return e * f % _PRIME, g * h % _PRIME, f * g % _PRIME, e * h % _PRIME


def _times_base(scalar: int) -> bytes:
    """Returns the encoded point. The time of Python's integers depends on their values, so the scalar is blinded."""
    scalar += int.from_bytes(os.urandom(24), "little") * _ORDER
    total, power = (0, 1, 1, 0), (*_BASE, 1, _BASE[0] * _BASE[1] % _PRIME)
    for bit in range(446):
        total, power = (total, _add_points(total, power))[scalar >> bit & 1], _add_points(power, power)
    inverse = pow(total[2], _PRIME - 2, _PRIME)
    return (total[1] * inverse % _PRIME | (total[0] * inverse % _PRIME & 1) << 255).to_bytes(32, "little")


def _make_plain_signer(seed: bytes) -> tuple[bytes, Callable[[bytes], bytes]]:
    def hash_to_scalar(data: bytes) -> int:
        return int.from_bytes(hashlib.sha512(data).digest(), "little") % _ORDER

    digest = hashlib.sha512(seed).digest()
    secret = int.from_bytes(digest[:32], "little") & (2**254 - 8) | 2**254
    public = _times_base(secret)

    def sign(data: bytes) -> bytes:
        nonce = hash_to_scalar(digest[32:] + data)
        commitment = _times_base(nonce)
        proof = (nonce + hash_to_scalar(commitment + public + data) * secret) % _ORDER
        return commitment + proof.to_bytes(32, "little")

    return public, sign
