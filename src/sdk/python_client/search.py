"""Bounds the search for a node that is up to date. In a network that has halted, every node is behind."""

import time

# When no node is better than the others, the client stays with one for this many seconds before it looks again.
_STAY = 60


class _Search:
    def __init__(self, other_nodes: int) -> None:
        self._other_nodes, self._moves, self._moved = other_nodes, 0, 0.0

    def move(self) -> bool:
        """Counts a move to the next node, or returns False if none is left to try."""
        if self._moves >= self._other_nodes:
            return False
        self._moves, self._moved = self._moves + 1, time.monotonic()
        return True

    def resume_if_due(self) -> None:
        """The present node is behind. If the search ended long ago, another node may have come back since."""
        if time.monotonic() - self._moved >= _STAY:
            self._moves = 0

    def end(self) -> None:
        """The present node is up to date."""
        self._moves = 0
