"""The release that the program was written for. It decides where two releases give the same call different meanings."""

from __future__ import annotations

# `hp-p2p init --libraries` keeps this line as it is, and its option `--edition` changes it.
_EDITION = "0.4"
_IS_EDITION_0_3 = _EDITION == "0.3"
