"""The release that the program was written for. It decides where two releases give the same call different meanings."""

from __future__ import annotations

# `hp-p2p init --libraries` keeps this line as it is, and its option `--edition` changes it.
# Nodes look for the text in a program.
_EDITION = "hp-p2p edition 0.6"
_IS_EDITION_0_3 = _EDITION.endswith(" 0.3")
_IS_BEFORE_EDITION_0_6 = _EDITION.endswith((" 0.3", " 0.4", " 0.5"))
