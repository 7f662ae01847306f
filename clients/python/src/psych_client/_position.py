"""Tracks the position in a listing of Runs or conversations, whose items the caller may delete."""

from collections import deque
from datetime import datetime
from typing import Any

# How many cursors a listing remembers: twice the largest page.
_MAX_CURSORS = 2000


class Position:
    """A page starts before a Run that must still exist. If it has been deleted, the listing continues from the latest
    item that remains, or from its start. No Run repeats, because all that followed that one have been deleted. But a
    conversation outlives its last Run, so the position remembers the conversations that it has passed."""

    def __init__(self, field: str, before: str | None) -> None:
        self._field = field
        self._cursors = deque([before], maxlen=_MAX_CURSORS)
        self._first: dict[str, Any] = {}
        self._has_restarted = False
        self._conversations: set[str] = set()

    @property
    def before(self) -> str | None:
        return self._cursors[-1]

    def advance(self, page: list[Any]) -> list[Any]:
        """Moves past a page that is not empty, and returns the items to yield."""
        self._cursors.extend(item[self._field] for item in page)
        self._first = self._first or dict(page[0])
        if self._field == "last_run_id":
            page = [item for item in page if item["id"] not in self._conversations]
            self._conversations.update(item["id"] for item in page)
        if not self._has_restarted:
            return page
        # The start of the listing may have new items by now. A loop that replaces each item would never finish if it got those.
        newest = datetime.fromisoformat(self._first["changed_at"])
        return [item for item in page if datetime.fromisoformat(item["started_at"]) <= newest]

    def step_back(self) -> bool:
        """Discards the cursor of a deleted Run, and reports whether there is an earlier one."""
        self._cursors.pop()
        if not self._cursors:
            return False
        if not self.before:
            self._has_restarted = True
        return True
