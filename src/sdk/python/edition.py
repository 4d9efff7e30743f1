"""Nodes look for this text in a program, to find its default budget (protocols/retries.md)."""

_EDITION = "hp-p2p edition 0.6"
