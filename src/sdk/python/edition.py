"""Nodes look for this text in a program, to find its default budget (protocols/retries.md)."""

from __future__ import annotations

_EDITION = "hp-p2p edition 0.6"
